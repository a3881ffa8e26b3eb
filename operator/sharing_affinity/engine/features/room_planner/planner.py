"""Chooses the pods that move, so that another pod fits.

1. The first of the :mod:`options` is taken whose pods all find a place.
2. If no option works, further pods may move first, to give those pods a place. That is a *chain*. All its
   pods start first.

All methods raise `NotReady`, `Abort` and `NodeError`.
"""

from collections.abc import Collection, Hashable, Iterable
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.features.room_planner.options import Obstacles, OptionSearch, PodInNeed, Underway
from sharing_affinity.engine.features.room_planner.policy import Option, Policy, SimulatedMove
from sharing_affinity.engine.features.room_planner.survey import Survey
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.relocation import Mover, NewPlace
from sharing_affinity.engine.scenario import Scenario, best, on_node

_CHAINS: Final = 8
"""The most options that are tried at each of the two links of a chain."""
_VAIN_CHAINS: Final = 24
"""The most chains that are tried in vain with one survey."""


class Group(NamedTuple):
    """Equal pending pods, in the order of the queue."""

    like: Hashable
    pods: list[Pod]


def may_get_moves(state: Handle, pod: Pod) -> bool:
    """Check whether other pods may move for a pending pod."""
    is_replacement = bool(state.workload_objects.open_moves.released_beside(pod))
    return not (pod.group or pod.node_name or is_replacement or state.reservations.awaits_victims(pod))


class Step(NamedTuple):
    """An option, with the moves of its pods."""

    option: Option
    moves: list[SimulatedMove]


class Clearance(NamedTuple):
    """All ``moves`` after which a pod fits on the node of ``option``, in their order.

    The steps ``first`` need no other move before them. Without a chain, that is the option itself.
    """

    option: Option
    moves: list[SimulatedMove]
    first: list[Step]


