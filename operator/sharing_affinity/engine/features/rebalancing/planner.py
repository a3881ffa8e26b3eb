"""Chooses as few moves as possible for ``rebalance``. Each is planned as if the earlier ones had finished.

0. Pods move together for the pods that wait. These then hold their devices, so no later move takes them.
1. The pods of a mixed device are grouped by their values. All groups leave but one: a group that has to stay,
   or else the largest. Devices that need the fewest moves come first.
2. If that is not possible, another group keeps the device. Either all pods of the other groups get a place,
   or none of them moves.
3. If a device is still mixed, pods of other devices make room for its pods (:mod:`room_planner`).
4. If a device stays mixed only for lack of room, those of its pods leave that have a place. Without the
   shares that they free, no drain could make a device clean.
5. With `Spread`, pods leave shared devices for idle ones: the highest priority first, and then the most
   crowded device. That is never worth downtime. This comes last, because it would take the room that the
   first moves of step 3 have made.

No pod moves twice, so the plan ends.
"""

import heapq
from collections.abc import Hashable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from math import inf
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Pod
from sharing_affinity.engine.features.moves.baseline import has_host_data
from sharing_affinity.engine.features.moves.destinations import Arrival, Destinations
from sharing_affinity.engine.features.moves.movers import importance
from sharing_affinity.engine.features.moves.overlap import proves_readiness
from sharing_affinity.engine.features.moves.side_by_side import Move, startable
from sharing_affinity.engine.features.rebalancing.benefit import Benefit
from sharing_affinity.engine.features.rebalancing.candidates import Candidates
from sharing_affinity.engine.features.rebalancing.devices import Counts, Devices
from sharing_affinity.engine.features.rebalancing.emptiest import Emptiest
from sharing_affinity.engine.features.rebalancing.policy import SeparatingPolicy, drivers_of, on_demand
from sharing_affinity.engine.features.rebalancing.room import Room
from sharing_affinity.engine.features.rebalancing.stays import Stays
from sharing_affinity.engine.features.room_planner.on_demand import survey_of
from sharing_affinity.engine.features.room_planner.planner import RoomPlanner
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.scenario import Scenario
from sharing_affinity.engine.types import PodKey


class RebalancePlan(NamedTuple):
    """The planned moves, and the counts of mixed devices and sharing pods before and after them.

    ``stays`` has the pods whose move would help but is not planned, each with the reason. ``served`` has the
    pending pods that the moves give devices.
    """

    moves: list[Move]
    stays: dict[PodKey, str]
    before: Counts
    after: Counts
    served: Sequence[PodKey] = ()
    is_cut: bool = False
    """Whether the limit of moves has ended the plan."""
    unproven: Sequence[PodKey] = ()
    """The moved pods whose readiness proves nothing, so that their new pods get a trial."""


