"""Connects lock preemption to the engine: closing devices, and evicting their pods, for a pending pod.

With `--lock-preemption=off`, the feature runs only if a new leader finds stored plans, to remove them.
"""

from collections.abc import Callable, Hashable, Sequence
from dataclasses import replace
from math import inf
from typing import override

from sharing_affinity.api import Pod
from sharing_affinity.api.core.surroundings import DisruptionBudget
from sharing_affinity.engine.extension_points import Feature, Resort
from sharing_affinity.engine.features.moves.budgets import Allowance
from sharing_affinity.engine.features.plans.admission import Admission
from sharing_affinity.engine.features.plans.outlook import describe, outlook
from sharing_affinity.engine.features.plans.supervisor import Supervisor
from sharing_affinity.engine.features.plans.table import Plans
from sharing_affinity.engine.features.preemption.giving_way import GivingWay
from sharing_affinity.engine.features.preemption.planner import SearchLimits, VictimPlanner
from sharing_affinity.engine.features.preemption.searches import Searches
from sharing_affinity.engine.features.preemption.victims import NODES
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.hints import plan_ended
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.reservations.view import View
from sharing_affinity.engine.types import (
    Changes,
    LockPreemption,
    Preempting,
    Review,
    Unplaced,
    closes_any_device,
)
from sharing_affinity.engine.workloads.job_owners import job_of
from sharing_affinity.engine.workloads.objects import family_of


class _Recovered(Allowance):
    @override
    def of(self, pod: Pod) -> list[DisruptionBudget]:
        return [budget for budget in super().of(pod) if not budget.recovers]


class Preemption(Feature):
    resort = Resort.PREEMPTION

    def __init__(self, state: Handle, giving_way: GivingWay) -> None:
        self._state, self.plans = state, Plans(state)
        self.admission = Admission(self.plans)
        self._searches = Searches(self.admission)
        self._supervisor = Supervisor(self.admission, giving_way.spare_victims, self._searches.offer)

    @override
    def pod_changed(self, before: Pod | None, pod: Pod | None, now: float) -> Changes:
        return self.plans.follow(before, pod, now)

    @override
    def new_leader(self, now: float) -> None:
        self._supervisor.take_over(now)

    @override
    def cache_key(self, pod: Pod) -> Hashable:
        """Return the facts about a pod that must be equal for two pods to share a cached refusal.

        One fact is the pod's workload, or else whether the pod belongs to a Job, because closed devices stay
        open to some such pods. A pod for which others were evicted in vain shares no refusal. Returns None if
        no pod can get a plan. A moved pod's replacement with a reserved place has a key of its own.
        """
        if self.plans.repacking and View(self._state.reservations, pod, 0.0).own_places():
            return pod.key
        if not self._may_plan():
            return None
        controller = self.plans.context.workers.started_controller(pod) if self.plans.by_device else None
        workload = family_of(pod) or controller or bool(job_of(pod))
        return workload, pod.key if pod.meta.uid in self.plans.evicted else None

    def _may_plan(self) -> bool:
        """Check whether any pod can get a plan. In the default mode, that needs a PriorityClass."""
        options = self._state.options
        return options.repack or closes_any_device(options) or bool(self._state.surroundings.priority_classes)

    @override
    def describe(self, pod: Pod, refusal: Unplaced, now: float) -> Unplaced:
        plan = None if refusal.stall else self.plans.by_pod.get(pod.key)
        return replace(refusal, outlook=outlook(self._state, plan, now)) if plan else refusal

    @override
    def post_filter(self, pod: Pod, refusal: Unplaced, now: float) -> Unplaced:
        if not self._may_plan():
            return refusal
        self._searches.offer(pod)
        retry_at = min(refusal.retry_at or inf, self.admission.next_chance(pod, now))
        hints = refusal.hints | {plan_ended(self._state.likeness(pod.key))}
        return replace(refusal, hints=hints, retry_at=retry_at if retry_at < inf else None)

    @override
    def is_at_work_for(self, pods: Sequence[Pod], is_new: bool, now: float) -> bool:
        """Check whether other pods are being evicted for these pending pods, or may be evicted later.

        Closing a device does not count, because it ends no pod.
        """
        return self._may_evict_later(pods[0], now) or any(
            self._state.reservations.awaits_victims(pod) or now < self.plans.backoff[pod.meta.uid].until
            for pod in pods
        )

    def _may_evict_later(self, pod: Pod, now: float) -> bool:
        """Check whether a pending pod would find victims to evict, if temporary obstacles were gone.

        The search ignores the back-offs of devices, and the PodDisruptionBudgets that will recover. Returns
        False unless the mode is `evict` and the pod itself may evict now.
        """
        mode = self._state.options.lock_preemption
        if mode != LockPreemption.EVICT or not self.admission.may_evict(pod, now):
            return False

        def has_victims(attempt: Attempt) -> bool:
            planner = VictimPlanner(self.plans, attempt, SearchLimits(lambda *_: False, 0, NODES, None))
            option = planner.to_evict(_Recovered(self._state)) if self.admission.may_close(attempt) else None
            return option is not None and bool(option.victims)

        return bool(self.admission.attempt(pod.key, now, has_victims))

    @override
    def assumed(self, pod: Pod, now: float) -> None:
        self.plans.context.services.placed(pod, now)

    @override
    def spare_time(self, now: float, more: Callable[[], bool]) -> None:
        while self._searches.busy and more() and (changes := self._searches.step(now)) is not None:
            self._state.note(changes)

    @override
    def is_busy(self) -> bool:
        return self._searches.busy or self._supervisor.busy

    def described(self) -> tuple[Preempting, ...]:
        """Describe all plans for reports, sorted by the namespace and name of their preemptors."""
        return tuple(describe(self._state, plan) for _, plan in sorted(self.plans.by_pod.items()))

    def review(self, now: float) -> Review:
        return self._supervisor.review(now)
