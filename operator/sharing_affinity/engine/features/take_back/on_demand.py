"""Plans all moves for the pending pods at once, for ``rebalance`` and for the advice of commands.

The search is the operator's (:mod:`planner`). The operator plans only the moves that can begin now. Here each
move is planned as if the earlier ones had finished, so the plan shows which pods are served in the end.

1. A pending pod that fits once the leaving pods are gone takes that room first. It needs no move.
2. The moves for a pod are kept only if the pod then fits, and if the caller's limit allows all of them.
3. No pod moves twice, and none with downtime. The driver's `allocationPolicy` does not matter.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Sequence
from contextlib import suppress
from functools import partial
from typing import override

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.evaluations import at_once, until_ready
from sharing_affinity.engine.features.moves.movers import Movers
from sharing_affinity.engine.features.moves.rollouts import rolls_on
from sharing_affinity.engine.features.moves.side_by_side import Move, Relief
from sharing_affinity.engine.features.take_back.leaving import take_away_leaving
from sharing_affinity.engine.features.take_back.limits import Limits
from sharing_affinity.engine.features.take_back.options import Options
from sharing_affinity.engine.features.take_back.planner import Group, Planner, Step, may_get_moves
from sharing_affinity.engine.features.take_back.survey import Survey, survey_steps
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import PodKey


class OnDemand:
    """Serves the pending pods by moves off the devices of ``drivers``.

    ``may_move`` is the caller's rule for a running pod. ``might_move`` is a quick check for the survey, of
    which only False is certain.
    """

    def __init__(
        self,
        state: Handle,
        movers: Movers,
        drivers: Collection[str],
        may_move: Callable[[Pod], bool],
        might_move: Callable[[Pod], bool],
    ) -> None:
        self._state, self._movers, self._drivers = state, movers, drivers
        self._may_move, self._might_move = may_move, might_move
        self._placed: set[PodKey] = set()
        """The pending pods that have devices in the caller's simulation."""

    def serve(self, outer: WhatIf, most: float) -> Relief:
        """Simulate in ``outer`` at most ``most`` moves, and that pending pods get their devices.

        Call this again after other simulated moves, which may have made room.
        """
        relief = Relief()
        if not self._groups():
            return relief
        with self._state.what_if() as world:
            take_away_leaving(self._state, world, (), self._movers.now)
            self._round(Survey(), world, relief, 0)
            relief.fitting, relief.served = relief.served, []
            while self._groups() and not relief.is_cut:
                survey = self._survey()
                if not (survey.sources and self._round(survey, world, relief, most)):
                    break
            if relief.fitting or relief.served:
                world.keep(outer)
        relief.waiting = sum(len(group.pods) for group in self._groups())
        return relief

    def _survey(self) -> Survey:
        """List the devices that pods could leave. Without a spare device, none of them can become clean."""
        survey = at_once(survey_steps(self._state, self._might_move, self._drivers))
        survey.sources = [
            source if source.id[0] in survey.with_spare_device else source._replace(keeps_pods=True)
            for source in survey.sources
        ]
        return survey

    def _round(self, survey: Survey, world: WhatIf, relief: Relief, most: float) -> bool:
        """Go once through the pending pods, and add to ``relief``. Returns whether a pod was served."""
        moved, before = {move.pod.key for move in relief.moves}, len(relief.served)
        planner = _WholePlanner(self._state, self._movers, survey, _Rule(self._state, self._may_move, moved))
        for group in self._groups():
            for pod in group.pods:
                with self._state.what_if() as tried:
                    moves = _evaluated(self._state, partial(planner.moves_for, group, pod, tried))
                    if moves is None:
                        break
                    if len(relief.moves) + len(moves) > most:
                        relief.is_cut = True
                        return False
                    tried.keep(world)
                relief.moves += moves
                relief.served.append(pod.key)
                self._placed.add(pod.key)
        return len(relief.served) > before

    def _groups(self) -> list[Group]:
        """Group the equal pods that still wait for the operator, in the order of the queue."""
        state, now = self._state, self._movers.now
        equal: dict[Hashable, list[Pod]] = defaultdict(list)
        for key in state.pending.in_order():
            if key not in self._placed and may_get_moves(state, state.pods[key]):
                equal[state.likeness(key)].append(state.pods[key])
        return [
            Group(like, pods)
            for like, pods in equal.items()
            if _evaluated(state, partial(state.placer.attempt, pods[0].key, now, lambda _: True))
        ]


class _Rule(Limits):
    """Leaves the pods alone that the caller does not allow to move, and those that have ``moved``."""

    def __init__(self, state: Handle, may_move: Callable[[Pod], bool], moved: set[PodKey]) -> None:
        super().__init__(state)
        self._may_move, self.moved = may_move, moved

    @override
    def is_left_alone(self, pod: Pod, now: float) -> bool:
        return pod.key in self.moved or not self._may_move(pod)


class _WholePlanner(Planner):
    """The operator's planner for one pod after the other, without its limits on open moves."""

    def __init__(self, state: Handle, movers: Movers, survey: Survey, rule: _Rule) -> None:
        super().__init__(state, movers, survey, rule, ())
        self._survey, self._rule = survey, rule
        self._has_arrived = False

    def moves_for(self, group: Group, pod: Pod, outer: WhatIf) -> list[Move] | None:
        """Simulate in ``outer`` that a pod gets devices. Returns the moves that it needs, or None.

        Raises `NotReady`.
        """
        self._moves, self._has_arrived = [], False
        with suppress(Abort, NodeError), self._world:
            has_room = self._arrive(group.like, [pod])
            if not (has_room or rolls_on(self._state, self._movers.workloads, pod, self._now)):
                self._move_for(group, [pod])
            if self._has_arrived:
                self._world.keep(outer)
        if self._moves:  # only searches in vain count against the limit of trials
            known = self._state, self._movers, self._survey, self._rule, self._plan, self._progress
            self._options = Options(*known)
        return [move._replace(serves=pod.key) for move in self._moves] if self._has_arrived else None

    @override
    def _arrive(self, like: Hashable, pods: Sequence[Pod], node: Node | None = None) -> bool:
        self._has_arrived = super()._arrive(like, pods, node)
        return self._has_arrived

    @override
    def _begin(self, step: Step, group: Group, pods: Sequence[Pod]) -> None:
        self._progress.closed.update(step.option.devices)
        self._progress.filled.update(device for move in step.moves for device in move.destination.devices)

    @override
    def _move(self, pod: Pod, emptied: Collection[DeviceId], world: WhatIf) -> Move | None:
        """Also record the move, until ``world`` undoes it."""
        if (move := super()._move(pod, emptied, world)) is not None:
            self._moves.append(move)
            self._rule.moved.add(pod.key)
            world.adopt([self._moves.pop, partial(self._rule.moved.remove, pod.key)])
        return move


def _evaluated[T](state: Handle, ask: Callable[[], T]) -> T:
    return at_once(until_ready(ask, partial(state.evaluations.run, 1000)))
