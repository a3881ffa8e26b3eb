"""The claims that hold each device, and the lock that follows from them.

The ledger stores the holders of each device and nothing else: one :class:`Hold` for each allocation result.
The state, the lock and the consumed capacity are derived from the holders. So a lock ends with its last
holder, and releasing a claim twice has no further effect.

A device is Unreconstructable if the keys of a holder are unknown, or if its holders have different keys. A
result with admin access is no holder.

Holders that differ only in their namespace or in keys from pod labels shared the device before that key was
added. This is no fault, because the driver sees neither. Their device is Locked, with a value that no claim
has. So only the workloads on it can still get it (`engine/placement/candidates/mixed_devices.py`). The same
holds for a holder that lacks the label of a key without a default. Both are *inherited values*.

`allocator/search.py` refuses devices that are locked to other keys.

The namespace is a key of the lock, but not of the record. So placement, preemption and node groups need no
second check, and `shareWithin` can change under running pods. It also covers pools with their own extractors,
because administrators expect no exception. A variable for extractors would not do, because drivers and the
native field lack it.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from sharing_affinity.api import KeyMap, Quantity
from sharing_affinity.api.dra import capacity_names
from sharing_affinity.api.keys import ABSENT, NAMESPACE_KEY, without

type DeviceId = tuple[str, str, str]
"""Driver, pool and device name."""

_SEVERAL: Final = "(several)"
"""In place of a value in a lock. It is no valid name of a namespace, and no valid value of a label."""


class LockState(StrEnum):
    CLEAN = "Clean"
    LOCKED = "Locked"
    UNRECONSTRUCTABLE = "Unreconstructable"


@dataclass(frozen=True, slots=True)
class Hold:
    """One allocation result on a device. ``share_id`` is empty if the claim has the whole device.

    ``keys`` is ``None`` if the keys of the claim are unknown; ``doubt`` says why. It is empty for devices
    outside affinity pools.
    """

    uid: str
    namespace: str
    claim: str
    request: str
    share_id: str
    consumed: Mapping[str, Quantity]
    keys: KeyMap | None
    doubt: str = ""
    preferred: KeyMap = ()
    """The claim's values of preferred keys. They are no part of the lock."""
    label_keys: tuple[str, ...] = ()
    """The names of the keys that are read from pod labels."""

    @property
    def config_keys(self) -> KeyMap:
        """The keys that the driver sees."""
        return without(self.keys or (), (NAMESPACE_KEY, *self.label_keys))


@dataclass(frozen=True, slots=True)
class Occupancy:
    """The state of a device, derived from its holders. ``consumed`` has both names of each capacity."""

    holds: tuple[Hold, ...]
    state: LockState
    keys: KeyMap
    doubt: str
    dedicated: bool
    shared: bool
    consumed: Mapping[str, Quantity]

    @property
    def spans_namespaces(self) -> bool:
        """Whether only their namespaces keep the holders from having equal keys."""
        return (NAMESPACE_KEY, _SEVERAL) in self.keys

    @property
    def several(self) -> list[str]:
        """The keys for which the holders have several values, although the device is Locked."""
        return several(self.keys)

    @property
    def has_inherited_values(self) -> bool:
        """Whether the lock has a value that only pods from before its key can cause."""
        return any(value in (_SEVERAL, ABSENT) for _, value in self.keys)

    def preferred(self) -> set[tuple[str, str]]:
        """The preferred keys of all holders, with their values."""
        return {pair for hold in self.holds for pair in hold.preferred}

    def unmixed(self) -> set[tuple[str, str]]:
        """The preferred keys that have only one value on the device, with that value."""
        present = self.preferred()
        names = [name for name, _ in present]
        return {pair for pair in present if names.count(pair[0]) == 1}


FREE = Occupancy((), LockState.CLEAN, (), "", False, False, {})


def several(lock: KeyMap) -> list[str]:
    """Return the keys of a lock that have several values. No claim can join such a lock."""
    return [name for name, value in lock if value == _SEVERAL]


