"""Counts devices to prove that requests cannot be met, without a search. Only a no is certain.

Rule 1: a request needs as many usable devices as it asks for.
Rule 2: requests that can use only the devices of one set need enough seats in that set.
Rule 3: requests with different locks need different devices.
Rule 4: matchAttribute needs a value for which rules 1 and 2 hold. Devices without such a value are unusable.
Rule 5: distinctAttribute needs as many values as devices.

Equal requests and equal constraints are counted once, so eight aligned pairs cost as much as one.
"""

from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from itertools import product
from typing import Final, NamedTuple

from sharing_affinity.allocator import capacity, constraints
from sharing_affinity.allocator.capacity import Amounts, CapacityError, Demand
from sharing_affinity.allocator.constraints import Values
from sharing_affinity.api import Claim, Device, RequestSpec
from sharing_affinity.api.kubernetes_version import KubernetesVersion

_COMBINATIONS: Final = 8
"""Maximum number of combinations of alternatives to count one by one."""


class Unit(NamedTuple):
    """A usable device. ``seats`` requests with the same ``share`` fit on the device.

    ``values`` are those of the pod's constrained attributes, in the order of :func:`attributes_of`."""

    device: Hashable
    share: Hashable
    seats: int
    values: tuple[Values, ...]


type Offer = frozenset[Unit]


class Rule(NamedTuple):
    """A constraint. ``attribute`` is a position in `Unit.values`."""

    claim: int
    number: int
    attribute: int
    distinct: bool


class Need(NamedTuple):
    """A request for ``devices`` units of these offers. ``lock`` is ``None`` if the lock is not known."""

    offers: frozenset[int]
    devices: int
    rules: frozenset[Rule]
    lock: Hashable = None


def attributes_of(claims: Iterable[Claim]) -> tuple[str, ...]:
    """List the attributes that constraints name."""
    return tuple(dict.fromkeys(one.attribute for claim in claims for one in claim.constraints))


def values_of(
    device: Device, driver: str, attributes: Iterable[str], version: KubernetesVersion
) -> tuple[Values, ...]:
    """Look up `Unit.values`."""
    return tuple([constraints.lookup(device.attributes, driver, name, version) for name in attributes])


def rules_of(claims: Sequence[Claim], claim: int, request: str, attributes: Sequence[str]) -> frozenset[Rule]:
    """Find the constraints on a request."""
    return frozenset(
        Rule(claim, number, attributes.index(one.attribute), one.distinct)
        for number, one in enumerate(claims[claim].constraints)
        if constraints.covers(one, request)
    )


def share_of(spec: RequestSpec) -> Hashable:
    """Return a value that is equal for requests which consume the same on any device."""
    return frozenset((name, amount.nano) for name, amount in spec.capacity.items())


class Demands:
    """Computes the demand of one request, once for devices in a row that have equal capacities."""

    def __init__(self, spec: RequestSpec, version: KubernetesVersion) -> None:
        self._spec, self._version = spec, version
        self._last: object = None
        self._demand: Demand | None = None

    def on(self, device: Device, driver: str) -> Demand | None:
        """Return the demand. ``None``: the search raises an error for this device."""
        if device.unsupported or self._last != (driver, device.capacity_json):
            self._last = None if device.unsupported else (driver, device.capacity_json)
            try:
                self._demand = capacity.of_request(self._spec, device, driver, self._version)
            except CapacityError:
                self._demand = None
        return self._demand


def seats_on(device: Device, amounts: Amounts, most: int, *used: Amounts) -> int:
    """Count how often a demand fits on a device beside ``used``, up to ``most``."""
    seats = most if device.allow_multiple else 1
    for name, amount in amounts.items():
        free = device.capacity[name].value.nano
        for consumed in used:
            if name in consumed:
                free -= consumed[name].nano
        if free < amount.nano:
            return 0
        if amount.nano and free < amount.nano * seats:
            seats = free // amount.nano
    return seats


class Needs:
    """The requests of a pod, each with its alternatives. One instance serves for the offers of many nodes."""

    def __init__(self, requests: Iterable[Sequence[Need]]) -> None:
        choices: list[Sequence[Need]] = []
        number = 1
        for ways in requests:
            choices.append(ways if number * len(ways) <= _COMBINATIONS else [_weakest(ways)])
            number *= len(choices[-1])
        self._combinations = [_Combination(needs) for needs in product(*choices)]

    def may_be_met(self, offers: Sequence[Offer]) -> bool:
        """Check all rules for each combination of alternatives."""
        return any(combination.may_be_met(offers) for combination in self._combinations)


def _weakest(ways: Sequence[Need]) -> Need:
    """Return a need that is met whenever one of these alternatives is."""
    return Need(
        frozenset({*way.offers for way in ways}),
        min(way.devices for way in ways),
        frozenset.intersection(*(way.rules for way in ways)),
        ways[0].lock if all(way.lock == ways[0].lock for way in ways) else None,
    )


class _Total(NamedTuple):
    """Several requests: their number, their devices in all, and the devices of the largest."""

    requests: int
    devices: int
    largest: int


