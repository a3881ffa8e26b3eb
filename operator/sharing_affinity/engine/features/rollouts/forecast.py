"""Forecasts whether rollouts finish, and finds the smallest `Adjustment` with which they do.

The rollouts run to their end in a `RolloutSimulation`. Whenever no pod can move, the adjustment grows a
little. Where chance decides which old pod leaves next, the forecast assumes the worst choice.

Several rollouts race for room, so they are simulated in several orders. Two things are certain in each order:
the pods that are pending now come first, and a workload gets back the shares that its pods leave
(:mod:`restarts`).
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import takewhile
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.engine.evaluations import Steps
from sharing_affinity.engine.features.rollouts.costs import cost_of, device_of
from sharing_affinity.engine.features.rollouts.course import Rollout, ordinal
from sharing_affinity.engine.features.rollouts.simulation import RolloutSimulation
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.workloads.removal_order import removal_key

ANY_NODE: Final = ""
ROUNDS: Final = 4
"""How often each order of rollouts is simulated at most. An adjustment that still grows then has failed."""


class Old(NamedTuple):
    """An old pod of a rollout. Pods with a lower ``rank`` leave first, and chance decides among equals."""

    rank: tuple[object, ...]
    pod: Pod
    devices: tuple[DeviceId, ...]


@dataclass(slots=True, eq=False)
class SimulatedRollout:
    """One rollout's progress in a forecast. ``old`` has its remaining old pods, the next to leave last."""

    rollout: Rollout
    old: list[Old]
    unplaced: int
    unavailable: int
    in_batches: bool
    has_room: dict[str, None] = field(default_factory=lambda: {ANY_NODE: None})
    """The nodes worth trying for a new pod: they may have gained room since a new pod last failed to fit."""
    kept: Counter[str] = field(default_factory=Counter)
    """By node, the number of device shares that old pods have left, and that are reserved for new pods."""

    @property
    def pending_pod(self) -> Pod:
        return self.rollout.pending_pods[0]

    @property
    def down(self) -> int:
        return self.unplaced - len(self.old)


class Adjustment:
    """A change that may let stalled rollouts finish, such as more devices. This base class changes nothing.

    An adjustment keeps its size across all orders in which a forecast simulates the rollouts.
    """

    def begin(self, simulation: RolloutSimulation, parts: Sequence[SimulatedRollout]) -> None:
        """Apply the adjustment to a new simulation, in the size reached so far. The default does nothing."""

    def grow(self, simulation: RolloutSimulation, stopped: Sequence[SimulatedRollout]) -> bool:
        """Enlarge the adjustment by one step for the ``stopped`` rollouts, and return whether it grew.

        The default does nothing, and returns False.
        """
        return False

    def place(self, part: SimulatedRollout) -> bool:
        """Put a new pod of a rollout on a device that the adjustment adds, and return whether the pod fits.

        The default adds no device, and returns False.
        """
        return False


@dataclass(slots=True)
class _Run:
    """One simulation of all rollouts, in one order.

    ``queue`` has an entry for each pod that is pending now, in the order in which these pods are served.
    """

    state: Handle
    simulation: RolloutSimulation
    adjustment: Adjustment
    parts: Sequence[SimulatedRollout]
    queue: list[SimulatedRollout]
    holders: Counter[tuple[DeviceId, ...]]
    """The number of old pods of all rollouts, by their devices. It is empty if there is only one rollout."""

    def step(self, part: SimulatedRollout) -> bool:
        """Simulate one step for the rollout ``part``. Returns False if no step is possible.

        A pod of any rollout that is pending now is placed first. Otherwise a new pod of ``part`` is placed,
        or else its next old pods leave.
        """
        if first := next(filter(self._place, dict.fromkeys(self.queue)), None):
            self.queue.remove(first)
            return True
        return self._place(part) or self._leave(part)

    def _place(self, part: SimulatedRollout) -> bool:
        if not (part.unplaced and (self.adjustment.place(part) or self._arrive(part))):
            return False
        part.unplaced = 0 if self.simulation.shares_claim(part.pending_pod) else part.unplaced - 1
        return True

    def _arrive(self, part: SimulatedRollout) -> bool:
        others = (other for other in self.parts if other is not part and other.unplaced)
        kept = {name for other in others for name in other.kept if name not in part.kept}
        for name in [name for name in part.has_room if name not in kept]:
            node = self.state.nodes.get(name)
            if (node or name == ANY_NODE) and (
                move := self.simulation.arrive(node, like=part.pending_pod, without=kept)
            ):
                part.kept -= Counter([move.node])
                return True
            del part.has_room[name]
            if name == ANY_NODE:
                part.has_room |= dict.fromkeys(sorted(kept))
        return False

    def _leave(self, part: SimulatedRollout) -> bool:
        if part.in_batches:
            count = part.unavailable if part.down <= 0 else 0
        else:
            count = 1 if part.down < part.unavailable else 0
        leaving = [self._next_old(part) for _ in range(min(count, len(part.old)))]
        self.simulation.leave(leaving)
        part.kept.update(pod.node_name for pod in leaving if pod.node_name)
        # Only their nodes have more room. A lock limit, or at the end rules between pods, may open others.
        anywhere = self.simulation.is_limited or not (part.old or self.simulation.is_local)
        for other in self.parts:
            other.has_room |= {ANY_NODE if anywhere else pod.node_name: None for pod in leaving}
        return bool(leaving)

    def _next_old(self, part: SimulatedRollout) -> Pod:
        """Remove and return the old pod that a rollout deletes next, in the worst case.

        Among the pods that the controller may choose, this is a pod on the devices with the most old pods.
        """
        old = part.old
        if self.holders:
            equal = takewhile(lambda index: old[index].rank == old[-1].rank, range(len(old) - 1, -1, -1))
            old.append(old.pop(max(equal, key=lambda index: self.holders[old[index].devices])))
            self.holders[old[-1].devices] -= 1
        return old.pop().pod