def derive(holds: Iterable[Hold], driver: str = "") -> Occupancy:
    """Derive the state of a device from its holders, in any order."""
    holders = tuple(holds)
    if not holders:
        return FREE
    maps = {hold.keys for hold in holders}
    doubts = [hold.doubt or "its keys are not known" for hold in holders if hold.keys is None]
    keys: KeyMap = ()
    if doubts:
        state, doubt = LockState.UNRECONSTRUCTABLE, min(doubts)
    elif len(maps) > 1:
        state, doubt = LockState.UNRECONSTRUCTABLE, "its holders yield different keys"
        if len({hold.config_keys for hold in holders}) == 1:
            state, keys, doubt = LockState.LOCKED, _joined([dict(one or ()) for one in maps]), ""
    else:
        state, keys, doubt = LockState.LOCKED, maps.pop() or (), ""
    return Occupancy(
        holds=holders,
        state=state,
        keys=keys,
        doubt=doubt,
        dedicated=any(not hold.share_id for hold in holders),
        shared=any(hold.share_id for hold in holders),
        consumed=_consumed(holders, driver),
    )


def _joined(maps: list[dict[str, str]]) -> KeyMap:
    values = {name: {keys.get(name, _SEVERAL) for keys in maps} for name in sorted({*keys for keys in maps})}
    return tuple((name, _SEVERAL if len(found) > 1 else found.pop()) for name, found in values.items())


def _consumed(holders: tuple[Hold, ...], driver: str) -> dict[str, Quantity]:
    # Integers are faster than quantities, and every decision needs these sums.
    sums: dict[str, int] = {}
    for hold in holders:
        for name, amount in hold.consumed.items():
            sums[name] = sums.get(name, 0) + amount.nano
    consumed = {}
    for name, nano in sums.items():
        other = capacity_names.other_spelling(name, driver) if driver else name
        if other != name and other in sums:
            amounts = (capacity_names.find(hold.consumed, name, driver) for hold in holders)
            consumed[name] = Quantity(sum(amount.nano for amount in amounts if amount is not None))
        else:
            consumed[name] = consumed[other] = Quantity(nano)
    return consumed


