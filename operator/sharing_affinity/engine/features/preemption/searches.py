"""Searches a plan for one unschedulable pod after the other.

Pods are planned for in the order of the queue, apart from decisions: a plan takes far longer. Evictions come
before closing. No pod is evicted for a pod that gets a device in a moment anyway.
"""

import heapq
from functools import partial

from sharing_affinity.api import Pod
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine import durations
from sharing_affinity.engine.extension_points import Help, Resort
from sharing_affinity.engine.features.plans.admission import Admission, Proposal
from sharing_affinity.engine.features.plans.holders import allowance_beside
from sharing_affinity.engine.features.plans.outcome import is_served_soon
from sharing_affinity.engine.features.plans.plan import rank
from sharing_affinity.engine.features.preemption.planner import SearchLimits, VictimPlanner
from sharing_affinity.engine.features.preemption.victims import NODES, Option, PausedSearch, UnfinishedError
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.state.devices.device_index import NotReady
from sharing_affinity.engine.types import Changes, LockPreemption, PodKey


def limits_of(admission: Admission, now: float, nodes: int) -> SearchLimits:
    """Return the limits of a search that begins at the first node, and does not pause."""
    return SearchLimits(partial(admission.rests, now), 0, nodes, None)


class Searches:
    def __init__(self, admission: Admission) -> None:
        self._state, self._admission, self._plans = admission.plans.state, admission, admission.plans
        self._queued: dict[PodKey, dict[str, PausedSearch]] = {}
        """The pods to plan for, with the searches that have begun."""
        self._order: list[tuple[int, str, PodKey]] = []
        self._passed_over: set[PodKey] = set()
        self._endings = 0
        """The pods that got no plan, and `Plans.endings` when they were last offered."""
        self._offset = 0

    @property
    def busy(self) -> bool:
        return bool(self._order) or (bool(self._passed_over) and self._endings != self._plans.endings)

    def offer(self, pod: Pod) -> None:
        """Queue an unschedulable pod for planning, unless it is bound or in a PodGroup."""
        if pod.key not in self._queued and not pod.group and not pod.node_name:
            self._queued[pod.key] = {}
            heapq.heappush(self._order, rank(pod))

    def step(self, now: float) -> Changes | None:
        """Do one short step of the search for the next queued pod's plan, and begin the plan if one is found.

        Returns the resulting `Changes`, or None if the search must wait for other work. If the queue is
        empty, the pods that got no plan earlier are queued again.
        """
        state = self._state
        if not self._order:
            # A plan has ended. It may have had the device or share that a pod needs.
            keys, self._passed_over, self._endings = self._passed_over, set(), self._plans.endings
            for key in filter(state.pending.__contains__, keys):
                self.offer(state.pods[key])
            return Changes()
        if (earlier := state.help_before(Resort.PREEMPTION, self._order[0][2])) is Help.SEARCHING:
            return None
        key = (place := heapq.heappop(self._order))[2]
        searches = self._queued.pop(key)  # after an error, the pod waits for its next refusal
        if earlier is Help.COMING:
            return Changes()
        try:
            proposal = self._admission.attempt(key, now, partial(self._plan, searches))
        except (UnfinishedError, NotReady) as reason:
            if isinstance(reason, NotReady) and not state.evaluations.is_busy:
                return Changes()  # its claim has a lost write, and the pod is offered again after that
            self._queued[key] = searches
            heapq.heappush(self._order, place)
            return None if isinstance(reason, NotReady) else Changes()
        return self._admission.begin(proposal, now) if proposal is not None else Changes()

    def _plan(self, searches: dict[str, PausedSearch], attempt: Attempt) -> Proposal | None:
        admission, pod = self._admission, attempt.pod
        own, ahead = self._plans.by_pod.get(pod.key), list(admission.serving(attempt))
        limits = limits_of(admission, attempt.now, NODES)._replace(offset=self._offset, searches=searches)
        proposal = None
        if admission.may_plan(attempt, ahead):
            option = self._option(
                attempt, VictimPlanner(self._plans, attempt, limits), closes=not (own or ahead)
            )
            if option is not None:
                content = admission.content(attempt, option.node, option.devices, option.victims)
                proposal = admission.propose(attempt, content, option.outcome)
        if proposal is None and self._plans.by_pod and own is None:  # without other plans, none is in the way
            self._passed_over.add(pod.key)
        return proposal

    def _option(self, attempt: Attempt, planner: VictimPlanner, *, closes: bool) -> Option | None:
        """Find pods to evict for a pending pod, or else devices to close for it. None: neither is possible.

        The mode of `--lock-preemption` says which is allowed. Closing also needs ``closes``. If there are
        victims but the pod will get devices soon anyway, the result is None too.
        """
        state, pod, now, mode = self._state, attempt.pod, attempt.now, self._state.options.lock_preemption
        closes = closes and self._admission.closes_for(pod) and pod.meta.uid not in self._plans.returning
        evicts = mode == LockPreemption.EVICT and self._admission.may_evict(pod, now)
        if (closes or evicts) and not planner.scope.searches:
            self._offset += NODES  # for the next pod
        own = self._plans.by_pod.get(pod.key)
        option = planner.to_evict(allowance_beside(self._plans, own)) if evicts else None
        if option is not None and option.victims:
            is_new = now < (parse_time(pod.meta.created) or 0.0) + durations.WORKLOAD_READ_RETRY
            if is_new and state.workload_objects.of_holders:
                return None  # these reads may show cheaper victims, and they wake the pod
            return None if is_served_soon(state, pod, now) else option
        return option or planner.to_close(only_jobs=mode == LockPreemption.JOBS) if closes else None
