"""Ranks nodes by the last settings of their clean devices, for drivers that keep their setting.

A clean device is *warm* for a request that has its last setting, and else *cold*. A node is better with fewer
cold starts. Among equals, the best one replaces the setting with the least retention
(:mod:`~sharing_affinity.engine.state.last_settings`), or else uses the warm device with the most, so that
spare copies of a setting age.

The devices of a model that other pods need more count as cold, and come last.

All that scatters pods, and larger ones need whole nodes. So a cold start may have to leave the last whole
node. While :mod:`room` is short, :mod:`waste` decides instead, with additions: a warm device is worth a
little, except on a whole node. A node with enough devices for the larger pods costs more, and more again if
it also has the CPU and memory for the largest. The larger pods themselves get only the first addition.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from itertools import chain, islice
from math import inf
from typing import Final, NamedTuple, cast

from sharing_affinity.allocator import Solution
from sharing_affinity.api import KeyMap, Node, RequestSpec
from sharing_affinity.api.last_settings import setting_of
from sharing_affinity.api.taints import Taint
from sharing_affinity.engine.placement.candidates.node_order import Supply, reaching
from sharing_affinity.engine.placement.claims.pod_claims import Alternative
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking import waste
from sharing_affinity.engine.placement.ranking.packing import newly_locked
from sharing_affinity.engine.placement.ranking.room import Room
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.large_pods import ALL
from sharing_affinity.engine.state.scarcity import Pressures
from sharing_affinity.pools import PoolId

_WARM: Final = 0.1
_LARGE_NODE: Final = 0.2
_LARGEST_NODE: Final = 0.5
"""The additions to waste, in devices. They come from the trace of `bench trace waiting`."""
_PRESSURE_STEP: Final = 0.5
"""Models whose pressures differ by less count as equally scarce."""
_PATIENCE: Final = 100
"""Maximum number of nodes of one list to try for one draw."""

Ways = Sequence[tuple[Alternative, Supply]]


class Cost(NamedTuple):
    """What a node costs a pod in settings. Less is better."""

    cold: int = 0
    spared: float = 0
    """Steps of pressure on the node's model. Infinite for a last whole node that has to stay so."""
    retention: float = 0.0
    """That of the setting which is replaced. For a warm start, the negative of the device's."""
    waste: float = 0.0
    """What is added to the waste while room is short. The other fields are 0 then."""


NOTHING: Final = Cost()


def starts(state: ClusterState, solution: Solution) -> tuple[int, int]:
    """Count the warm and the cold starts of a solution."""
    are_warm = [
        state.last_settings.of(one.candidate.id).keys == setting_of(one.keys)
        for one in newly_locked(state, solution)
        if one.candidate.pool.keeps_setting
    ]
    return sum(are_warm), len(are_warm) - sum(are_warm)


def warmth_of(attempt: Attempt, supplies: Sequence[Sequence[Supply]]) -> Warmth | None:
    """``None``: no last setting can make a difference for the pod."""
    requests = chain.from_iterable(attempt.pod_claims.alternatives)
    ways = zip(requests, chain.from_iterable(supplies), strict=True)
    keeping = [(way, own) for way, own in ways if own.lock and way.matches[0].where.clean_settings]
    return Warmth(attempt, keeping) if keeping and attempt.state.options.packing else None


