"""Gives the pods of each device one deletion cost, so that their ReplicaSet empties device after device.

A pod takes the cost of its siblings on the device. A device without one gets a cost below all others, so no
cost has to be written twice, and the device that was filled last is emptied first.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import PodKey
from sharing_affinity.engine.workloads.objects import lacks_cost
from sharing_affinity.locks import DeviceId

_LOWEST: Final = -1_000_000
"""A cost below this is somebody's wish that the pod goes first. New costs stay above it."""


def due(state: ClusterState, owner_uid: str) -> list[tuple[Pod, int]]:
    """The costs to write for a controller. Without any, it is not asked for again until a pod changes."""
    costs = _missing(state, state.workload_objects.owned_by(owner_uid))
    if not costs:
        state.workload_objects.lacking_costs.pop(owner_uid, None)
    return [(state.pods[key], cost) for key, cost in costs.items()]


def _missing(state: ClusterState, pods: Iterable[Pod]) -> dict[PodKey, int]:
    """The costs for those pods of one ReplicaSet that ask for one, and have none."""
    groups: dict[DeviceId, list[Pod]] = defaultdict(list)
    for pod in pods:
        if not (pod.meta.deleting or pod.finished) and (device := _device_of(state, pod)) is not None:
            groups[device].append(pod)
    stated = {device: _common_cost(group) for device, group in groups.items()}
    lowest = min([0, *(cost for cost in stated.values() if cost is not None)])

    def leaves_late(device: DeviceId) -> tuple[bool, int, DeviceId]:
        own = {claim.meta.uid for pod in groups[device] for claim in state.claims_of(pod)}
        shared = any(hold.uid not in own for hold in state.ledger.occupancy(device).holds)
        return shared, len(groups[device]), device

    found: dict[PodKey, int] = {}
    for device in sorted(groups, key=leaves_late, reverse=True):
        if lacking := [pod.key for pod in groups[device] if lacks_cost(pod)]:
            if (cost := stated[device]) is None:
                cost = lowest = lowest - 1
            found |= dict.fromkeys(lacking, cost)
    return found


def _device_of(state: ClusterState, pod: Pod) -> DeviceId | None:
    """The first device with a lock, or else the first device."""
    holds = [held for claim in state.claims_of(pod) for held in state.ledger.holds_of(claim.meta.uid)]
    return min(holds, key=lambda held: not held[1].keys)[0] if holds else None


def _common_cost(pods: Iterable[Pod]) -> int | None:
    """Costs outside of the operator's range are wishes for single pods."""
    costs = Counter(cost for pod in pods if (cost := pod.replica.cost) is not None and _LOWEST < cost < 0)
    return max(sorted(costs), key=costs.__getitem__, default=None)
