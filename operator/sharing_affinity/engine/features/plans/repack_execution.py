"""Carries out a repacking plan. Each step follows from the plan's phase (:mod:`phases`).

The plan evicts one victim at a time, and its deadlines count from the last move. It also fails if a
replacement has no room, and no node or pool is away.

Several moves at a time would all be wasted when the plan fails.

If the plan fails, the replacement outranks all priorities on its old device, for a bounded time. Otherwise
repacking would preempt it, although preemption may be off.
"""

from collections.abc import Sequence
from math import inf
from typing import Final, override

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves.movers import Movers
from sharing_affinity.engine.features.moves.rollouts import missing
from sharing_affinity.engine.features.plans.admission import Admission
from sharing_affinity.engine.features.plans.coming_room import is_room_coming
from sharing_affinity.engine.features.plans.execution import Execution
from sharing_affinity.engine.features.plans.holders import live_victims
from sharing_affinity.engine.features.plans.outcome import Outcome
from sharing_affinity.engine.features.plans.phases import Phase
from sharing_affinity.engine.features.plans.repack_admission import may_be_evicted, simulate_moves
from sharing_affinity.engine.features.plans.repack_plan import RepackPlan
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.relocation import Mover
from sharing_affinity.engine.reservations.table import Place
from sharing_affinity.engine.state.devices.device_index import NotReady
from sharing_affinity.engine.types import Ending
from sharing_affinity.engine.workloads.reader import Replicas

NO_ROOM: Final = "a replacement has no room on other devices"


class RepackExecution(Execution):
    _plan: RepackPlan
    checks_priorities = False

    def __init__(self, admission: Admission, plan: RepackPlan, now: float) -> None:
        super().__init__(admission, plan, now)
        self.phase = plan.phase(now)
        order = plan.content.victims
        self._victims = sorted(live_victims(self._state, plan), key=lambda pod: order.index(pod.meta.uid))

    @override
    def is_allowed(self) -> bool:
        return True

    @override
    def evicted_together(self, victims: list[Pod]) -> list[Pod]:
        return victims[:1]

    @override
    def check_interval(self) -> float:
        return durations.PLAN_REQUEST_RETRY

    @override
    def follow(self) -> None:
        """Restart the plan's deadlines after a move, and requeue the pending pods that are affected."""
        plan, state = self._plan, self._state
        if self.phase in (Phase.DUE, Phase.DONE) and len(self._victims) < plan.fewest_victims:
            plan.fewest_victims, plan.progress_at, plan.evict_at = len(self._victims), self._now, 0.0
        places = [(move.node, *(device for device, _ in move.holds)) for move in plan.open()]
        news = self.phase, places, bool(plan.problem), [missing(state, one) for one in plan.owed()]
        if news != plan.announced:
            plan.announced = news
            plan.wake()
            state.note(plan.places_freed() if plan.owes() else plan.opened())

    @override
    def places(self) -> Sequence[Place]:
        return [Place(move.mover.pod, move.node, move.holds) for move in self._plan.open()]

    @override
    def why_stalled(self) -> str:
        lacks = "has not become ready" if self.phase is Phase.STARTING else "is missing, or has no node"
        return f"a replacement {lacks}" if self.phase in (Phase.ENDING, Phase.OWED, Phase.STARTING) else ""

    @override
    def overdue(self) -> Ending | None:
        options, waited = self._state.options, self._now - self._plan.progress_at
        if self.phase is Phase.DUE:
            return Ending.REFUSED if waited >= options.eviction_deadline else None
        min_ready = max(replicas.min_ready for replicas in self._plan.workloads())
        return Ending.STALLED if waited >= self._plan.grace + min_ready + options.reopen_after else None

    @override
    def is_stranded(self) -> bool:
        """Check whether a replacement pod has had no room in two checks of the plan.

        One check is not enough, because the pod may only have lacked a volume then.
        """
        waits = self._plan.problem == NO_ROOM or (self._plan.problem and self.phase is Phase.OWED)
        return bool(waits and self._now > self._plan.paused_at and self._plan.unplaced())

    @override
    def next_victims(self) -> list[Pod]:
        """Return the next pod to evict for a repacking plan, as a list of at most one.

        The list is empty unless an eviction is due, budgets and limits allow it, and the victims' workloads
        have been read again since it became due.
        """
        plan, now = self._plan, self._now
        due_at = max(min(plan.due_at, now), now - durations.WORKLOAD_READ_FRESH)
        movers, plan.due_at = Movers(self._state, now, due_at), inf
        if self.phase is not Phase.DUE or not may_be_evicted(self._admission.plans, self._victims, now, plan):
            return []
        movers.objection(self._victims, plan.content.victims)  # asks for the reads; `check` judges
        if movers.workloads.awaited:
            plan.due_at = due_at
            return []
        return self._victims[:1]

    @override
    def check(self, attempt: Attempt, node: Node) -> Outcome | str | None:
        """Simulate the plan again, and return the outcome, or a text that says why no pod may move now.

        Raises `NotReady`.
        """
        outcome = self.simulate_moves(attempt, node)
        if {pod.meta.uid for pod in self._victims} != self._plan.remaining():
            return "the holders have changed"
        if self.phase is not Phase.DUE:
            return outcome
        movers = Movers(self._state, self._now, self._now - durations.WORKLOAD_READ_FRESH)
        if stay := movers.objection(self._victims, self._plan.content.victims):
            problem = f"a holder has to stay, because {stay}"
        elif is_room_coming(self._state, attempt, movers.workloads, self._now):
            problem = "the pod gets room without a move"
        else:
            return outcome
        if movers.workloads.awaited:
            raise NotReady(())
        return problem

    def simulate_moves(self, attempt: Attempt, node: Node) -> Outcome | str | None:
        """Simulate the remaining moves again, and store the new places of the replacements in the plan.

        Returns the outcome for the preemptor, or `NO_ROOM` if a replacement has no place.
        """
        plan, rules = self._plan, Movers(self._state, attempt.now)
        under_way = filter(None, map(self._stand_in, plan.unplaced()))
        movers = [*under_way, *map(rules.mover, self._victims)]
        attempt = attempt.overriding(lambda reservation: reservation is plan)
        # The places that are reserved so far are free for the new ones.
        reserved, plan.moves = plan.moves, ()
        try:
            moves, outcome = simulate_moves(self._admission.plans, attempt, node, plan.content, movers)
        finally:
            plan.moves = reserved
        if moves is None:
            return NO_ROOM
        plan.moves = moves
        return outcome

    def _stand_in(self, replicas: Replicas) -> Mover | None:
        """Return the pod to simulate for a workload's missing replica.

        That is the pending replacement if the controller has created it, or else the evicted pod.
        """
        state, victims = self._state, self._plan.content.victims
        for pod in replicas.live:
            if pod.key in state.pending and not state.is_served(pod):
                claims = state.claims_of(pod)
                if len(claims) == len({entry.claim or entry.name for entry in pod.claims}):
                    return state.mover_of(pod)
        known = (move.mover for move in self._plan.open())
        ending = (state.mover_of(p) for p in replicas.pods if p.meta.deleting and p.meta.uid in victims)
        running = {pod.meta.uid for pod in replicas.live if pod.node_name or state.is_served(pod)}
        left = (one for one in (*known, *ending) if one.claims and one.pod.meta.uid not in running)
        return next((one for one in left if workload_of(one.pod) == replicas.workload), None)
