"""Indexes the nodes whose devices match one set of selectors, by lock and free capacity.

Each pool contributes one :class:`Place`: its node, and the free capacity of its matching devices. The sums
over all pools change only when a place is added or removed. So they are exact, whatever the order of events.
"""

from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from operator import itemgetter
from typing import Any, Final, override

from sharing_affinity.affinity.locks import Ledger, LockState, Occupancy
from sharing_affinity.affinity.pools import ExtractorSet, Pool, PoolDevice
from sharing_affinity.allocator.partitions import overlapped
from sharing_affinity.allocator.sieve import Stock
from sharing_affinity.api import KeyMap, Quantity
from sharing_affinity.api.dra.slices import Capacity
from sharing_affinity.api.dra.taints import Taint
from sharing_affinity.api.parsing import quantity
from sharing_affinity.api.sharing.last_settings import UNUSED, LastSetting
from sharing_affinity.engine.state.devices.clean_settings import CleanDevice, CleanSettings
from sharing_affinity.nodes.usage import add, keep_sorted

_NOTHING: Final[Mapping[str, Any]] = {}
type Room = Mapping[str, tuple[int, bool]]
"""By capacity: the largest free amount on any device in billionths, and whether a request without an amount
fits."""
type Wanted = Mapping[str, Quantity]
"""The capacity that a request names."""


def has_room(room: Room, wanted: Wanted) -> bool:
    """Check whether a request may fit into this free capacity. Only False is certain."""
    for name, (free, serves_default) in room.items():
        amount = wanted.get(name)
        if amount is None:
            if not serves_default and not _may_name(wanted, name):
                return False
        elif amount.nano > free:
            return False
    return True


def _may_name(wanted: Wanted, name: str) -> bool:
    """Check whether a request may name this capacity with or without a domain prefix."""
    return bool(wanted) and name.rpartition("/")[2] in [other.rpartition("/")[2] for other in wanted]


