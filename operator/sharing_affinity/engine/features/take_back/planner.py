"""Plans the moves that the operator can begin now, for all pending pods.

The pending pods are simulated in the order of the queue. First, the pods that are leaving anyway are taken
away. A pending pod that then fits needs no move. For any other, :mod:`room_planner` chooses the pods.

* Of a chain, only the first moves begin. A later plan finds the others.
* The pods of a device that can start first move before any of its pods is evicted.

All methods raise `NotReady`.
"""

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.engine.features.moves import overlap
from sharing_affinity.engine.features.moves.baseline import redundancy_before_move
from sharing_affinity.engine.features.moves.rollouts import rolls_on
from sharing_affinity.engine.features.moves.side_by_side import AT_ONCE, Move, startable
from sharing_affinity.engine.features.room_planner.leaving import take_away_leaving
from sharing_affinity.engine.features.room_planner.options import Obstacles, Underway
from sharing_affinity.engine.features.room_planner.planner import Group, RoomPlanner, Step
from sharing_affinity.engine.features.room_planner.policy import Policy
from sharing_affinity.engine.features.room_planner.survey import Survey
from sharing_affinity.engine.features.take_back.emptying import Emptying
from sharing_affinity.engine.relocation import NewPlace
from sharing_affinity.engine.scenario import Scenario

_SIMULATED_PODS: Final = 256
"""The most pending pods that one plan simulates."""
_WORK: Final = 200
"""The most devices that one plan examines, because no pod is scheduled meanwhile."""


class Repacking(NamedTuple):
    """The ``victims`` to evict in this order, so that the first pod of a group gets these devices."""

    group: Group
    node: Node
    devices: set[DeviceId]
    victims: list[Pod]


@dataclass(slots=True)
class TakeBackPlan:
    moves: list[tuple[Move, Pod]] = field(default_factory=list)
    """The moves that can begin now, each with the pending pod that it serves."""
    emptyings: list[Emptying] = field(default_factory=list)
    repackings: list[Repacking] = field(default_factory=list)
    obstacles: Obstacles = field(default_factory=Obstacles)
    finished: list[Hashable] = field(default_factory=list)
    """The groups before the one at which the plan has reached its limit of work."""

    @property
    def is_empty(self) -> bool:
        return not (self.moves or self.emptyings or self.repackings)


