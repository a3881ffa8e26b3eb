"""The changes that a forecast tries for a stalled rollout, one for each kind of remedy.

They are a higher maxUnavailable, more clean devices, higher lock limits, and lifted cordons.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import override

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.engine.features.rollouts.clean_devices import CleanDevices
from sharing_affinity.engine.features.rollouts.cordons import Uncordoned
from sharing_affinity.engine.features.rollouts.forecast import ANY_NODE, Adjustment, SimulatedRollout
from sharing_affinity.engine.features.rollouts.simulation import RolloutSimulation


class MoreUnavailable(Adjustment):
    """Simulates a higher maxUnavailable for stalled rollouts. ``numbers`` has the values, by workload.

    If a workload would ignore maxUnavailable, the deletion of all its old pods is simulated instead.
    """

    def __init__(self) -> None:
        self.numbers: dict[Ref, int] = {}

    @override
    def begin(self, simulation: RolloutSimulation, parts: Sequence[SimulatedRollout]) -> None:
        for part in parts:
            if part.rollout.workload in self.numbers:
                self._set(part, self.numbers[part.rollout.workload])

    @override
    def grow(self, simulation: RolloutSimulation, stopped: Sequence[SimulatedRollout]) -> bool:
        if not (parts := [part for part in stopped if part.old]):
            return False
        if len(parts) > 1:  # the device that is nearest to being clean goes first
            holders = Counter(one.devices for part in parts for one in part.old)
            parts.sort(key=lambda part: holders[part.old[-1].devices])
        self._set(parts[0], parts[0].down + 1 if parts[0].rollout.is_adjustable else parts[0].rollout.missing)
        return True

    def _set(self, part: SimulatedRollout, number: int) -> None:
        self.numbers[part.rollout.workload] = part.unavailable = number
        part.in_batches = False


class MoreDevices(Adjustment):
    """Simulates adding clean devices, one more at a time, until stalled rollouts finish.

    ``count`` is the number of added devices. The namespace of the pending pod would lock ``locked`` of them.
    """

    def __init__(self, clean: CleanDevices, pending_pod: Pod) -> None:
        self._clean, self._pending_pod, self._supply = clean, pending_pod, clean.with_rivals()
        self.count = self._most = self._supply.count
        self.has_rivals = bool(self._supply.held_by(pending_pod.meta.namespace))
        """Whether other pending pods of the namespace compete for its lock limit."""
        self.pods = 0
        """The highest number of copies of the pending pod that the added devices took in one simulation."""
        self._locked = self._pods = 0

    @property
    def locked(self) -> int:
        return max(self._locked, self._supply.held_by(self._pending_pod.meta.namespace))

    @override
    def begin(self, simulation: RolloutSimulation, parts: Sequence[SimulatedRollout]) -> None:
        self._locked, self._pods, self._supply = self.locked, 0, self._clean.with_rivals()
        self._supply.most = self._most

    @override
    def grow(self, simulation: RolloutSimulation, stopped: Sequence[SimulatedRollout]) -> bool:
        self._supply.most = self._most = self._most + 1
        return any(self._clean.need_of(part.pending_pod) for part in stopped)

    @override
    def place(self, part: SimulatedRollout) -> bool:
        if not self._supply.take(part.pending_pod):
            return False
        self._pods += part.pending_pod is self._pending_pod
        self.count, self.pods = max(self.count, self._supply.count), max(self.pods, self._pods)
        return True


class HigherLimits(Adjustment):
    """Simulates the given lock limits, by driver, for the namespace of a stalled rollout."""

    def __init__(self, limits: Mapping[str, int]) -> None:
        self._limits = limits

    @override
    def begin(self, simulation: RolloutSimulation, parts: Sequence[SimulatedRollout]) -> None:
        simulation.limit(self._limits)


class NoCordon(Adjustment):
    """Simulates uncordoning nodes and devices, one after the other, until stalled rollouts finish.

    ``uncordoned`` collects them. The pending pods in ``rivals`` get the new room before the rollouts do.
    """

    def __init__(self, rivals: Sequence[Sequence[Pod]]) -> None:
        self._rivals, self.uncordoned = rivals, Uncordoned(set(), set())
        self._parts: Sequence[SimulatedRollout] = ()
        self._left: list[int] = []

    @override
    def begin(self, simulation: RolloutSimulation, parts: Sequence[SimulatedRollout]) -> None:
        simulation.uncordoned, self._parts = self.uncordoned, parts
        self._left = [len(pods) for pods in self._rivals]
        if any(self.uncordoned):
            self._serve_rivals(simulation)

    @override
    def grow(self, simulation: RolloutSimulation, stopped: Sequence[SimulatedRollout]) -> bool:
        if not any(simulation.uncordon_for(part.pending_pod) for part in stopped):
            return False
        self._serve_rivals(simulation)
        for part in self._parts:
            part.has_room[ANY_NODE] = None
        return True

    def _serve_rivals(self, simulation: RolloutSimulation) -> None:
        for index, pods in enumerate(self._rivals):
            while self._left[index] and simulation.arrive(like=pods[0]):
                self._left[index] -= 1
