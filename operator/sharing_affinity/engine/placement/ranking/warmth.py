"""Prefers devices that still have the pod's setting loaded, for drivers with `keepsSetting`.

Loading a setting, such as a model or a bitstream, takes time. An unused device is *warm* for a request with
the setting that it had last, and else *cold*. Its *retention* says how often and how recently that setting
was used. This module fills the fields of `Rank` for cold starts, scarce device models and retention. A device
of a model that other claims need more counts as cold, so that no warm start draws a pod to it.

Following warm devices scatters pods over the nodes. So these rules are off while pods with more devices lack
free nodes (:mod:`room`). Only `Rank.waste` is adjusted then, in devices:

* -0.1 for a warm start, unless the node is unused and has enough devices for the larger pods;
* +0.2 for a node with enough devices for them;
* +0.5 more if it also has the CPU and memory for the largest of them.

The larger pods themselves get only the -0.1.

Warm placement is an option of the driver, because it leaves fewer nodes empty, and gains nothing if a device
forgets its setting.

Pods that always take a warm device strand CPU and keep nodes from emptying. Larger pods mostly wait for the
few nodes with much CPU, so these have the highest surcharge. Ranking whole nodes last would strand more.

Pods are placed one by one, so a cold start can take the warm device of a pod that waits behind it.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from itertools import islice
from typing import Final

from sharing_affinity.affinity.extraction import Extracted
from sharing_affinity.affinity.pools import PoolId
from sharing_affinity.allocator import Solution
from sharing_affinity.api import KeyMap, Node
from sharing_affinity.api.sharing.last_settings import setting_of
from sharing_affinity.engine.placement.candidates.node_order import Supply, reaching
from sharing_affinity.engine.placement.candidates.reserve import repel
from sharing_affinity.engine.placement.claims.pod_claims import Alternative
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking import waste
from sharing_affinity.engine.placement.ranking.packing import newly_locked
from sharing_affinity.engine.placement.ranking.rank import Rank
from sharing_affinity.engine.placement.ranking.room import Room
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.scarcity import Pressures
from sharing_affinity.engine.state.large_pods import ALL

_WARM: Final = 0.1
_LARGE_NODE: Final = 0.2
_LARGEST_NODE: Final = 0.5
"""Adjustments of `Rank.waste`, in devices: a bonus for a warm start, and two surcharges for large nodes.

The module's docstring says when they apply. Tuned by `bench trace waiting`.
"""
_PRESSURE_STEP: Final = 0.5
"""Device models count as equally scarce if their ratios of demand to supply differ by less than this."""
_PATIENCE: Final = 100
"""Maximum number of nodes to filter from one index list, each time that nodes are added to the sample."""
NOTHING: Final = Rank()


def starts(state: ClusterState, solution: Solution) -> tuple[int, int]:
    """Count the idle devices that a pod gets: those with its setting still loaded, and the others."""
    are_warm = [
        state.last_settings.of(one.candidate.id).keys == setting_of(one.keys, one.candidate.pool.label_keys)
        for one in newly_locked(state, solution)
        if one.candidate.pool.keeps_setting
    ]
    return sum(are_warm), len(are_warm) - sum(are_warm)


def warmth_of(attempt: Attempt, supplies: Sequence[Sequence[Supply]]) -> Warmth | None:
    """Return the scorer that prefers idle devices with the pod's setting still loaded, if it applies."""
    keeping = [
        own for ways in supplies for own in ways if own.lock and own.way.matches[0].where.clean_settings
    ]
    return Warmth(attempt, keeping) if keeping and attempt.state.options.packing else None


def _settings_of(attempt: Attempt, supply: Supply) -> set[tuple[str, KeyMap]]:
    return {
        (pool.driver, setting_of(found.keys, pool.label_keys))
        for _, pool, found in attempt.reader.keyed(attempt.pod_claims, supply.way)
        if isinstance(found, Extracted) and found.keys
    }


