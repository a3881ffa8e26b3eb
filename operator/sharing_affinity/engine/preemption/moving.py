"""The steps that only a plan that repacks has. :mod:`supervisor` has the states of all plans."""

from __future__ import annotations

from typing import Final

from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.placement.attempt import Attempt
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.preemption.holders import Allowance, has_evicted, live_victims
from sharing_affinity.engine.preemption.outcome import Outcome
from sharing_affinity.engine.preemption.repacker import Repacker, is_movable
from sharing_affinity.engine.relocation import mover_of
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.moves import Mover, Repacking
from sharing_affinity.engine.state.plans import Plan
from sharing_affinity.engine.types import Changes

NO_ROOM: Final = "a replacement has no room on other devices"
UNWANTED: Final = 30.0
"""Seconds after which a controller that has made no replacement is taken to be scaled down."""


class Moving:
    def __init__(self, state: ClusterState, placer: Placer, plan: Plan, repacking: Repacking) -> None:
        self._state, self._placer, self._plan, self._repacking = state, placer, plan, repacking
        self._moves = state.plans.moves

    def follow(self, now: float) -> Changes:
        """Note the progress, and wake the pods that it concerns."""
        plan, repacking, moves = self._plan, self._repacking, self._moves
        if repacking.seen is None:  # a controller may have grown since the plan was stored
            repacking.awaited = {o: max(n, len(moves.replicas.of(o))) for o, n in repacking.awaited.items()}
        if now >= plan.evict_at and not has_evicted(self._state, plan):
            repacking.awaited = {}
        if now >= plan.progress_at + UNWANTED:
            for owner in filter(self._is_done_with, moves.unplaced(repacking)):
                del repacking.awaited[owner]
        repacking.paused = bool(plan.problem)
        places = [(move.node, *(device for device, _ in move.holds)) for move in moves.open(repacking)]
        begun = len(plan.content.victims) - len(self._victims())
        if begun > repacking.done and not self.is_waiting():
            repacking.done, plan.progress_at, plan.evict_at = begun, now, 0.0
        seen = places, repacking.paused, moves.unplaced(repacking), moves.unbound(repacking)
        if seen == repacking.seen:
            return Changes()
        repacking.seen = seen
        moves.wake(repacking)
        return self._state.plans.released(repacking.moves)

    def _is_done_with(self, owner: str) -> bool:
        """Whether a controller has no further victim, and shows no sign of a replacement."""
        pods = self._moves.replicas.with_ending(owner)
        return all(pod.node_name and pod.meta.uid not in self._plan.content.victims for pod in pods)

    def is_waiting(self) -> bool:
        """Whether a replacement is not ready."""
        return bool(self._moves.unready(self._repacking))

    def is_stranded(self, now: float) -> bool:
        """Whether a replacement has had no room in two checks. At the first, it may have lacked a volume."""
        lasts = self._plan.problem == NO_ROOM and now > self._plan.paused_at
        return lasts and bool(self._moves.unplaced(self._repacking))

    def _victims(self) -> list[Pod]:
        order = self._plan.content.victims
        return sorted(live_victims(self._state, self._plan), key=lambda pod: order.index(pod.meta.uid))

    def next_victim(self, now: float) -> list[Pod]:
        """The pod to evict, if one may go now. The first needs budgets for all."""
        state, replicas, victims = self._state, self._moves.replicas, self._victims()
        if not victims or self.is_waiting() or not replicas.is_healthy(victims[0].owner_uid):
            return []
        if replicas.moves(victims[0].meta.namespace, now) >= state.options.repack_moves:
            return []
        allowance = Allowance.beside_plans(state, self._plan)
        if not has_evicted(state, self._plan) and any(allowance.obstacle([pod]) for pod in victims):
            return []
        return victims[:1]

    def evicts(self, victim: Pod) -> None:
        """From now on, the plan waits for the replacement of this pod."""
        bound = sum(bool(pod.node_name) for pod in self._moves.replicas.of(victim.owner_uid))
        self._repacking.awaited = {victim.owner_uid: bound}

    def rehearse(self, attempt: Attempt, node: Node) -> Outcome | str | None:
        """Find places for the replacements again. Returns what the waiter gets, or why pods cannot move."""
        state, repacking, victims = self._state, self._repacking, self._victims()
        owners = dict(self._plan.content.replicas)
        if not all(is_movable(pod) and pod.owner_uid in owners for pod in victims):
            return "a holder may not be moved"
        under_way = filter(None, map(self._stand_in, self._moves.unplaced(repacking)))
        movers = [*under_way, *(mover_of(state, pod) for pod in victims)]
        repacker = Repacker(state, self._placer, attempt.now)
        moves, outcome = repacker.play(attempt, node, self._plan.content.devices, movers)
        if moves is None:
            return NO_ROOM
        repacking.moves = tuple(moves)
        return outcome

    def _stand_in(self, owner: str) -> Mover | None:
        """The replacement that a controller has made, or else the pod that it is to replace."""
        state, pods = self._state, self._moves.replicas.with_ending(owner)
        for pod in pods:
            if pod.key in state.pending and not state.is_served(pod):
                claims = state.claims_of(pod)
                if len(claims) == len({entry.claim or entry.name for entry in pod.claims}):
                    return mover_of(state, pod)
        known = [move.mover for move in self._moves.open(self._repacking)[:1]]
        ending = (pod for pod in pods if pod.meta.deleting and pod.meta.uid in self._plan.content.victims)
        movers = (*known, *(mover_of(state, pod) for pod in ending))
        return next((one for one in movers if one.pod.owner_uid == owner and self._has_left(one)), None)

    def _has_left(self, mover: Mover) -> bool:
        return bool(mover.claims) and all(pod.meta.uid != mover.pod.meta.uid for pod in self._victims())
