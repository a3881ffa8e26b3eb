"""Chooses the pods that move, so that pending pods get devices.

The pending pods are simulated in the order of the queue. First, the pods that are leaving anyway are taken
away. A pending pod that then fits needs no move. For any other:

1. The first of the :mod:`options` is taken whose pods all find a place.
2. Each moved pod joins the fullest device, which is the last that would be emptied in turn. It takes a clean
   device only if it can join none.
3. If no option works, further pods may move to give those pods a place. Only these further pods move now, and
   a later plan finds the option.

With `--repack`, a device may also have pods that have to end before their replacement starts. Then only its
other pods move here, and :mod:`repacking` evicts the rest afterwards.

All methods raise `NotReady`.
"""

from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Sequence
from contextlib import suppress
from itertools import chain, islice
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.engine.features.moves import overlap
from sharing_affinity.engine.features.moves.baseline import Redundancy, redundancy_before_move, redundancy_of
from sharing_affinity.engine.features.moves.destinations import Destinations
from sharing_affinity.engine.features.moves.movers import Movers
from sharing_affinity.engine.features.moves.rollouts import rolls_on
from sharing_affinity.engine.features.moves.side_by_side import AT_ONCE, Move, startable
from sharing_affinity.engine.features.take_back.emptying import Emptying
from sharing_affinity.engine.features.take_back.leaving import take_away_leaving
from sharing_affinity.engine.features.take_back.limits import Limits
from sharing_affinity.engine.features.take_back.options import Option, Options, attempt_of, on_node
from sharing_affinity.engine.features.take_back.plan import Progress, TakeBackPlan
from sharing_affinity.engine.features.take_back.survey import Survey
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.ranking.node_choice import best_fitting
from sharing_affinity.engine.relocation import Mover
from sharing_affinity.engine.state.what_if import WhatIf

_SIMULATED_PODS: Final = 256
"""The most pending pods that one plan simulates."""
_CHAINS: Final = 8
"""The most options that are tried at each of the two links of a chain of moves."""


class Group(NamedTuple):
    """Equal pending pods, in the order of the queue."""

    like: Hashable
    pods: list[Pod]


class Step(NamedTuple):
    """An option, with the moves of its pods."""

    option: Option
    moves: list[Move]


def may_get_moves(state: Handle, pod: Pod) -> bool:
    """Check whether other pods may move for a pending pod."""
    is_replacement = bool(state.workload_objects.open_moves.released_beside(pod))
    return not (pod.group or pod.node_name or is_replacement or state.reservations.awaits_victims(pod))


