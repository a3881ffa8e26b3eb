"""Finds the devices whose pods may fit on other devices. It compares capacities, and reads no workload."""

from collections.abc import Callable, Container, Iterator
from dataclasses import dataclass, field
from enum import IntEnum, auto
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import KeyMap, Pod
from sharing_affinity.engine.evaluations import Steps
from sharing_affinity.engine.features.moves.movers import evictable_pods
from sharing_affinity.engine.features.room_planner.leaving import has_left_overs
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.relocation import loose_among
from sharing_affinity.engine.reports.capacity import Availability, DeviceUse, by_lock


class Cost(NamedTuple):
    """What it costs to move some pods. Less is better. A pod is evicted if it cannot start first."""

    evictions: int
    highest_priority: int
    pods: int
    priorities: int
    deletion_cost: int
    longest_grace: int


class Room(IntEnum):
    """How many pods of a device may fit on the other devices with the same lock."""

    NONE = auto()
    SOME = auto()
    ALL = auto()


class Source(NamedTuple):
    """A device that pods could leave. If it ``keeps_pods``, it helps only a pod with the same lock."""

    cost: Cost
    id: DeviceId
    node: str
    lock: tuple[str, KeyMap]
    room: Room
    keeps_pods: bool
    owners: frozenset[str]
    """The UIDs of the controllers of the pods that could leave."""
    use: DeviceUse


@dataclass(slots=True)
class Survey:
    sources: list[Source] = field(default_factory=list)
    """The cheapest source is first."""
    pinned: set[str] = field(default_factory=set)
    """The drivers with a device that could be emptied, if its pods could move."""
    with_spare_device: set[str] = field(default_factory=set)
    """The drivers with a device that is clean, or whose pods may fit on other devices."""
    kept: dict[DeviceId, int] = field(default_factory=dict)
    """The sources that plans have found impossible to empty, each for pods up to this priority."""
    unsteady: set[DeviceId] = field(default_factory=set)
    """Those of them that only wait for their workloads to become steady."""
    vain_chains: int = 0
    """The number of chains of moves that plans have tried in vain."""


def cost_of(pods: list[Pod], starting_first: int) -> Cost:
    priorities = [pod.priority for pod in pods]
    deletion_cost, grace = sum(pod.replica.cost or 0 for pod in pods), max(pod.grace for pod in pods)
    return Cost(len(pods) - starting_first, max(priorities), len(pods), sum(priorities), deletion_cost, grace)


def survey_steps(
    state: Handle, drivers: Container[str], can_start_first: Callable[[Pod], bool], *, evicts: bool = False
) -> Steps[Survey]:
    """Survey the devices of these drivers. With ``evicts``, pods may leave that cannot start first.

    The state may change between two steps.
    """
    uses: list[DeviceUse] = []
    for pool in sorted(state.pools):
        if pool[0] in drivers:
            uses += state.device_uses([pool])
            yield
    rooms: list[tuple[DeviceUse, Room]] = []
    for devices in by_lock(uses).values():
        rooms += _with_room_elsewhere(state, devices)
        yield
    # A pod that finds no room under its lock needs a device that is clean, or that can be emptied.
    with_spare_device = {use.id[0] for use in uses if use.availability is Availability.CLEAN}
    with_spare_device |= {use.id[0] for use, room in rooms if room is Room.ALL}
    survey = Survey(with_spare_device=with_spare_device)
    for device, room in rooms:
        if room is Room.NONE and device.id[0] not in with_spare_device:
            continue
        yield
        pods = [pod for pod in state.pods_on(device.id) if not (pod.meta.deleting or pod.finished)]
        first = list(filter(can_start_first, pods))
        # An evicted pod only joins other devices, so it needs room under its lock.
        may_evict = evicts and room is not Room.NONE
        all_can_leave = bool(evictable_pods(state, device.id)) and (may_evict or first == pods)
        if leaving := pods if all_can_leave else first:
            cost, owners = cost_of(leaving, len(first)), frozenset(pod.owner_uid for pod in leaving)
            lock = device.id[0], device.occupancy.keys
            survey.sources.append(
                Source(cost, device.id, device.node, lock, room, not all_can_leave, owners, device)
            )
        if pods and room is Room.ALL and not all_can_leave:
            survey.pinned.add(device.id[0])
    survey.sources.sort()
    return survey


def _with_room_elsewhere(state: Handle, devices: list[DeviceUse]) -> Iterator[tuple[DeviceUse, Room]]:
    """Yield the devices of one lock, each with the room that the others have for its pods.

    The used capacity includes pods that are leaving anyway. So a device with such pods may need less room.
    """
    emptiable = {device.id for lock in loose_among(devices) for device in lock.emptiable}
    with_room = {device.id for device in devices if _has_room(device)}
    for device in devices:
        if device.id in emptiable or (with_room and _has_leaving_pods(state, device.id)):
            yield device, Room.ALL
        elif any(other != device.id for other in with_room):
            yield device, Room.SOME
        else:
            yield device, Room.NONE


def _has_leaving_pods(state: Handle, device: DeviceId) -> bool:
    return has_left_overs(state, device) or any(pod.meta.deleting for pod in state.pods_on(device))


def _has_room(device: DeviceUse) -> bool:
    return not device.occupancy.dedicated and all(
        used < total.nano for _, total, used in device.capacity if used
    )
