"""The packing layer: moves a pod from the node with the best score to one where it locks fewer devices.

1. The other node must be as good in what the pod states, and in PreferNoSchedule taints.
2. It must be as good in default spreading too, while that may lock a further device: the replicas are on
   fewer nodes than the limit, the reserve of clean devices stays, and no pending pod needs the device
   (:mod:`demand`).
3. Among nodes with equally few new locks, the least :mod:`waste` wins. With kube-scheduler's strategies, free
   CPU, memory and storage decide instead.
4. With so few devices to spread over, other zones and nodes count more than waste or free resources, too.

Preferred keys move a pod by the same rules; `allocator/preference.py` weighs them against new locks.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from sharing_affinity.allocator import Solution
from sharing_affinity.allocator.model import Chosen
from sharing_affinity.api import Pod
from sharing_affinity.engine.placement.candidates.reserve import keeps_clean
from sharing_affinity.engine.placement.ranking.scores import Table
from sharing_affinity.engine.state.cluster_state import ClusterState

_STATED: Final = ("TaintToleration", "NodeAffinity", "InterPodAffinity", "DynamicResources")


def rivals(table: Table, best: int, *, stated_spread: bool, reserve: bool) -> set[int]:
    """The nodes, by index, that packing may take instead of ``best``."""
    with_spread = _sums(table, (*_STATED, "PodTopologySpread"))
    wished = stated(table, stated_spread=stated_spread)
    return {
        index
        for index, score in enumerate(wished)
        if score >= wished[best] and (not reserve or with_spread[index] >= with_spread[best])
    }


def wishes(table: Table) -> list[tuple[int, int]]:
    """For each node, its score in what the pod states, and in default spreading."""
    return list(zip(_sums(table, _STATED), table["PodTopologySpread"], strict=True))


def stated(table: Table, *, stated_spread: bool) -> list[int]:
    """For each node, its score in what the pod states."""
    return _sums(table, (*_STATED, "PodTopologySpread") if stated_spread else _STATED)


def _sums(table: Table, plugins: Sequence[str]) -> list[int]:
    return list(map(sum, zip(*(table[plugin] for plugin in plugins if plugin in table), strict=True)))


def newly_locked(state: ClusterState, solution: Solution) -> Iterator[Chosen]:
    """One result for each clean device that a solution locks."""
    yield from {
        chosen.candidate.id: chosen
        for results in solution.results
        for chosen in results
        if chosen.keys and not state.ledger.occupancy(chosen.candidate.id).holds
    }.values()


def keeps_reserve(state: ClusterState, pod: Pod, solution: Solution) -> bool:
    """Whether enough of the devices that match each request stay clean."""
    locking = list(newly_locked(state, solution))
    taken = Counter(chosen.candidate.id[0] for chosen in locking)
    for chosen in locking:
        where = state.device_index.matches(chosen.leaf.device_class, chosen.leaf.spec).where
        if not keeps_clean(state, pod, chosen.leaf.spec, where, taken[chosen.candidate.id[0]]):
            return False
    return True