class Warmth:
    """Scores nodes for one pod by the settings that are still loaded on their unused devices.

    ``ways`` are the device requests that match a driver with `keepsSetting`, with their candidate nodes.
    """

    def __init__(self, attempt: Attempt, ways: Sequence[Supply]) -> None:
        self._attempt, self._state, self._ways = attempt, attempt.state, ways
        self._settings = {id(own.way): _settings_of(attempt, own) for own in ways}
        self._drivers = {driver for settings in self._settings.values() for driver, _ in settings}
        requests = attempt.pod_claims.alternatives
        self.size = sum(
            max(_devices(way) if id(way) in self._settings else 0 for way in own) for own in requests
        )

    @cached_property
    def _room(self) -> Room:
        tallies = self._ways[0].way.matches[0].where.tallies.values()
        return Room(self._attempt, self._drivers, self.size, sum(one.clean for one in tallies))

    # --- the nodes to look at ---

    def draw(self, each: int) -> Iterator[Node]:
        """Yield further feasible nodes to score in a large cluster, for a driver with `keepsSetting`.

        For each request, up to ``each`` nodes have the pod's setting loaded on an idle device. As many have
        an idle device whose setting is rarely needed, and so is cheap to replace.
        """
        nodes, fits = self._state.nodes, self._attempt.fits
        for names, supply in self._lists:
            known = (
                nodes[name] for name in islice(names, _PATIENCE) if name in nodes and name in supply.open
            )
            yield from islice(filter(fits, known), each)

    @cached_property
    def _lists(self) -> list[tuple[Iterator[str], Supply]]:
        found = []
        for supply in self._ways:
            index = supply.way.matches[0].where.clean_settings
            for driver, keys in sorted(self._settings[id(supply.way)]):
                found.append((self._nodes_of(index.warm(driver, keys)), supply))
                if not self._room.short_for:
                    found.append((self._nodes_of(index.coldest(driver)), supply))
        return found

    def _nodes_of(self, pools: Iterable[PoolId]) -> Iterator[str]:
        for pool in map(self._state.pools.__getitem__, pools):
            if pool.node_name:
                yield pool.node_name
            else:
                yield from reaching(self._state, pool.devices)

    # --- their ranks ---

    def estimate(self, node: Node, ways: Sequence[Supply]) -> Rank:
        """Score a node by how many devices would have to load the pod's setting, and what they would unload.

        This is the best case, and does not run the DRA allocator.
        """
        warm: list[float] = []
        cold: list[float] = []
        taken: set[tuple[str, str]] = set()
        pools = self._state.pool_cache.node_pools(node)
        for supply in ways:
            if (settings := self._settings.get(id(supply.way))) is None:
                continue
            known, spec, ranked = supply.way.matches[0].where.places, supply.way.spec, []
            joins = (self.size > 1 or len(ways) > 1) and node.meta.name in supply.packed
            wanted = 0 if spec.mode == "All" else spec.count
            for one in pools:
                driver, pool = one.pool.id
                if (place := known.get((driver, pool))) is None:
                    continue
                wanted += place.devices if spec.mode == "All" else 0
                wanted -= sum(place.locked.get(keys, 0) for _, keys in supply.lock) if joins else 0
                for (retention, keys, _), name, taints in place.settings:
                    if (pool, name) not in taken and not (taints and repel(taints, spec)):
                        is_cold = (driver, keys) not in settings
                        ranked.append((is_cold, retention if is_cold else -retention, pool, name))
            ranked.sort()
            for is_cold, retention, pool, name in ranked[: max(wanted, 0)]:
                (cold if is_cold else warm).append(retention)
                taken.add((pool, name))
            cold += [0.0] * (wanted - len(ranked))  # devices of pools that keep no setting
        return self._rank(node, warm, cold)

    def found(self, node: Node, solution: Solution) -> Rank:
        """Score a node by how many of the devices that the DRA allocator chose must load a new setting."""
        warm: list[float] = []
        cold: list[float] = []
        for one in newly_locked(self._state, solution):
            if one.candidate.id[0] in self._drivers:
                last = self._state.last_settings.of(one.candidate.id)
                if last.keys == setting_of(one.keys, one.candidate.pool.label_keys):
                    warm.append(-last.retention)
                else:
                    cold.append(last.retention)
        return self._rank(node, warm, cold)

    def _rank(self, node: Node, warm: Sequence[float], cold: Sequence[float]) -> Rank:
        if not warm and not cold:
            return NOTHING
        name, count = node.meta.name, len(warm) + len(cold)
        if self._room.short_for == self.size:
            return Rank(waste=-_WARM * len(warm) / count)
        if larger := self._room.short_for:
            size, is_whole = self._room.of(name)
            share = 0 if is_whole and size >= larger else len(warm) / count
            needed = 0.0
            if size >= larger:
                needed = _LARGE_NODE
                if self._room.suits_largest(node):
                    needed += _LARGEST_NODE
            return Rank(waste=needed - _WARM * share)
        steps = 0.0
        for pressures, least in self._pressures:
            steps += max(pressures.on(name) - least, 0) // _PRESSURE_STEP
        return Rank(
            cold_starts=count if steps else len(cold),
            last_whole_node=bool(cold) and not steps and self._room.keeps_whole(name),
            scarce_model=steps,
            replaced_setting=max(cold) if cold else 0,
            reused_setting=0 if cold else min(warm),
        )

    @cached_property
    def _pressures(self) -> list[tuple[Pressures, float]]:
        """For each driver, list the ratio of demand to supply of each hardware model, such as a GPU type.

        Each comes with the lowest ratio among the models that this pod can use.
        """
        known = self._state.scarcity.pressures() if waste.counts(self._attempt) else {}
        found, matching = [], [own.way.matches[0].where.nodes for own in self._ways]
        for pressures in filter(None, map(known.get, self._drivers)):
            names = (model.names[0] for model in pressures.least())
            first = next((name for name in names if any(name in nodes for nodes in matching)), "")
            found.append((pressures, pressures.on(first)))
        return found


def _devices(way: Alternative) -> int:
    return ALL if way.spec.mode == "All" else way.spec.count
