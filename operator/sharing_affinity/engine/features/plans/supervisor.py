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
| any      | the preemptor is bound or gone (:mod:`table`)        | none     |           |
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

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.api.stored.plans import StoredPlan
from sharing_affinity.engine import durations
from sharing_affinity.engine.evaluations import final_answer
from sharing_affinity.engine.features.moves.budgets import Allowance
from sharing_affinity.engine.features.plans.admission import OUTRANKED, Admission
from sharing_affinity.engine.features.plans.execution import Execution
from sharing_affinity.engine.features.plans.holders import (
    allowance_beside,
    has_evicted,
    holders_of,
    live_victims,
)
from sharing_affinity.engine.features.plans.outcome import devices_of, note
from sharing_affinity.engine.features.plans.outlook import budget_against
from sharing_affinity.engine.features.plans.plan import Plan
from sharing_affinity.engine.features.plans.repack_execution import RepackExecution
from sharing_affinity.engine.features.plans.repack_plan import RepackPlan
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


class Supervisor:
    """``spare_victims`` lets unbound victims go without an eviction, and returns the others. ``search_again``
    gets a pod whose plan only closes, and that may now evict."""

    def __init__(
        self,
        admission: Admission,
        spare_victims: Callable[[Pod, list[Pod], float], list[Pod]],
        search_again: Callable[[Pod], None],
    ) -> None:
        self._state, self._admission, self._plans = admission.plans.state, admission, admission.plans
        self._spare_victims, self._search_again = spare_victims, search_again
        self._sent: dict[PodKey, tuple[str, StoredPlan | None, float]] = {}
        """The last write of a pod's condition: resourceVersion, content and time."""
        self._endings: list[Ending] = []
        self._checks = 0

    @property
    def busy(self) -> bool:
        """Whether `review` has work: a plan exists, or a pod's stored plan has to be written or removed."""
        return bool(self._plans.by_pod or self._plans.returning) or any(self._unstored())

    def take_over(self, now: float) -> None:
        """Restore the stored plans, and reserve the places of their moves before other pods take them."""
        state, past = self._state, self._plans.context.past
        state.note(self._plans.take_over(now))
        past.evictions = past.freed_devices = 0  # the last leader has counted them
        for plan in self._plans.repacking:
            with suppress(Exception):  # the first review meets the same error, and ends the plan
                if plan.pod and (node := state.nodes.get(plan.content.node)):
                    simulate = partial(RepackExecution(self._admission, plan, now).simulate_moves, node=node)
                    final_answer(
                        partial(state.placer.attempt, plan.pod, now, simulate, soon=True),
                        state.evaluations.run,
                    )

    def review(self, now: float) -> Review:
        """End the plans that have failed, and return the API requests that are due.

        A plan whose review raises an error is ended too, so that the next review gets past it.
        """
        for repacking in self._plans.repacking:
            repacking.reserve(now - durations.WORKLOAD_READ_FRESH)  # the workloads may have been scaled
        self._state.note(self._plans.end_returns(now))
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
        admission, past = self._admission, self._plans.context.past
        review = Review(
            tuple(orders),
            admission.closings,
            tuple(self._endings),
            len(self._plans.by_device),
            past.evictions,
            past.freed_devices,
        )
        admission.closings = past.evictions = past.freed_devices = 0
        self._endings = []
        return review

    def _execution(self, plan: Plan, now: float) -> Execution:
        if isinstance(plan, RepackPlan):
            return RepackExecution(self._admission, plan, now)
        return Execution(self._admission, plan, now)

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
            if execution.checks_priorities:
                victims = self._spare_victims(plan.preemptor, victims, now)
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
            self._search_again(pod)  # a budget may allow evictions now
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
    if plan.content.node in state.faults.down_nodes:
        return f"node {plan.content.node} is down"
    return "a holder does not end" if any(state.faults.stuck_on(plan.devices, now)) else ""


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
