"""An index of devices by the selectors that match them, so that a decision visits only suitable nodes.

The selectors of a DeviceClass and a request together are a *signature*, which similar requests share. For
each signature the index has the result for every device, the pools with a match, and the nodes where a
matching device may have room (:mod:`node_index`).

A decision evaluates no selector. It calls :meth:`DeviceIndex.require` with the signatures it needs. If one is
not up to date, the pod waits, and :meth:`DeviceIndex.work` evaluates one selector or looks at one pool at a
time. Only small changes are applied within a decision.

A pod needs all of its signatures at once. So the index has a memory limit of its own, pods that need more are
refused, and namespaces take turns (:mod:`debts`).
"""

import sys
from collections import OrderedDict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from sharing_affinity.affinity.locks import Ledger
from sharing_affinity.affinity.pools import ExtractorSet, Pool, PoolDevice, PoolId, PoolState, for_scheduler
from sharing_affinity.allocator import Candidate, NodePool, Selectors
from sharing_affinity.allocator.selectors import Verdict
from sharing_affinity.allocator.sieve import OfferCache
from sharing_affinity.api import DeviceClass, RequestSpec
from sharing_affinity.engine.hints import Hint, Hints, indexed
from sharing_affinity.engine.queue.debts import EVALUATION, LOOK_UP, Debts
from sharing_affinity.engine.queue.turns import Turns
from sharing_affinity.engine.state.devices.last_settings import LastSettings
from sharing_affinity.engine.state.devices.node_index import NodeIndex, place_of

type Signature = tuple[str, ...]

AT_ONCE: Final = 512
"""Maximum number of devices to look at within a decision."""
_ENTRIES: Final = 512
"""Maximum number of selector sets (signatures) in the index.

Each change of a pool is noted in all of them.
"""
_LEAST_ENTRIES: Final = 32
"""The number of selector sets (signatures) that a pod may have in a cluster of any size."""
_FEW: Final = 8
"""Pods that need more than 1/`_FEW` of the index are looked up one after another."""
_LARGE_PODS, _NO_POD = "/", "*"
"""The names of the queue lanes for such large pods, and for look-ups without a pod.

No namespace can have these names.
"""
_POOL: Final = 100
"""Bytes of each pool in a signature. A pool that matches takes :data:`_MATCH` more."""
_MATCH: Final = 1000
_CANDIDATE: Final = 150
_TURN: Final = 10_000_000
"""Cost after which a signature waits for the others of its namespace. That is more than compiling the
selectors of a pod costs, which may have to be done again then."""


class NotReady(Exception):  # noqa: N818 - an answer, not an error
    """A decision has to wait for work that is queued. The event ``hint`` follows when the work is done."""

    def __init__(self, hint: Hint) -> None:
        super().__init__()
        self.hint = hint


class TooManySignatures(Exception):  # noqa: N818 - as above
    """A pod has more different sets of selectors than the device index can hold."""


def signature(device_class: DeviceClass, spec: RequestSpec) -> Signature:
    return device_class.selectors + spec.selectors


@dataclass(slots=True)
class Matches:
    """The devices that match one set of selectors. Pools that are not listed have no matching device.

    ``verdicts`` has the matching devices by pool. ``affinity`` are the operator's pools, and ``stock``
    kube-scheduler's. ``sets`` groups the usable affinity pools by their extractors. ``elsewhere`` are the
    affinity pools that do not belong to one node. ``where`` indexes the nodes, and ``candidates`` caches the
    input of the device search.
    """

    verdicts: dict[PoolId, Mapping[str, Verdict]] = field(default_factory=dict)
    affinity: dict[PoolId, None] = field(default_factory=dict)
    stock: dict[PoolId, None] = field(default_factory=dict)
    sets: dict[ExtractorSet, dict[PoolId, None]] = field(default_factory=dict)
    elsewhere: dict[PoolId, None] = field(default_factory=dict)
    where: NodeIndex = field(default_factory=NodeIndex)
    candidates: dict[PoolId, tuple[NodePool, tuple[Candidate, ...]]] = field(default_factory=dict)
    changed: dict[PoolId, None] = field(default_factory=dict)
    touched: dict[PoolId, None] = field(default_factory=dict)
    equal: dict[tuple[tuple[str, Verdict], ...], Mapping[str, Verdict]] = field(default_factory=dict)
    """Most pools of a cluster look alike, so equal verdicts are stored once."""
    devices: int = 0
    """The number of ``candidates`` in all pools."""

    def could_use(self, pool: Pool) -> bool:
        """Check whether a pool has a matching device, or may have one in the slices that are missing."""
        if pool.id in self.verdicts:
            return True
        return pool.state is PoolState.INCOMPLETE and any(
            driver == pool.driver for driver, _ in self.verdicts
        )


