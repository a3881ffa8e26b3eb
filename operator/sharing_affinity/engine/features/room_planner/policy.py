"""Says who may leave for another pod, in which way, and where to. All else is the same for each caller.

`Policy` has the rules of :mod:`moves` alone. A caller overrides what it restricts further.
All methods raise `NotReady`.
"""

from collections.abc import Collection
from functools import partial
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.features.moves import budgets, overlap
from sharing_affinity.engine.features.moves.baseline import Redundancy, has_host_data, redundancy_of
from sharing_affinity.engine.features.moves.destinations import Arrival, Destinations
from sharing_affinity.engine.features.moves.movers import Movers, is_doomed
from sharing_affinity.engine.features.moves.side_by_side import Move
from sharing_affinity.engine.features.room_planner.survey import Source
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.scenario import Scenario
from sharing_affinity.engine.types import PodKey
from sharing_affinity.engine.workloads.reader import Stay

_PASSING: Final = (Stay.QUOTA, Stay.UNREADY, Stay.LACKING, Stay.CHANGING, Stay.ENDING, Stay.OPEN_MOVE)
"""The reasons against a move that usually end by themselves."""


class Option(NamedTuple):
    """The pods that have to leave some devices of a node. With ``is_partial``, other pods may stay there.

    With ``is_begun``, an earlier leader or ``rebalance`` is moving pods off these devices. Their moves have
    to end before these pods can follow.
    """

    node: Node
    sources: tuple[Source, ...]
    pods: list[Pod]
    is_partial: bool = False
    is_begun: bool = False

    @property
    def devices(self) -> tuple[DeviceId, ...]:
        return tuple(source.id for source in self.sources)


class SimulatedMove(NamedTuple):
    move: Move
    arrival: Arrival


class Policy:
    """The rules for one plan. With ``evicts``, a pod that cannot start first may be evicted."""

    empties_whole_devices = False
    """Whether all pods leave a device, even if the other pod would fit beside some of them."""

    def __init__(self, state: Handle, movers: Movers, *, evicts: bool = False) -> None:
        self.state, self.movers, self.evicts = state, movers, evicts
        self.redundancy: dict[str, Redundancy] = {}
        """By the UID of a controller, the redundancy of its pods before the first of them moved."""
        self._objections: dict[PodKey, Stay | None] = {}
        self._overlaps: dict[PodKey, bool] = {}
        self._moved: set[PodKey] = set()

    # --- who may leave ---

    def might_start_first(self, pod: Pod) -> bool:
        """Check quickly whether a pod may move without downtime. Only False is certain."""
        return not self.movers.evident_objection(pod) and self.starts_first(pod)

    def may_leave(self, pod: Pod, waiting: Pod) -> bool:
        """Check whether a pod may move for ``waiting``, now or once its `objection` has passed."""
        if pod.key in self._moved or is_doomed(self.state, pod):
            return False
        # This has the Deployment read, which says whether the move has downtime.
        objection = self.objection(pod)
        if (objection and objection not in _PASSING) or self.is_guarded(pod):
            return False
        if objection is Stay.OPEN_MOVE or self.starts_first(pod):
            return True
        # Its workload lacks a replica meanwhile, so no pod is evicted for a less important one.
        return self.evicts and pod.priority <= waiting.priority

    def is_guarded(self, pod: Pod) -> bool:
        return budgets.against_move(self.state, pod, starts_first=self.starts_first(pod)) is not None

    def objection(self, pod: Pod) -> Stay | None:
        if pod.key not in self._objections:
            self._objections[pod.key] = self.movers.objection_to(pod, self.starts_first)
        return self._objections[pod.key]

    def allows(self, option: Option, waiting: Pod) -> bool:
        """Check the rules that concern the pods of an option together."""
        return True

    # --- in which way ---

    def starts_first(self, pod: Pod) -> bool:
        """Check whether the replacement of a pod starts before the pod ends. Otherwise the pod is evicted."""
        if pod.key not in self._overlaps and overlap.deployment_of(self.state, pod):  # it may be read later
            self._overlaps[pod.key] = not overlap.downtime(self.state, pod)
        return self._overlaps.get(pod.key, False)

    # --- where to ---

    def origins(self, pod: Pod) -> Collection[DeviceId]:
        """Return the devices to which a pod must not move back."""
        return ()

    def accepts(self, arrival: Arrival) -> bool:
        """Check the caller's own rules for the place of a replacement."""
        return True

    def destinations(self, pod: Pod) -> Destinations:
        if pod.owner_uid not in self.redundancy:
            self.redundancy[pod.owner_uid] = redundancy_of(self.state, pod)
        mover, redundancy = self.movers.mover(pod), self.redundancy[pod.owner_uid]
        return Destinations(self.state, mover, redundancy, self.movers.now)

    def move_all(
        self, option: Option, waiting: Pod, closed: Collection[DeviceId], world: Scenario
    ) -> list[SimulatedMove]:
        """Simulate the moves of an option in their order, up to the first pod that finds no place."""
        moves = []
        for pod in sorted(option.pods, key=self.starts_first, reverse=True):
            # By the time of an eviction, room on the node is reserved for the waiting pod.
            reserved = None if self.starts_first(pod) else (waiting, option.node)
            if (move := self.move(pod, option.devices, closed, world, reserved)) is None:
                break
            moves.append(move)
        return moves

    def move(
        self,
        pod: Pod,
        emptied: Collection[DeviceId],
        closed: Collection[DeviceId],
        world: Scenario,
        reserved: tuple[Pod, Node] | None = None,
    ) -> SimulatedMove | None:
        """Simulate that a pod joins the fullest other devices, which are the last to be emptied in turn.

        A pod that starts first takes a clean device if it can join none. Returns None if there is no place.
        """
        destinations, closed = self.destinations(pod), {*closed, *emptied, *self.origins(pod)}
        if self.starts_first(pod):
            arrival = destinations.fullest(closed, {device[0] for device in emptied})
        else:
            arrival = destinations.after_eviction(closed, reserved)
        return self.finish(pod, arrival, world) if arrival and self.accepts(arrival) else None

    def finish(self, pod: Pod, arrival: Arrival, world: Scenario) -> SimulatedMove:
        """Simulate that a pod has moved to the place of its replacement. It moves no second time."""
        source = tuple(sorted(set(self.state.devices_of(pod))))
        overlaps, keeps_node = self.starts_first(pod), has_host_data(self.state, pod)
        arrival.finish(world)
        self._moved.add(pod.key)
        world.adopt([partial(self._moved.discard, pod.key)])
        return SimulatedMove(Move(pod, source, arrival.destination, False, overlaps, keeps_node), arrival)
