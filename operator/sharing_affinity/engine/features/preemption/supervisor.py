"""Carries out preemption plans: checks them, ends failed plans, and lists the API requests that are due.

| state    | on                                                   | next     | `Ending`  |
| -------- | ---------------------------------------------------- | -------- | --------- |
| none     | `Admission` finds devices, or devices and victims    | closing, or evicting | |
| closing  | evictions become possible                            | evicting |           |
| closing  | its node or pool is away                             | paused   |           |
| closing  | no holder has left for `reopen_after`                | none     | STALLED   |
| both     | its node is down, or a holder in its way is stuck    | failed   | UNFIT     |
| evicting | a check fails after a victim has begun to end        | paused   |           |
| evicting | a victim is still live after `eviction_deadline`     | failed   | REFUSED   |
| evicting | victims outlast their grace period by `reopen_after` | failed   | STALLED   |
| both     | another check fails                                  | none     | UNFIT     |
| both     | a higher priority takes the preemptor's place        | failed   | OUTRANKED |
| paused   | a check passes                                       | as before |          |
| paused   | `eviction_deadline` has passed                       | failed   | UNFIT     |
| any      | the claims of the preemptor are allocated            | served   |           |
| served   | a claim loses its allocation                         | as before |          |
| served   | no bind for `reopen_after`                           | failed   | STALLED   |
| any      | the preemptor is bound or gone (:mod:`plans`)        | none     |           |
| failed   | at once without evictions, or else after a back-off  | none     |           |

In the mode `jobs`, a closing is STALLED only after `JOB_RUN_TIME`, whether or not holders have left. It is
UNFIT once a holder does not end by itself, or has run too long for that (`Holder.will_end`).

Devices are closed while a plan is closing, evicting or paused. A paused plan evicts nobody, and its deadlines
stand still. The preemptor of a failed plan gets an Event if pods were evicted for it, and can only close.

Each request follows from the observed objects. It is repeated until the watch shows its effect, so a new
leader continues where the last one stopped.

* A plan is stored first, for one resourceVersion of its pod. So no plan replaces one that was not seen.
* Victims are evicted only while the stored plan names them, and the preemptor would fit without them.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from functools import partial
from itertools import islice
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.apps.controllers import controller_of
from sharing_affinity.api.reasons import NoticeReason, PlanReason
from sharing_affinity.api.stored.plans import StoredPlan
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves.budgets import Allowance
from sharing_affinity.engine.features.preemption.admission import OUTRANKED, Admission
from sharing_affinity.engine.features.preemption.holders import (
    allowance_beside,
    has_evicted,
    holders_of,
    live_victims,
)
from sharing_affinity.engine.features.preemption.outcome import Outcome, carried_out, devices_of, note
from sharing_affinity.engine.features.preemption.outlook import budget_against
from sharing_affinity.engine.features.preemption.plans import Plan
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.reservations.table import Place
from sharing_affinity.engine.reservations.view import expires
from sharing_affinity.engine.state.devices.device_index import NotReady
from sharing_affinity.engine.types import (
    Changes,
    Ending,
    Evict,
    LockPreemption,
    PlanOrder,
    PodKey,
    Review,
    StorePlan,
    Victim,
)
from sharing_affinity.engine.workloads.objects import service_of

_CHECKS: Final = 20
_STORES: Final = 2
"""Limits for one review: plans to check, and plan writes that no eviction waits for.