class Forecast:
    """Simulates ``rollouts`` to their end, to find out whether they finish with some `Adjustment`.

    ``rivals`` are other rollouts that compete for unreserved room, but need not finish. With ``by_device``,
    all old pods are assumed to opt in to deletion costs by device. Methods raise the exceptions of
    `RolloutSimulation`.
    """

    def __init__(
        self,
        state: Handle,
        rollouts: Sequence[Rollout],
        rivals: Sequence[Rollout],
        now: float,
        *,
        by_device: bool,
    ) -> None:
        self._state, self._now, self._by_device = state, now, by_device
        self.rollouts, self._all = rollouts, [*rollouts, *rivals]
        self.closed: Collection[DeviceId] = ()
        """The devices that no new pod gets."""
        self.simulated_pods = 0
        """How many pods have left or arrived, as a measure of the cost."""
        self._orders: dict[Ref, list[Old]] = {}

    @contextmanager
    def simulation(self) -> Iterator[RolloutSimulation]:
        first, *others = (one.pending_pods[0] for one in self._all)
        with RolloutSimulation(self._state, first, self._now, others) as simulation:
            simulation.closed.update(self.closed)
            simulation.leave(pod for one in self._all for pod in one.ending)
            yield simulation

    def finishes(self, adjustment: Adjustment) -> Steps[bool]:
        """Grow the adjustment until the rollouts finish in every simulated order. Returns whether they do."""
        count = len(self._all)
        orders = [(first, False) for first in range(count)]
        if count > 1:
            orders.append((0, True))
        enough = 0
        for order in orders * ROUNDS:
            yield
            if (grown := (yield from self._once(adjustment, *order))) is None:
                return False
            enough = 0 if grown and count > 1 else enough + 1
            if enough == len(orders):
                return True
        return False

    def _once(self, adjustment: Adjustment, first: int, in_turns: bool) -> Steps[bool | None]:
        """Simulate the rollouts once, and grow the adjustment whenever they are stuck.

        The rollout with the index ``first`` begins. With ``in_turns``, the rollouts alternate after each
        step. Returns whether the adjustment had to grow, or None if it cannot grow enough.
        """
        with self.simulation() as simulation:
            parts = [
                SimulatedRollout(
                    one, self._in_order(simulation, one), one.missing, one.unavailable, one.in_batches
                )
                for one in self._all
            ]
            adjustment.begin(simulation, parts)
            needed, grown = parts[: len(self.rollouts)], False
            waiting = (
                [(pod, part) for part in parts for pod in part.rollout.pending_pods] if parts[1:] else []
            )
            waiting.sort(key=lambda one: (-one[0].priority, one[0].meta.created, one[0].key))
            holders = Counter(one.devices for part in parts for one in part.old if parts[1:])
            run = _Run(self._state, simulation, adjustment, parts, [part for _, part in waiting], holders)
            while stopped := [part for part in needed if part.unplaced]:
                moved = False
                for part in parts[first:] + parts[:first]:
                    while (part.unplaced or parts[1:]) and run.step(part):
                        moved, self.simulated_pods = True, self.simulated_pods + 1
                        yield from simulation.pause()
                        if in_turns:
                            break
                if not moved:
                    if not adjustment.grow(simulation, stopped):
                        return None
                    grown = True
        return grown

    def _in_order(self, simulation: RolloutSimulation, rollout: Rollout) -> list[Old]:
        """Return a rollout's old pods in reverse order of deletion.

        The order is the worst case: among equal pods, the last pod of each device is deleted last.
        """
        if rollout.workload not in self._orders:
            rank, seen = self._ranking(simulation, rollout), Counter[tuple[DeviceId, ...]]()

            def turn(one: Old) -> tuple[object, ...]:
                seen[one.devices] += 1
                return one.rank, -seen[one.devices]

            old = (Old(rank(pod), pod, self._state.devices_of(pod)) for pod in rollout.old)
            self._orders[rollout.workload] = sorted(old, key=turn)[::-1]
        return list(self._orders[rollout.workload])

    def _ranking(
        self, simulation: RolloutSimulation, rollout: Rollout
    ) -> Callable[[Pod], tuple[object, ...]]:
        if rollout.kind == "StatefulSet":
            return lambda pod: (-ordinal(pod),)
        state, ledger = self._state, self._state.ledger
        usable = {
            node.name
            for node in simulation.may_use((p.node_name for p in rollout.old), rollout.pending_pods[0])
        }
        leaving = {
            c.meta.uid for one in (rollout, *self.rollouts) for p in one.old for c in state.claims_of(p)
        }

        def rank(pod: Pod) -> tuple[object, ...]:
            devices = state.devices_of(pod)
            holders = {hold.uid for device in devices for hold in ledger.occupancy(device).holds}
            helps = pod.node_name in usable and holders <= leaving
            cost, age = pod.replica.cost, rollout.ages.get(pod.controller, "")
            gets_cost = cost is None and (self._by_device or pod.replica.by_device)
            if gets_cost and (device := device_of(state, pod)) and (cost := cost_of(state, device)) is None:
                # Devices without a cost get the lowest ones, in an order that is not known.
                return *removal_key(pod, age, -1 << 31), helps, -len(holders), device
            return *removal_key(pod, age, cost or 0), helps, 0, ()

        return rank
