"""The rules by which ``rebalance`` makes room: for a pending pod, or for a pod that leaves a mixed device."""

from collections.abc import Collection
from typing import override

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.engine.features.moves.destinations import Arrival, Destinations
from sharing_affinity.engine.features.moves.movers import Movers
from sharing_affinity.engine.features.rebalancing.benefit import Benefit
from sharing_affinity.engine.features.rebalancing.candidates import Candidates
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.engine.features.room_planner.on_demand import OnDemand
from sharing_affinity.engine.features.room_planner.policy import Policy
from sharing_affinity.engine.handle import Handle


class RebalancePolicy(Policy):
    """Only the pods within the scope of a run make room, and none with downtime."""

    def __init__(self, state: Handle, candidates: Candidates) -> None:
        # Its own, because the planner stops once a workload is missing that these movers have asked for.
        movers = Movers(state, candidates.now, deletes_empty_dirs=candidates.scope.deletes_empty_dirs)
        super().__init__(state, movers)
        self._candidates = candidates

    @override
    def might_start_first(self, pod: Pod) -> bool:
        return self._candidates.might_start_first(pod)

    @override
    def may_leave(self, pod: Pod, waiting: Pod) -> bool:
        return self._candidates.may_start_first(pod) and super().may_leave(pod, waiting)

    @override
    def starts_first(self, pod: Pod) -> bool:
        return not self._candidates.downtime(pod)


class SeparatingPolicy(RebalancePolicy):
    """For the pods of a mixed device, no move may mix another device, or take what another pod needs."""

    def __init__(self, state: Handle, candidates: Candidates, benefit: Benefit) -> None:
        super().__init__(state, candidates)
        self._benefit = benefit

    @override
    def accepts(self, arrival: Arrival) -> bool:
        return self._benefit.is_better(arrival, separates=True) and not self._benefit.rival(arrival)

    @override
    def destinations(self, pod: Pod) -> Destinations:
        return self._candidates.destinations(pod)


def drivers_of(state: Handle, scope: Scope) -> set[str]:
    return {
        pool.driver for pool in state.pools.values() if pool.affinity and scope.driver in ("", pool.driver)
    }


def on_demand(state: Handle, candidates: Candidates, cordoned: Collection[DeviceId] = ()) -> OnDemand:
    """Return the planner of the moves for pending pods."""
    return OnDemand(RebalancePolicy(state, candidates), drivers_of(state, candidates.scope), cordoned)
