"""Plans all moves for the pending pods at once, for ``rebalance`` and for the advice of commands.

The operator plans only the moves that can begin now. Here each move is planned as if the earlier ones had
finished, so the plan shows which pods are served in the end.

1. A pending pod that fits once the leaving pods are gone takes that room first. It needs no move.
2. The moves for a pod are kept only if the pod then fits, and if the caller's limit allows all of them.
3. The most urgent pod gets its moves first (:mod:`urgency`).
4. No pod moves twice. The driver's `allocationPolicy` does not matter.
"""

from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable
from contextlib import suppress
from functools import partial
from itertools import groupby

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Pod
from sharing_affinity.engine.evaluations import at_once
from sharing_affinity.engine.features.moves.rollouts import rolls_on
from sharing_affinity.engine.features.moves.side_by_side import Move, Relief
from sharing_affinity.engine.features.room_planner.leaving import take_away_leaving
from sharing_affinity.engine.features.room_planner.options import TRIALS, Underway
from sharing_affinity.engine.features.room_planner.planner import Group, RoomPlanner, may_get_moves
from sharing_affinity.engine.features.room_planner.policy import Policy
from sharing_affinity.engine.features.room_planner.survey import Survey, survey_steps
from sharing_affinity.engine.features.room_planner.urgency import by_urgency
from sharing_affinity.engine.scenario import Scenario
from sharing_affinity.engine.types import PodKey


def survey_of(policy: Policy, drivers: Collection[str]) -> Survey:
    """List the devices that pods could leave. Without a spare device, none of them can become clean."""
    survey = at_once(survey_steps(policy.state, drivers, policy.might_start_first, evicts=policy.evicts))
    survey.sources = [
        source if source.id[0] in survey.with_spare_device else source._replace(keeps_pods=True)
        for source in survey.sources
    ]
    return survey


class OnDemand:
    """Serves the pending pods by moves off the devices of ``drivers``. Moves avoid the ``cordoned`` ones."""

    def __init__(self, policy: Policy, drivers: Collection[str], cordoned: Collection[DeviceId] = ()) -> None:
        self._state, self._policy, self._drivers, self._now = policy.state, policy, drivers, policy.movers.now
        self._cordoned = cordoned
        self._placed: set[PodKey] = set()
        """The pending pods that have devices in the caller's simulation."""

    def serve(self, outer: Scenario, most: float) -> Relief:
        """Simulate in ``outer`` at most ``most`` moves, and that pending pods get their devices.

        Call this again after other simulated moves, which may have made room.
        """
        relief = Relief()
        if not self._groups():
            return relief
        with self._state.scenario() as world:
            take_away_leaving(self._state, world, (), self._now)
            self._round(Survey(), world, relief, 0)
            relief.fitting, relief.served = relief.served, []
            while self._groups() and not relief.is_cut:
                survey = survey_of(self._policy, self._drivers)
                if not (survey.sources and self._round(survey, world, relief, most)):
                    break
            if relief.fitting or relief.served:
                world.keep(outer)
        relief.waiting = sum(len(group.pods) for group in self._groups())
        return relief

    def for_pod(self, pod: Pod) -> list[Move] | None:
        """Return the moves for one pending pod alone. Empty: it needs none. None: no moves help.

        Raises `NotReady`.
        """
        with self._state.scenario() as world:
            take_away_leaving(self._state, world, (), self._now)
            planner = RoomPlanner(self._policy, survey_of(self._policy, self._drivers))
            return self._moves_for(planner, self._state.likeness(pod.key), pod, world)

    def _round(self, survey: Survey, world: Scenario, relief: Relief, most: float) -> bool:
        """Go once through the pending pods, and add to ``relief``. Returns whether a pod was served."""
        planner = RoomPlanner(self._policy, survey, Underway(closed=set(self._cordoned)))
        before = len(relief.served)
        groups, refused = self._groups(), set[Hashable]()
        # Room that needs no move goes by the queue.
        for group in self._most_urgent_first(groups) if survey.sources else groups:
            for pod in () if group.like in refused else group.pods:
                with self._state.scenario() as tried:
                    moves = self._state.evaluations.answer(
                        partial(self._moves_for, planner, group.like, pod, tried)
                    )
                    if moves is None:
                        refused.add(group.like)
                        break
                    if len(relief.moves) + len(moves) > most:
                        relief.is_cut = True
                        return False
                    tried.keep(world)
                relief.moves += moves
                relief.served.append(pod.key)
                self._placed.add(pod.key)
        return len(relief.served) > before

    def _moves_for(
        self, planner: RoomPlanner, like: Hashable, pod: Pod, outer: Scenario
    ) -> list[Move] | None:
        """Simulate in ``outer`` that a pod gets devices. Returns the moves that it needs, or None."""
        with suppress(Abort, NodeError), self._state.scenario() as world:
            moves, place = [], planner.place(pod, world)
            if place is None and not rolls_on(self._state, self._policy.movers.workloads, pod, self._now):
                if (clearance := planner.for_pending(like, pod, world)) is None:
                    return None
                moves = [move._replace(serves=pod.key) for move, _ in clearance.moves]
                place = planner.place(pod, world, clearance.option.node)
                planner.keep(clearance)
                planner.options.trials_left = TRIALS  # only searches in vain count
            if place is not None:
                planner.underway.closed.update(device for device, _ in place.holds)
                world.keep(outer)
                return moves
        return None

    def _most_urgent_first(self, groups: Iterable[Group]) -> list[Group]:
        """Sort the pods of these groups. That splits a group whose pods differ in urgency."""
        likes = {pod.key: group.like for group in groups for pod in group.pods}
        # A workload whose pod has got devices here needs no second pod first.
        pods = by_urgency(self._state, map(self._state.pods.__getitem__, (*sorted(self._placed), *likes)))
        waiting = (pod for pod in pods if pod.key in likes)
        return [Group(like, list(equal)) for like, equal in groupby(waiting, lambda pod: likes[pod.key])]

    def _groups(self) -> list[Group]:
        """Group the equal pods that still wait for the operator, in the order of the queue."""
        state = self._state
        equal: dict[Hashable, list[Pod]] = defaultdict(list)
        for key in state.pending.in_order():
            if key not in self._placed and may_get_moves(state, state.pods[key]):
                equal[state.likeness(key)].append(state.pods[key])
        return [
            Group(like, pods)
            for like, pods in equal.items()
            if state.evaluations.answer(partial(state.placer.attempt, pods[0].key, self._now, lambda _: True))
        ]