class Ledger:
    """Holders by device."""

    def __init__(self) -> None:
        self._by_device: dict[DeviceId, dict[tuple[str, int], Hold]] = {}
        self._by_claim: dict[str, tuple[DeviceId, ...]] = {}
        self._by_pool: dict[tuple[str, str], dict[str, int]] = {}
        self._cache: dict[DeviceId, Occupancy] = {}
        self._suspects: set[DeviceId] = set()
        """The held devices that had no single lock at the last search, or have got a holder since."""
        self._by_namespace: dict[str, dict[str, dict[DeviceId, int]]] = {}
        """The number of holders by driver, namespace and device. Only drivers with lock limits pay for it."""

    def occupancy(self, device: DeviceId) -> Occupancy:
        found = self._cache.get(device)
        if found is None:
            holds = self._by_device.get(device)
            if holds is None:
                return FREE
            found = self._cache[device] = derive(holds.values(), device[0])
        return found

    def place(self, uid: str, holds: Iterable[tuple[DeviceId, Hold]]) -> frozenset[DeviceId]:
        """Replace everything that a claim holds. Returns the devices whose holders changed."""
        entries = tuple(holds)
        if self._holds(uid, entries):
            return frozenset()
        changed = set(self.drop(uid))
        devices = []
        for index, (device, hold) in enumerate(entries):
            self._by_device.setdefault(device, {})[(uid, index)] = hold
            self._cache.pop(device, None)
            self._suspects.add(device)
            devices.append(device)
            claims = self._by_pool.setdefault(device[:2], {})
            claims[uid] = claims.get(uid, 0) + 1
            if self._by_namespace:
                self._count(device, hold, 1)
        if devices:
            self._by_claim[uid] = tuple(devices)
        return frozenset(changed.union(devices))

    def _holds(self, uid: str, entries: tuple[tuple[DeviceId, Hold], ...]) -> bool:
        """Whether a claim holds exactly this already, as an assumed claim does when the watch confirms it."""
        return self.devices_of(uid) == tuple(device for device, _ in entries) and all(
            self._by_device[device][uid, index] == hold for index, (device, hold) in enumerate(entries)
        )

    def drop(self, uid: str) -> frozenset[DeviceId]:
        """Release everything that a claim holds. Returns its devices."""
        devices = self._by_claim.pop(uid, ())
        for index, device in enumerate(devices):
            holds = self._by_device[device]
            hold = holds.pop((uid, index))
            if self._by_namespace:
                self._count(device, hold, -1)
            if not holds:
                del self._by_device[device]
                self._suspects.discard(device)
            self._cache.pop(device, None)
            claims = self._by_pool[device[:2]]
            claims[uid] -= 1
            if not claims[uid]:
                del claims[uid]
                if not claims:
                    del self._by_pool[device[:2]]
        return frozenset(devices)

    def count_namespaces(self, drivers: Collection[str]) -> None:
        """From now on, `held_by` knows these drivers."""
        if self._by_namespace.keys() != set(drivers):
            self._by_namespace = {driver: {} for driver in drivers}
            for device, holds in self._by_device.items():
                for hold in holds.values():
                    self._count(device, hold, 1)

    def _count(self, device: DeviceId, hold: Hold, change: int) -> None:
        if (namespaces := self._by_namespace.get(device[0])) is not None:
            devices = namespaces.setdefault(hold.namespace, {})
            devices[device] = devices.get(device, 0) + change
            if not devices[device]:
                del devices[device]
                if not devices:
                    del namespaces[hold.namespace]

    def held_by(self, driver: str, namespace: str) -> Collection[DeviceId]:
        """The devices of a driver on which a namespace has a holder."""
        namespaces = self._by_namespace.get(driver)
        return namespaces.get(namespace, ()) if namespaces else ()

    def namespaces_on(self, driver: str) -> Collection[str]:
        """The namespaces for which `held_by` has devices."""
        return self._by_namespace.get(driver, ())

    def holds_of(self, uid: str) -> list[tuple[DeviceId, Hold]]:
        return [(device, self._by_device[device][uid, i]) for i, device in enumerate(self.devices_of(uid))]

    def devices_of(self, uid: str) -> tuple[DeviceId, ...]:
        return self._by_claim.get(uid, ())

    def locks_set_by(self, uid: str) -> Iterator[tuple[str, KeyMap]]:
        """Driver and keys of the locked devices that only this claim holds."""
        for index, device in enumerate(self.devices_of(uid)):
            holds = self._by_device[device]
            if (keys := holds[uid, index].keys) and all(holder == uid for holder, _ in holds):
                yield device[0], keys

    def claims_in(self, pool: tuple[str, str]) -> tuple[str, ...]:
        """UIDs of the claims that hold devices of a pool."""
        return tuple(self._by_pool.get(pool, ()))

    def pools(self) -> Iterator[tuple[str, str]]:
        """Pools with held devices."""
        return iter(self._by_pool)

    def devices(self) -> Iterator[DeviceId]:
        """All held devices."""
        return iter(self._by_device)

    def unreconstructable(self) -> frozenset[DeviceId]:
        """The devices in this state. Only a new or changed holder can bring a device into it."""
        closed = LockState.UNRECONSTRUCTABLE
        return frozenset(d for d in self._without_single_lock() if self.occupancy(d).state is closed)

    def with_inherited_values(self) -> list[DeviceId]:
        """The locked devices whose holders differ in their namespace or a pod label, or lack the label."""
        return sorted(one for one in self._without_single_lock() if self.occupancy(one).has_inherited_values)

    def has_inherited_values(self) -> bool:
        """Check quickly whether `with_inherited_values` would find a device."""
        if any(self.occupancy(device).has_inherited_values for device in self._suspects):
            return True
        self._without_single_lock()  # the next check is then short
        return False

    def _without_single_lock(self) -> set[DeviceId]:
        occupancies = ((device, self.occupancy(device)) for device in self._suspects)
        self._suspects = {
            device
            for device, one in occupancies
            if one.state is LockState.UNRECONSTRUCTABLE or one.has_inherited_values
        }
        return self._suspects

    def claims(self) -> Iterator[str]:
        """UIDs of all holders."""
        return iter(self._by_claim)
