"""Chooses the pods that move, so that pending pods get devices.

The pending pods are simulated in the order of the queue. First, the pods that are leaving anyway are taken
away. A pending pod that then fits needs no move. For any other:

1. The devices with the fewest pods are emptied, and among these the devices with the lowest priorities.
2. On a device with the pending pod's own lock, the pods stay that are not in its way.
3. Each moved pod joins the fullest device, which is the last that would be emptied in turn.
4. No costlier device is emptied while a cheaper one only waits for the open moves of its workload.

With `--repack`, a device may also have pods that have to end before their replacement starts. Then only its
other pods move here, and :mod:`repacking` evicts the rest afterwards.

All methods raise `NotReady`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import chain, islice
from typing import Final, NamedTuple

from sharing_affinity.affinity.extraction import Extracted
from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.engine.features.moves import overlap
from sharing_affinity.engine.features.moves.baseline import Redundancy, redundancy_of
from sharing_affinity.engine.features.moves.budgets import Allowance
from sharing_affinity.engine.features.moves.destinations import Destinations
from sharing_affinity.engine.features.moves.movers import Movers, is_doomed
from sharing_affinity.engine.features.moves.rollouts import rolls_on
from sharing_affinity.engine.features.moves.side_by_side import AT_ONCE, Move, startable
from sharing_affinity.engine.features.take_back.emptying import Emptying
from sharing_affinity.engine.features.take_back.leaving import take_away_leaving
from sharing_affinity.engine.features.take_back.limits import Limits
from sharing_affinity.engine.features.take_back.survey import Cost, Source, Survey, cost_of
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.placement.ranking.node_choice import best_fitting
from sharing_affinity.engine.relocation import Mover
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.workloads.reader import Stay

_SIMULATED_PODS: Final = 256
_TRIALS: Final = 200
_READS: Final = 60
"""The limits of one plan: pending pods to simulate, sets of devices to try, and objects to read."""
_COMPARED: Final = 8
"""The number of sets of devices to compare, if some of their pods may stay."""
_PASSING: Final = (Stay.QUOTA, Stay.LACKING, Stay.CHANGING, Stay.ENDING, Stay.OPEN_MOVE)
"""The reasons against a move that usually end by themselves."""


class Group(NamedTuple):
    """Equal pending pods, in the order of the queue."""

    like: Hashable
    pods: list[Pod]


@dataclass(slots=True)
class TakeBackPlan:
    moves: list[tuple[Move, Pod]] = field(default_factory=list)
    """The moves that can begin now, each with the pending pod that it serves."""
    emptyings: list[Emptying] = field(default_factory=list)
    postponed: set[Hashable] = field(default_factory=set)
    """The groups for which pods may move once the open moves have ended."""
    unsteady: set[Hashable] = field(default_factory=set)
    """The groups for which pods may move once their workloads are steady."""
    pinned: set[str] = field(default_factory=set)
    """The drivers with a device whose pods were not allowed to move, or have found no place."""


class _Option(NamedTuple):
    """The pods that have to leave some devices of a node."""

    cost: Cost
    node: Node
    devices: tuple[DeviceId, ...]
    pods: list[Pod]
    leaves_pods: bool
    """Whether other pods stay on the devices."""


class Planner:
    """Makes one plan. ``emptyings`` are those of earlier plans whose moves are still open."""

    def __init__(
        self, state: Handle, movers: Movers, survey: Survey, limits: Limits, emptyings: Sequence[Emptying]
    ) -> None:
        self._state, self._movers, self._survey, self._limits = state, movers, survey, limits
        self._now, self._emptyings = movers.now, emptyings
        self._world, self._plan = state.what_if(), TakeBackPlan()
        self._moves: list[Move] = []
        self._open = sum(len(one.leaving) for one in emptyings)
        self._closed = {device for one in emptyings for device in one.devices}
        """The devices that are being emptied."""
        self._emptiable = {source.id for source in survey.sources if source.is_emptiable}
        self._filled: set[DeviceId] = set()
        """The devices that planned moves go to."""
        self._moving: set[Ref | None] = {workload for one in emptyings for workload in one.workloads}
        """The workloads of which no further pod can begin to move now."""
        self._surge: Counter[str] = Counter()
        self._released: dict[DeviceId, list[Pod]] = {}
        self._redundancy: dict[str, Redundancy] = {}
        self._without_place: set[Hashable] = set()
        """The replicas that have found no place, see `_alike`."""
        self._simulated = self._trials = 0

    def plan(self, groups: Iterable[Group]) -> TakeBackPlan:
        """Return the plan for these pending pods. Call this only once.

        The plan is incomplete if it has asked for workloads to be read (`Workloads.awaited`).
        """
        with self._world:
            self._released = take_away_leaving(self._state, self._world, self._emptyings, self._now)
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
            if begun or all(pod.move for pod in emptying.leaving):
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
        for index, pod in enumerate(group.pods):
            self._simulated += 1
            if self._simulated > _SIMULATED_PODS:
                return
            if self._arrive(group.like, group.pods[index:]):
                continue
            if self._open + len(self._moves) >= AT_ONCE:
                self._plan.postponed.add(group.like)
                return
            option = self._move_for(group.like, pod)
            if option is None:
                return
            self._plan.emptyings.append(Emptying(group.like, group.pods[index:], option.devices, option.pods))
            self._plan.emptyings[-1].waiting.update(one.key for one in group.pods)
            self._arrive(group.like, group.pods[index:], option.node)

    def _attempt(self, pod: Pod, world: WhatIf) -> Attempt | None:
        state = self._state
        relocation = state.relocation(world, self._now, state.soon(self._now))
        attempt = relocation.attempt(Mover(pod, tuple(state.open_claims(pod))), lambda _: False)
        return attempt and attempt.packing()

    def _arrive(self, like: Hashable, pods: Sequence[Pod], node: Node | None = None) -> bool:
        """Simulate that the first of these pods gets devices, on ``node`` or any. Returns whether it fits."""
        state, pod = self._state, pods[0]
        attempt = self._attempt(pod, self._world)
        if attempt is None:
            return False
        winner = _on_node(attempt, node) if node else best_fitting(attempt, state.choose(attempt.pod_claims))
        if winner is None:
            return False
        relocation = state.relocation(self._world, self._now, state.soon(self._now))
        place = relocation.arrive(Mover(pod, tuple(state.open_claims(pod))), attempt, winner)
        # The last leader, or an earlier plan, has begun to empty these devices.
        awaited = {device for device, _ in place.holds if device in self._released} - self._closed
        if awaited:
            leaving = [old for device in sorted(awaited) for old in self._released[device]]
            self._plan.emptyings.append(Emptying(like, pods, awaited, leaving))
        self._closed.update(device for device, _ in place.holds)
        return True

    # --- the devices to empty ---

    def _move_for(self, like: Hashable, pod: Pod) -> _Option | None:
        """Simulate the cheapest moves that make room for a pending pod, and return them, or None."""
        options = self._options(like, pod)
        while (option := next(options, None)) is not None:
            known = len(self._without_place)
            if self._move_all(option, pod):
                return option
            self._note_pinned(option.devices)
            if option.leaves_pods and len(self._without_place) > known:
                options = self._options(like, pod)  # another pod of these devices may have a place
        return None

    def _note_pinned(self, devices: Iterable[DeviceId]) -> None:
        self._plan.pinned.update(device[0] for device in devices if device in self._emptiable)

    def _options(self, like: Hashable, pod: Pod) -> Iterator[_Option]:
        """Yield the sets of pods without which a pending pod would fit, the cheapest first."""
        attempt = self._attempt(pod, self._world)
        if attempt is None:
            return
        claims = attempt.pod_claims
        keyed = (one for way in claims.holding() for one in attempt.reader.keyed(claims, way))
        locks = {(pool.driver, found.keys) for _, pool, found in keyed if isinstance(found, Extracted)}
        drivers = {driver for driver, _ in locks}
        sources = [
            source
            for source in self._survey.sources
            if source.lock[0] in drivers and (source.is_emptiable or source.lock in locks)
            if source.id not in self._closed and source.id not in self._filled
        ]
        may_stay = any(source.lock in locks for source in sources)
        options = self._working(like, pod, self._sets(attempt, sources), may_stay=may_stay)
        while some := list(islice(options, _COMPARED if may_stay else 1)):
            yield from sorted(some, key=lambda option: option.cost)

    def _sets(self, attempt: Attempt, sources: Sequence[Source]) -> Iterator[tuple[Node, list[Source]]]:
        """Yield nodes, each with as many of its sources as the pod may need, the fewest pods first."""
        state, matching = self._state, dict[str, set[DeviceId]]()

        def usable_on(node: Node) -> set[DeviceId]:
            if node.name not in matching:
                matching[node.name] = set() if attempt.fixed(node) else set(attempt.matching_devices(node))
            return matching[node.name]

        located = ((self._node_of(source, attempt), source) for source in sources)
        usable = ((node, source) for node, source in located if node and source.id in usable_on(node))
        requests = attempt.pod_claims.alternatives
        wanted = sum(max(len(sources) if w.spec.mode == "All" else w.spec.count for w in r) for r in requests)
        if wanted == 1:
            yield from ((node, [source]) for node, source in usable)
            return
        by_node: dict[str, list[Source]] = defaultdict(list)
        for node, source in usable:
            by_node[node.name].append(source)
        sets = []
        for name, found in by_node.items():
            clean = sum(not state.ledger.occupancy(device).holds for device in matching[name])
            fewest = max(1, min(wanted - clean, len(found)))
            for count in sorted({fewest, min(wanted, len(found))}):
                sets.append((sum(source.cost.pods for source in found[:count]), name, found[:count]))
        for _, name, found in sorted(sets):
            yield state.nodes[name], found

    def _node_of(self, source: Source, attempt: Attempt) -> Node | None:
        """Return the node of a device. For a device that several nodes reach, return the node of a holder."""
        names = [source.node] if source.node else [pod.node_name for pod in self._state.pods_on(source.id)]
        nodes = [self._state.nodes[name] for name in names if name in self._state.nodes]
        return next((node for node in nodes if source.node or not attempt.fixed(node)), None)

    def _working(
        self, like: Hashable, waiting: Pod, sets: Iterable[tuple[Node, list[Source]]], *, may_stay: bool
    ) -> Iterator[_Option]:
        """Yield an option for each set of devices whose pods may move, and leave room for ``waiting``."""
        workloads, postponed = self._movers.workloads, None
        for node, sources in sets:
            devices = tuple(source.id for source in sources)
            pods = holders = self._pods_on(devices)
            if may_stay:
                pods = [pod for pod in holders if self._alike(pod) not in self._without_place]
            if self._trials >= _TRIALS or len(workloads.awaited) >= _READS:
                return
            if postponed is not None and len(pods) > postponed:
                return
            if any(workload_of(pod) in self._moving for pod in pods):
                self._plan.postponed.add(like)
                postponed = len(pods)
                continue
            if not pods:
                continue
            if not self._may_move(pods):
                self._note_pinned(devices)
                continue
            objection = self._movers.objection(pods)
            # Once a read is needed, the plan is made again anyway. So it only collects further reads.
            if workloads.awaited or (objection in _PASSING and like in self._plan.unsteady):
                continue
            # Only now the Deployments are known, which say whether a move has downtime.
            has_downtime = objection is not Stay.OPEN_MOVE and not self._allows_downtime(pods, waiting)
            if has_downtime or (objection and objection not in _PASSING):
                self._note_pinned(devices)
                continue
            self._trials += 1
            if not self._fits_without(waiting, node, pods):
                continue
            if objection:
                self._plan.unsteady.add(like)
                continue
            if may_stay:
                for pod in list(pods):
                    fewer = [other for other in pods if other is not pod]
                    if fewer and self._fits_without(waiting, node, fewer):
                        pods = fewer
                held = {device for pod in pods for device in self._state.devices_of(pod)}
                devices = tuple(device for device in devices if device in held)
            if any(map(self._can_start_first, pods)):
                cost = cost_of(pods, self._can_start_first)
                yield _Option(cost, node, devices, pods, leaves_pods=len(pods) < len(holders))

    def _pods_on(self, devices: Iterable[DeviceId]) -> list[Pod]:
        """List the pods that would have to leave these devices, or nothing if a device cannot be emptied."""
        found = [self._state.evictable_pods(device) for device in devices]
        return list({pod.key: pod for pod in chain(*found)}.values()) if all(found) else []

    def _can_start_first(self, pod: Pod) -> bool:
        return not overlap.downtime(self._state, pod)

    def _may_move(self, pods: Collection[Pod]) -> bool:
        state = self._state
        for pod in pods:
            if self._limits.is_left_alone(pod, self._now) or self._alike(pod) in self._without_place:
                return False
            if is_doomed(state, pod) or Allowance(state).obstacle([pod]):
                return False
        return True

    def _allows_downtime(self, pods: Collection[Pod], waiting: Pod) -> bool:
        """Check whether those pods that cannot start first may be evicted for the pending pod."""
        down = [pod for pod in pods if not self._can_start_first(pod)]
        return all(self._state.options.repack and pod.priority <= waiting.priority for pod in down)

    def _fits_without(self, waiting: Pod, node: Node, pods: Iterable[Pod]) -> bool:
        with self._state.what_if() as world:
            for pod in pods:
                world.leave(*self._state.mover_of(pod))
            attempt = self._attempt(waiting, world)
            return attempt is not None and _on_node(attempt, node) is not None

    # --- the moves ---

    def _move_all(self, option: _Option, waiting: Pod) -> bool:
        """Simulate the moves of an option, and keep them if the pending pod then fits. Returns whether so."""
        state, moves = self._state, list[Move]()
        with state.what_if() as world:
            for pod in sorted(option.pods, key=self._can_start_first, reverse=True):
                overlaps, source = self._can_start_first(pod), tuple(sorted(set(state.devices_of(pod))))
                destinations = self._destinations(pod)
                closed = {*self._closed, *option.devices, *self._limits.origins(pod)}
                drivers = {device[0] for device in option.devices}
                arrival = destinations.fullest(closed, drivers, overlaps=overlaps)
                if arrival is None:
                    if not moves:
                        self._without_place.add(self._alike(pod))
                    return False
                arrival.finish(world)
                moves.append(Move(pod, source, arrival.destination, separates=False, overlaps=overlaps))
            if not self._fits_without(waiting, option.node, ()):
                return False  # a moved pod has stayed on the node, and takes its resources
            world.keep(self._world)
        self._closed.update(option.devices)
        for move in moves:
            self._filled.update(move.destination.devices)
            if move.overlaps:
                self._add(move)
        return True

    def _add(self, move: Move) -> None:
        self._moves.append(move)
        self._surge[move.pod.owner_uid] += 1
        deployment = overlap.deployment_of(self._state, move.pod)
        if deployment is None or self._surge[move.pod.owner_uid] >= deployment.max_surge:
            self._moving.add(workload_of(move.pod))

    def _alike(self, pod: Pod) -> Hashable:
        """Return what the pods have in common that would find the same places."""
        return pod.owner_uid, self._state.devices_of(pod)

    def _destinations(self, pod: Pod) -> Destinations:
        if pod.owner_uid not in self._redundancy:
            self._redundancy[pod.owner_uid] = redundancy_of(self._state, pod)
        return Destinations(self._state, self._movers.mover(pod), self._redundancy[pod.owner_uid], self._now)


def _on_node(attempt: Attempt, node: Node) -> Winner | None:
    solution = attempt.search(node) if attempt.fits(node) else None
    return Winner(node, solution) if solution else None
