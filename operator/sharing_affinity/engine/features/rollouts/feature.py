"""Connects the rollout feature to the engine's hooks. The feature is always on."""

from collections.abc import Callable, Hashable
from dataclasses import replace
from math import inf
from typing import override

from sharing_affinity.api import Claim, Pod
from sharing_affinity.engine import durations
from sharing_affinity.engine.extension_points import Feature
from sharing_affinity.engine.features.rollouts.backlog import Backlog
from sharing_affinity.engine.features.rollouts.costs import Costs
from sharing_affinity.engine.features.rollouts.restarts import Restarts
from sharing_affinity.engine.features.rollouts.stalls import Stalls
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.types import Unplaced
from sharing_affinity.engine.workloads.objects import service_of


class Rollouts(Feature):
    def __init__(self, state: Handle) -> None:
        self._backlog, self._pending = Backlog(state), state.pending
        self.stalls = Stalls(state)
        self.restarts = Restarts(state, self.stalls.expired)
        self.costs = Costs(state)
        self._job_owners, self._watching_since = state.workload_objects.job_owners, inf

    @override
    def pod_changed(self, before: Pod | None, pod: Pod | None, now: float) -> None:
        if now < self._watching_since:
            self._watching_since = now
        if self.restarts.by_workload:
            self.restarts.sweep(now)  # a standby has no spare time
        self.restarts.follow(before, pod, now)
        self.restarts.put_replacements_first(now)
        self.costs.follow(before, pod)
        self.stalls.follow(before, pod, now)

    @override
    def claim_deallocating(self, claim: Claim, now: float) -> None:
        self.restarts.deallocating(claim, now)

    @override
    def new_leader(self, now: float) -> None:
        if is_new := now < self._watching_since + durations.TAKEOVER_AFTER_START:
            self.restarts.catch_up(now)
        self._backlog.begin(self.restarts.by_workload, now, is_new=is_new)

    @override
    def cache_key(self, pod: Pod) -> Hashable:
        """Return a key that must be equal for two pods to share a cached refusal, or None if none is needed.

        The key is the pod's workload if devices are reserved for it, or its namespace has a rollout. For the
        pod of a Job, the key may depend on the Job's controller.
        """
        if (workload := service_of(pod)) is None:
            return self._job_owners.likeness(pod) if self._job_owners.namespaces else None
        if self._pending.is_in_front(pod.key):
            return workload, "replaces a lost replica"
        rolls = self.stalls.is_concerned(workload)
        return workload if rolls or workload in self.restarts.by_workload else None

    @override
    def describe(self, pod: Pod, refusal: Unplaced, now: float) -> Unplaced:
        return replace(refusal, stall=stall) if (stall := self.stalls.known(pod)) else refusal

    @override
    def post_filter(self, pod: Pod, refusal: Unplaced, now: float) -> Unplaced:
        self.stalls.offer(pod, now)
        return refusal

    @override
    def spare_time(self, now: float, more: Callable[[], bool]) -> None:
        self._backlog.sort(now)
        self.restarts.sweep(now)
        self.restarts.put_replacements_first(now)
        self.stalls.review(now, more)

    @override
    def is_busy(self) -> bool:
        return self.stalls.busy or bool(self._backlog.unsorted)
