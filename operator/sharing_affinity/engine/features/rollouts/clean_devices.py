"""Counts the clean devices that pending pods need, by placing copies of them on an emptied node."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Hashable
from functools import cached_property
from itertools import islice
from typing import Final, NamedTuple

from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.features.rollouts.rehearsal import Rehearsal
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.placement.pod_claims import likeness
from sharing_affinity.engine.reservations.view import View
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.workloads.objects import service_of
from sharing_affinity.locks import DeviceId

RIVALS: Final = 16
"""The most kinds of other pending pods that are counted."""


class Need(NamedTuple):
    devices: int
    nodes: int
    drivers: frozenset[str]


class CleanDevices:
    """For the rollout of ``waiter``. Methods raise what `Rehearsal` raises."""

    def __init__(self, state: ClusterState, placer: Placer, waiter: Pod, now: float) -> None:
        self._state, self._placer, self._waiter, self._now = state, placer, waiter, now

    def of(self, pod: Pod, copies: int, node: Node) -> Need:
        """What copies of a pod need on nodes like this one. Nothing if they cannot use such a node."""
        used: set[DeviceId] = set()
        counts = [0]
        with WhatIf(self._state) as world:
            rehearsal = Rehearsal(self._state, self._placer, world, pod, self._now)
            rehearsal.limit(None)
            rehearsal.clean(node, of_pods=True)
            while len(counts) <= copies and (move := rehearsal.arrive(node)):
                used |= {device for device, _ in move.holds}
                counts.append(len(used))
        nodes, rest = divmod(copies, len(counts) - 1) if used else (0, 0)
        return Need(nodes * counts[-1] + counts[rest], nodes + bool(rest), frozenset(d[0] for d in used))

    def of_rivals(self, node: Node, drivers: Collection[str], namespace: str = "") -> int:
        """The new devices of these drivers that the pending pods of other workloads may take first."""
        rivals = (pods for pods in self._rivals if namespace in ("", pods[0].meta.namespace))
        needs = (self.of(pods[0], len(pods), node) for pods in rivals)
        return sum(need.devices for need in needs if not need.drivers.isdisjoint(drivers))

    def higher_limits(self, devices: int, drivers: Collection[str]) -> dict[str, int]:
        """The lock limits that have to be raised, so that the namespace may lock so many more devices."""
        state, namespace = self._state, self._waiter.meta.namespace
        view = View(state.reservations, self._waiter, self._now)
        short = {driver: devices - view.unreserved_headroom(driver) for driver in sorted(drivers)}
        return {d: int(more) + (state.lock_limit(d, namespace) or 0) for d, more in short.items() if more > 0}

    def are_there(self, devices: int) -> bool:
        """Whether copies of the waiter would find so many clean devices, if it had no limit."""
        state, before = self._state, set(self._state.ledger.devices())
        with WhatIf(state) as world:
            rehearsal = Rehearsal(state, self._placer, world, self._waiter, self._now)
            rehearsal.limit(None)
            rehearsal.closed |= before
            while len(rehearsal.closed) < len(before) + devices:
                if (move := rehearsal.arrive()) is None or not move.holds:
                    return False
                rehearsal.closed |= {device for device, _ in move.holds}
        return True

    @cached_property
    def _rivals(self) -> list[list[Pod]]:
        state, own = self._state, service_of(self._waiter)
        equal: dict[Hashable, list[Pod]] = defaultdict(list)
        for pod in map(state.pods.__getitem__, state.pending.in_order()):
            if not pod.node_name and service_of(pod) != own and state.open_claims(pod):
                equal[likeness(state, pod.key)].append(pod)
        return [pods for pods in islice(equal.values(), RIVALS) if not self._fits(pods[0])]

    def _fits(self, pod: Pod) -> bool:
        with WhatIf(self._state) as world:
            return Rehearsal(self._state, self._placer, world, pod, self._now).arrive() is not None
