"""Counts how many clean devices pending pods would use if such devices were added.

Pods with equal lock values share a device. *Rivals* are the pending pods of other workloads that compete for
the added devices.
"""

from collections import defaultdict
from collections.abc import Collection, Hashable, Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction
from functools import cached_property
from itertools import islice
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.features.rollouts.course import Rollout
from sharing_affinity.engine.features.rollouts.simulation import RolloutSimulation
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.reservations.view import View
from sharing_affinity.engine.types import PodKey
from sharing_affinity.engine.workloads.objects import service_of
from sharing_affinity.nodes.fit import selects

RIVALS: Final = 16
_TRIED: Final = 64
"""The most groups of equal pending pods that are examined. At most `RIVALS` of them are counted."""


class Need(NamedTuple):
    """The devices that one pod needs: the fraction ``part`` of each of a number of ``devices``.

    ``values`` are the locks that the pod sets, and ``drivers`` are the drivers of the devices.
    """

    devices: int
    part: Fraction
    values: frozenset[Hashable]
    drivers: frozenset[str]
    per_node: int
    """The number of copies of the pod that fit on one node."""


def equal_pending_pods(state: Handle, without: Collection[Hashable], above: float = -inf) -> list[list[Pod]]:
    """Return the pods that wait for devices, in groups of equal pods and in queue order.

    Only pods ``above`` a priority count. The pods of the workloads in ``without`` are left out.
    """
    equal: dict[Hashable, list[Pod]] = defaultdict(list)
    for pod in map(state.pods.__getitem__, state.pending.in_order()):
        if pod.priority <= above:
            break
        if not pod.node_name and service_of(pod) not in without and state.open_claims(pod):
            equal[state.likeness(pod.key)].append(pod)
    return list(equal.values())


def rivals_of(
    state: Handle, rollouts: Sequence[Rollout], nodes: Sequence[Node], now: float
) -> list[list[Pod]]:
    """Return the pending pods of other workloads that would compete for added devices, in equal groups.

    These pods fit nowhere now, but would fit on an empty node like one of ``nodes``.
    """
    equal = equal_pending_pods(state, without={rollout.workload for rollout in rollouts})

    def fits(pod: Pod) -> bool:
        with RolloutSimulation(state, pod, now) as simulation:
            return simulation.arrive(patient=True) is not None

    def node_for(pod: Pod) -> Node | None:
        unpinned = replace(pod, node_affinity=None) if pod.controller.startswith("DaemonSet/") else pod
        return next((node for node in nodes if selects(unpinned, node)), None)

    near = ((pods, node) for pods in equal if (node := node_for(pods[0])))
    competing = (pods for pods, node in islice(near, _TRIED) if need_on(state, pods[0], node, 1, now))
    return [pods for pods in islice(competing if nodes else equal, RIVALS) if not fits(pods[0])]


def need_on(state: Handle, pod: Pod, node: Node, copies: int, now: float) -> Need | None:
    """Measure the devices that a pod needs, by simulating copies of the pod on an emptied node.

    Topology spread constraints and lock limits are ignored. Returns None if the pod gets no device there.
    """
    used: set[DeviceId] = set()
    counts, values = list[int](), frozenset[Hashable]()
    with RolloutSimulation(state, replace(pod, spread=()), now) as simulation:
        simulation.limit(None)
        simulation.clean(node, of_pods=True)
        while len(counts) < copies and (move := simulation.arrive(node)):
            used |= {device for device, _ in move.holds}
            counts.append(len(used))
            values = frozenset((device[0], hold.keys) for device, hold in move.holds)
    if not used:
        return None
    part = Fraction(1, counts.count(counts[0]))
    return Need(counts[0], part, values, frozenset(device[0] for device in used), len(counts))


