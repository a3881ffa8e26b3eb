"""The steps that only a plan that repacks has. Each follows from its phase (`state/phases.py`)."""

from __future__ import annotations

from math import inf
from typing import Final

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.controllers import workload_of
from sharing_affinity.engine.placement.attempt import Attempt
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.preemption.coming_room import is_room_coming
from sharing_affinity.engine.preemption.holders import live_victims
from sharing_affinity.engine.preemption.outcome import Outcome
from sharing_affinity.engine.preemption.repacker import Repacker
from sharing_affinity.engine.relocation import mover_of
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.device_index import NotReady
from sharing_affinity.engine.state.moves import Mover, Repacking
from sharing_affinity.engine.state.phases import Phase
from sharing_affinity.engine.state.plans import Plan
from sharing_affinity.engine.types import Changes, Ending
from sharing_affinity.engine.workloads.reader import RECENT, Replicas

NO_ROOM: Final = "a replacement has no room on other devices"


class Moving:
    """A plan at one moment."""

    def __init__(
        self, state: ClusterState, placer: Placer, plan: Plan, repacking: Repacking, now: float
    ) -> None:
        self._state, self._placer, self._plan, self._repacking = state, placer, plan, repacking
        self._moves, self._now = state.plans.moves, now
        self.phase = self._moves.phase(repacking, now)
        order = plan.content.victims
        self._victims = sorted(live_victims(state, plan), key=lambda pod: order.index(pod.meta.uid))

    def follow(self) -> Changes:
        """Restart the deadlines after a move, and wake the pods that the progress concerns."""
        plan, repacking, moves = self._plan, self._repacking, self._moves
        if self.phase in (Phase.DUE, Phase.DONE) and len(self._victims) < repacking.fewest:
            repacking.fewest, plan.progress_at, plan.evict_at = len(self._victims), self._now, 0.0
        repacking.paused = bool(plan.problem)
        places = [(move.node, *(device for device, _ in move.holds)) for move in moves.open(repacking)]
        news = self.phase, places, repacking.paused, [*map(moves.missing, moves.owed(repacking))]
        if news == repacking.announced:
            return Changes()
        repacking.announced = news
        moves.wake(repacking)
        plans = self._state.plans
        return plans.released(repacking.moves) if plans.owes(plan) else plans.opened(plan)

    def overdue(self) -> Ending | None:
        options, waited = self._state.options, self._now - self._plan.progress_at
        if self.phase is Phase.DUE:
            return Ending.REFUSED if waited >= options.eviction_deadline else None
        min_ready = max(replicas.min_ready for replicas in self._moves.workloads(self._repacking))
        return Ending.STALLED if waited >= self._plan.grace + min_ready + options.reopen_after else None

    def is_stranded(self) -> bool:
        """Whether a replacement has had no room in two checks. At the first, it may have lacked a volume."""
        waits = self._plan.problem == NO_ROOM or (self._plan.problem and self.phase is Phase.OWED)
        return bool(waits and self._now > self._plan.paused_at and self._moves.unplaced(self._repacking))

    def next_victim(self) -> list[Pod]:
        """The pod to evict if the plan passes its check. Its workloads were read after it became due."""
        repacking, now = self._repacking, self._now
        due_at = max(min(repacking.due_at, now), now - RECENT)
        repacker, repacking.due_at = Repacker(self._state, self._placer, now, due_at), inf
        if self.phase is not Phase.DUE or not repacker.is_allowed(self._victims, self._plan):
            return []
        repacker.objection(self._victims, self._plan.content.victims)  # asks for the reads; `check` judges
        if repacker.workloads.awaited:
            repacking.due_at = due_at
            return []
        return self._victims[:1]

    def check(self, attempt: Attempt, node: Node) -> Outcome | str | None:
        """What the waiter gets, or why no pod may move now. Raises `NotReady`."""
        outcome = self.rehearse(attempt, node)
        if {pod.meta.uid for pod in self._victims} != self._moves.remaining(self._repacking):
            return "the holders have changed"
        if self.phase is not Phase.DUE:
            return outcome
        repacker = Repacker(self._state, self._placer, self._now)
        if stay := repacker.objection(self._victims, self._plan.content.victims):
            problem = f"a holder has to stay, because {stay}"
        elif is_room_coming(self._placer, attempt, repacker.workloads, self._now):
            problem = "the pod gets room without a move"
        else:
            return outcome
        if repacker.workloads.awaited:
            raise NotReady(())
        return problem

    def rehearse(self, attempt: Attempt, node: Node) -> Outcome | str | None:
        """Find places for the replacements again. Returns what the waiter gets, or `NO_ROOM`."""
        content, repacker = self._plan.content, Repacker(self._state, self._placer, attempt.now, -inf)
        under_way = filter(None, map(self._stand_in, self._moves.unplaced(self._repacking)))
        movers = [*under_way, *map(repacker.mover, self._victims)]
        moves, outcome = repacker.play(attempt, node, content.devices, movers, content.together)
        if moves is None:
            return NO_ROOM
        self._repacking.moves = tuple(moves)
        return outcome

    def _stand_in(self, replicas: Replicas) -> Mover | None:
        """The replacement that a controller has made, or else the pod that it is to replace."""
        state, victims = self._state, self._plan.content.victims
        for pod in replicas.live:
            if pod.key in state.pending and not state.is_served(pod):
                claims = state.claims_of(pod)
                if len(claims) == len({entry.claim or entry.name for entry in pod.claims}):
                    return mover_of(state, pod)
        known = (move.mover for move in self._moves.open(self._repacking))
        ending = (mover_of(state, p) for p in replicas.pods if p.meta.deleting and p.meta.uid in victims)
        running = {pod.meta.uid for pod in replicas.live if pod.node_name or state.is_served(pod)}
        left = (one for one in (*known, *ending) if one.claims and one.pod.meta.uid not in running)
        return next((one for one in left if workload_of(one.pod) == replicas.workload), None)
