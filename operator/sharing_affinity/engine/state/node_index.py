"""The nodes with matching devices for one signature, by lock and free capacity.

Each pool contributes one :class:`Place`: its node, and the free capacity of its matching devices. The sums
over all pools change only when a place is added or removed. So they are exact, whatever the order of events.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from sharing_affinity.allocator.sieve import Stock
from sharing_affinity.api import KeyMap, Quantity, quantity
from sharing_affinity.api.slices import Capacity
from sharing_affinity.locks import Ledger, LockState, Occupancy
from sharing_affinity.pools import ExtractorSet, Pool, PoolDevice

_NOTHING: Final[Mapping[str, Any]] = {}
Room = Mapping[str, tuple[int, bool]]
"""By capacity: the largest free amount on any device in billionths, and whether a request without an amount
fits."""
Wanted = Mapping[str, Quantity]
"""The capacity that a request names."""


def has_room(room: Room, wanted: Wanted) -> bool:
    """Whether a request may fit. Only a no is certain."""
    for name, (free, serves_default) in room.items():
        amount = wanted.get(name)
        if amount is None:
            if not serves_default and not _may_name(wanted, name):
                return False
        elif amount.nano > free:
            return False
    return True


def _may_name(wanted: Wanted, name: str) -> bool:
    """Whether a request may mean this capacity in another spelling."""
    return bool(wanted) and name.rpartition("/")[2] in [other.rpartition("/")[2] for other in wanted]


class NodeRooms:
    """Nodes in order of their names, with the free capacity of each pool there."""

    __slots__ = ("_names", "_rooms")

    def __init__(self) -> None:
        self._rooms: dict[str, list[Room]] = {}
        self._names: list[str] = []

    def add(self, name: str, room: Room) -> None:
        rooms = self._rooms.get(name)
        if rooms is None:
            insort(self._names, name)
            self._rooms[name] = [room]
        else:
            rooms.append(room)

    def remove(self, name: str, room: Room) -> None:
        rooms = self._rooms[name]
        rooms.remove(room)
        if not rooms:
            del self._rooms[name]
            del self._names[bisect_left(self._names, name)]

    def has_room(self, name: str, wanted: Wanted) -> bool:
        for room in self._rooms.get(name, ()):  # noqa: SIM110 - twice as fast as any()
            if has_room(room, wanted):
                return True
        return False

    @property
    def names(self) -> Sequence[str]:
        return self._names

    def among(self, names: Iterable[str]) -> Iterator[str]:
        return filter(self._rooms.__contains__, names)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, NodeRooms) or self._names != other._names:
            return False
        return all(
            len(r) == len(other._rooms[n]) and all(x in other._rooms[n] for x in r)
            for n, r in self._rooms.items()
        )

    __hash__ = None  # type: ignore[assignment]

    def __contains__(self, name: object) -> bool:
        return name in self._rooms

    def __iter__(self) -> Iterator[str]:
        return iter(self._names)

    def __len__(self) -> int:
        return len(self._names)


@dataclass(frozen=True, slots=True)
class Place:
    """The matching devices of a pool. ``node`` is empty if the pool does not belong to one node.

    ``clean`` is the free capacity on devices without a lock, ``keys`` that on locked devices, by lock.
    A device is in ``keys`` once more for each preferred value of its holders: see :func:`with_preferred`.
    ``locked`` is the number of devices by lock, and ``total`` the capacity if all devices were free."""

    node: str
    extractors: ExtractorSet
    keys: Mapping[KeyMap, Room]
    clean: Room | None
    devices: int
    locked: Mapping[KeyMap, int]
    total: Room
    clean_devices: int = 0
    stock: Stock | None = field(default=None, compare=False)


@dataclass(slots=True)
class Tally:
    """The number of matching devices with one extractor set, in total and by lock."""

    devices: int = 0
    locked: Counter[KeyMap] = field(default_factory=Counter)
    clean: int = 0


@dataclass(slots=True)
class Openings:
    """The nodes where a matching device may have room, for one extractor set."""

    clean: NodeRooms = field(default_factory=NodeRooms)
    locked: dict[KeyMap, NodeRooms] = field(default_factory=dict)


@dataclass(slots=True)
class NodeIndex:
    """The places of all affinity pools with a matching device, and their sums.

    ``openings`` covers pools that belong to one node, ``tallies`` all pools. ``nodes`` are all nodes with a
    matching device, and ``stocks`` are those devices.
    """

    places: dict[tuple[str, str], Place] = field(default_factory=dict)
    openings: dict[ExtractorSet, Openings] = field(default_factory=dict)
    tallies: dict[ExtractorSet, Tally] = field(default_factory=dict)
    nodes: NodeRooms = field(default_factory=NodeRooms)
    stocks: dict[str, list[Stock]] = field(default_factory=dict, compare=False)

    def put(self, pool: tuple[str, str], place: Place | None) -> None:
        """Replace the place of a pool; ``None`` removes it."""
        before = self.places.get(pool)
        if before is not None and before.stock is not None:
            self.stocks[before.node].remove(before.stock)
            if not self.stocks[before.node]:
                del self.stocks[before.node]
        if place is not None and place.stock is not None:
            self.stocks.setdefault(place.node, []).append(place.stock)
        if place is not None and before == place:
            self.places[pool] = place
            return
        if before is not None:
            _remove(self, before)
            del self.places[pool]
        if place is not None:
            _add(self, place)
            self.places[pool] = place

    def keeps_clean(self, share: float, taken: int) -> bool:
        """Whether this share of the devices is still clean after ``taken`` more are locked."""
        devices = sum(tally.devices for tally in self.tallies.values())
        return (
            devices > 0 and (sum(tally.clean for tally in self.tallies.values()) - taken) / devices >= share
        )

    def could_serve(self, wanted: Wanted, pools: Iterable[tuple[str, str]]) -> bool:
        """Whether a request may fit on a free device of these pools."""
        return any(has_room(self.places[pool].total, wanted) for pool in pools if pool in self.places)


def place_of(pool: Pool, matching: Collection[str], ledger: Ledger) -> Place:
    """Compute the place of a pool. ``matching`` are the names of the matching devices."""
    keys: dict[KeyMap, Room] = {}
    locked: Counter[KeyMap] = Counter()
    devices = clean_devices = 0
    clean: Room | None = None
    total: Room = {}
    states: list[Occupancy] = []
    published: object = None
    driver, name, occupancy_of = pool.driver, pool.name, ledger.occupancy
    for device in pool.devices:
        if device.device.name not in matching:
            continue
        devices += 1
        capacities = device.device.distinct_capacity or device.device.capacity
        if device.device.capacity_json != published:  # the devices of a pool are mostly alike
            published, whole = device.device.capacity_json, _room(capacities, _NOTHING)
            total = _larger(total, whole) if devices > 1 else whole
        occupancy = occupancy_of((driver, name, device.device.name))
        states.append(occupancy)
        if occupancy.state is LockState.CLEAN:
            clean = whole if clean is None else _larger(clean, whole)
            clean_devices += 1
        elif occupancy.state is LockState.LOCKED:
            locked[occupancy.keys] += 1
            if not is_used_up(occupancy, device):
                left = _room(capacities, occupancy.consumed)
                before = keys.get(occupancy.keys)
                keys[occupancy.keys] = left if before is None else _larger(before, left)
                if pool.preferred:
                    for entry in (with_preferred(occupancy.keys, pair) for pair in occupancy.preferred()):
                        keys[entry] = _larger(keys.get(entry, left), left)
    node, stock = pool.node_name, Stock(pool, matching, states) if pool.node_name else None
    return Place(node, (driver, pool.extractors), keys, clean, devices, locked, total, clean_devices, stock)


def with_preferred(lock: KeyMap, preferred: tuple[str, str]) -> KeyMap:
    """The entry of the devices with this lock on which a holder has this value of a preferred key."""
    return (*lock, preferred)


def _room(capacities: Mapping[str, Capacity], consumed: Mapping[str, Quantity]) -> Room:
    room = {}
    for name, capacity in capacities.items():
        free = capacity.value.nano - (consumed[name].nano if name in consumed else 0)
        policy = capacity.policy
        default = policy.default if policy is not None and policy.default is not None else capacity.value
        room[name] = (free, default.nano <= free)
    return room


def _larger(first: Room, second: Room) -> Room:
    """The free capacity on either of two devices. A capacity that only one of them has limits no request."""
    if first == second:
        return first
    return {
        name: (max(first[name][0], second[name][0]), first[name][1] or second[name][1])
        for name in first.keys() & second.keys()
    }


def _add(here: NodeIndex, place: Place) -> None:
    if place.devices:
        tally = here.tallies.setdefault(place.extractors, Tally())
        tally.devices += place.devices
        tally.clean += place.clean_devices
        tally.locked.update(place.locked)
    if not place.node:
        return
    here.nodes.add(place.node, _NOTHING)
    if place.clean is None and not place.keys:
        return
    openings = here.openings.setdefault(place.extractors, Openings())
    if place.clean is not None:
        openings.clean.add(place.node, place.clean)
    for keys, room in place.keys.items():
        openings.locked.setdefault(keys, NodeRooms()).add(place.node, room)


def _remove(here: NodeIndex, place: Place) -> None:
    if place.devices:
        tally = here.tallies[place.extractors]
        tally.devices -= place.devices
        tally.clean -= place.clean_devices
        tally.locked -= Counter(place.locked)
        if not tally.devices:
            del here.tallies[place.extractors]
    if not place.node:
        return
    here.nodes.remove(place.node, _NOTHING)
    if place.clean is None and not place.keys:
        return
    openings = here.openings[place.extractors]
    if place.clean is not None:
        openings.clean.remove(place.node, place.clean)
    for keys, room in place.keys.items():
        openings.locked[keys].remove(place.node, room)
        if not len(openings.locked[keys]):
            del openings.locked[keys]
    if not len(openings.clean) and not openings.locked:
        del here.openings[place.extractors]


def is_used_up(occupancy: Occupancy, device: PoolDevice) -> bool:
    """Whether no request fits any more: the device is not shared, or a capacity is below its minimum
    request."""
    if occupancy.dedicated or not device.device.allow_multiple:
        return True
    for name, capacity in (device.device.distinct_capacity or device.device.capacity).items():
        left = capacity.value.nano - occupancy.consumed.get(name, quantity.ZERO).nano
        if left < 0 or left < _least(capacity):
            return True
    return False


def _least(capacity: Capacity) -> int:
    policy = capacity.policy
    if policy is None:
        return 0
    if policy.minimum is not None:
        return policy.minimum.nano
    if policy.valid_values:
        return policy.valid_values[0].nano
    return 0
