"""Finds the remedies for the stalled rollout of a DaemonSet. Each node is checked separately."""

from collections.abc import Iterator
from contextlib import contextmanager

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.keys import some
from sharing_affinity.engine.evaluations import Steps
from sharing_affinity.engine.features.rollouts import wording
from sharing_affinity.engine.features.rollouts.clean_devices import CleanDevices, higher_limits, rivals_of
from sharing_affinity.engine.features.rollouts.cordons import Uncordoned
from sharing_affinity.engine.features.rollouts.course import Rollout, targets
from sharing_affinity.engine.features.rollouts.simulation import RolloutSimulation
from sharing_affinity.engine.features.rollouts.wording import Remedy
from sharing_affinity.engine.handle import Handle


class DaemonSetRemedies:
    """Finds the remedies for a stalled DaemonSet. Methods raise the exceptions of `RolloutSimulation`."""

    def __init__(self, state: Handle, rollout: Rollout, now: float) -> None:
        self._state, self._rollout, self._now = state, rollout, now
        self._pending_pod = rollout.pending_pods[0]

    def find(self) -> Steps[list[Remedy]]:
        """Return the changes that would let the DaemonSet's rollout finish on all nodes.

        With maxSurge, the old pod of a node stays until the new pod runs.
        """
        state, rollout = self._state, self._rollout
        nodes = {name: state.nodes[name] for name in sorted(rollout.nodes & state.nodes.keys())}
        old, waiting = {pod.node_name: pod for pod in rollout.old}, targets(rollout.pending_pods)
        surges = not waiting.isdisjoint(old)
        rivals = rivals_of(state, [rollout], [*nodes.values()], self._now)
        stopped: dict[str, set[DeviceId]] = {}
        lacking: dict[str, int] = {}
        fit_alone, for_rivals = True, 0
        uncordoned: Uncordoned | None = Uncordoned(set(), set())
        for name, node in nodes.items():
            yield
            if name not in state.nodes or name in state.faults.down_nodes:
                continue
            with self._simulation(None) as simulation:
                if surges and simulation.arrive(node, patient=True):
                    continue
                simulation.leave(filter(None, [old.get(name)]))
                fits = simulation.arrive(node, patient=True) is not None
            fit_alone &= fits
            if surges or not fits:
                leaving = None if surges else old.get(name)
                stopped[name] = devices = self._devices_on(node, leaving, cleaned=True)
                supply = CleanDevices(state, [rollout], node, self._now, rivals).with_rivals()
                has_rivals = bool(supply.count)
                supply.add(self._pending_pod, 1)
                more = supply.held_by(rollout.workload.namespace) - len(devices) if state.lock_limits else 0
                for_rivals = max(for_rivals, more)
                if more > 0 or not self._devices_on(node, leaving, cleaned=False):
                    lacking[name] = max(supply.count, len(devices))
                if has_rivals or not (uncordoned and self._uncordon(node, leaving, uncordoned)):
                    uncordoned = None
        if waiting.isdisjoint(stopped):
            return []
        found = [Remedy(wording.uncordon(uncordoned))] if uncordoned else []
        if all(stopped.values()):
            needed = [device[0] for devices in stopped.values() for device in devices]
            add = f"add {sum(lacking.values())} clean device(s) on node(s) {some([*lacking], 8)}"
            limits = higher_limits(state, self._pending_pod, len(needed) + for_rivals, set(needed), self._now)
            steps: list[str] = []
            if lacking:
                steps.append(add)
            if limits:
                steps.append(wording.raise_limits(limits))
            if steps:
                found.append(Remedy(" and ".join(steps)))
        if surges and fit_alone:
            found.append(Remedy("set maxSurge to 0 and maxUnavailable to 1", max(rollout.down, 1)))
        return found

    @contextmanager
    def _simulation(self, leaving: Pod | None) -> Iterator[RolloutSimulation]:
        with RolloutSimulation(self._state, self._pending_pod, self._now) as simulation:
            simulation.leave((*self._rollout.ending, *filter(None, [leaving])))
            yield simulation

    def _devices_on(self, node: Node, leaving: Pod | None, *, cleaned: bool) -> set[DeviceId]:
        """Return the devices that a new pod would get on a node, ignoring lock limits.

        The pod ``leaving`` is removed first. With ``cleaned``, the node's matching devices are freed too.
        """
        with self._simulation(leaving) as simulation:
            simulation.limit(None)
            if cleaned:
                simulation.clean(node, of_pods=False)
            move = simulation.arrive(node)
        return {device for device, _ in move.holds} if move is not None else set()

    def _uncordon(self, node: Node, leaving: Pod | None, uncordoned: Uncordoned) -> bool:
        """Add the cordons that keep a new pod off a node to ``uncordoned``. Returns whether there are any.

        Returns False under a lock limit, which would have to be checked for all nodes together.
        """
        with self._simulation(leaving) as simulation:
            simulation.uncordoned = uncordoned
            return not simulation.is_limited and simulation.uncordon_for(self._pending_pod, node)
