"""Carries plans to their end, and finds the requests that are due.

Each request follows from the observed objects. It is repeated until the watch shows its effect, so a new
leader continues where the last one stopped.

* A plan is stored first, for one resourceVersion of its pod. So no plan replaces one that was not seen.
* Victims are evicted only while the stored plan names them, and the waiter would fit without them.

A plan ends when its waiter is bound or gone (`state/plans.py`), and for each `Ending`.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.plans import StoredPlan
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine.placement.attempt import Attempt
from sharing_affinity.engine.placement.pod_claims import likeness
from sharing_affinity.engine.preemption.admission import Admission, shared_locks
from sharing_affinity.engine.preemption.holders import Allowance, holders_of, live_victims
from sharing_affinity.engine.preemption.outcome import carried_out, devices_of
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.device_index import NotReady
from sharing_affinity.engine.state.plans import Plan, device_names
from sharing_affinity.engine.state.services import service_of
from sharing_affinity.engine.types import (
    Changes,
    Ending,
    Evict,
    LockPreemption,
    Notice,
    PlanOrder,
    PodKey,
    Preempting,
    Review,
    StorePlan,
    Victim,
)

CHECK: Final = 10.0
"""Seconds between two checks that a waiter still fits."""
REPEAT: Final = 2.0
"""Seconds until a request is repeated."""
SETTLE: Final = 1.0
"""Seconds until a closing is stored. Most end sooner in a busy cluster."""
_CHECKS: Final = 20
_STORES: Final = 2
"""Limits for one review: checks, and writes that no eviction waits for. Allocations come first."""


class Supervisor:
    def __init__(self, state: ClusterState, admission: Admission) -> None:
        self._state, self._admission, self._plans = state, admission, state.plans
        self._sent: dict[PodKey, tuple[str, StoredPlan | None, float]] = {}
        """The last write of a pod's condition: resourceVersion, content and time."""
        self._endings: list[Ending] = []

    @property
    def busy(self) -> bool:
        """Whether :meth:`review` has to be called soon, also if nothing changes."""
        return bool(self._plans.by_pod) or any(self._unstored())

    def review(self, now: float) -> tuple[Review, Changes]:
        """End the plans that have failed. Returns the requests that are due."""
        changes, checks = Changes(), 0
        orders: list[PlanOrder] = []
        for plan in sorted(self._plans.by_pod.values(), key=lambda p: (not p.content.victims, p.check_at)):
            served = self._state.is_served(plan.waiter)
            if served != plan.served:
                plan.served, plan.progress_at, plan.check_at = served, now, 0.0
                changes |= self._plans.opened(plan)
            ending = self._follow_holders(plan, now) or self._overdue(plan, now)
            victims = live_victims(self._state, plan) if plan.stored and now >= plan.evict_at else []
            if ending is None and not served and (victims or now >= plan.check_at) and checks < _CHECKS:
                checks += 1
                try:
                    ending = self._check(plan, now)
                except NotReady:
                    continue
                if ending is None and victims and self._may_start(plan, victims):
                    plan.evict_at = now + REPEAT
                    orders.append(self._evictions(plan, victims))
            if ending is not None:
                changes |= self._end(plan, ending, now)
        orders += self._stores(now)
        review = Review(
            tuple(orders), self._admission.closings, tuple(self._endings), len(self._plans.by_device)
        )
        self._admission.closings, self._endings = 0, []
        return review, changes

    def _follow_holders(self, plan: Plan, now: float) -> Ending | None:
        state, before = self._state, plan.holders
        holds = (hold for device in plan.content.devices for hold in state.ledger.occupancy(device).holds)
        if before is not None and before.keys() == {hold.uid for hold in holds}:
            return None
        holders = holders_of(state, plan.content.devices)
        plan.holders = {h.claim.meta.uid: any(map(service_of, h.pods + h.leaving)) for h in holders}
        plan.grace = max([plan.grace, *(pod.grace for h in holders for pod in h.pods + h.leaving)])
        left = [before[uid] for uid in before.keys() - plan.holders.keys()] if before is not None else []
        # A service that replaces its holders makes no progress.
        if not all(left) or len(holders) < plan.fewest:
            plan.progress_at, plan.fewest = now, min(plan.fewest, len(holders))
        if (left or before is None) and not plan.served and plan.waiter.key in state.pending:
            state.pending.put(plan.waiter)  # without a back-off
        joined = [
            pod for h in holders if before is not None and h.claim.meta.uid not in before for pod in h.pods
        ]
        outranked = not plan.served and any(pod.priority > plan.waiter.priority for pod in joined)
        return Ending.OUTRANKED if outranked else None

    def _overdue(self, plan: Plan, now: float) -> Ending | None:
        options, since = self._state.options, plan.content.since
        if plan.served or not plan.content.victims:
            return Ending.STALLED if now >= plan.progress_at + options.reopen_after else None
        deadline = max(since, plan.restored_at) + options.eviction_deadline
        if now >= deadline and live_victims(self._state, plan):
            return Ending.REFUSED
        return Ending.STALLED if now >= deadline + plan.grace + options.reopen_after else None

    def _check(self, plan: Plan, now: float) -> Ending | None:
        """Check a plan as if it were new: tenants with the right to write a pod's status can forge one."""
        state, pod, content = self._state, plan.waiter, plan.content
        evicts = state.options.lock_preemption == LockPreemption.EVICT and pod.preempts
        if content.victims and (content.evicted or not evicts):
            return Ending.UNFIT
        if plan.like is None and (
            content.since > now + CHECK or self._admission.displaced(pod, content.devices) != []
        ):
            return Ending.UNFIT
        if not self._admission.attempt(pod.key, now, lambda attempt: self._fits(plan, attempt)):
            return Ending.UNFIT
        plan.check_at = now + CHECK
        if evicts and self._admission.may_evict(pod):
            self._admission.offer(pod)  # a budget may allow evictions now
        return None

    def _fits(self, plan: Plan, attempt: Attempt) -> bool:
        content = plan.content
        node, devices, victims = self._state.nodes.get(content.node), set(content.devices), content.victims
        if not node or attempt.pod.group or not (solution := carried_out(attempt, node, devices, victims)):
            return False
        # A plan that this leader did not make has to need each device that its waiter does not get.
        doubtful = devices - devices_of(solution) if plan.like is None else ()
        if any(carried_out(attempt, node, devices - {device}, victims) for device in doubtful):
            return False
        plan.like, plan.locks = likeness(self._state, attempt.pod.key), shared_locks(solution)
        return True

    def _may_start(self, plan: Plan, victims: list[Pod]) -> bool:
        """The first eviction needs budgets for all. Later ones only finish what has begun."""
        return len(victims) < len(plan.content.victims) or Allowance(self._state, plan).covers(victims)

    def _evictions(self, plan: Plan, victims: list[Pod]) -> Evict:
        """Pods with a budget come first. If one is refused, the others have not been evicted in vain."""
        victims = sorted(
            victims, key=lambda pod: (not self._state.surroundings.budgets.guarding(pod), pod.key)
        )
        return Evict(plan.waiter.key, tuple(Victim(*pod.key, pod.meta.uid) for pod in victims))

    def _end(self, plan: Plan, ending: Ending, now: float) -> Changes:
        state, pod, content = self._state, plan.waiter, plan.content
        self._endings.append(ending)
        remaining = live_victims(state, plan)
        if ending is Ending.REFUSED:
            if len(remaining) == len(content.victims):
                self._plans.evicted.discard(pod.meta.uid)
            self._admission.rest(plan, now, evicting=True)
            why = f"{len(remaining)} of {len(content.victims)} holders could not be evicted in time"
            self._tell(pod, NoticeReason.EVICTION_REFUSED, f"{device_names(plan)} opened again: {why}")
        if ending in (Ending.REFUSED, Ending.STALLED) and not plan.served:
            self._admission.rest(plan, now, evicting=False)
        if ending is Ending.STALLED and not plan.served:
            self._tell(
                pod, NoticeReason.REOPENED, f"{device_names(plan)} opened again: the holders do not leave"
            )
        return self._admission.end(plan)

    def _tell(self, pod: Pod, reason: NoticeReason, message: str) -> None:
        self._state.notices.append(Notice(reason, "Pod", *pod.key, message, pod.meta.uid))

    def _unstored(self) -> Iterator[tuple[Pod, StoredPlan | None]]:
        """The pods whose condition differs from their plan."""
        plans = self._plans
        for pod in ({key: plan.waiter for key, plan in plans.by_pod.items()} | plans.with_condition).values():
            wanted = plans.by_pod[pod.key].content if pod.key in plans.by_pod else None
            if wanted is None and pod.meta.uid in plans.evicted and not pod.node_name:
                wanted = StoredPlan(pod.plan.since if pod.plan else 0.0, evicted=True)
            wanted = wanted if self._state.options.store_plans else None
            if wanted != pod.plan and not pod.meta.deleting and not pod.finished:
                yield pod, wanted

    def _stores(self, now: float) -> list[StorePlan]:
        urgent: list[StorePlan] = []
        others: list[StorePlan] = []
        self._sent = {key: sent for key, sent in self._sent.items() if now < sent[2] + REPEAT}
        for pod, wanted in self._unstored():
            order = StorePlan(pod.key, pod.meta.resource_version, wanted)
            if self._sent.get(pod.key, ())[:2] == (order.resource_version, wanted):
                continue
            if wanted is not None and wanted.victims:
                urgent.append(order)
            elif wanted is None or not wanted.devices or now >= wanted.since + SETTLE:
                others.append(order)
        due = [*islice(urgent, _CHECKS), *islice(others, _STORES)]
        self._sent |= {order.pod: (order.resource_version, order.plan, now) for order in due}
        return due

    def describe(self, plan: Plan) -> Preempting:
        (since, node, devices, uids, _), waiter = plan.content, plan.waiter
        holders = holders_of(self._state, devices)
        others = {holder.claim.key for holder in holders} - {
            (waiter.key[0], entry.claim) for entry in waiter.claims
        }
        pods = {pod.meta.uid: pod.key for holder in holders for pod in holder.pods + holder.leaving}
        victims = tuple(pods[uid] for uid in uids if uid in pods)
        return Preempting(waiter.key, node, devices, since, len(others), bool(uids), victims)

    def outlook(self, plan: Plan) -> Finding:
        """What the waiter is told."""
        found = self.describe(plan)
        if found.evicts:
            return Cause.AWAITS_VICTIMS(devices=device_names(plan), victims=len(found.victims))
        return Cause.AWAITS_HOLDERS(devices=device_names(plan), holders=found.holders)