class _Pattern(NamedTuple):
    """What equal constraints have in common: the attribute, and the requests by their offers."""

    attribute: int
    distinct: bool
    members: frozenset[tuple[frozenset[int], _Total]]


def _totals[T](counts: Iterable[tuple[T, int]]) -> dict[T, _Total]:
    found: dict[T, _Total] = {}
    for key, count in counts:
        requests, devices, largest = found.get(key, (0, 0, 0))
        found[key] = _Total(requests + 1, devices + count, max(largest, count))
    return found


class _Combination:
    """One alternative of each request."""

    def __init__(self, needs: Sequence[Need]) -> None:
        covered: dict[Rule, list[Need]] = {}
        for need in needs:
            for rule in need.rules:
                covered.setdefault(rule, []).append(need)
        patterns = {
            rule: _Pattern(
                rule.attribute,
                rule.distinct,
                frozenset(_totals((need.offers, need.devices) for need in members).items()),
            )
            for rule, members in covered.items()
        }
        repeats = Counter(patterns.values())
        for need in needs:
            for pattern, times in Counter(patterns[rule] for rule in need.rules).items():
                if times > 1:
                    repeats[pattern] = 1  # these constraints have a request in common, and so its devices
        self._patterns = list(repeats.items())
        matching = {pattern: number for number, pattern in enumerate(repeats) if not pattern.distinct}
        self._plain = _totals((need.offers, need.devices) for need in needs)
        self._groups = _totals(
            (
                (need.offers, frozenset(matching[patterns[r]] for r in need.rules if not r.distinct)),
                need.devices,
            )
            for need in needs
        )
        largest = {n.lock: n for n in sorted(needs, key=lambda n: n.devices) if n.lock is not None}
        self._locks = _totals((need.offers, need.devices) for need in largest.values())

    def may_be_met(self, offers: Sequence[Offer]) -> bool:
        usable: dict[frozenset[int], Offer] = {}
        for key, total in self._plain.items():
            first, *others = (offers[number] for number in key)
            units = usable[key] = first.union(*others) if others else first
            if len(units) < total.largest or _seats(units, total.requests) < total.devices:
                return False
        allowed: dict[int, tuple[int, Collection[Hashable]]] = {}
        for number, (pattern, repeats) in enumerate(self._patterns):
            if pattern.distinct:
                if not _has_distinct_values(pattern, usable):
                    return False
            else:
                room = _room_by_value(pattern, repeats, usable)
                if sum(room.values()) < repeats:
                    return False
                allowed[number] = (pattern.attribute, room.keys())
        groups = []
        for (key, numbers), total in self._groups.items():
            units = usable[key]
            for attribute, values in map(allowed.__getitem__, numbers):
                units = frozenset([unit for unit in units if not unit.values[attribute].isdisjoint(values)])
            groups.append((units, total))
        locks = [(frozenset([u.device for u in usable[key]]), total) for key, total in self._locks.items()]
        return _suffice(groups, _seats) and _suffice(locks, _one_each)


def _seats(units: Iterable[Unit], requests: int) -> int:
    """Count the seats for some requests. A request takes a device only once."""
    return sum([unit.seats if unit.seats < requests else requests for unit in units])


def _one_each(things: Collection[object], _: int) -> int:
    return len(things)


def _suffice[T](
    wanted: Sequence[tuple[frozenset[T], _Total]], supply: Callable[[frozenset[T], int], int]
) -> bool:
    """Check rule 2 on the set of each request, and on its union with the sets that overlap it."""
    sets = {things for things, _ in wanted}
    sets |= {one.union(*(other for other in sets if not one.isdisjoint(other))) for one in sets}
    for one in sets:
        inside = [total for things, total in wanted if things <= one]
        if sum(total.devices for total in inside) > supply(one, sum(total.requests for total in inside)):
            return False
    return True


def _has_distinct_values(pattern: _Pattern, usable: Mapping[frozenset[int], Offer]) -> bool:
    """Check rule 5. Devices without a common value also differ in their least values."""
    at = pattern.attribute
    wanted = [
        (frozenset([min(unit.values[at]) for unit in usable[key] if unit.values[at]]), total)
        for key, total in pattern.members
    ]
    return _suffice(wanted, _one_each)


def _room_by_value(
    pattern: _Pattern, repeats: int, usable: Mapping[frozenset[int], Offer]
) -> dict[Hashable, int]:
    """Count, for each value that has room at all, how many of the equal constraints it can serve."""
    room: dict[Hashable, int] | None = None
    for key, total in pattern.members:
        by_value: dict[Hashable, list[Unit]] = {}
        for unit in usable[key]:
            for value in unit.values[pattern.attribute]:
                by_value.setdefault(value, []).append(unit)
        room = {
            value: times if room is None or times < room[value] else room[value]
            for value, units in by_value.items()
            if (room is None or value in room)
            and len(units) >= total.largest
            and (times := _seats(units, total.requests * repeats) // total.devices)
        }
    return room or {}
