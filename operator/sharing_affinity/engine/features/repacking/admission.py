"""Decides whether running pods are moved for an unschedulable pod. That is tried before evicting or closing.

No pod is moved or evicted for a pod that will get room anyway (:mod:`coming_room`).

The operator repacks for at most 8 waiting pods at a time, and continues after a failover.
"""

from dataclasses import replace
from typing import Final, override

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.engine import durations
from sharing_affinity.engine.evaluations import Steps, coarser
from sharing_affinity.engine.features.moves.baseline import redundancy_of
from sharing_affinity.engine.features.preemption.admission import Admission
from sharing_affinity.engine.features.preemption.giving_way import GivingWay
from sharing_affinity.engine.features.preemption.planner import Planner
from sharing_affinity.engine.features.preemption.plans import Plan
from sharing_affinity.engine.features.preemption.victims import NODES, Option, Progress, UnfinishedError
from sharing_affinity.engine.features.repacking.coming_room import is_room_coming
from sharing_affinity.engine.features.repacking.planner import RepackPlanner
from sharing_affinity.engine.features.repacking.plans import RepackPlan, RepackPlans
from sharing_affinity.engine.features.repacking.repacker import Repacker, Survey
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.types import Changes, PodKey

REPACKINGS: Final = 8
"""The most plans that repack at one time. Each decision has to leave room for their moves."""
SURVEY_STEP: Final = 100
"""The number of pools, locks and devices to look at in one step of the search for devices to empty."""


class _UnreadError(Exception):
    """Workloads have to be read before a plan can be made."""


