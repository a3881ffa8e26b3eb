"""Decides which pods a run of ``rebalance`` may move, and says how the user can remove an obstacle.

It applies the rules of :mod:`moves` and the scope of the run.
"""

from collections.abc import Iterable

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.engine.features.moves import overlap, reasons
from sharing_affinity.engine.features.moves.baseline import redundancy_of
from sharing_affinity.engine.features.moves.destinations import Destinations
from sharing_affinity.engine.features.moves.movers import Movers, is_doomed
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.relocation import Mover
from sharing_affinity.engine.types import PodKey
from sharing_affinity.engine.workloads.open_moves import deployment_of_released


class Candidates:
    """Decides which pods ``rebalance`` may move, and which would be down during their move.

    The answers are cached for the whole plan.
    """

    def __init__(self, state: Handle, now: float, scope: Scope) -> None:
        self._state, self.now, self.scope = state, now, scope
        self._movers = Movers(
            state, now, deletes_empty_dirs=scope.deletes_empty_dirs, must_leave=scope.must_leave
        )
        self.planned: set[PodKey] = set()
        """The pods that have a move in the plan."""
        self._objections: dict[PodKey, str] = {}
        self._downtimes: dict[PodKey, str] = {}

    def objection(self, pod: Pod) -> str:
        """Return why a pod must not move, even if downtime is allowed. Empty: the pod may move."""
        if pod.key in self.planned or pod.meta.uid in self.scope.replacements:
            return "a run moves no pod twice"
        if pod.key not in self._objections:
            self._objections[pod.key] = self._objection(pod)
        return self._objections[pod.key]

    def _objection(self, pod: Pod) -> str:
        state, scope, workload = self._state, self.scope, _workload_of(pod)
        if scope.namespace not in ("", pod.meta.namespace):
            return f"it is not in namespace {scope.namespace}"
        if workload in scope.failed:
            return scope.failed[workload]
        if stay := self._movers.objection_to(pod, self._can_overlap):
            return reasons.of_objection(state, pod, stay)
        if is_doomed(state, pod):
            return "the operator is about to evict it"
        return reasons.of_budgets(state, pod, starts_first=self._can_overlap(pod))

    def _can_overlap(self, pod: Pod) -> bool:
        return not self.downtime(pod)

    def objection_to_eviction(self, pod: Pod) -> str:
        """Return why a pod without an `objection` must not end first, although it could start first."""
        if stay := self._movers.objection([pod]):
            return reasons.of_objection(self._state, pod, stay)
        return reasons.of_budgets(self._state, pod, starts_first=False)

    def downtime(self, pod: Pod) -> str:
        """Say why a pod has to end before its replacement starts. Empty: the two can overlap."""
        if pod.key not in self._downtimes:
            workload = workload_of(pod)
            over_quota = self.scope.over_quota.get(workload, "") if workload else ""
            self._downtimes[pod.key] = over_quota or overlap.downtime(self._state, pod)
        return self._downtimes[pod.key]

    def may_start_first(self, pod: Pod) -> bool:
        """Check whether a pod may move without downtime."""
        return not (self.objection(pod) or self.downtime(pod))

    def might_start_first(self, pod: Pod) -> bool:
        """Do only the quick checks of `may_start_first`. Only False is certain."""
        is_in_scope = self.scope.namespace in ("", pod.meta.namespace)
        return is_in_scope and not (self._movers.evident_objection(pod) or self.downtime(pod))

    def any_stays(self, pods: Iterable[Pod]) -> bool:
        """Check whether any of these pods must not move, or needs downtime that this run does not allow."""
        may_be_down = self.scope.allow_downtime
        return any(self.objection(pod) or (self.downtime(pod) and not may_be_down) for pod in pods)

    def any_is_moving(self, pods: Iterable[Pod]) -> bool:
        """Check whether the workload of one of these pods has an open move, which will soon end."""
        released = self._state.workload_objects.open_moves.released
        if not released:
            return False
        scope = self.scope
        workloads = (_workload_of(pod) for pod in pods if scope.namespace in ("", pod.meta.namespace))
        return any(one in released and one not in scope.failed for one in workloads)

    def by_cost(self, groups: Iterable[list[Pod]]) -> list[list[Pod]]:
        """Sort the groups of pods on a mixed device. The group that is hardest to move comes first."""

        def cost(pods: list[Pod]) -> tuple[bool, int, int, PodKey]:
            down = sum(bool(self.downtime(pod)) for pod in pods)
            return self.any_stays(pods), len(pods), down, min(pod.key for pod in pods)

        return sorted(groups, key=cost, reverse=True)

    def destinations(self, pod: Pod) -> Destinations:
        """Return the `Destinations` that finds nodes and devices for the replacement of a pod."""
        controller = self._state.workload_objects.maker_of(pod)
        key = pod.owner_uid, controller.replicas if controller else 0
        if key not in self.scope.redundancy:
            self.scope.redundancy[key] = redundancy_of(self._state, pod)
        return Destinations(self._state, self.mover(pod), self.scope.redundancy[key], self.now)

    def mover(self, pod: Pod) -> Mover:
        """Return a pod with its claims, as its controller would create it again."""
        return self._movers.mover(pod)


def _workload_of(pod: Pod) -> Ref | None:
    return deployment_of_released(pod) if pod.move else workload_of(pod)