class CleanDevices:
    """Measures what pending pods would use of added devices that are like the devices of ``node``.

    The devices are meant for the first of ``rollouts``. Methods raise the exceptions of `RolloutSimulation`.
    """

    def __init__(
        self, state: Handle, rollouts: Sequence[Rollout], node: Node, now: float, rivals: list[list[Pod]]
    ) -> None:
        self._state, self._node, self._now = state, node, now
        self._rivals = rivals
        self._pending_pod, self._needs = rollouts[0].pending_pods[0], dict[PodKey, Need | None]()
        self._pods = sum(max(one.missing, len(one.pending_pods)) for one in rollouts) + sum(
            map(len, self._rivals)
        )

    @cached_property
    def own(self) -> Need | None:
        return self._measure(self._pending_pod)

    def need_of(self, pod: Pod) -> Need | None:
        """Return how much of the added devices a pod needs, or None if the pod cannot use them."""
        if pod.key not in self._needs:
            need = self.own if pod is self._pending_pod else self._measure(pod)
            competes = need and self.own and not need.drivers.isdisjoint(self.own.drivers)
            self._needs[pod.key] = need if competes else None
        return self._needs[pod.key]

    def with_rivals(self) -> Supply:
        """Return a new `Supply` that already counts the clean devices for other workloads' pending pods."""
        supply = Supply(self)
        for pods in self._rivals:
            supply.add(pods[0], len(pods))
        return supply

    def _measure(self, pod: Pod) -> Need | None:
        return need_on(self._state, pod, self._node, self._pods, self._now)


@dataclass(slots=True, eq=False)
class _Devices:
    """Added devices that one pod was the first to use. Pods with equal values share the ``free`` rest."""

    count: int
    free: Fraction = Fraction(1)
    namespaces: set[str] = field(default_factory=set)


class Supply:
    """Counts the clean devices that would have to be added for some pods, up to ``most`` devices."""

    def __init__(self, clean: CleanDevices) -> None:
        self.clean, self.count, self.most = clean, 0, inf
        self._all: list[_Devices] = []
        self._open: dict[Hashable, list[_Devices]] = defaultdict(list)

    def add(self, pod: Pod, copies: int) -> None:
        for _ in range(copies):
            self.take(pod)

    def take(self, pod: Pod) -> bool:
        """Put one copy of a pod on the simulated added devices, and count further clean devices if needed.

        Returns False if the pod cannot use such devices, or their number would exceed ``most``.
        """
        if (need := self.clean.need_of(pod)) is None:
            return False
        equal = self._open[need.values, need.devices]
        if (devices := next((one for one in equal if one.free >= need.part), None)) is None:
            if self.count + need.devices > self.most:
                return False
            self.count += need.devices
            self._all.append(devices := _Devices(need.devices))
            equal.append(devices)
        devices.free -= need.part
        devices.namespaces.add(pod.meta.namespace)
        if not devices.free:
            equal.remove(devices)
        return True

    def held_by(self, namespace: str) -> int:
        return sum(one.count for one in self._all if namespace in one.namespaces)


def higher_limits(
    state: Handle, pod: Pod, devices: int, drivers: Collection[str], now: float
) -> dict[str, int]:
    """Return the new lock limits, by driver, that let a pod's namespace lock ``devices`` more devices.

    Drivers whose limit is already high enough are left out.
    """
    view, namespace = View(state.reservations, pod, now), pod.meta.namespace
    short = {driver: devices - view.unreserved_headroom(driver) for driver in sorted(drivers)}
    return {d: int(more) + (state.lock_limits[d].of(namespace) or 0) for d, more in short.items() if more > 0}


def are_there(state: Handle, pod: Pod, devices: int, now: float) -> bool:
    """Check whether the cluster has ``devices`` clean devices for copies of a pod, ignoring lock limits."""
    before = set(state.ledger.devices())
    with RolloutSimulation(state, pod, now) as simulation:
        simulation.limit(None)
        simulation.closed |= before
        while len(simulation.closed) < len(before) + devices:
            if (move := simulation.arrive()) is None or not move.holds:
                return False
            simulation.closed |= {device for device, _ in move.holds}
    return True