class Warmth:
    """``ways`` are the alternatives that may get a clean device of such a driver."""

    def __init__(self, attempt: Attempt, ways: Ways) -> None:
        self._attempt, self._state, self._ways = attempt, attempt.state, ways
        self._settings = {
            id(way): {(driver, setting_of(keys)) for driver, keys in _locks(own)} for way, own in ways
        }
        self._drivers = {driver for settings in self._settings.values() for driver, _ in settings}
        requests = attempt.pod_claims.alternatives
        self.size = sum(max(_devices(way) * (id(way) in self._settings) for way in own) for own in requests)

    @cached_property
    def _room(self) -> Room:
        tallies = (one for way, _ in self._ways[:1] for one in way.matches[0].where.tallies.values())
        return Room(self._attempt, self._drivers, self.size, sum(one.clean for one in tallies))

    # --- the nodes to look at ---

    def draw(self, each: int) -> Iterator[Node]:
        """Yield the next nodes that fit: ``each`` with a warm device, and with the least retention."""
        nodes, fits = self._state.nodes, self._attempt.fits
        for names, supply in self._lists:
            known = (
                nodes[name] for name in islice(names, _PATIENCE) if name in nodes and name in supply.open
            )
            yield from islice(filter(fits, known), each)

    @cached_property
    def _lists(self) -> list[tuple[Iterator[str], Supply]]:
        found = []
        for way, supply in self._ways:
            index = way.matches[0].where.clean_settings
            for driver, keys in sorted(self._settings[id(way)]):
                found.append((self._nodes_of(index.warm(driver, keys)), supply))
                if not self._room.short_for:
                    found.append((self._nodes_of(index.coldest(driver)), supply))
        return found

    def _nodes_of(self, pools: Iterable[PoolId]) -> Iterator[str]:
        for pool in map(self._state.pools.__getitem__, pools):
            if pool.node_name:
                yield pool.node_name
            else:
                places = (one.device if one.slice.per_device else one.slice for one in pool.devices)
                for place in {id(place): place for place in places}.values():
                    yield from sorted(reaching(self._state, place))

    # --- their costs ---

    def promised(self, node: Node, ways: Ways, *, may_join: bool) -> Cost:
        """The least cost that the index allows. ``may_join``: a lock there may have room for a request."""
        warm: list[float] = []
        cold: list[float] = []
        taken: set[tuple[str, str]] = set()
        pools = self._state.pool_cache.node_pools(node)
        for way, supply in ways:
            if (settings := self._settings.get(id(way))) is None:
                continue
            known, spec, ranked = way.matches[0].where.places, way.spec, []
            joins = may_join and node.meta.name in supply.packed
            wanted = 0 if spec.mode == "All" else spec.count
            for one in pools:
                driver, pool = one.pool.id
                if (place := known.get((driver, pool))) is None:
                    continue
                wanted += place.devices if spec.mode == "All" else 0
                wanted -= sum(place.locked.get(keys, 0) for _, keys in _locks(supply)) if joins else 0
                for (retention, keys), name, taints in place.settings:
                    if (pool, name) not in taken and not (taints and _repel(taints, spec)):
                        is_cold = (driver, keys) not in settings
                        ranked.append((is_cold, retention if is_cold else -retention, pool, name))
            ranked.sort()
            for is_cold, retention, pool, name in ranked[: max(wanted, 0)]:
                (cold if is_cold else warm).append(retention)
                taken.add((pool, name))
            cold += [0.0] * (wanted - len(ranked))  # devices of pools that keep no setting
        return self._cost(node, warm, cold)

    def found(self, node: Node, solution: Solution) -> Cost:
        """The cost of the devices that a search has found."""
        warm: list[float] = []
        cold: list[float] = []
        for one in newly_locked(self._state, solution):
            if one.candidate.id[0] in self._drivers:
                last = self._state.last_settings.of(one.candidate.id)
                if last.keys == setting_of(one.keys):
                    warm.append(-last.retention)
                else:
                    cold.append(last.retention)
        return self._cost(node, warm, cold)

    def _cost(self, node: Node, warm: Sequence[float], cold: Sequence[float]) -> Cost:
        if not warm and not cold:
            return NOTHING
        name, count = node.meta.name, len(warm) + len(cold)
        if self._room.short_for == self.size:
            return Cost(waste=-_WARM * len(warm) / count)
        if larger := self._room.short_for:
            size, is_whole = self._room.of(name)
            share = 0 if is_whole and size >= larger else len(warm) / count
            needed = _LARGE_NODE + _LARGEST_NODE * self._room.suits_largest(node) if size >= larger else 0
            return Cost(waste=needed - _WARM * share)
        steps = 0.0
        for pressures, least in self._pressures:
            steps += max(pressures.on(name) - least, 0) // _PRESSURE_STEP
        if steps:
            return Cost(count, steps, max(cold) if cold else min(warm))
        if not cold:
            return Cost(0, 0, min(warm))
        return Cost(len(cold), inf if self._room.keeps_whole(name) else 0, max(cold))

    @cached_property
    def _pressures(self) -> list[tuple[Pressures, float]]:
        """For each driver with scarce models, also the least pressure on a model that the pod accepts."""
        known = self._state.scarcity.pressures() if waste.counts(self._attempt) else {}
        found, matching = [], [way.matches[0].where.nodes for way, _ in self._ways]
        for pressures in filter(None, map(known.get, self._drivers)):
            names = (model.names[0] for model in pressures.least())
            first = next((name for name in names if any(name in nodes for nodes in matching)), "")
            found.append((pressures, pressures.on(first)))
        return found


def _devices(way: Alternative) -> int:
    return ALL if way.spec.mode == "All" else way.spec.count


def _locks(supply: Supply) -> frozenset[tuple[str, KeyMap]]:
    return cast("frozenset[tuple[str, KeyMap]]", supply.lock)


def _repel(taints: Sequence[Taint], spec: RequestSpec) -> bool:
    return not all(any(one.tolerates(taint) for one in spec.tolerations) for taint in taints)
