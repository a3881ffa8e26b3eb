"""Finds the devices whose pods may fit on other devices with the same lock. It reads no workload."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import KeyMap, Pod
from sharing_affinity.engine.evaluations import Steps
from sharing_affinity.engine.features.take_back.leaving import has_left_overs
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.relocation import loose_among
from sharing_affinity.engine.reports.capacity import DeviceUse, by_lock


class Cost(NamedTuple):
    """What it costs to move some pods. Less is better."""

    has_downtime: bool
    pods: int
    highest_priority: int
    priorities: int


class Source(NamedTuple):
    """A device that pods could leave.

    Unless it ``is_emptiable``, the other devices have room for only some of its pods.
    """

    cost: Cost
    id: DeviceId
    node: str
    lock: tuple[str, KeyMap]
    is_emptiable: bool


@dataclass(slots=True)
class Survey:
    sources: list[Source] = field(default_factory=list)
    """The cheapest source is first."""
    pinned: set[str] = field(default_factory=set)
    """The drivers with a device that could be emptied, if its pods could move."""


def cost_of(pods: list[Pod], can_start_first: Callable[[Pod], bool]) -> Cost:
    priorities = [pod.priority for pod in pods]
    return Cost(not all(map(can_start_first, pods)), len(pods), max(priorities), sum(priorities))


def survey_steps(state: Handle, can_start_first: Callable[[Pod], bool]) -> Steps[Survey]:
    """Survey the drivers whose pods may be moved. The state may change between two steps."""
    uses: list[DeviceUse] = []
    for pool in sorted({device[:2] for device in state.ledger.devices()}):
        if state.options.repack or pool[0] in state.spreading:
            uses += state.device_uses([pool])
            yield
    survey = Survey()
    for lock, devices in by_lock(uses).items():
        for device, is_emptiable in _with_room_elsewhere(state, devices):
            yield
            pods = [pod for pod in state.evictable_pods(device.id) if not pod.meta.deleting]
            cost = cost_of(pods, can_start_first) if pods else None
            if cost is not None and (state.options.repack or not cost.has_downtime):
                if any(map(can_start_first, pods)):  # otherwise only repacking can empty the device
                    survey.sources.append(Source(cost, device.id, device.node, lock, is_emptiable))
            elif is_emptiable and not all(pod.meta.deleting for pod in state.pods_on(device.id)):
                survey.pinned.add(lock[0])
    survey.sources.sort()
    return survey


def _with_room_elsewhere(state: Handle, devices: list[DeviceUse]) -> Iterator[tuple[DeviceUse, bool]]:
    """Yield the devices of one lock that are worth trying, each with whether all its pods may fit elsewhere.

    A device that keeps some pods helps only a pod with the same lock, such as one that needs its model.
    The sums count pods that are leaving anyway, so a device with such pods is tried whatever they say.
    """
    emptiable = {device.id for lock in loose_among(devices) for device in lock.emptiable}
    with_room = {device.id for device in devices if _has_room(device)}
    for device in devices:
        if with_room and device.id not in emptiable and _has_leaving_pods(state, device.id):
            yield device, True
        elif device.id in emptiable or any(other != device.id for other in with_room):
            yield device, device.id in emptiable


def _has_leaving_pods(state: Handle, device: DeviceId) -> bool:
    return has_left_overs(state, device) or any(pod.meta.deleting for pod in state.pods_on(device))


def _has_room(device: DeviceUse) -> bool:
    return not device.occupancy.dedicated and all(
        used < total.nano for _, total, used in device.capacity if used
    )