They leave the operator's time to allocations.
"""
_UNFIT: Final = "the pod would not get enough devices there"


class Execution:
    """Supplies `Supervisor` with the checks, deadlines and next victims of one plan, during one review.

    It sends no request itself. This class is for plans that close devices or evict pods of lower priority.
    Repacking overrides it.
    """

    checks_priorities = True
    """Whether the preemptor has to outrank its victims."""

    def __init__(self, admission: Admission, plan: Plan, now: float) -> None:
        self._state, self._admission, self._plan, self._now = admission.plans.state, admission, plan, now

    def is_allowed(self) -> bool:
        """Check whether the mode of `--lock-preemption` allows the plan.

        Evictions need the mode `evict`, and a pod that may preempt. Closing needs any mode but `off`. In the
        mode `jobs`, all holders must also end by themselves, and pods of lower priority must be possible.
        """
        mode, plan = self._state.options.lock_preemption, self._plan
        if not plan.victims:
            if mode == LockPreemption.JOBS:
                will_end = all(one.will_end(self._now) for one in holders_of(self._state, plan.devices))
                return self._admission.is_important(plan.preemptor) and will_end
            return mode != LockPreemption.OFF
        is_own_kind = plan.content.reason is PlanReason.EVICTING
        return is_own_kind and mode == LockPreemption.EVICT and plan.preemptor.preempts

    def follow(self) -> None:
        """Do nothing. Repacking overrides this hook to record a plan's progress during a review."""

    def overdue(self) -> Ending | None:
        """Return the `Ending` of a plan whose evictions have missed a deadline, or else None.

        REFUSED: a victim is not terminating after `eviction_deadline`. STALLED: the grace period and
        `reopen_after` have passed too.
        """
        options, plan = self._state.options, self._plan
        deadline = max(plan.content.since, plan.restored_at) + options.eviction_deadline + plan.paused_for
        if self._now >= deadline and live_victims(self._state, plan):
            return Ending.REFUSED
        return Ending.STALLED if self._now >= deadline + plan.grace + options.reopen_after else None

    def next_victims(self) -> list[Pod]:
        """List the plan's victims that are not terminating yet. They are the next to be evicted."""
        return live_victims(self._state, self._plan)

    def simulate(self, attempt: Attempt, node: Node, devices: Collection[DeviceId]) -> Outcome | None:
        victims = self._plan.victims
        return carried_out(self._state, attempt, node, devices, victims, by_priority=self.checks_priorities)

    def to_evict_now(self, victims: list[Pod]) -> list[Pod]:
        """Return those of ``victims`` that need an eviction request.

        For an unbound victim, this starts the deallocation of its claims instead, where that is possible.
        """
        return self._admission.giving_way.spare_victims(self._plan.preemptor, victims, self._now)

    def evicted_together(self, victims: list[Pod]) -> list[Pod]:
        """Return the victims whose evictions PodDisruptionBudgets must allow at once. Here, that is all."""
        return victims

    def check_interval(self) -> float:
        return durations.PLAN_REQUEST_RETRY if self._plan.problem else durations.PLAN_RECHECK

    def check(self, attempt: Attempt, node: Node) -> Outcome | str | None:
        """Simulate the plan again, and return the outcome for the preemptor, or None if it would not fit.

        A subclass may return a text that says why no pod may be evicted now. Raises `NotReady` if the
        preemptor does not fit while a victim's controller is still being read.
        """
        outcome, unread = (
            self.simulate(attempt, node, self._plan.devices),
            self._state.workload_objects.of_holders,
        )
        if outcome is None and any(controller_of(pod) in unread for pod in self.next_victims()):
            raise NotReady(())  # as after a change of the leader
        return outcome

    def places(self) -> Sequence[Place]:
        """Return the places that the plan needs for replacements of moved pods. Only repacking has any."""
        return ()

    def is_stranded(self) -> bool:
        """Return False. Repacking returns True if a moved pod's replacement has no room, to end the plan."""
        return False

    def why_stalled(self) -> str:
        """Return "", so that a stalled plan gets the default reason: its holders do not leave.

        Repacking overrides this to give another reason.
        """
        return ""


