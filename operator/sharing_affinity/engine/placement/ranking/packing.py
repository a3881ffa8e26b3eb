"""Says how far packing may go: putting pods on devices that are in use, to keep other devices unused.

The first claim on an unused device locks it to one setting, and so takes it from pods with other settings.
Packing avoids that, but never at the cost of the pod's own preferences. kube-scheduler's default spreading
of replicas may take an unused device only while the share --clean-reserve of the devices stays unused.
"""

from collections import Counter
from collections.abc import Iterator
from typing import Final

from sharing_affinity.allocator import Solution
from sharing_affinity.allocator.model import Chosen
from sharing_affinity.engine.placement.candidates.reserve import keeps_clean
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.scores import Table
from sharing_affinity.engine.state.cluster_state import ClusterState

STATED: Final = ("TaintToleration", "NodeAffinity", "InterPodAffinity", "DynamicResources")


def rivals(table: Table, best: int, *, stated_spread: bool, reserve: bool) -> set[int]:
    """Return the indexes of the nodes that meet the pod's preferences at least as well as node ``best``.

    ``table`` has the scores of the nodes by plugin. PodTopologySpread counts as a preference only with
    ``stated_spread``. With ``reserve``, a node must be as good both with and without that score.
    """
    own, spread = stated(table, stated_spread=stated_spread), stated(table, stated_spread=True)
    return {i for i in range(len(own)) if own[i] >= own[best] and (not reserve or spread[i] >= spread[best])}


def stated(table: Table, *, stated_spread: bool) -> list[int]:
    """Sum each node's scores for the preferences in the pod's spec and claims, and for PreferNoSchedule.

    PodTopologySpread counts only with ``stated_spread``: the pod has its own topologySpreadConstraints.
    """
    plugins = (*STATED, "PodTopologySpread") if stated_spread else STATED
    return list(map(sum, zip(*(table[plugin] for plugin in plugins if plugin in table), strict=True)))


def newly_locked(state: ClusterState, solution: Solution) -> Iterator[Chosen]:
    """Yield one allocation result for each unused device that the allocation would lock to a setting."""
    yield from {
        chosen.candidate.id: chosen
        for results in solution.results
        for chosen in results
        if chosen.keys and not state.ledger.occupancy(chosen.candidate.id).holds
    }.values()


def keeps_reserve(attempt: Attempt, solution: Solution) -> bool:
    """Check that enough matching devices stay unused after an allocation: the fraction --clean-reserve."""
    state, locking = attempt.state, list(newly_locked(attempt.state, solution))
    taken = Counter(chosen.candidate.id[0] for chosen in locking)
    for chosen in locking:
        where = state.device_index.matches(chosen.leaf.device_class, chosen.leaf.spec).where
        if not keeps_clean(state, attempt.pod, chosen.leaf.spec, where, taken[chosen.candidate.id[0]]):
            return False
    return True