class RoomPlanner:
    """Makes room for one pod after the other. Each is planned as if the earlier moves had finished."""

    def __init__(self, policy: Policy, survey: Survey, underway: Underway | None = None) -> None:
        self._state, self._policy, self._now = policy.state, policy, policy.movers.now
        self._survey = survey
        self.underway, self.obstacles = underway or Underway(), Obstacles()
        self.options = OptionSearch(policy, survey, self.underway, self.obstacles)
        further = replace(survey, pinned=set(), kept={}, unsteady=set())
        self._further_options = OptionSearch(policy, further, self.underway, Obstacles())
        """The options for moved pods that lack a place. No pending pod waits until one of these works."""
        self._without_places: set[tuple[DeviceId, ...]] = set()
        """The devices of which only some pods have found a place, whichever pod waits."""

    def place(self, pod: Pod, world: Scenario, node: Node | None = None) -> NewPlace | None:
        """Simulate that a pending pod gets devices, on ``node`` or on any. None: it does not fit."""

        def placing(attempt: Attempt) -> Winner | None:
            return on_node(node, attempt.packing()) if node else best(attempt.packing())

        return world.place(self._with_claims(pod), self._now, placing)

    def for_pending(self, like: Hashable, pod: Pod, world: Scenario) -> Clearance | None:
        """Simulate the cheapest moves after which a pending pod fits. ``like`` is its group of equal pods."""
        need = PodInNeed(like, self._with_claims(pod), partial(self._fits, pod))
        failed: list[Option] = []
        options = self.options.for_need(need, world)
        while (option := next(options, None)) is not None:
            if step := self._move_all(option, need, world):
                return Clearance(option, step.moves, [step])
            failed.append(option)
            self.options.note_pinned(option.sources)
            if option.is_partial and any(map(self.options.lacks_place, option.pods)):
                options = self.options.for_need(need, world)  # another pod of these devices may have a place
        if failed and like in self.underway.served:
            self.obstacles.postponed.add(like)  # the open moves may be making that place
        if like in self.obstacles.postponed:
            return None
        if clearance := self._first_chain(need, failed, world):
            return clearance
        for option in failed:
            lacks_places = option.devices in self._without_places or any(
                map(self.options.lacks_place, option.pods)
            )
            if lacks_places and not option.is_partial:
                self.options.note_kept(option.sources, pod)
        return None

    def for_replacement(
        self, like: Hashable, pod: Pod, emptied: Collection[DeviceId], world: Scenario
    ) -> Step | None:
        """Simulate the cheapest moves after which a running pod could leave the devices ``emptied``."""
        policy, excluded = self._policy, {*emptied, *self._policy.origins(pod)}
        destinations, overlaps = policy.destinations(pod), policy.starts_first(pod)
        if (may_go_to := destinations.nodes()) is None:
            return None

        def fits(node: Node) -> bool:
            arrival = destinations.on(node, {*excluded, *self.underway.closed}, overlaps=overlaps)
            return arrival is not None and policy.accepts(arrival)

        need = PodInNeed(like, policy.movers.mover(pod), fits, may_go_to, excluded)
        for option in islice(self._further_options.for_need(need, world), _CHAINS):
            if all(map(policy.starts_first, option.pods)) and (step := self._move_all(option, need, world)):
                return step
        return None

    def keep(self, clearance: Clearance) -> None:
        """Keep later moves off the devices that these moves empty, and leave those alone that they fill."""
        self.underway.closed.update(clearance.option.devices)
        for step in clearance.first:
            self.underway.closed.update(step.option.devices)
            self.underway.filled.update({*arrival.devices for _, arrival in step.moves})

    def _with_claims(self, pod: Pod) -> Mover:
        return Mover(pod, tuple(self._state.open_claims(pod)))

    def _fits(self, pod: Pod, node: Node) -> bool:
        with self._state.scenario() as world:
            attempt = world.attempt(self._with_claims(pod), self._now)
            return attempt is not None and on_node(node, attempt.packing()) is not None

    def _move_all(self, option: Option, need: PodInNeed, outer: Scenario) -> Step | None:
        """Simulate the moves of an option, and keep them in ``outer`` if the pod in need then fits."""
        closed = {*self.underway.closed, *need.excluded}
        with self._state.scenario() as world:
            moves = self._policy.move_all(option, need.mover.pod, closed, world)
            if not moves:
                self.options.note_no_place(option)
            elif len(moves) < len(option.pods) and all(map(self._policy.starts_first, option.pods)):
                self._without_places.add(option.devices)
            # A moved pod may have stayed on the node, and take its resources.
            if len(moves) < len(option.pods) or not need.fits(option.node):
                return None
            world.keep(outer)
        return Step(option, moves)

    def _first_chain(self, need: PodInNeed, options: Iterable[Option], world: Scenario) -> Clearance | None:
        """Try a chain for the cheapest option of each set of controllers."""
        cheapest: dict[frozenset[str], Option] = {}
        for option in options:
            cheapest.setdefault(frozenset(pod.owner_uid for pod in option.pods), option)
        for option in islice(cheapest.values(), min(_CHAINS, _VAIN_CHAINS - self._survey.vain_chains)):
            if clearance := self._chain(need, option, world):
                return clearance
            if not self._policy.movers.workloads.awaited:  # otherwise it is tried again after the reads
                self._survey.vain_chains += 1
        return None

    def _chain(self, need: PodInNeed, option: Option, outer: Scenario) -> Clearance | None:
        """Simulate the moves of an option, each after the moves that give its pod a place."""
        if not all(map(self._policy.starts_first, option.pods)):
            return None
        clearance = Clearance(option, [], [])
        with self._state.scenario() as world:
            for pod in option.pods:
                move = self._move(pod, option.devices, world)
                if move is None and (step := self.for_replacement(need.like, pod, option.devices, world)):
                    clearance.first.append(step)
                    clearance.moves.extend(step.moves)
                    move = self._move(pod, option.devices, world)
                if move is None:
                    return None
                clearance.moves.append(move)
            if not (clearance.first and need.fits(option.node)):
                return None
            world.keep(outer)
        return clearance

    def _move(self, pod: Pod, emptied: Collection[DeviceId], world: Scenario) -> SimulatedMove | None:
        return self._policy.move(pod, emptied, self.underway.closed, world)