class RebalancePlanner:
    """Plans the moves of one ``rebalance`` run. ``waiting`` are the pending pods that lack a device."""

    def __init__(self, state: Handle, candidates: Candidates, waiting: Iterable[PodKey]) -> None:
        scope = candidates.scope
        self._state, self._scope, self._drivers = state, scope, drivers_of(state, scope)
        self._on_demand = on_demand(state, candidates)
        self._candidates, self._devices = candidates, Devices(state, scope.driver)
        self._room = Room(state, candidates.now, waiting, scope.idle_workloads)
        self._benefit = Benefit(state, self._devices, self._room)
        self._emptiest = Emptiest(state, self._candidates, self._devices)
        self._room_planner: RoomPlanner | None = None
        self._world, self._most = state.scenario(), inf
        self._moves: list[Move] = []
        self._served: list[PodKey] = []
        self._highest_crowded_priority = self._find_highest_crowded_priority()
        self._waiting = 0
        self._is_cut = self._counts_on_leaving = False

    def plan(
        self, most: float = inf, *, explains: bool = True, earlier: Iterable[Move] = ()
    ) -> RebalancePlan:
        """Return a plan with at most ``most`` moves. Call this only once.

        The plan begins with the moves of an ``earlier`` plan that can still help to separate pods.
        If the plan reaches that limit, or without ``explains``, it does not list the pods that stay.
        """
        with self.planned(most, explains=explains, earlier=earlier) as plan:
            return plan

    @contextmanager
    def planned(
        self, most: float = inf, *, explains: bool = True, earlier: Iterable[Move] = ()
    ) -> Iterator[RebalancePlan]:
        """As `plan`. Within the block, the cluster state is that after the moves."""
        before, self._most = self._devices.counts(), most
        self._state.evaluations.answer(lambda: self._room.next_pods)
        with self._world:
            self._serve_waiting()
            before = before._replace(waiting_pods=self._waiting + len(self._served))
            for move in earlier:
                self._add(self._state.evaluations.answer(partial(self._try_again, move)))
            while not self._is_full():
                if self._separate_all():
                    self._serve_waiting()
                if not self._level():
                    break
            stays: dict[PodKey, str] = {}
            if explains and not self._is_full():
                reasons = Stays(self._state, self._scope, self._candidates, self._devices, self._benefit)
                stays = reasons.find(self._state.evaluations.answer, self._may_level)
            after = self._devices.counts()._replace(waiting_pods=self._waiting)
            is_cut = self._is_cut or self._is_full()
            first = (move.pod for move in self._moves if move.overlaps)
            unproven = [pod.key for pod in first if not proves_readiness(self._state, pod)]
            yield RebalancePlan(self._moves, stays, before, after, self._served, is_cut, unproven)

    def side_by_side(self, moves: Sequence[Move]) -> list[Move]:
        """Return the first of the planned ``moves``, and the later ones that can start at the same time.

        These need no room that another move frees, and keep their order within a workload. If the first move
        evicts its pod before the replacement starts, it is returned alone.

        A plan that gives pending pods devices counts on the room of terminating pods. So even its first move
        may have to wait.
        """
        if not moves or not moves[0].overlaps:
            return list(moves[:1])

        def start(move: Move, world: Scenario) -> bool:
            start_at = self._candidates.destinations(move.pod).start_at
            return (
                self._state.evaluations.answer(partial(start_at, move.destination, world)) or move in certain
            )

        certain = [] if self._counts_on_leaving else [moves[0]]
        return startable(self._state, moves, start) or certain

    def describe(self, released: Pod) -> Move:
        """Build the `Move` that an earlier run began for a pod, from the destination stored on the pod."""
        assert released.move is not None
        assert released.move.destination is not None
        source = self._devices.held_by(released)
        separates = any(map(self._state.mixed_values, source))
        return Move(released, source, released.move.destination, separates, overlaps=True)

    def _is_full(self) -> bool:
        return len(self._moves) >= self._most

    # --- waiting pods ---

    def _serve_waiting(self) -> None:
        relief = self._on_demand.serve(self._world, self._most - len(self._moves))
        # After earlier moves, it is due to them that a pod fits.
        self._served += [*relief.fitting, *relief.served] if self._moves else relief.served
        self._waiting = relief.waiting
        self._counts_on_leaving |= bool(relief.fitting or relief.served)
        self._note(relief.moves)
        if relief.is_cut:  # the remaining moves should not go to less urgent work
            self._most = len(self._moves)

    # --- mixed devices ---

    def _separate_all(self) -> bool:
        """Separate mixed devices for as long as that is possible. Returns whether a move was planned."""
        planned = len(self._moves)
        while not self._is_full():
            if self._separate(only_cheapest=True) or self._separate():
                continue
            if not (self._separate(makes_room=True) or self._separate_partly()):
                break
        return len(self._moves) > planned

    def _separate(self, *, only_cheapest: bool = False, makes_room: bool = False) -> bool:
        """Go once through the mixed devices, and plan moves that leave each with pods of equal values.

        With ``only_cheapest``, only the cheapest set of leaving pods is tried for a device. With
        ``makes_room``, pods of other devices may move first. Returns whether a move was planned.
        """
        sizes = {}
        for device in self._devices.in_use():
            if groups := self._groups_on(device):
                sizes[device] = sum(map(len, groups[1:])), len(groups[0])
        if sizes and makes_room:
            self._room_planner = self._new_room_planner()
        planned = len(self._moves)
        for device in sorted(sizes, key=sizes.__getitem__):
            if self._is_full():
                break
            choices = self._leaving_pods(self._groups_on(device))
            for pods in choices[:1] if only_cheapest else choices:
                trial = self._state.evaluations.answer(partial(self._try_all, pods, makes_room=makes_room))
                if trial and len({move.pod.key for move, _ in trial}) == len(trial):
                    self._add(trial)
                    break
        return len(self._moves) > planned

    def _groups_on(self, device: DeviceId) -> list[list[Pod]]:
        groups = self._devices.groups_on(device)
        if any(map(self._candidates.any_is_moving, groups)):
            return []
        return self._candidates.by_cost(groups)

    def _leaving_pods(self, groups: list[list[Pod]]) -> list[list[Pod]]:
        """List the alternative sets of pods that could leave a mixed device, the cheapest set first."""
        movable = [group for group in groups if not self._candidates.any_stays(group)]
        if len(movable) < len(groups):
            return [[pod for group in reversed(movable) for pod in group]]
        return [[pod for group in reversed(groups) if group is not kept for pod in group] for kept in groups]

    def _try_all(self, pods: Sequence[Pod], *, makes_room: bool) -> list[tuple[Move, Arrival]]:
        """Return a move for each of these pods. The list is empty if any pod cannot move."""
        trial: list[tuple[Move, Arrival]] = []
        with self._state.scenario() as world:
            for pod in {pod.key: pod for pod in pods}.values():
                earlier = [one for _, one in trial]
                found = self._separating_move(pod, earlier)
                steps = [found] if found else []
                if makes_room and not steps:
                    steps = self._with_room_made(pod, earlier)
                if not steps:
                    return []
                for _, arrival in steps:
                    arrival.finish(world)
                trial += steps
        return trial

    def _with_room_made(self, pod: Pod, earlier: list[Arrival]) -> list[tuple[Move, Arrival]]:
        """Return the moves of other pods, and then this pod's move to the room that they free, or nothing."""
        candidates = self._candidates
        if self._room_planner is None or candidates.any_stays([pod]):
            return []
        with suppress(Abort, NodeError), self._state.scenario() as world:
            if step := self._room_planner.for_replacement(pod.key, pod, self._devices.held_by(pod), world):
                made = [(move._replace(makes_room=True), arrival) for move, arrival in step.moves]
                if own := self._separating_move(pod, [*earlier, *(arrival for _, arrival in made)]):
                    return [*made, own]
        return []

    def _separating_move(self, pod: Pod, earlier: list[Arrival]) -> tuple[Move, Arrival] | None:
        """Find a move off a mixed device. If the run allows downtime, that is the last choice."""
        destinations, found = self._candidates.destinations(pod), None
        if not self._candidates.downtime(pod):
            found = self._try(pod, destinations, earlier, separates=True, overlaps=True)
        if found is None and self._scope.allow_downtime and not self._candidates.objection_to_eviction(pod):
            found = self._try(pod, destinations, earlier, separates=True, overlaps=False)
        return found

    def _new_room_planner(self) -> RoomPlanner:
        """Return a planner that moves pods off the devices which are not mixed now."""
        policy = SeparatingPolicy(self._state, self._candidates, self._benefit)
        survey = survey_of(policy, self._drivers)
        survey.sources = [source for source in survey.sources if not self._state.mixed_values(source.id)]
        return RoomPlanner(policy, survey)

    def _separate_partly(self) -> bool:
        """Go once through the devices that stay mixed for lack of room, and move each pod that has a place.

        Returns whether a move was planned.
        """
        planned = len(self._moves)
        for device in self._devices.in_use():
            pods = [pod for group in reversed(self._groups_on(device)) for pod in group]
            if self._is_full() or self._candidates.any_stays(pods):
                continue
            if any(self._state.evaluations.answer(partial(self._has_only_worse_places, pod)) for pod in pods):
                continue
            for pod in pods:
                if self._groups_on(device) and device in self._devices.held_by(pod):
                    self._add(self._state.evaluations.answer(partial(self._try_all, [pod], makes_room=False)))
        return len(self._moves) > planned

    def _has_only_worse_places(self, pod: Pod) -> bool:
        """Check whether a pod could leave its mixed device, but only at a loss for its workload."""

        def separates(arrival: Arrival | None) -> bool:
            return arrival is not None and self._benefit.is_better(arrival, separates=True)

        destinations = self._candidates.destinations(pod)
        return separates(destinations.without_baseline()) and not separates(destinations.best(overlaps=False))

    # --- crowded devices ---

    def _level(self) -> bool:
        """Plan moves from shared devices to idle ones. Returns whether a move was planned.

        A device is tried again after each pod that leaves it.
        """
        queue: list[tuple[int, int, DeviceId]] = []

        def enqueue(device: DeviceId) -> None:
            if len(pods := self._devices.pods_on(device)) > 1:
                heapq.heappush(queue, (-max(pod.priority for pod in pods), -len(pods), device))

        for device in self._devices.spreading():
            enqueue(device)
        planned = len(self._moves)
        in_vain: set[Hashable] = set()
        while queue and not self._is_full():
            _, _, device = heapq.heappop(queue)
            pods = sorted(self._devices.pods_on(device), key=lambda pod: (-pod.priority, importance(pod)))
            if self._move_one(pods, in_vain):
                enqueue(device)
        return len(self._moves) > planned

    def _move_one(self, pods: Sequence[Pod], in_vain: set[Hashable]) -> bool:
        """Plan a move to a less used device for one of these pods. Returns whether that was possible.

        ``in_vain`` describes the pods that have found no better device, so that equal pods are skipped.
        """
        if self._candidates.any_is_moving(pods):
            return False
        for pod in pods:
            if not (self._candidates.may_start_first(pod) and self._may_level(pod)):
                continue
            alike = pod.owner_uid, self._devices.neighbours(pod), self._devices.requests_of(pod)
            home = self._state.population.usage.placements().get(pod.key)
            if alike in in_vain or (alike, home) in in_vain:
                continue
            destinations = self._candidates.destinations(pod)
            if found := self._state.evaluations.answer(
                partial(self._try, pod, destinations, (), separates=False, overlaps=True)
            ):
                self._add([found])
                return True
            in_vain.add((alike, home) if destinations.has_ruled_out_nodes else alike)
        return False

    def _find_highest_crowded_priority(self) -> float:
        crowds = map(self._devices.pods_on, self._devices.spreading())
        pods = (pod for crowd in crowds if len(crowd) > 1 for pod in crowd)
        return max((pod.priority for pod in pods if self._candidates.might_start_first(pod)), default=-inf)

    def _may_level(self, pod: Pod) -> bool:
        return self._state.evaluations.answer(partial(self._emptiest.may_be_better, pod))

    # --- one move ---

    def _try(
        self,
        pod: Pod,
        destinations: Destinations,
        earlier: Sequence[Arrival],
        *,
        separates: bool,
        overlaps: bool,
    ) -> tuple[Move, Arrival] | None:
        """Find the best place that is worth a move, and that no other pod needs.

        A pod that leaves a mixed device joins others if it can, while a pod of higher priority lacks a device
        of its own.
        """
        is_outranked = separates and pod.priority < self._highest_crowded_priority
        for only_in_use in (is_outranked, not is_outranked):
            arrival = destinations.best(overlaps=overlaps, only_in_use=only_in_use)
            if arrival is None or not self._benefit.is_better(arrival, separates=separates):
                if not only_in_use:
                    return None
            elif not self._benefit.rival(arrival, earlier):
                return self._move(pod, arrival, separates=separates, overlaps=overlaps), arrival
        return None

    def _try_again(self, move: Move) -> list[tuple[Move, Arrival]]:
        """Return a move of an earlier plan if it is still allowed and needed, or else nothing."""
        candidates, pod = self._candidates, self._state.pods.get(move.pod.key)
        if pod is None or self._devices.held_by(pod) != move.source:
            return []
        if not (move.makes_room or (move.separates and any(map(self._groups_on, move.source)))):
            return []
        if candidates.objection(pod) or candidates.any_is_moving([pod]):
            return []
        if candidates.downtime(pod) if move.overlaps else candidates.objection_to_eviction(pod):
            return []
        arrival = candidates.destinations(pod).at(move.destination, overlaps=move.overlaps)
        if arrival is None or not self._benefit.is_better(arrival, separates=True):
            return []
        return [] if self._benefit.rival(arrival) else [(move._replace(pod=pod), arrival)]

    def _move(self, pod: Pod, arrival: Arrival, *, separates: bool, overlaps: bool) -> Move:
        source, keeps_node = self._devices.held_by(pod), has_host_data(self._state, pod)
        return Move(pod, source, arrival.destination, separates, overlaps, keeps_node)

    def _add(self, trial: Sequence[tuple[Move, Arrival]]) -> None:
        """Add moves to the plan, until the plan has its maximum number of moves.

        A move that only makes room is of no use alone. So its trial is added whole, or not at all.
        """
        allowed = int(min(len(trial), self._most - len(self._moves)))
        if allowed < len(trial) and any(move.makes_room for move, _ in trial):
            self._is_cut = True
            return
        for _, arrival in trial[:allowed]:
            arrival.finish(self._world)
        self._note([move for move, _ in trial[:allowed]])

    def _note(self, moves: Sequence[Move]) -> None:
        """Add moves to the plan that are simulated already."""
        self._moves += moves
        self._candidates.planned.update(move.pod.key for move in moves)
        self._emptiest.forget()
        self._state.evaluations.answer(partial(self._room.follow, {move.destination.node for move in moves}))
