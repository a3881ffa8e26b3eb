"""The checks, deadlines and next victims of a plan that closes devices, or evicts pods of lower priority."""

from collections.abc import Collection, Sequence

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.apps.controllers import controller_of
from sharing_affinity.api.reasons import PlanReason
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.plans.admission import Admission
from sharing_affinity.engine.features.plans.holders import (
    holders_of,
    live_victims,
)
from sharing_affinity.engine.features.plans.outcome import Outcome, carried_out
from sharing_affinity.engine.features.plans.plan import Plan
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.reservations.table import Place
from sharing_affinity.engine.state.devices.device_index import NotReady
from sharing_affinity.engine.types import (
    Ending,
    LockPreemption,
)


class Execution:
    """Supplies `Supervisor` with the checks, deadlines and next victims of one plan, during one review.

    It sends no request itself. A plan that repacks has a subclass, `RepackExecution`.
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