class Planner:
    """Makes one plan. ``emptyings`` are those of earlier plans whose moves are still open."""

    def __init__(
        self, state: Handle, movers: Movers, survey: Survey, limits: Limits, emptyings: Sequence[Emptying]
    ) -> None:
        self._state, self._movers, self._limits = state, movers, limits
        self._now, self._emptyings = movers.now, emptyings
        self._world, self._plan = state.what_if(), TakeBackPlan()
        self._progress = Progress(
            closed={device for one in emptyings for device in one.devices},
            moving={workload for one in emptyings for workload in one.workloads},
        )
        self._options = Options(state, movers, survey, limits, self._plan, self._progress)
        self._further_options = Options(state, movers, survey, limits, TakeBackPlan(), self._progress)
        """The options for moved pods that lack a place. No pending pod waits until one of these works."""
        self._moves: list[Move] = []
        self._open = sum(len(one.leaving) for one in emptyings)
        self._surge: Counter[str] = Counter()
        self._redundancy: dict[str, Redundancy] = {}
        self._simulated = 0

    def continue_after(self, emptyings: Iterable[Emptying]) -> None:
        """Keep the redundancy that workloads had before these emptyings, and not what they have half-way."""
        for emptying in emptyings:
            self._redundancy |= emptying.redundancy

    def plan(self, groups: Iterable[Group]) -> TakeBackPlan:
        """Return the plan for these pending pods. Call this only once.

        The plan is incomplete if it has asked for workloads to be read (`Workloads.awaited`).
        """
        with self._world:
            self._progress.released = take_away_leaving(self._state, self._world, self._emptyings, self._now)
            for old in chain(*self._progress.released.values()):
                if old.move is not None and old.move.replica_set_uid not in self._redundancy:
                    self._redundancy[old.move.replica_set_uid] = redundancy_before_move(self._state, old)
            for group in groups:
                with suppress(Abort, NodeError):  # the pod's own refusal reports the error
                    self._serve(group)
        return self._with_startable_moves()

    def _with_startable_moves(self) -> TakeBackPlan:
        """Keep the moves that need no room which others free, and the emptyings that these begin."""

        def start(move: Move, world: WhatIf) -> bool:
            return self._destinations(move.pod).start_at(move.destination, world)

        plan, emptyings = self._plan, self._plan.emptyings
        moves = {move.pod.key: move for move in startable(self._state, self._moves, start)[:AT_ONCE]}
        plan.emptyings = []
        for emptying in emptyings:
            begun = [moves[pod.key] for pod in emptying.leaving if pod.key in moves]
            if begun or any(pod.move for pod in emptying.leaving):
                plan.emptyings.append(emptying)
            elif moves or self._emptyings:
                plan.postponed.add(emptying.like)
        served = {pod.key: one.owner for one in plan.emptyings for pod in one.leaving}
        plan.moves = [(move, self._state.pods[served[key][1:]]) for key, move in moves.items()]
        return plan

    # --- the pending pods ---

    def _serve(self, group: Group) -> None:
        """Simulate the pods of a group one after the other, until no move helps the next one."""
        if rolls_on(self._state, self._movers.workloads, group.pods[0], self._now):
            return
        for index in range(len(group.pods)):
            self._simulated += 1
            if self._simulated > _SIMULATED_PODS:
                return
            if self._arrive(group.like, group.pods[index:]):
                continue
            if self._open + len(self._moves) >= AT_ONCE:
                self._plan.postponed.add(group.like)
                return
            if not self._move_for(group, group.pods[index:]):
                return

    def _waiting(self, pod: Pod) -> Mover:
        return Mover(pod, tuple(self._state.open_claims(pod)))

    def _arrive(self, like: Hashable, pods: Sequence[Pod], node: Node | None = None) -> bool:
        """Simulate that the first of these pods gets devices, on ``node`` or any. Returns whether it fits."""
        state, waiting, closed = self._state, self._waiting(pods[0]), self._progress.closed
        attempt = attempt_of(state, waiting, self._world, self._now)
        if attempt is None:
            return False
        winner = on_node(attempt, node) if node else best_fitting(attempt, state.choose(attempt.pod_claims))
        if winner is None:
            return False
        relocation = state.relocation(self._world, self._now, state.soon(self._now))
        place = relocation.arrive(waiting, attempt, winner)
        # The last leader, or an earlier plan, has begun to empty these devices.
        awaited = {device for device, _ in place.holds if device in self._progress.released} - closed
        if awaited:
            self._plan.emptyings.append(Emptying(like, pods, awaited, self._released_on(awaited)))
        closed.update(device for device, _ in place.holds)
        return True

    def _released_on(self, devices: Iterable[DeviceId]) -> list[Pod]:
        return [old for device in sorted(devices) for old in self._progress.released.get(device, ())]

    # --- the devices to empty ---

    def _move_for(self, group: Group, pods: Sequence[Pod]) -> bool:
        """Plan the cheapest moves for the first of these pods. Returns whether the next pod can be served."""
        waiting = self._waiting(pods[0])
        failed: dict[frozenset[str], Option] = {}  # the cheapest option for each set of controllers
        options = self._options.for_pod(group.like, waiting, self._world)
        while (option := next(options, None)) is not None:
            if step := self._move_all(option, waiting, self._world):
                # If no pod can start first, repacking empties these devices, and no others are needed.
                has_moves = any(move.overlaps for move in step.moves)
                if has_moves:
                    self._begin(step, group, pods)
                return self._arrive(group.like, pods, option.node) and has_moves
            failed.setdefault(frozenset(pod.owner_uid for pod in option.pods), option)
            self._options.note_pinned(option.sources)
            if option.is_partial and any(map(self._lacks_place, option.pods)):
                # Another pod of these devices may have a place.
                options = self._options.for_pod(group.like, waiting, self._world)
        if failed and group.like not in self._plan.postponed:
            self._plan_chain(group, pods, islice(failed.values(), _CHAINS))
        return False

    def _lacks_place(self, pod: Pod) -> bool:
        return self._progress.lacks_place(pod, self._state.devices_of(pod))

    def _plan_chain(self, group: Group, pods: Sequence[Pod], options: Iterable[Option]) -> None:
        """Plan the moves that give a place to the pods of one of these options."""
        if any(one.like == group.like for one in (*self._emptyings, *self._plan.emptyings)):
            self._plan.postponed.add(group.like)  # the open moves may be making that place
            return
        for option in options:
            with self._state.what_if() as world:
                steps = self._move_all_in_chain(group.like, option, world)
                if steps and self._options.fits_without(self._waiting(pods[0]), option.node, ()):
                    world.keep(self._world)
                    for step in steps:
                        self._begin(step, group, pods)
                    self._progress.closed.update(option.devices)
                    self._arrive(group.like, pods, option.node)
                    return

    def _begin(self, step: Step, group: Group, pods: Sequence[Pod]) -> None:
        """Add the moves of a step to the plan, and close its devices for all but the pods of ``group``."""
        option, progress = step.option, self._progress
        released = self._released_on(option.devices) if option.is_begun else []
        emptying = Emptying(group.like, pods, option.devices, [*released, *option.pods])
        emptying.waiting.update(pod.key for pod in group.pods)
        emptying.redundancy = {pod.owner_uid: self._redundancy[pod.owner_uid] for pod in option.pods}
        self._plan.emptyings.append(emptying)
        progress.closed.update(option.devices)
        for move in step.moves:
            progress.filled.update(move.destination.devices)
            if option.is_begun or not move.overlaps:
                continue
            self._moves.append(move)
            self._surge[move.pod.owner_uid] += 1
            deployment = overlap.deployment_of(self._state, move.pod)
            if deployment is None or self._surge[move.pod.owner_uid] >= deployment.max_surge:
                progress.moving.add(workload_of(move.pod))

    # --- the moves ---

    def _move_all(
        self, option: Option, waiting: Mover, outer: WhatIf, avoided: Collection[DeviceId] = ()
    ) -> Step | None:
        """Simulate the moves of an option, and keep them in ``outer`` if ``waiting`` then fits."""
        moves: list[Move] = []
        with self._state.what_if() as world:
            for pod in sorted(option.pods, key=self._options.can_start_first, reverse=True):
                move = self._move(pod, {*option.devices, *avoided}, world)
                if move is None:
                    if not moves:
                        self._progress.note_no_place(pod, self._state.devices_of(pod))
                    return None
                moves.append(move)
            if not self._options.fits_without(waiting, option.node, ()):
                return None  # a moved pod has stayed on the node, and takes its resources
            world.keep(outer)
        return Step(option, moves)

    def _move_all_in_chain(self, like: Hashable, option: Option, world: WhatIf) -> list[Step]:
        """Simulate the moves of an option, each after the moves that it needs. Returns only the latter."""
        steps: list[Step] = []
        for pod in option.pods:
            if not self._options.can_start_first(pod):
                return []
            if self._move(pod, option.devices, world):
                continue
            step = self._make_place(like, pod, option, world)
            if step is None or not self._move(pod, option.devices, world):
                return []
            steps.append(step)
        return steps

    def _make_place(self, like: Hashable, pod: Pod, option: Option, outer: WhatIf) -> Step | None:
        """Simulate in ``outer`` the cheapest moves after which the replacement of a running pod would fit."""
        replacement = self._destinations(pod).pending_replacement(outer)
        excluded = {*option.devices, *self._limits.origins(pod)}
        for further in islice(self._further_options.for_pod(like, replacement, outer, excluded), _CHAINS):
            can_all_start_first = all(map(self._options.can_start_first, further.pods))
            if can_all_start_first and (step := self._move_all(further, replacement, outer, option.devices)):
                return step
        return None

    def _move(self, pod: Pod, emptied: Collection[DeviceId], world: WhatIf) -> Move | None:
        """Simulate that a pod moves to the fullest other devices. Returns None if it finds no place."""
        overlaps = self._options.can_start_first(pod)
        source = tuple(sorted(set(self._state.devices_of(pod))))
        closed = {*self._progress.closed, *emptied, *self._limits.origins(pod)}
        destinations = self._destinations(pod)
        arrival = destinations.fullest(closed, {device[0] for device in emptied}, overlaps=overlaps)
        if arrival is None and overlaps:
            arrival = destinations.fullest(closed, (), overlaps=True)
        if arrival is None:
            return None
        arrival.finish(world)
        return Move(pod, source, arrival.destination, separates=False, overlaps=overlaps)

    def _destinations(self, pod: Pod) -> Destinations:
        if pod.owner_uid not in self._redundancy:
            self._redundancy[pod.owner_uid] = redundancy_of(self._state, pod)
        return Destinations(self._state, self._movers.mover(pod), self._redundancy[pod.owner_uid], self._now)
