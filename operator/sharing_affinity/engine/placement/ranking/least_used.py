"""Ranks nodes by the use of their devices (`Rank.device_use`), for `allocationPolicy: Spread`.

The least used devices win (`allocator/device_use.py`). Among equal ones, a replica avoids those of its
siblings. Some devices count as more used than they are:

1. The *reserve* is for pods that can join no device: those with a new value of a key, and while one claim
   fills a device, the next such claim. It begins when a fifth of the devices is idle, or the share
   --clean-reserve if that is less. A pod then joins one claim, two claims at a ninth, and so on. For new
   values, the last idle device comes after all others. While more are idle, a pod takes as many as it needs.
   A pod that can be moved later keeps no reserve, and a device with only such pods counts as idle.
2. Idle devices come last if the namespace is near its lock limit (:mod:`thrift`).
3. The devices that pending pods need come after these (:mod:`lookahead`).
4. A node that is about to be removed comes after all others.

During a rolling update, the workload's old pods hardly count, because they will soon be gone.

Rule 1 is tuned by `bench trace crowding`. With a fixed reserve, either more pods wait or they get less GPU
time. It counts devices and not claims, so pods that were packed before do not stop others from spreading.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from operator import itemgetter
from typing import Final

from sharing_affinity.affinity.extraction import Extracted
from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Solution, device_use, preference
from sharing_affinity.allocator.model import Use
from sharing_affinity.api import Node
from sharing_affinity.api.core.nodes import REMOVAL_MARKS
from sharing_affinity.api.extractors import LabelExtractor
from sharing_affinity.engine.placement.candidates.node_lists import Fitting, Tier
from sharing_affinity.engine.placement.candidates.node_order import Choice, Supply
from sharing_affinity.engine.placement.candidates.reserve import lent_devices, usable_devices
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.old_pods import old_pods_by_node
from sharing_affinity.engine.state.devices.node_index import with_preferred

_IN_USE_PER_IDLE: Final = 4
"""With this many devices in use for each idle one, an idle device counts as one claim."""
_REPLICA: Final = 1 / 64
"""The penalty for a device with a replica of the same workload. It only breaks ties in the claim count."""
_OLD_POD: Final = 1 / 32
"""How much of a claim an old pod of the workload counts as, during a rolling update."""
_LAST: Final = 1 << 16
"""A penalty that ranks a device last. It exceeds the number of claims on all devices of a pod."""
_KEPT: Final = 2 * _LAST
"""The penalty for a device in use that pending pods need. For an idle device, it is doubled."""
_LEAVING: Final = _LAST * _LAST


def spreads(attempt: Attempt, choice: Choice) -> bool:
    """Check whether a pod may get a device of a driver with `allocationPolicy: Spread`."""
    state = attempt.state
    if not (state.spreading and state.options.scoring) or attempt.packs:
        return False
    found = (matches for ways in choice.supplies for one in ways for matches in one.way.matches)
    return any(driver in state.spreading for matches in found for driver, _ in matches.sets)


def least_used_of(attempt: Attempt, choice: Choice) -> LeastUsed | None:
    return LeastUsed(attempt, choice) if spreads(attempt, choice) else None


class LeastUsed:
    """Finds the least used devices of nodes for one pod: first from the index, and then by a search."""

    def __init__(self, attempt: Attempt, choice: Choice) -> None:
        self._attempt, self._state, self._choice = attempt, attempt.state, choice
        self._kept = attempt.kept
        self._holding = [supply for ways in choice.supplies for supply in ways if not supply.way.spec.admin]
        self._idle = {
            (one.way.claim, one.way.name): _LAST if self._is_near_limit(one) else self._reserve(one)
            for one in self._holding
        }
        self._in_use: dict[tuple[int, str], list[tuple[Use, Tier]]] = {}
        self._old_pods = old_pods_by_node(self._state, attempt.pod)
        self._released = {name for one in self._state.features for name in one.released_nodes()}

    def in_use(self, supply: Supply) -> list[tuple[Use, Tier]]:
        """List the nodes where a request may join a device that is in use, the least used devices first.

        Nodes are grouped by the use of that device: the preferred keys that it misses, and its number of
        claims.
        """
        if (request := (supply.way.claim, supply.way.name)) not in self._in_use:
            self._in_use[request] = sorted(self._tiers(supply), key=itemgetter(0))
        return self._in_use[request]

    def estimate(self, node: Node, ways: Sequence[Supply]) -> tuple[Use, list[Supply]]:
        """Estimate from the index the lowest use of the devices that the pod could get on a node.

        The use is the missed preferred keys and the number of claims, with penalties. Returns that use, and
        those of the requests ``ways`` that then take an idle device.
        """
        name, missed, on_idle = node.meta.name, 0, []
        claims: float = _LEAVING if (node.taints or self._released) and self.is_leaving(node) else 0
        for supply in ways:
            if (idle_claims := self._idle.get((supply.way.claim, supply.way.name))) is None:
                continue  # admin access
            is_open, left = name in supply.open, supply.devices
            if self._kept and is_open and self._are_kept(supply, name):
                idle_claims += 2 * _KEPT
            if is_open and left == 1 and not idle_claims:  # nothing is less used
                on_idle.append(supply)
                continue
            joined = None
            if name in supply.packed:
                joined = next((use for use, tier in self.in_use(supply) if name in tier), None)
                if joined is not None and name in self._old_pods:
                    joined = joined[0], max(_OLD_POD, joined[1] - len(self._old_pods[name]))
            spare = bool(supply.preferred_keys) and self._attempt.spare
            idle = device_use.of_idle(idle_claims, supply.preferred_keys, spare=spare)
            if joined is None or (is_open and idle < joined):
                on_idle.append(supply)
                taken = min(left, _clean(supply, name)) if joined else left
                missed, claims, left = missed + taken * idle[0], claims + taken * idle[1], left - taken
            if joined:
                missed, claims = missed + left * joined[0], claims + left * joined[1]
        return (missed, claims), on_idle

    def search(self, node: Node) -> Solution | None:
        """Find the least used devices for the pod on a node, or return None if the node has too few.

        A node that is about to be removed gets a high penalty. Raises `Abort`.
        """
        solution = self._attempt.search(node, self._idle, self._further_claims(node))
        if solution is None or not self.is_leaving(node):
            return solution
        return solution._replace(use=(solution.use[0], solution.use[1] + _LEAVING))

    def nodes_of_old_pods(self) -> Iterable[str]:
        """Name the nodes that run pods of an earlier revision of the pod's workload.

        A rolling update will soon remove these pods, so their devices are less used than the index says.
        """
        return self._old_pods

    def is_leaving(self, node: Node) -> bool:
        return node.meta.name in self._released or any(taint.key in REMOVAL_MARKS for taint in node.taints)

    def is_near_limit(self) -> bool:
        return any(map(self._is_near_limit, self._holding))

    def keeps_reserve(self) -> bool:
        return any(map(self._reserve, self._holding))

    def values_may_differ(self) -> bool:
        return any(map(self._values_may_differ, self._holding))

    def _is_near_limit(self, supply: Supply) -> bool:
        headroom = self._attempt.headroom
        return bool(
            headroom and not all(headroom.keeps_reserve(one, supply.devices) for one in headroom.limits)
        )

    def _reserve(self, supply: Supply) -> float:
        """Return how many claims an idle device counts as for a request, so that some devices stay idle.

        The number grows as idle devices get scarce, and is the same on all nodes. It is 0 if the pod can be
        moved later, or if no other key value or device-filling claim is to be expected.
        """
        if not (supply.way.matches and (share := self._state.options.clean_reserve)):
            return 0
        where, for_values = supply.way.matches[0].where, self._values_may_differ(supply)
        if not (for_values or any(tally.filled for tally in where.tallies.values())):
            return 0
        devices, clean = usable_devices(self._state, self._attempt, supply.way.spec, where)
        if not _claims_of_idle(devices, clean, share, for_values=for_values):
            return 0
        if any(feature.can_move(self._attempt.pod) for feature in self._state.features):
            return 0
        clean = min(devices, clean + lent_devices(self._state, self._attempt, where))
        return _claims_of_idle(devices, clean, share, for_values=for_values)

    def _values_may_differ(self, supply: Supply) -> bool:
        """Check whether pods with other key values are to be expected on the devices of a request.

        That is so if the request or an allocated claim has a value other than the key's default. A driver may
        have keys that a cluster never uses. A key from a pod label is set up on purpose, so each of its
        values counts.
        """
        claims, way = self._attempt.pod_claims, supply.way
        for matches in way.matches:
            for extractors, pools in matches.sets.items():
                pool, where = self._state.pools[next(iter(pools))], matches.where
                keys = (*pool.extractors, *pool.preferred)
                defaults = {(key.name, key.default) for key in keys if not isinstance(key, LabelExtractor)}
                own = [lock for driver, lock in supply.lock if driver == pool.driver]
                own.append(claims.preferred.get((pool.driver, claims.ours[way.claim].meta.uid, way.name), ()))
                held = [
                    one[extractors].locked for one in (where.tallies, where.openings) if extractors in one
                ]
                if not all(map(defaults.issuperset, chain(own, *held))):
                    return True
        return False

    def _further_claims(self, node: Node) -> dict[DeviceId, float]:
        state, owner, kept = self._state, self._attempt.pod.owner, self._kept
        further: dict[DeviceId, float] = {}
        if owner:
            pods = state.usage.load(node.meta.name).pods.values()
            further = {one: _REPLICA for pod in pods if pod.owner == owner for one in state.devices_of(pod)}
        for pod in self._old_pods.get(node.meta.name, ()):
            for device in state.devices_of(pod):
                if device[0] in state.spreading:
                    further[device] = further.get(device, 0) + _OLD_POD - 1
        if kept:
            for device in filter(kept, self._attempt.matching_devices(node)):
                further[device] = _KEPT if state.ledger.occupancy(device).holds else 2 * _KEPT
        return further

    def _are_kept(self, supply: Supply, node: str) -> bool:
        """Check whether pending pods need all idle devices that a request matches on a node."""
        kept, occupancy = self._kept, self._state.ledger.occupancy
        stocks = supply.way.matches[0].where.stocks.get(node, ())
        devices = ((*stock.pool.id, name) for stock in stocks for name in stock.matching)
        return bool(kept and stocks and all(kept(one) for one in devices if not occupancy(one).holds))

    def _tiers(self, supply: Supply) -> Iterator[tuple[Use, Tier]]:
        """Yield groups of nodes where a request may join a device in use, each after the use of that device.

        The use is the preferred keys that the device misses, and its number of claims.
        """
        attempt, choice, way = self._attempt, self._choice, supply.way
        claims = attempt.pod_claims
        for matches, pool, found in attempt.reader.keyed(claims, way):
            known = matches.where.openings.get((pool.driver, pool.extractors))
            if matches.elsewhere or not pool.spreads:  # the index does not have their claims
                yield (0, 0), supply.packed
            elif isinstance(found, Extracted) and known is not None:
                preferred = claims.preferred.get((pool.driver, claims.ours[way.claim].meta.uid, way.name), ())
                locks = {with_preferred(found.keys, pair): 0 for pair in preferred}
                for lock, missed in (locks | {found.keys: preference.FULL * len(preferred)}).items():
                    for count, nodes in known.by_claims.get(lock, {}).items():
                        tier = Tier([Fitting(nodes, way.spec.capacity)], choice.only)
                        tier.sieve = choice.sieve
                        yield (missed, count), tier


def _claims_of_idle(devices: int, idle: int, share: float, *, for_values: bool) -> float:
    """Return how many claims an idle device counts as, if ``idle`` of all ``devices`` are idle.

    That is 0 while more than a fifth of the devices, or more than the fraction ``share``, is idle. It then
    grows as they get fewer. With ``for_values``, the last idle device ranks behind all others, so that it
    stays for a new key value.
    """
    if idle <= for_values:
        return _LAST
    claims = (devices - idle) / (_IN_USE_PER_IDLE * idle)
    return claims if claims >= 1 and idle <= share * devices else 0


def _clean(supply: Supply, node: str) -> int:
    matches = supply.way.matches[0]
    return supply.devices if matches.elsewhere else matches.where.clean_on(node)
