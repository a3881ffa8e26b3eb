"""Gives the pods of each device one deletion cost, so that their ReplicaSet empties device after device.

A pod takes the cost of its siblings on the device, or else that of other workloads there. So workloads leave
the devices that they share in the same order. A device without a cost gets one that no other device has,
below those of the ReplicaSet. So no cost has to be written twice, and the device that was filled last is
emptied first.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable
from itertools import chain
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.types import PodKey
from sharing_affinity.engine.workloads.objects import lacks_cost

_LOWEST: Final = -1_000_000
"""New deletion costs stay above this value. A lower cost is a user's wish that the pod is deleted first."""


class Costs:
    def __init__(self, state: Handle) -> None:
        self._state = state
        self._in_use: Counter[int] = Counter()

    def follow(self, before: Pod | None, pod: Pod | None) -> None:
        if before is not None and (cost := before.replica.cost) is not None:
            self._in_use[cost] -= 1
            if self._in_use[cost] <= 0:
                del self._in_use[cost]
        if pod is not None and (cost := pod.replica.cost) is not None:
            self._in_use[cost] += 1

    def missing(self, owner_uid: str) -> list[tuple[Pod, int]]:
        """Return a controller's opted-in pods that lack a deletion cost, each with the cost to write.

        If there are none, the controller is removed from `lacking_costs` until one of its pods changes.
        """
        if not (costs := self._due(owner_uid)):
            self._state.workload_objects.lacking_costs.pop(owner_uid, None)
        return costs

    def _due(self, owner_uid: str) -> list[tuple[Pod, int]]:
        """Return the deletion costs to write for a ReplicaSet's pods that opted in and have no cost."""
        state = self._state
        groups: dict[DeviceId, list[Pod]] = defaultdict(list)
        for pod in state.workload_objects.owned_by(owner_uid):
            if not (pod.meta.deleting or pod.finished) and (device := device_of(state, pod)) is not None:
                groups[device].append(pod)
        stated = {device: _common_cost(group) for device, group in groups.items()}
        own = set(stated.values())
        for device in [device for device, cost in stated.items() if cost is None]:
            # Costs that an earlier version wrote are unique only within their ReplicaSet.
            if (cost := cost_of(state, device)) not in own:
                stated[device] = cost
                own.add(cost)
        lowest = min([0, *filter(None, own)])
        unused = (
            n for n in chain(range(lowest - 1, _LOWEST, -1), range(-1, lowest, -1)) if not self._in_use[n]
        )

        def leaves_late(device: DeviceId) -> tuple[bool, int, DeviceId]:
            claims = {claim.meta.uid for pod in groups[device] for claim in state.claims_of(pod)}
            shared = any(hold.uid not in claims for hold in state.ledger.occupancy(device).holds)
            return shared, len(groups[device]), device

        found: dict[PodKey, int] = {}
        for device in sorted(groups, key=leaves_late, reverse=True):
            if lacking := [pod.key for pod in groups[device] if lacks_cost(pod)]:
                found |= dict.fromkeys(lacking, stated[device] or next(unused))
        return [(state.pods[key], cost) for key, cost in found.items()]


def device_of(state: Handle, pod: Pod) -> DeviceId | None:
    """Return the device that decides a pod's deletion cost: its first locked device, or else its first."""
    holds = [held for claim in state.claims_of(pod) for held in state.ledger.holds_of(claim.meta.uid)]
    return min(holds, key=lambda held: not held[1].keys)[0] if holds else None


def cost_of(state: Handle, device: DeviceId) -> int | None:
    """Return the deletion cost that the opted-in pods on a device have, in any workload, or None."""
    pods = state.pods_on(device)
    return _common_cost(pod for pod in pods if pod.replica.by_device and device_of(state, pod) == device)


def _common_cost(pods: Iterable[Pod]) -> int | None:
    """Return the most frequent deletion cost of the pods, or None.

    Costs outside the operator's range are ignored, because users have set them for single pods.
    """
    costs = Counter(cost for pod in pods if (cost := pod.replica.cost) is not None and _LOWEST < cost < 0)
    return max(sorted(costs), key=costs.__getitem__, default=None)