class DeviceIndex:
    """The matching devices for each set of selectors (signature).

    The caller has to report changes of ``pools`` and ``ledger``.
    """

    def __init__(
        self,
        pools: Mapping[PoolId, Pool],
        ledger: Ledger,
        selectors: Selectors,
        room: int,
        last_settings: LastSettings,
        debts: Debts | None = None,
    ) -> None:
        self._pools, self._last_settings, self._debts = pools, last_settings, debts or Debts()
        self._ledger = ledger
        self._selectors = selectors
        self._entries: OrderedDict[Signature, Matches] = OrderedDict()
        self._room = room
        self._queue: Turns[str, Signature] = Turns(room // 8)
        self._working: dict[Signature, Iterator[int]] = {}
        self._advanced: dict[Signature, None] = {}
        self._spent: dict[Signature, int] = {}
        self.offers = OfferCache()

    def pool_changed(self, pool: PoolId) -> None:
        """Note that the devices, the state or the extractors of a pool may have changed."""
        most = len(self._pools) + AT_ONCE
        outdated = []
        for key, entry in self._entries.items():
            entry.changed[pool] = None
            if len(entry.changed) > most and key not in self._working:
                outdated.append(key)
        # More pools have changed since the last use than exist: nothing in the entry is of use.
        for key in outdated:
            del self._entries[key]

    def pool_touched(self, pool: PoolId) -> None:
        """Note that the holders of a pool's devices may have changed."""
        for entry in self._entries.values():
            entry.touched[pool] = None

    # --- for decisions ---

    def may_match(self, device_class: DeviceClass, driver: str) -> bool:
        """Check whether a DeviceClass could match any device of a driver, published or not.

        False only if a selector of the class rules out the driver by its name.
        """
        return not any(self._selectors.rules_out(text, driver) for text in device_class.selectors)

    def require(self, wanted: Iterable[Signature], asker: str = "") -> None:
        """Raise :class:`NotReady` unless the index is up to date for these sets of selectors.

        Small changes are applied at once, and the other updates are queued. Raises :class:`TooManySignatures`
        if the sets cannot all be in the index together. ``asker`` is the namespace of the pod.
        """
        signatures, lane = dict.fromkeys(wanted), asker
        if len(signatures) > min(_ENTRIES, _FEW):
            most = sum(map(_size, signatures)) + len(signatures) * len(self._pools) * (_POOL + _MATCH)
            if len(signatures) > _ENTRIES or (len(signatures) > _LEAST_ENTRIES and most > self._room):
                raise TooManySignatures
            if len(signatures) * _FEW > _ENTRIES or most * _FEW > self._room:
                lane = _LARGE_PODS  # otherwise none of them would ever have all its signatures at once
        missing = [key for key in signatures if not self._is_current(key, asker)]
        if missing:
            awaited = [self._queue.put(lane, key, _size(key)) for key in missing]
            raise NotReady(indexed(awaited[-1]))

    def follow(self, wanted: Iterable[Signature]) -> None:
        """Apply small changes to the index entries of these selectors now, ahead of the next decision."""
        for key in wanted:
            self._is_current(key)

    def follow_holders(self, wanted: Iterable[Signature]) -> None:
        """Apply all changes of holders to the index entries of these selectors now.

        Waiting would not help, because each simulation makes its changes again.
        """
        for entry in filter(None, map(self._entries.get, wanted)):
            if entry.changed:
                continue
            for pool_id in tuple(entry.touched):
                self._locate(entry, pool_id)

    def matches(self, device_class: DeviceClass, spec: RequestSpec) -> Matches:
        """Return the devices that match a request. Raises :class:`NotReady`."""
        key = signature(device_class, spec)
        if not self._is_current(key):
            raise NotReady(indexed(self._queue.put(_NO_POD, key, _size(key))))
        return self._entries[key]

    def known(self, device_class: DeviceClass, spec: RequestSpec) -> Matches | None:
        """Return the devices that match a request, or None if the index is outdated. Queues no work."""
        key = signature(device_class, spec)
        return self._entries[key] if self._is_current(key) else None

    def candidates(
        self, node_pool: NodePool, device_class: DeviceClass, spec: RequestSpec
    ) -> tuple[Candidate, ...]:
        """Return the devices of a pool that a request on this node matches, or whose selectors fail.

        Raises :class:`NotReady`.
        """
        entry = self.matches(device_class, spec)
        pool = node_pool.pool
        verdicts = entry.verdicts.get(pool.id)
        if verdicts is None:
            return ()
        known = entry.candidates.get(pool.id)
        if known is not None and known[0] is node_pool:
            return known[1]
        found = []
        for device in node_pool.devices:
            name = device.name
            verdict = verdicts.get(name, False)
            if isinstance(verdict, str) or (verdict and name not in node_pool.elsewhere):
                error = "" if verdict is True else f"device {name}: {verdict}"
                found.append(Candidate((pool.driver, pool.name, name), device, pool, error))
        entry.devices += len(found) - (len(known[1]) if known is not None else 0)
        entry.candidates[pool.id] = (node_pool, tuple(found))
        return entry.candidates[pool.id][1]

    def _is_current(self, key: Signature, asker: str = _NO_POD) -> bool:
        """Check whether the index is up to date for a set of selectors. Applies small changes first."""
        entry = self._entries.get(key)
        if entry is None:
            return False
        self._entries.move_to_end(key)
        if not entry.changed and not entry.touched:
            return True
        if len(entry.changed) + len(entry.touched) > AT_ONCE:
            return False
        pools = [self._pools[i] for i in (*entry.changed, *entry.touched) if i in self._pools]
        if (devices := sum(len(pool.listed) for pool in pools)) > AT_ONCE and len(pools) > 1:
            return False
        look_ups = 1 + len(key) if entry.changed else 1
        self._debts.add(asker, LOOK_UP * devices * look_ups)
        for pool_id in tuple(entry.changed):
            pool = self._pools.get(pool_id)
            if pool is not None and any(self._unknown(key, pool.driver, d) for d in pool.listed):
                return False
            self._judge_pool(entry, key, pool_id)
        for pool_id in tuple(entry.touched):
            self._locate(entry, pool_id)
        return True

    # --- between decisions ---

    @property
    def busy(self) -> bool:
        return bool(self._queue)

    @property
    def waiting(self) -> int:
        """The number of selector sets that wait for an update of the index."""
        return len(self._queue)

    def work(self) -> Hints:
        """Do one step of the queued index updates: evaluate one selector, or look at one pool.

        Returns the queueing hint for a set of selectors that is now up to date.
        """
        if not self._queue:
            return frozenset()
        asker, key = self.next_asker(), self._queue.first()
        steps = self._working.get(key) or self._working.setdefault(key, self._steps(key))
        if (cost := next(steps, None)) is None:
            del self._working[key]
            self._advanced.pop(key, None)
            self._spent.pop(key, None)
            self._queue.done(turn_over=False)
            return frozenset({indexed(key)})
        self._advanced[key] = None
        self._debts.charge(asker, cost)
        self._spent[key] = self._spent.get(key, 0) + cost
        if self._spent[key] > _TURN:
            del self._spent[key]
            self._queue.requeue()
        return frozenset()

    def next_asker(self) -> str:
        """Return the namespace whose index update is next. The queue must not be empty."""
        return self._queue.least(self._debts.of)

    def nearly_done(self) -> Hints:
        """Return the hints for the selector sets that are usable already, though :meth:`work` has steps left.

        Without them, a new pod would use such a signature before the older pods that wait for it.
        """
        advanced, self._advanced = self._advanced, {}
        return frozenset(indexed(key) for key in advanced if self._is_current(key))

    def _steps(self, key: Signature) -> Iterator[int]:
        """Update the index for a set of selectors step by step. Yields the cost of each step.

        Pools may change between two steps.
        """
        entry = self._entries.get(key)
        if entry is None:
            self._make_room()
            entry = self._entries[key] = Matches(changed=dict.fromkeys(self._pools))
        while entry.changed or entry.touched:
            if not entry.changed:
                self._locate(entry, next(iter(entry.touched)))
                yield EVALUATION
                continue
            pool_id = next(iter(entry.changed))
            pool = self._pools.get(pool_id)
            if pool is not None:
                for device in pool.listed:
                    while (expression := self._unknown(key, pool.driver, device)) is not None:
                        yield EVALUATION + self._selectors.evaluate(expression, pool.driver, device.device)[1]
            # Between two steps a decision may have done this.
            if self._pools.get(pool_id) is pool and pool_id in entry.changed:
                self._judge_pool(entry, key, pool_id)
            yield LOOK_UP * (1 + len(key) * len(pool.listed if pool else ()))

    def _make_room(self) -> None:
        """Drop the least recently used index entries, except for the entries that are being updated."""
        pools = len(self._pools)
        excess = sum(_weight(key, entry, pools) for key, entry in self._entries.items()) - self._room
        for key in [key for key in self._entries if key not in self._working]:
            left = len(self._entries)
            if left < _ENTRIES and (excess <= 0 or left < _LEAST_ENTRIES):
                return
            excess -= _weight(key, self._entries.pop(key), pools)

    # --- which devices match ---

    def _unknown(self, key: Signature, driver: str, device: PoolDevice) -> str | None:
        """Return the first selector that still has to be evaluated on a device."""
        for expression in key:
            verdict = self._selectors.known(expression, driver, device.device)
            if verdict is None:
                return expression
            if verdict is not True:
                return None
        return None

    def _judge_pool(self, entry: Matches, key: Signature, pool_id: PoolId) -> None:
        del entry.changed[pool_id]
        entry.touched[pool_id] = None
        entry.verdicts.pop(pool_id, None)
        entry.devices -= len(entry.candidates.pop(pool_id, (None, ()))[1])
        for known in (entry.affinity, entry.stock, entry.elsewhere):
            known.pop(pool_id, None)
        for extractors in [e for e, pools in entry.sets.items() if pool_id in pools]:
            del entry.sets[extractors][pool_id]
            if not entry.sets[extractors]:
                del entry.sets[extractors]
        pool = self._pools.get(pool_id)
        if pool is None:
            return
        verdicts = tuple(
            (device.name, verdict)
            for device in pool.listed
            if (verdict := self._judge(key, pool.driver, device)) is not False
        )
        if not verdicts:
            return
        if len(entry.equal) > len(self._pools):
            entry.equal.clear()
        entry.verdicts[pool_id] = entry.equal.setdefault(verdicts, dict(verdicts))
        if pool.affinity:
            entry.affinity[pool_id] = None
        if not for_scheduler(pool).affinity:
            entry.stock[pool_id] = None
        if pool.affinity and not pool.node_name:
            entry.elsewhere[pool_id] = None
        if pool.affinity and pool.usable:
            entry.sets.setdefault((pool.driver, pool.extractors), {})[pool_id] = None

    def _judge(self, key: Signature, driver: str, device: PoolDevice) -> Verdict:
        for expression in key:
            verdict = self._selectors.matches(expression, driver, device.device)
            if verdict is not True:
                return verdict
        return True

    # --- nodes with matching devices ---

    def _locate(self, entry: Matches, pool_id: PoolId) -> None:
        del entry.touched[pool_id]
        verdicts = entry.verdicts.get(pool_id)
        pool = self._pools.get(pool_id)
        if verdicts is None or pool is None or not pool.affinity:
            entry.where.put(pool_id, None)
        else:
            known = self._last_settings.by_pool.get(pool_id) if pool.keeps_setting else None
            entry.where.put(pool_id, place_of(pool, verdicts, self._ledger, known.devices if known else None))


def _size(key: Signature) -> int:
    return sum(map(sys.getsizeof, key)) + 2000


def _weight(key: Signature, entry: Matches, pools: int) -> int:
    """Estimate the memory that an index entry takes, in bytes."""
    return _size(key) + _POOL * pools + _MATCH * len(entry.verdicts) + _CANDIDATE * entry.devices