class NodeRooms:
    """A set of nodes with the free capacity of their pools, sorted by name and by each free capacity."""

    __slots__ = ("_by_free", "_count", "_names", "_rooms")

    def __init__(self) -> None:
        self._rooms: dict[str, list[Room]] = {}
        self._names: list[str] = []
        self._by_free: dict[str, list[tuple[bool, int, str]]] = {}
        self._count = 0

    def add(self, name: str, room: Room) -> None:
        self._sort(name, room, 1)
        rooms = self._rooms.get(name)
        if rooms is None:
            insort(self._names, name)
            self._rooms[name] = [room]
        else:
            rooms.append(room)

    def remove(self, name: str, room: Room) -> None:
        self._sort(name, room, -1)
        rooms = self._rooms[name]
        rooms.remove(room)
        if not rooms:
            del self._rooms[name]
            del self._names[bisect_left(self._names, name)]

    def _sort(self, name: str, room: Room, step: int) -> None:
        self._count += step
        for capacity, (free, serves_default) in room.items():
            keep_sorted(self._by_free, capacity, (serves_default, free, name), step)

    def tightest(self, wanted: Wanted) -> tuple[int, Iterator[str]] | None:
        """Return an upper bound for the nodes with room for ``wanted``, and their names, the fullest first.

        Only one capacity is checked: the one that leaves the fewest nodes. A node comes once for each pool.
        Returns None if the pools have no capacity in common.
        """
        found = None
        for capacity, rooms in self._by_free.items():
            if len(rooms) < self._count:
                continue
            middle = bisect_left(rooms, (True,))
            if (amount := wanted.get(capacity)) is not None:
                low, high = bisect_left(rooms, (False, amount.nano)), bisect_left(rooms, (True, amount.nano))
            else:
                low, high = 0 if _may_name(wanted, capacity) else middle, middle
            count = middle - low + len(rooms) - high
            if found is None or (count, capacity) < found[:2]:
                found = count, capacity, chain(range(low, middle), range(high, len(rooms)))
        return found and (found[0], map(itemgetter(2), map(self._by_free[found[1]].__getitem__, found[2])))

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

    @override
    def __eq__(self, other: object) -> bool:
        if not isinstance(other, NodeRooms) or self._names != other._names:
            return False
        for name, rooms in self._rooms.items():
            others = other._rooms[name]
            if len(rooms) != len(others) or any(room not in others for room in rooms):
                return False
        return True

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
    ``locked`` is the number of devices by lock, and ``total`` the capacity if all devices were free.
    ``tainted`` has the taints of each device with more than the fence, and whether it is clean.
    ``settings`` has the clean devices of a pool that keeps its setting, the least retention first.

    Only a pool that spreads has the last two fields. ``by_claims`` is like ``keys``, by the number of claims
    on the device too. ``filled`` is the number of shareable devices that one claim fills. In such a pool, a
    partition that overlaps one in use counts only for ``total``."""

    node: str
    extractors: ExtractorSet
    keys: Mapping[KeyMap, Room]
    clean: Room | None
    devices: int
    locked: Mapping[KeyMap, int]
    total: Room
    clean_devices: int = 0
    stock: Stock | None = field(default=None, compare=False)
    tainted: Sequence[tuple[Sequence[Taint], bool]] = ()
    settings: Sequence[CleanDevice] = ()
    by_claims: Sequence[tuple[tuple[KeyMap, int], Room]] = ()
    filled: int = 0


@dataclass(slots=True)
class Tally:
    """The number of matching devices with one extractor set, in total and by lock."""

    devices: int = 0
    locked: Counter[KeyMap] = field(default_factory=Counter)
    clean: int = 0
    filled: int = 0


@dataclass(slots=True)
class Openings:
    """The nodes where a matching device may have room, for one extractor set."""

    clean: NodeRooms = field(default_factory=NodeRooms)
    locked: dict[KeyMap, NodeRooms] = field(default_factory=dict)
    by_claims: dict[KeyMap, dict[int, NodeRooms]] = field(default_factory=dict)


@dataclass(slots=True)
class NodeIndex:
    """A summary (`Place`) of each affinity pool with a matching device, and the sums over these pools.

    ``openings`` covers pools that belong to one node, ``tallies`` all pools. ``nodes`` are all nodes with a
    matching device, and ``stocks`` are those devices. ``alike`` groups the pools by the size of their
    devices, and by whether one is tainted. ``remote`` counts the pools of several nodes.
    """

    places: dict[tuple[str, str], Place] = field(default_factory=dict)
    openings: dict[ExtractorSet, Openings] = field(default_factory=dict)
    tallies: dict[ExtractorSet, Tally] = field(default_factory=dict)
    nodes: NodeRooms = field(default_factory=NodeRooms)
    stocks: dict[str, list[Stock]] = field(default_factory=dict, compare=False)
    alike: dict[tuple[frozenset[tuple[str, tuple[int, bool]]], bool], set[tuple[str, str]]] = field(
        default_factory=dict
    )
    remote: int = 0
    clean_settings: CleanSettings = field(default_factory=CleanSettings)

    def put(self, pool: tuple[str, str], place: Place | None) -> None:
        """Replace the summary of a pool in the index. ``None`` removes the pool."""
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
        if not (before and place and before.total == place.total and before.tainted == place.tainted):
            self._regroup(pool, before, place)
        if (before and before.settings) or (place and place.settings):
            self.clean_settings.replace(
                pool, before.settings if before else (), place.settings if place else ()
            )
        if before is not None:
            _remove(self, before)
            del self.places[pool]
        if place is not None:
            _add(self, place)
            self.places[pool] = place

    def _regroup(self, pool: tuple[str, str], before: Place | None, after: Place | None) -> None:
        if before is not None:
            self.alike[key := (frozenset(before.total.items()), bool(before.tainted))].remove(pool)
            if not self.alike[key]:
                del self.alike[key]
        if after is not None:
            self.alike.setdefault((frozenset(after.total.items()), bool(after.tainted)), set()).add(pool)

    def clean_on(self, node: str) -> int:
        """Count the clean matching devices in the pools that belong to a node."""
        return sum(self.places[stock.pool.id].clean_devices for stock in self.stocks.get(node, ()))

    def could_serve(self, wanted: Wanted, pools: Iterable[tuple[str, str]]) -> bool:
        """Check whether the ``wanted`` capacity may fit on an empty matching device of these pools."""
        return any(has_room(self.places[pool].total, wanted) for pool in pools if pool in self.places)


def place_of(
    pool: Pool, matching: Collection[str], ledger: Ledger, last: Mapping[str, LastSetting] | None = None
) -> Place:
    """Summarize the locks and free capacity of a pool's devices whose names are in ``matching``.

    ``last`` has the last settings of its devices, if it keeps them.
    """
    settings: list[CleanDevice] = []
    keys: dict[KeyMap, Room] = {}
    locked: Counter[KeyMap] = Counter()
    by_claims: dict[tuple[KeyMap, int], Room] = {}
    devices = clean_devices = filled = 0
    clean: Room | None = None
    total: Room = {}
    states: list[Occupancy] = []
    tainted: list[tuple[Sequence[Taint], bool]] = []
    published: object = None
    driver, name, occupancy_of = pool.driver, pool.name, ledger.occupancy
    blocked = overlapped(pool, ledger) if pool.spreads and pool.counter_sets else ()
    for device in pool.devices:
        if device.device.name not in matching:
            continue
        capacities = device.device.distinct_capacity or device.device.capacity
        if device.device.capacity_json != published:  # the devices of a pool are mostly alike
            published, whole = device.device.capacity_json, _room(capacities, _NOTHING)
            total = _larger(total, whole) if states else whole
        occupancy = occupancy_of((driver, name, device.device.name))
        states.append(occupancy)
        if blocked and device.device.name in blocked:
            continue
        devices += 1
        if len(device.taints) > device.fenced and (taints := [t for t in device.taints if t.blocks_operator]):
            tainted.append((taints, occupancy.state is LockState.CLEAN))
        if occupancy.state is LockState.CLEAN:
            clean = whole if clean is None else _larger(clean, whole)
            clean_devices += 1
            if last is not None:
                repelling = len(device.taints) > device.fenced and [
                    t for t in device.taints if t.blocks_operator
                ]
                settings.append(CleanDevice(last.get(device.name, UNUSED), device.name, repelling or ()))
        elif occupancy.state is LockState.LOCKED:
            locked[occupancy.keys] += 1
            if not (is_full := is_used_up(occupancy, device)):
                left = _room(capacities, occupancy.consumed)
                before = keys.get(occupancy.keys)
                keys[occupancy.keys] = left if before is None else _larger(before, left)
                entries = [occupancy.keys]
                if pool.preferred:
                    entries += (with_preferred(occupancy.keys, pair) for pair in occupancy.unmixed())
                    for entry in entries[1:]:
                        keys[entry] = _larger(keys.get(entry, left), left)
                if pool.spreads:
                    for entry in entries:
                        use = entry, len(occupancy.holds)
                        by_claims[use] = _larger(by_claims[use], left) if use in by_claims else left
                    is_full = (0, False) in left.values()
            if pool.spreads and is_full and len(occupancy.holds) == 1:
                filled += device.device.allow_multiple
    node, stock = pool.node_name, Stock(pool, matching, states) if pool.node_name else None
    extractors = driver, pool.extractors
    return Place(
        node,
        extractors,
        keys,
        clean,
        devices,
        locked,
        total,
        clean_devices,
        stock,
        tainted or (),
        sorted(settings) if settings else (),
        sorted(by_claims.items()) if by_claims else (),
        filled,
    )


def with_preferred(lock: KeyMap, preferred: tuple[str, str]) -> KeyMap:
    """Return the index key for devices that have this lock, and a holder with this preferred value."""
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
    """Return the larger free amount of two devices, for each capacity.

    A capacity that only one of the devices has is left out, because it limits no request.
    """
    if first == second:
        return first
    return {
        name: (max(first[name][0], second[name][0]), first[name][1] or second[name][1])
        for name in first.keys() & second.keys()
    }


def _add(here: NodeIndex, place: Place) -> None:
    if place.devices:
        tally = here.tallies.get(place.extractors) or here.tallies.setdefault(place.extractors, Tally())
        tally.devices += place.devices
        tally.clean += place.clean_devices
        tally.filled += place.filled
        tally.locked.update(place.locked)
    if not place.node:
        here.remote += 1
        return
    here.nodes.add(place.node, _NOTHING)
    if place.clean is None and not place.keys:
        return
    openings = here.openings.get(place.extractors) or here.openings.setdefault(place.extractors, Openings())
    if place.clean is not None:
        openings.clean.add(place.node, place.clean)
    for keys, room in place.keys.items():
        _rooms_of(openings.locked, keys).add(place.node, room)
    for (keys, claims), room in place.by_claims:
        _rooms_of(openings.by_claims.setdefault(keys, {}), claims).add(place.node, room)


def _rooms_of(by_key: dict[Any, NodeRooms], key: object) -> NodeRooms:
    return by_key[key] if key in by_key else by_key.setdefault(key, NodeRooms())


def _remove(here: NodeIndex, place: Place) -> None:
    if place.devices:
        tally = here.tallies[place.extractors]
        tally.devices -= place.devices
        tally.clean -= place.clean_devices
        tally.filled -= place.filled
        for keys, count in place.locked.items():  # `-=` would look at all locks of the cluster
            add(tally.locked, keys, -count)
        if not tally.devices:
            del here.tallies[place.extractors]
    if not place.node:
        here.remote -= 1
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
    for (keys, claims), room in place.by_claims:
        openings.by_claims[keys][claims].remove(place.node, room)
        if not len(openings.by_claims[keys][claims]):
            del openings.by_claims[keys][claims]
            if not openings.by_claims[keys]:
                del openings.by_claims[keys]
    if not len(openings.clean) and not openings.locked:
        del here.openings[place.extractors]


def is_used_up(occupancy: Occupancy, device: PoolDevice) -> bool:
    """Check whether no further request fits on a device that is in use.

    That is so if the device is not shared, or if the rest of a capacity is below the smallest allowed
    request.
    """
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
