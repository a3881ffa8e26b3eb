"""Decides for each pod of a drain whether its replacement starts first, and where.

The rules are those of all moves (:mod:`moves`). The most important pod chooses first, and each replacement
keeps its room. The replacements of evicted pods come last, as they do in the drain.

The operator's ranking may spread the replacements over all clean devices, and leave none for the next tier.
So if a pod gets no place, a second plan fills the devices in use first. The better plan counts.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial
from math import inf
from typing import Final, NamedTuple, cast

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.engine.features.moves import overlap, reasons
from sharing_affinity.engine.features.moves.baseline import Loss
from sharing_affinity.engine.features.moves.destinations import Arrival
from sharing_affinity.engine.features.moves.movers import UNREST, Movers, most_important_first
from sharing_affinity.engine.features.moves.side_by_side import Move, startable
from sharing_affinity.engine.features.rebalancing.candidates import Candidates
from sharing_affinity.engine.features.rebalancing.devices import Devices
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.engine.scenario import Scenario
from sharing_affinity.engine.workloads.reader import Stay
from sharing_affinity.simulator.simulation import Simulation

_SMALLER: Final = "only a device with less memory has room; its replacement gets that one, and may crash"
_LOSES_WORK: Final = "it is the pod of a Job or the like, so it cannot move, and loses its unsaved work"
_NOT_ADOPTED: Final = "the operator does not allocate its devices"


class Fate(Enum):
    MOVES = auto()
    WAITS = auto()
    """The pod can move only after something that ends by itself, such as a rollout."""
    DOWN = auto()
    UNREADY = auto()


class Forecast(NamedTuple):
    """What a drain does with one pod. ``reason`` is a clause on why the pod waits, or would be down."""

    fate: Fate
    reason: str = ""
    move: Move | None = None
    proves_readiness: bool = True
    lacks_room: bool = False


@dataclass(frozen=True, slots=True)
class _Closed:
    is_closed: Callable[[DeviceId], bool]

    def __contains__(self, device: object) -> bool:
        return self.is_closed(cast("DeviceId", device))


class DrainPlanner:
    """Plans a drain in a simulation that has its cordon, and has placed the pending pods that fit.

    The pods have to leave the ``closed`` devices, and the ``node`` if one is named. ``stalled`` are
    Deployments that cannot create pods.
    """

    def __init__(
        self,
        simulation: Simulation,
        scope: Scope,
        closed: Callable[[DeviceId], bool],
        node: str = "",
        stalled: Collection[Ref] = (),
    ) -> None:
        self._state = state = simulation.engine.handle
        self._closed, self._node, self._stalled, self._now = closed, node, stalled, simulation.now
        self._candidates, self._devices = Candidates(state, self._now, scope), Devices(state, "")
        self._movers = Movers(state, self._now, deletes_empty_dirs=scope.deletes_empty_dirs, must_leave=True)

    def plan(self, pods: Collection[Pod], announced: Mapping[str, Destination]) -> dict[str, Forecast]:
        """Return a forecast for each pod by its UID, in the order of the drain.

        A pod keeps the destination that was ``announced`` for its UID, if that still has room.
        """
        ranked = self._plan(pods, announced, packs=False)
        if not _harm(ranked)[1]:
            return ranked
        return min(ranked, self._plan(pods, announced, packs=True), key=_harm)

    def startable(self, forecasts: Mapping[str, Forecast]) -> list[Move]:
        """Select the planned moves that can begin now."""

        def start(move: Move, world: Scenario) -> bool:
            start_at = self._candidates.destinations(move.pod).start_at
            return self._state.evaluations.answer(partial(start_at, move.destination, world))

        moves = [one.move for one in forecasts.values() if one.move and one.fate is Fate.MOVES]
        return startable(self._state, moves, start)

    def _plan(
        self, pods: Collection[Pod], announced: Mapping[str, Destination], *, packs: bool
    ) -> dict[str, Forecast]:
        answer, forecasts = self._state.evaluations.answer, dict[str, Forecast]()
        obstacles = {pod.meta.uid: self._obstacle(pod) for pod in pods}
        evicted: list[tuple[Pod, Forecast]] = []
        with self._state.scenario() as world:
            for pod in most_important_first(pods):
                uid, obstacle = pod.meta.uid, obstacles[pod.meta.uid]
                if obstacle and obstacle.fate is not Fate.WAITS:
                    evicted.append((pod, obstacle))
                    continue
                place = partial(self._place, pod, announced.get(uid), packs=packs)
                if pod.move is None and (arrival := answer(place)):
                    move = Move(pod, self._devices.held_by(pod), arrival.destination, False, overlaps=True)
                    forecast = (obstacle or Forecast(Fate.MOVES))._replace(move=move)
                    forecasts[uid] = forecast._replace(
                        proves_readiness=overlap.proves_readiness(self._state, pod)
                    )
                    arrival.finish(world)
                elif obstacle:
                    forecasts[uid] = obstacle
                else:
                    evicted.append((pod, Forecast(Fate.DOWN)))
            for pod, forecast in evicted:
                forecasts[pod.meta.uid] = answer(partial(self._replace, pod, forecast, world))
        return forecasts

    def _obstacle(self, pod: Pod) -> Forecast | None:
        """Return the forecast of a pod that cannot begin a move now, wherever there is room. Else None."""
        if pod.move is not None:
            return Forecast(Fate.WAITS, "its move is open")
        if not (pod.ready and pod.node_name and pod.phase == "Running"):
            return Forecast(Fate.UNREADY)
        if not self._devices.held_by(pod):
            return Forecast(Fate.DOWN, _NOT_ADOPTED)
        if (maker := self._state.workload_objects.maker_of(pod)) and pod.owner_uid and not maker.replicas:
            return Forecast(Fate.WAITS, "its controller is about to delete it")
        if pod.ends_by_itself:
            return Forecast(Fate.DOWN, _LOSES_WORK)
        if lasting := self._movers.lasting_objection(pod):
            return Forecast(Fate.DOWN, reasons.of_objection(self._state, pod, lasting))
        if downtime := self._candidates.downtime(pod):
            return Forecast(Fate.DOWN, downtime)
        stay = self._movers.objection_to(pod, lambda _: True)
        if stay is Stay.UNREADY:
            return Forecast(Fate.WAITS, "it has not been ready for its minReadySeconds yet")
        if stay is Stay.OPEN_MOVE or (stay in UNREST and self._will_pass(pod, stay)):
            return Forecast(Fate.WAITS, str(stay))
        if budget := reasons.of_budgets(self._state, pod, starts_first=True):
            return Forecast(Fate.DOWN, f"{budget}; the drain waits until you change that, and then evicts it")
        objection = self._candidates.objection(pod)
        return Forecast(Fate.DOWN, objection) if objection else None

    def _will_pass(self, pod: Pod, unrest: Stay) -> bool:
        """Check that the pods which cause the unrest of a Deployment can be expected to start or end."""
        state, workload = self._state, workload_of(pod)
        top, is_rolling = overlap.deployment_of(state, pod), unrest is Stay.CHANGING
        if workload is None or top is None or workload in self._stalled:
            return False

        def is_stuck(one: Pod) -> bool:
            if one.meta.deleting:
                return state.faults.is_stuck(one, self._now)
            is_late = (parse_time(one.meta.created) or -inf) + top.start_limit < self._now
            if not one.node_name:
                return is_late or (one.told and not state.is_served(one))
            return is_rolling and not one.ready and (one.crash_loops or is_late)

        pods = state.workload_objects.pods_of(workload)
        return not ((is_rolling and top.is_past_deadline) or any(map(is_stuck, pods)))

    def _place(self, pod: Pod, announced: Destination | None, *, packs: bool) -> Arrival | None:
        """Find the place of a replacement that starts first."""
        state, closed = self._state, self._closed
        choices: list[Callable[[DeviceId], bool]] = []
        if announced is not None:
            choices.append(lambda device: device not in announced.devices)
        if packs:
            choices.append(lambda device: closed(device) or not state.ledger.occupancy(device).holds)
        for is_closed in (*choices, closed):
            arrival = self._candidates.destinations(pod).elsewhere(_Closed(is_closed))
            if arrival is not None and arrival.node != self._node:
                return arrival
        return None

    def _replace(self, pod: Pod, forecast: Forecast, world: Scenario) -> Forecast:
        """Simulate the replacement of an evicted pod, and add to its forecast what that shows."""
        if not (pod.controller and self._candidates.mover(pod).claims and self._devices.held_by(pod)):
            return forecast
        destinations = self._candidates.destinations(pod)
        if (arrival := destinations.without_baseline()) is None:
            reason = f"{forecast.reason}; also, {reasons.NO_ROOM}" if forecast.reason else reasons.NO_ROOM
            return forecast._replace(reason=reason, lacks_room=True)
        if forecast.fate is Fate.DOWN and not forecast.reason:
            reason = reasons.why_no_place(destinations, True) or reasons.NO_OVERLAP
            forecast = forecast._replace(reason=_SMALLER if reason == Loss.MEMORY else reason)
        arrival.finish(world)
        return forecast


def _harm(forecasts: Mapping[str, Forecast]) -> tuple[int, int]:
    """Count the pods that would be down, and the pods whose replacements would find no room."""
    every = forecasts.values()
    return sum(one.fate is Fate.DOWN for one in every), sum(one.lacks_room for one in every)
