"""Decides which refused pods get a plan.

1. Pods are planned for in the order of the queue, apart from decisions: a plan takes far longer.
2. Equal pods have one plan together. So have pods with equal keys that can follow the first onto its device.
3. Members of a PodGroup, and claims that only join locks, have none.
4. The plans of a namespace close at most a share of a driver's devices; a single plan is always allowed. A
   pod displaces the closings for pods of its namespace that are behind it.
5. Pods are evicted at most once for a pod. After that, it can only close.
6. A device rests after a plan has failed there, twice as long each time.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator
from typing import Final, TypeVar

from sharing_affinity.allocator import Solution
from sharing_affinity.api import KeyMap, Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.plans import StoredPlan
from sharing_affinity.engine.placement.attempt import Attempt
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.placement.pod_claims import likeness
from sharing_affinity.engine.preemption.holders import Allowance
from sharing_affinity.engine.preemption.planner import NODES, Option, Planner
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.device_index import NotReady
from sharing_affinity.engine.state.plans import Plan, rank
from sharing_affinity.engine.types import Changes, LockPreemption, PodKey
from sharing_affinity.locks import DeviceId

T = TypeVar("T")
_LONGEST_REST: Final = 16
"""The longest rest of a device, as a multiple of the first."""


def shared_locks(solution: Solution) -> frozenset[tuple[str, KeyMap]]:
    return frozenset(
        (c.candidate.id[0], c.keys) for claim in solution.results for c in claim if c.share and c.keys
    )


class Admission:
    def __init__(self, state: ClusterState, placer: Placer) -> None:
        self._state, self._placer, self._plans = state, placer, state.plans
        self._queued: set[PodKey] = set()
        self._order: list[tuple[int, str, PodKey]] = []
        self._rests: dict[tuple[DeviceId, bool], tuple[float, int]] = {}
        """By device and whether the plan evicted: the end of the rest, and its multiple."""
        self._passed_over: set[PodKey] = set()
        self._endings = 0
        """The pods that got no plan, and `Plans.endings` when they were last offered."""
        self._offset = 0
        self.closings = 0
        """The number of devices that were closed since the last review."""

    @property
    def busy(self) -> bool:
        return bool(self._order or (self._passed_over and self._endings != self._plans.endings))

    def offer(self, pod: Pod) -> None:
        """A pod found no node."""
        if pod.key not in self._queued and not pod.group and not pod.node_name:
            self._queued.add(pod.key)
            heapq.heappush(self._order, rank(pod))

    def rest(self, plan: Plan, now: float, *, evicting: bool) -> None:
        """Leave the devices of a failed plan alone for a while."""
        first = self._state.options.reopen_after
        self._rests = {k: rest for k, rest in self._rests.items() if now < rest[0] + first * _LONGEST_REST}
        for device in plan.content.devices:
            times = min(2 * self._rests.get((device, evicting), (0.0, 0))[1] or 1, _LONGEST_REST)
            self._rests[device, evicting] = (now + first * times, times)

    def next_rest_end(self, now: float) -> float | None:
        return min((until for until, _ in self._rests.values() if until > now), default=None)

    def may_evict(self, pod: Pod) -> bool:
        state = self._state
        return (
            pod.preempts
            and pod.meta.uid not in self._plans.evicted
            and state.usage.has_below(pod.priority)
            and "PodDisruptionBudget" not in state.storage.unseen
        )

    def attempt(self, key: PodKey, now: float, work: Callable[[Attempt], T]) -> T | None:
        """As `Placer.attempt`, once all holders are known. Raises `NotReady`."""

        def checked(attempt: Attempt) -> T:
            if self._state.holders.unextracted or any(map(self._state.is_unsettled, attempt.pod_claims.ours)):
                raise NotReady(())
            return work(attempt)

        return self._placer.attempt(key, now, checked)

    def step(self, now: float) -> Changes | None:
        """Plan for the next pod. None: evaluations have to be made first."""
        if not self._order:
            self._offer_again()
            return Changes()
        place = heapq.heappop(self._order)
        try:
            changes = self.attempt(place[2], now, self._plan)
        except NotReady:
            if self._state.extractions.busy or self._state.device_index.busy or self._state.pool_cache.stale:
                heapq.heappush(self._order, place)
                return None
            changes = None  # its claim has a lost write, and the pod is offered again after that
        self._queued.discard(place[2])
        # Without other plans, none can be in the way.
        if changes is not None and self._plans.by_pod and place[2] not in self._plans.by_pod:
            self._passed_over.add(place[2])
        return changes or Changes()

    def _offer_again(self) -> None:
        """A plan has ended. It may have had the device or the share that another pod needs."""
        waiting = [self._state.pods[key] for key in self._passed_over if key in self._state.pending]
        self._passed_over, self._endings = set(), self._plans.endings
        for pod in waiting:
            self.offer(pod)

    def _planner(self, attempt: Attempt, nodes: int) -> Planner:
        def rests(device: DeviceId, evicting: bool) -> bool:
            return attempt.now < self._rests.get((device, evicting), (0.0, 0))[0]

        return Planner(attempt, rests, self._offset, nodes)

    def _plan(self, attempt: Attempt) -> Changes:
        state, pod, now = self._state, attempt.pod, attempt.now
        own = self._plans.by_pod.get(pod.key)
        evicts = state.options.lock_preemption == LockPreemption.EVICT and self.may_evict(pod)
        if (own is not None and not evicts) or _only_joins(attempt):
            return Changes()
        planner, like = self._planner(attempt, NODES), likeness(state, pod.key)
        ahead = list(self._serving(attempt, planner, like))
        if (
            (ahead and not evicts)
            or any(plan.content.victims for plan in ahead)
            or not self._has_share(attempt)
        ):
            return Changes()
        self._offset += NODES
        option = planner.to_evict(Allowance(state, own)) if evicts else None
        if (own is not None or ahead) and (option is None or not option.victims):
            return Changes()
        option = option or planner.to_close()
        displaced = None if option is None else self.displaced(pod, option.devices)
        if option is None or displaced is None:
            return Changes()
        rivals = filter(None, (own, *map(self._plans.by_device.get, option.devices)))
        return self._begin(pod, option, like, dict.fromkeys((*rivals, *displaced)), now)

    def _begin(
        self, pod: Pod, option: Option, like: Hashable, replaced: Iterable[Plan], now: float
    ) -> Changes:
        plans, changes = self._plans, Changes()
        victims = tuple(victim.meta.uid for victim in option.victims)
        since, evicted = plans.start_of(pod, now), pod.meta.uid in plans.evicted
        self.closings += sum(device not in plans.by_device for device in option.devices)
        for plan in replaced:
            changes |= self.end(plan)
        content = StoredPlan(since, option.node, option.devices, victims, evicted)
        self._state.pending.put(pod)  # its answer has changed
        return changes | plans.begin(Plan(pod, content, now, like=like, locks=shared_locks(option.solution)))

    def end(self, plan: Plan) -> Changes:
        """End a plan. Its waiter gets a new answer, and perhaps another plan."""
        if plan.waiter.key in self._state.pending:
            self._state.pending.put(plan.waiter)
        return self._plans.end(plan)

    def _serving(self, attempt: Attempt, planner: Planner, like: Hashable) -> Iterator[Plan]:
        """The plans of other pods that serve this one as well."""
        pod, state = attempt.pod, self._state
        for plan in self._plans.by_pod.values():
            # A new leader may plan before it has checked the stored plans.
            if plan.waiter.key != pod.key and like == (plan.like or likeness(state, plan.waiter.key)):
                yield plan
            elif plan.locks and plan.locks >= planner.locks and rank(plan.waiter) < rank(pod):
                node = state.nodes.get(plan.content.node)
                if node and attempt.fixed(node) is None:
                    yield plan

    def _has_share(self, attempt: Attempt) -> bool:
        """Whether the namespace may close one more device that the pod can use."""
        ways = attempt.pod_claims.holding()
        drivers = {driver for way in ways for matches in way.matches for driver, _ in matches.sets}
        return any(self.displaced(attempt.pod, [(driver, "", "")]) is not None for driver in sorted(drivers))

    def displaced(self, pod: Pod, devices: Iterable[DeviceId]) -> list[Plan] | None:
        """The plans that have to end, so that a pod's namespace stays within its share. None: it cannot."""
        wanted = set(devices)
        others = [
            plan
            for plan in self._plans.by_pod.values()
            if plan.waiter.meta.namespace == pod.meta.namespace
            and plan.waiter.key != pod.key
            and wanted.isdisjoint(plan.content.devices)
        ]
        ended: list[Plan] = []
        for driver, count in Counter(device[0] for device in wanted).items():
            rivals = [p for p in others if p not in ended and any(d[0] == driver for d in p.content.devices)]
            if not rivals:
                continue
            total = sum(len(pool.listed) for pool in self._state.pools.values() if pool.driver == driver)
            excess = (
                count + sum(len(p.content.devices) for p in rivals) - total * self._state.options.closed_share
            )
            for plan in sorted(rivals, key=lambda p: (not p.content.victims, rank(p.waiter)), reverse=True):
                if excess <= 0:
                    break
                if plan.content.victims or rank(plan.waiter) < rank(pod):
                    return None
                ended.append(plan)
                excess -= len(plan.content.devices)
        return ended

    def advice(self, attempt: Attempt) -> Finding | None:
        """Say which setting would help a pod, or what keeps it from closing a device."""
        pod, mode = attempt.pod, self._state.options.lock_preemption
        planner = self._planner(attempt, 1)  # any plan shows that the setting would help
        closing = None if pod.group or pod.node_name or _only_joins(attempt) else planner.to_close()
        if closing is None:
            return None
        if pod.key not in self._plans.by_pod and self.displaced(pod, closing.devices) is None:
            return Cause.SHARE_CLOSED()
        if mode != LockPreemption.EVICT and self.may_evict(pod):
            evicting = planner.to_evict(Allowance(self._state, None))
            if evicting is not None and evicting.victims:
                return Cause.COULD_EVICT(device=_first(evicting), victims=len(evicting.victims))
        return Cause.COULD_CLOSE(device=_first(closing)) if mode == LockPreemption.OFF else None


def _only_joins(attempt: Attempt) -> bool:
    return any(claim.only_joins for claim in attempt.pod_claims.ours)


def _first(option: Option) -> str:
    return "/".join(option.devices[0][1:])
