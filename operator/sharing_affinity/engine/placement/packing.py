"""The packing layer: moves a pod from the node with the best score to one where it locks fewer devices.

1. The other node must be as good in what the pod states, and in PreferNoSchedule taints.
2. It must be as good in default spreading too, unless the new locks take from the reserve of clean devices.
3. Free CPU, memory and storage do not hold the pod back. They decide among nodes with equally few new locks.

Preferred keys move a pod by the same rules; `allocator/preference.py` weighs them against new locks.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from sharing_affinity.allocator import Solution
from sharing_affinity.engine.placement.scores import Table
from sharing_affinity.engine.state.cluster_state import ClusterState

_STATED: Final = ("TaintToleration", "NodeAffinity", "InterPodAffinity", "DynamicResources")


def rivals(table: Table, best: int, *, stated_spread: bool, reserve: bool) -> set[int]:
    """The nodes, by index, that packing may take instead of ``best``."""
    with_spread = _sums(table, (*_STATED, "PodTopologySpread"))
    stated = with_spread if stated_spread else _sums(table, _STATED)
    return {
        index
        for index, score in enumerate(stated)
        if score >= stated[best] and (not reserve or with_spread[index] >= with_spread[best])
    }


def _sums(table: Table, plugins: Sequence[str]) -> list[int]:
    return list(map(sum, zip(*(table[plugin] for plugin in plugins if plugin in table), strict=True)))


def keeps_reserve(state: ClusterState, solution: Solution) -> bool:
    """Whether enough of the devices that match each request stay clean."""
    locking = {
        chosen.candidate.id: chosen.leaf
        for results in solution.results
        for chosen in results
        if chosen.keys and not state.ledger.occupancy(chosen.candidate.id).holds
    }
    taken = Counter(driver for driver, _, _ in locking)
    for (driver, _, _), leaf in locking.items():
        where = state.device_index.matches(leaf.device_class, leaf.spec).where
        if not where.keeps_clean(state.options.clean_reserve, taken[driver]):
            return False
    return True
