"""Connects repacking to the engine. With `--repack`, `Repacking` replaces and includes `Preemption`."""

from collections.abc import Hashable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import override

from sharing_affinity.api import Pod
from sharing_affinity.engine import durations
from sharing_affinity.engine.evaluations import final_answer
from sharing_affinity.engine.features.preemption.admission import Admission
from sharing_affinity.engine.features.preemption.feature import Preemption
from sharing_affinity.engine.features.preemption.giving_way import GivingWay
from sharing_affinity.engine.features.preemption.plans import Plan
from sharing_affinity.engine.features.preemption.supervisor import Execution, Supervisor
from sharing_affinity.engine.features.repacking.admission import RepackAdmission
from sharing_affinity.engine.features.repacking.moving import Moving
from sharing_affinity.engine.features.repacking.plans import RepackPlan, RepackPlans
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.reservations.view import View
from sharing_affinity.engine.types import Preempting, Review


def _execution(admission: Admission, plan: Plan, now: float) -> Execution:
    return Moving(admission, plan, now) if isinstance(plan, RepackPlan) else Execution(admission, plan, now)


class Repacking(Preemption):
    plans: RepackPlans

    def __init__(self, state: Handle, giving_way: GivingWay) -> None:
        self._state, self.plans = state, RepackPlans(state)
        self.admission = RepackAdmission(self.plans, giving_way)
        self._supervisor = Supervisor(self.admission, _execution)

    @override
    def new_leader(self, now: float) -> None:
        """Restore the stored plans, and reserve their moves' destinations before other pods take them."""
        super().new_leader(now)
        self.plans.moved = self.plans.freed = 0  # the last leader has counted them
        for plan in self.plans.active:
            with suppress(Exception):  # the first review meets the same error, and ends the plan
                if plan.pod and (node := self._state.nodes.get(plan.content.node)):
                    simulate = partial(Moving(self.admission, plan, now).simulate_moves, node=node)
                    ask = partial(self._state.placer.attempt, plan.pod, now, simulate, soon=True)
                    final_answer(ask, self._state.evaluations.run)

    @override
    def cache_key(self, pod: Pod) -> Hashable:
        """Return the key that must be equal for two pods to share a cached refusal.

        A moved pod's replacement with a reserved place gets a key of its own. Others get that of preemption.
        """
        has_place = self.plans.active and View(self._state.reservations, pod, 0.0).own_places()
        return pod.key if has_place else super().cache_key(pod)

    @override
    def is_at_work_for(self, pods: Sequence[Pod], is_new: bool, now: float) -> bool:
        """Check whether other pods are being moved or evicted for these pending pods, or may be later.

        With ``is_new``, an unfinished search for a plan for one of the pods counts too.
        """
        is_planning = is_new and any(self.admission.is_planning_for(pod.key) for pod in pods)
        return is_planning or super().is_at_work_for(pods, is_new, now)

    @override
    def described(self) -> tuple[Preempting, ...]:
        repacking = {plan.pod for plan in self.plans.active}
        return tuple(replace(one, repacks=one.pod in repacking) for one in super().described())

    @override
    def review(self, now: float) -> Review:
        plans = self.plans
        for plan in plans.active:
            plan.reserve(now - durations.WORKLOAD_READ_FRESH)  # the workloads may have been scaled
        self._state.note(plans.end_returns(now))
        review = replace(super().review(now), moved=plans.moved, repacked=plans.freed)
        plans.moved = plans.freed = 0
        return review