class Supervisor:
    def __init__(
        self, admission: Admission, execution: Callable[[Admission, Plan, float], Execution]
    ) -> None:
        self._state, self._admission, self._plans = admission.plans.state, admission, admission.plans
        self._execution = partial(execution, admission)
        self._sent: dict[PodKey, tuple[str, StoredPlan | None, float]] = {}
        """The last write of a pod's condition: resourceVersion, content and time."""
        self._endings: list[Ending] = []
        self._checks = 0

    @property
    def busy(self) -> bool:
        """Whether `review` has work: a plan exists, or a pod's stored plan has to be written or removed."""
        return bool(self._plans.by_pod or self._plans.returning) or any(self._unstored())

    def review(self, now: float) -> Review:
        """End the plans that have failed, and return the API requests that are due.

        A plan whose review raises an error is ended too, so that the next review gets past it.
        """
        self._checks = 0
        orders: list[PlanOrder] = []
        for plan in sorted(self._plans.by_pod.values(), key=lambda p: (not p.content.victims, p.check_at)):
            try:
                ending = self._advance(plan, now, orders)
            except NotReady:
                continue
            except Exception:
                plan.pause("the operator had an internal error", now)
                self._admission.rest(plan, now, evicting=bool(plan.content.victims))
                self._state.note(self._end(plan, Ending.UNFIT, now))
                raise
            if ending is not None:
                self._state.note(self._end(plan, ending, now))
        orders += self._stores(now)
        review = Review(
            tuple(orders), self._admission.closings, tuple(self._endings), len(self._plans.by_device)
        )
        self._admission.closings, self._endings = 0, []
        return review

    def _advance(self, plan: Plan, now: float, orders: list[PlanOrder]) -> Ending | None:
        """Review one plan: update its progress, validate it if due, and add its due evictions to ``orders``.

        Returns why the plan must end, or None if it goes on. Raises `NotReady`.
        """
        state = self._state
        if (served := state.is_served(plan.preemptor)) != plan.served:
            plan.served, plan.progress_at, plan.check_at = served, now, 0.0
            state.note(plan.opened())
            plan.pause("", now)
        (execution := self._execution(plan, now)).follow()
        outranked = self._follow_holders(plan, now)
        if outranked and not plan.content.victims:
            return Ending.OUTRANKED
        if (ending := self._overdue(plan, execution, now)) is not None or served:
            return ending
        victims: list[Pod] = []
        if plan.stored and now >= plan.evict_at:
            victims = execution.next_victims()
        if not (outranked or ((victims or now >= plan.check_at) and self._checks < _CHECKS)):
            return None
        self._checks += 1
        ending = self._check(plan, execution, now, outranked=outranked)
        if ending is None and victims and not plan.problem and self._may_start(plan, victims):
            plan.sent_at, plan.evict_at = now, now + durations.PLAN_REQUEST_RETRY
            victims = execution.to_evict_now(victims)
            if victims:
                orders.append(self._evictions(plan, victims))
        execution.follow()
        return ending

    def _follow_holders(self, plan: Plan, now: float) -> bool:
        """Record in a plan which claims are on its devices now, and retry the preemptor if a claim has left.

        Returns whether a pod that outranks the waiting preemptor has joined the devices since the last
        review.
        """
        state, before = self._state, plan.holders
        holds = (hold for device in plan.content.devices for hold in state.ledger.occupancy(device).holds)
        if before is not None and before.keys() == {hold.uid for hold in holds}:
            return False
        holders = holders_of(state, plan.content.devices)
        plan.holders = {h.claim.meta.uid: any(map(service_of, h.pods + h.leaving)) for h in holders}
        plan.grace = max([plan.grace, *(pod.grace for h in holders for pod in h.pods + h.leaving)])
        left = [before[uid] for uid in before.keys() - plan.holders.keys()] if before is not None else []
        # A service that replaces its holders makes no progress.
        if not all(left) or len(holders) < plan.fewest:
            plan.progress_at, plan.fewest = now, min(plan.fewest, len(holders))
        if (left or before is None) and not plan.served:
            state.activate(plan.preemptor.key)  # without a back-off
        joined = [
            pod for h in holders if before is not None and h.claim.meta.uid not in before for pod in h.pods
        ]
        return not plan.served and any(pod.priority > plan.preemptor.priority for pod in joined)

    def _overdue(self, plan: Plan, execution: Execution, now: float) -> Ending | None:
        if plan.problem:
            return None
        if self._state.options.lock_preemption == LockPreemption.JOBS and not (plan.served or plan.victims):
            # Each holder has its own limit, but the pods that may join could keep the device for ever.
            return Ending.STALLED if now >= plan.content.since + durations.JOB_RUN_TIME else None
        if plan.served or not plan.victims:
            return Ending.STALLED if now >= plan.progress_at + self._state.options.reopen_after else None
        return execution.overdue()

    def _check(self, plan: Plan, execution: Execution, now: float, *, outranked: bool) -> Ending | None:
        """Validate a plan again, and pause or resume it. Returns why the plan must end, or None.

        The plan is checked as if it were new: tenants who may write a pod's status can forge a plan.
        """
        state, pod, content = self._state, plan.preemptor, plan.content
        if (content.victims and content.evicted) or not execution.is_allowed():
            return Ending.UNFIT
        if plan.like is None and content.since > now + durations.PLAN_RECHECK:
            return Ending.UNFIT
        away, before = _absence(state, plan, execution.places()), (plan.problem, plan.preempted)
        problem = away or self._admission.attempt(
            pod.key, now, partial(self._problem, plan, execution), soon=True
        )
        lost = _loss(state, plan, now) if problem != "" else ""
        plan.pause(lost or (_UNFIT if problem is None else problem), now)
        if before != (plan.problem, plan.preempted):
            state.activate(pod.key)  # its answer has changed
        if plan.problem and outranked:
            return Ending.OUTRANKED
        if lost:
            return Ending.UNFIT
        patient = has_evicted(state, plan) if content.victims else away and plan.like is not None
        patient = patient and (bool(away) or not execution.is_stranded())
        if plan.problem and (not patient or now >= plan.paused_at + state.options.eviction_deadline):
            return Ending.UNFIT
        plan.check_at = now + execution.check_interval()
        if plan.problem:
            plan.evict_at = plan.check_at
        if self._admission.may_escalate(pod, now):
            self._admission.offer(pod)  # a budget may allow evictions now
        return None

    def _problem(self, plan: Plan, execution: Execution, attempt: Attempt) -> str:
        """Return why the preemptor would not get the plan's devices. Empty: the plan still works."""
        state, content = self._state, plan.content
        node, devices, victims = state.nodes[content.node], set(content.devices), content.victims
        # The plan may take its own devices. A closing also outlasts the restarts on them.
        attempt = attempt.overriding(lambda one: one is plan or (not victims and expires(one)))
        if plan.like is None and self._admission.displaced(attempt.pod, devices) != []:
            return "the namespace has closed more than its share of the devices"
        if not self._admission.is_within_limits(attempt, [device for device, _ in plan.holds]):
            return "the namespace has reached its lock limit"
        outcome = execution.check(attempt, node)
        if isinstance(outcome, str):
            return outcome
        if attempt.pod.group or outcome is None:
            verdict = attempt.verdicts.get(node.name)
            return f"node {node.name} does not fit ({verdict.reason})" if verdict else _UNFIT
        # A plan that this leader did not make has to need each device that its preemptor does not get.
        if plan.like is None and (not victims or live_victims(state, plan)):
            for device in devices - devices_of(outcome.solution):
                smaller = execution.simulate(attempt, node, devices - {device})
                if smaller is not None and smaller.costs_no_more(outcome):
                    return _UNFIT
        note(plan, attempt, outcome)
        return ""

    def _may_start(self, plan: Plan, victims: list[Pod]) -> bool:
        """Check whether a plan's evictions may be sent now.

        Before the first eviction, PodDisruptionBudgets must allow all of them. Later evictions only finish
        the plan.
        """
        begun = len(victims) < len(plan.content.victims)
        return begun or allowance_beside(self._plans, plan).obstacle(victims) is None

    def _evictions(self, plan: Plan, victims: list[Pod]) -> Evict:
        """Build the eviction request for the victims. Pods with a PodDisruptionBudget come first.

        If such an eviction is refused, the other pods have not been evicted in vain.
        """
        budgets_of = Allowance(self._state).of
        victims = sorted(victims, key=lambda pod: (not budgets_of(pod), pod.key))
        untried = [] if has_evicted(self._state, plan) else live_victims(self._state, plan)
        return Evict(plan.preemptor.key, _named(victims), _named(untried))

    def _end(self, plan: Plan, ending: Ending, now: float) -> Changes:
        self._endings.append(ending)
        if ending in (Ending.REFUSED, Ending.STALLED) and not plan.served:
            self._admission.rest(plan, now, evicting=False)
        if ending is Ending.STALLED and (why := self._execution(plan, now).why_stalled()):
            self._admission.rest(plan, now, evicting=True)
            return self._admission.end(plan, now, why, NoticeReason.REOPENED)
        if ending is Ending.REFUSED:
            self._admission.rest(plan, now, evicting=True)
            remaining = live_victims(self._state, plan)
            why = f"{len(remaining)} of {len(plan.content.victims)} holders could not be evicted in time"
            due = self._execution(plan, now).evicted_together(remaining)
            if budget := budget_against(self._state, due, plan.preemptor):
                why += f", and {budget} does not allow it"
            return self._admission.end(plan, now, why, NoticeReason.EVICTION_REFUSED)
        if ending is Ending.STALLED:
            return self._admission.end(plan, now, "the holders do not leave", NoticeReason.REOPENED)
        why = OUTRANKED if ending is Ending.OUTRANKED else plan.problem or _UNFIT
        return self._admission.end(plan, now, why)

    def _unstored(self) -> Iterator[tuple[Pod, StoredPlan | None]]:
        """Yield each pod whose plan in memory differs from the plan that is stored in its status condition.

        Each pod comes with the content to store. None means that the stored plan is to be removed.
        """
        plans = self._plans
        for pod in (
            {key: plan.preemptor for key, plan in plans.by_pod.items()} | plans.with_condition
        ).values():
            plan = plans.by_pod.get(pod.key) or plans.returning.get(pod.meta.uid)
            wanted = plan.content if plan is not None else None
            if wanted is None and pod.meta.uid in plans.evicted and not pod.node_name:
                wanted = StoredPlan(pod.plan.since if pod.plan else 0.0, evicted=True)
            wanted = wanted if self._state.options.store_plans else None
            if wanted != pod.plan and not pod.meta.deleting and not pod.finished:
                yield pod, wanted

    def _stores(self, now: float) -> list[StorePlan]:
        urgent: list[StorePlan] = []
        others: list[StorePlan] = []
        overdue = now - durations.PLAN_REQUEST_RETRY
        self._sent = {key: sent for key, sent in self._sent.items() if sent[2] > overdue}
        for pod, wanted in self._unstored():
            order = StorePlan(pod.key, pod.meta.resource_version, wanted)
            if self._sent.get(pod.key, ())[:2] == (order.resource_version, wanted):
                continue
            if wanted is not None and wanted.victims:
                urgent.append(order)
            elif wanted is None or not wanted.devices or now >= wanted.since + durations.PLAN_STORE_DELAY:
                others.append(order)
        due = [*islice(urgent, _CHECKS), *islice(others, _STORES)]
        self._sent |= {order.pod: (order.resource_version, order.plan, now) for order in due}
        return due


def _named(pods: list[Pod]) -> tuple[Victim, ...]:
    return tuple(Victim(*pod.key, pod.meta.uid) for pod in pods)


def _loss(state: Handle, plan: Plan, now: float) -> str:
    """Return why a plan cannot recover: its node is down, or a pod there is stuck. Empty: it may recover."""
    if plan.content.node in state.down_nodes:
        return f"node {plan.content.node} is down"
    return "a holder does not end" if any(state.stuck_on(plan.devices, now)) else ""


def _absence(state: Handle, plan: Plan, places: Sequence[Place]) -> str:
    """Name a node or pool that a plan needs and that is missing. Empty: nothing is missing.

    That happens during the restart of a kubelet or a driver.
    """
    for node in (plan.content.node, *(place.node for place in places)):
        if node not in state.nodes:
            return f"node {node} is missing"
    for driver, name, _ in (*plan.content.devices, *(device for one in places for device, _ in one.holds)):
        if (pool := state.pools.get((driver, name))) is None or not pool.usable:
            return f"pool {name} is missing or unusable"
    return ""