class RepackAdmission(Admission):
    plans: RepackPlans

    def __init__(self, plans: RepackPlans, giving_way: GivingWay) -> None:
        super().__init__(plans, giving_way)
        self._began: dict[PodKey, float] = {}
        self._reading: dict[PodKey, dict[str, Progress]] = {}
        self._reads = 0
        """The time at which planning began for each pod, and the pods that wait for API reads.

        ``_reads`` is `WorkloadObjects.revision` when these pods were last queued again.
        """
        self._survey: tuple[float, int, Survey] = (float("-inf"), 0, {})
        """The last survey of devices that can be emptied, after its time and `RepackPlans.revision`."""
        self._surveying: tuple[Steps[Survey], int, set[PodKey]] | None = None
        self._surveyed: set[PodKey] = set()
        """The pods that were queued when the last survey began. That survey is recent enough for them."""

    @property
    @override
    def busy(self) -> bool:
        return super().busy or self._has_read()

    def _has_read(self) -> bool:
        return bool(self._reading) and self._reads != self._state.workload_objects.revision

    @override
    def is_planning_for(self, key: PodKey) -> bool:
        return super().is_planning_for(key) or key in self._reading

    @override
    def next_chance(self, pod: Pod, now: float) -> float:
        return min(super().next_chance(pod, now), now + durations.REPACK_RETRY)

    @override
    def may_escalate(self, pod: Pod, now: float) -> bool:
        return self.may_disrupt(pod, now)

    @override
    def step(self, now: float) -> Changes | None:
        state = self._state
        if self._has_read():
            reading, self._reading, self._reads = self._reading, {}, state.workload_objects.revision
            for key, searches in reading.items():
                if key in state.pending:
                    self.offer(state.pods[key], searches)
                else:
                    del self._began[key]
            return Changes()
        if not self._order:
            return super().step(now)
        self._began.setdefault(key := self._order[0][2], now)
        self._reading.pop(key, None)
        before = {name: replace(one, left=[*one.left]) for name, one in self._queued[key].items()}
        try:
            return super().step(now)
        except _UnreadError:
            self._reading[key] = before  # the step is repeated after the reads, at the same nodes
            if not before:
                self._offset -= NODES
            return Changes()
        finally:
            if key not in self._queued and key not in self._reading:
                del self._began[key]
                self._surveyed.discard(key)
                if key in state.pending:  # also after an error: the plan for new nodes waits for this answer
                    self.plans.helps.setdefault(key, False)

    @override
    def _option(self, attempt: Attempt, planner: Planner, closes: bool, evicts: bool = True) -> Option | None:
        repacks = self.may_disrupt(attempt.pod, attempt.now) and len(self.plans.active) < REPACKINGS
        option, coming = self._repacking(attempt, planner) if repacks else (None, False)
        return option or super()._option(attempt, planner, closes, evicts=not coming)

    def _repacking(self, attempt: Attempt, planner: Planner) -> tuple[Option | None, bool]:
        """Search for pods to move so that a pending pod fits. Returns the best option or None, and a flag.

        The flag is true if moves would help, but the pod will get room without them. The option is then None.
        """
        now, began, searches = attempt.now, self._began[attempt.pod.key], planner.scope.searches
        repacker = Repacker(self.plans, now, began - durations.WORKLOAD_READ_FRESH)
        survey = self._survey[2] if searches else self._recent_survey(attempt.pod, repacker, now)
        if not searches:
            self._offset += NODES
        scope = self.scope(now, NODES, searches)
        if len(survey) <= NODES // 4:  # all are tried, so let the same one win as in a simulation
            scope = scope._replace(offset=0)
        try:
            option = RepackPlanner(self.plans, attempt, scope).to_repack(repacker, survey)
            coming = option is not None and is_room_coming(self._state, attempt, repacker.workloads, now)
        except UnfinishedError:
            self._await_reads(repacker, now - began)
            raise
        self._await_reads(repacker, now - began)
        return None if coming else option, coming

    def _await_reads(self, repacker: Repacker, waited: float) -> None:
        if repacker.workloads.awaited and waited < durations.REPACK_READ_LIMIT:
            raise _UnreadError

    def _recent_survey(self, pod: Pod, repacker: Repacker, now: float) -> Survey:
        """Return the devices that repacking may empty, from a survey that is recent enough for the pod.

        If there is no such survey, do one step of a new survey. Raises `UnfinishedError` until that is done.
        """
        at, revision, survey = self._survey
        exact = super().may_escalate(pod, now)  # nobody is evicted because a survey is outdated
        unchanged = now == at and revision == self.plans.revision
        is_recent = unchanged or at < now < at + durations.REPACK_SURVEY_REUSE
        if pod.key in self._surveyed or (not exact and is_recent):
            return survey
        new = coarser(repacker.survey_steps(), SURVEY_STEP), self.plans.revision, {pod.key, *self._queued}
        (steps, revision, pods), self._surveying = self._surveying or new, None  # also after an error
        try:
            next(steps)
        except StopIteration as end:
            self._survey = now, revision, end.value
            self._surveyed = pods if steps is not new[0] else set()
            if pod.key in pods:
                return self._survey[2]
        else:
            self._surveying = steps, revision, pods
        raise UnfinishedError

    @override
    def _plan_of(self, attempt: Attempt, option: Option) -> Plan:
        state = self._state
        pods = {move.mover.pod.owner_uid: move.mover.pod for move in option.moves}
        had = {uid: redundancy_of(state, pods[uid]) for uid in sorted(pods)}
        content = self._content(attempt, option)._replace(
            replicas=tuple((uid, _live_replicas(state, pods[uid])) for uid in had),
            together=tuple(uid for uid in had if not had[uid].nodes),
            one_zone=tuple(uid for uid in had if not had[uid].zones),
        )
        if isinstance(plan := self.plans.new(attempt.pod, content, attempt.now), RepackPlan):
            plan.moves = option.moves
        return plan

    @override
    def _planned(self, pod: Pod, serving: list[Plan]) -> None:
        """Record whether repacking will free a device for the pod. Requests for new nodes depend on that."""
        helps = any(isinstance(plan, RepackPlan) for plan in serving)
        if self.plans.helps.get(pod.key) != helps:
            self.revision += 1
        self.plans.helps[pod.key] = helps


def _live_replicas(state: Handle, pod: Pod) -> int:
    workload = workload_of(pod)
    return sum(not one.meta.deleting for one in state.workload_objects.pods_of(workload)) if workload else 0