class TakeBackPlanner:
    """Makes one plan. ``emptyings`` are those of earlier plans whose moves are still open."""

    def __init__(self, policy: Policy, survey: Survey, emptyings: Sequence[Emptying]) -> None:
        self._state, self._policy, self._emptyings = policy.state, policy, emptyings
        self._now, self._world = policy.movers.now, policy.state.scenario()
        self._underway = Underway(
            closed={*one.devices for one in emptyings},
            moving={*one.workloads for one in emptyings},
            served={one.like for one in emptyings},
            work_left=_WORK,
        )
        self._planner = RoomPlanner(policy, survey, self._underway)
        self._plan = TakeBackPlan(obstacles=self._planner.obstacles)
        self._moves: list[Move] = []
        self._open = sum(len(one.leaving) for one in emptyings)
        self._surge: Counter[str] = Counter()
        self._simulated = 0

    def plan(self, groups: Iterable[Group]) -> TakeBackPlan:
        """Return the plan for these pending pods. Call this only once.

        The plan is incomplete if it has asked for workloads to be read (`Workloads.awaited`).
        """
        state, redundancy = self._state, self._policy.redundancy
        with self._world:
            moved = (*one.leaving for one in self._emptyings)
            self._underway.released = take_away_leaving(state, self._world, moved, self._now)
            for old in (*pods for pods in self._underway.released.values()):
                if old.move is not None and old.move.replica_set_uid not in redundancy:
                    redundancy[old.move.replica_set_uid] = redundancy_before_move(state, old)
            for group in groups:
                with suppress(Abort, NodeError):  # the pod's own refusal reports the error
                    self._serve(group)
                if self._underway.work_left <= 0:
                    break
                self._plan.finished.append(group.like)
        return self._with_startable_moves()

    def _with_startable_moves(self) -> TakeBackPlan:
        """Keep the moves that need no room which others free, and the emptyings that these begin."""

        def start(move: Move, world: Scenario) -> bool:
            return self._policy.destinations(move.pod).start_at(move.destination, world)

        plan, emptyings = self._plan, self._plan.emptyings
        moves = {move.pod.key: move for move in startable(self._state, self._moves, start)[:AT_ONCE]}
        plan.emptyings = []
        for emptying in emptyings:
            begun = [moves[pod.key] for pod in emptying.leaving if pod.key in moves]
            if begun or any(pod.move for pod in emptying.leaving):
                plan.emptyings.append(emptying)
            elif moves or self._emptyings:
                plan.obstacles.postponed.add(emptying.like)
        served = {pod.key: one.owner for one in plan.emptyings for pod in one.leaving}
        plan.moves = [(move, self._state.pods[served[key][1:]]) for key, move in moves.items()]
        return plan

    def _serve(self, group: Group) -> None:
        """Simulate the pods of a group one after the other, until no move helps the next one."""
        if rolls_on(self._state, self._policy.movers.workloads, group.pods[0], self._now):
            return
        for index in range(len(group.pods)):
            self._simulated += 1
            if self._simulated > _SIMULATED_PODS:
                return
            if self._arrive(group.like, group.pods[index:]):
                continue
            if self._open + len(self._moves) >= AT_ONCE:
                self._plan.obstacles.postponed.add(group.like)
                return
            if not self._move_for(group, group.pods[index:]):
                return

    def _arrive(self, like: Hashable, pods: Sequence[Pod], node: Node | None = None) -> NewPlace | None:
        """Simulate that the first of these pods gets devices, on ``node`` or any. None: it does not fit."""
        if (place := self._planner.place(pods[0], self._world, node)) is None:
            return None
        underway, devices = self._underway, {device for device, _ in place.holds}
        # The last leader, or an earlier plan, has begun to empty these devices.
        if awaited := (devices & underway.released.keys()) - underway.closed:
            self._add(Emptying(like, pods, awaited, self._released_on(awaited)))
        underway.closed |= devices
        return place

    def _add(self, emptying: Emptying) -> None:
        self._plan.emptyings.append(emptying)
        self._underway.served.add(emptying.like)

    def _released_on(self, devices: Iterable[DeviceId]) -> list[Pod]:
        return [*self._underway.released.get(device, ()) for device in sorted(devices)]

    def _move_for(self, group: Group, pods: Sequence[Pod]) -> bool:
        """Plan the cheapest moves for the first of these pods. Returns whether the next pod can be served."""
        if (clearance := self._planner.for_pending(group.like, pods[0], self._world)) is None:
            return False
        option, starts_first = clearance.option, any(move.overlaps for move, _ in clearance.moves)
        self._planner.keep(clearance)
        if starts_first:
            for step in clearance.first:
                self._begin(step, group, pods)
        if (place := self._arrive(group.like, pods, option.node)) is None:
            return False
        # Equal pods have one plan of evictions together, and it is for the first of them.
        if not starts_first and pods[0] is group.pods[0]:
            devices = {*option.devices, *(device for device, _ in place.holds)}
            self._plan.repackings.append(Repacking(group, option.node, devices, option.pods))
        return starts_first and clearance.first[0].option is option

    def _begin(self, step: Step, group: Group, pods: Sequence[Pod]) -> None:
        """Add the moves of a step to the plan, and close its devices for all but the pods of ``group``."""
        option = step.option
        released = self._released_on(option.devices) if option.is_begun else []
        emptying = Emptying(group.like, pods, option.devices, [*released, *option.pods])
        emptying.waiting.update(pod.key for pod in group.pods)
        emptying.redundancy = {pod.owner_uid: self._policy.redundancy[pod.owner_uid] for pod in option.pods}
        self._add(emptying)
        for move, _ in step.moves:
            if option.is_begun or not move.overlaps:
                continue
            self._moves.append(move)
            self._surge[move.pod.owner_uid] += 1
            deployment = overlap.deployment_of(self._state, move.pod)
            if deployment is None or self._surge[move.pod.owner_uid] >= deployment.moves_at_once:
                self._underway.moving.add(workload_of(move.pod))
