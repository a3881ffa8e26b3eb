"""The result of a plan, and what the planner has to remember while it makes one."""

from collections.abc import Hashable
from dataclasses import dataclass, field
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.engine.features.moves.side_by_side import Move
from sharing_affinity.engine.features.take_back.emptying import Emptying

_REPLICAS: Final = 8
"""The most replicas of one controller for which a plan searches a place in vain."""


@dataclass(slots=True)
class TakeBackPlan:
    moves: list[tuple[Move, Pod]] = field(default_factory=list)
    """The moves that can begin now, each with the pending pod that it serves."""
    emptyings: list[Emptying] = field(default_factory=list)
    postponed: set[Hashable] = field(default_factory=set)
    """The groups for which pods may move once the open moves have ended."""
    unsteady: set[Hashable] = field(default_factory=set)
    """The groups for which pods may move once their workloads are steady."""
    pinned: set[str] = field(default_factory=set)
    """The drivers with a device whose pods were not allowed to move, or have found no place."""


@dataclass(slots=True)
class Progress:
    """What the moves that are open or planned so far mean for further moves."""

    closed: set[DeviceId]
    """The devices that are being emptied."""
    moving: set[Ref | None]
    """The workloads of which no further pod can begin to move now."""
    released: dict[DeviceId, list[Pod]] = field(default_factory=dict)
    """By device, the pods of open moves."""
    filled: set[DeviceId] = field(default_factory=set)
    """The devices that planned moves go to."""
    without_place: dict[str, set[tuple[DeviceId, ...]]] = field(default_factory=dict)
    """By the UID of a controller, the devices of its pods that have found no other place."""
    hopeless: set[str] = field(default_factory=set)
    """The UIDs of the controllers of which so many pods have found no place that no further pod is tried."""

    def note_no_place(self, pod: Pod, devices: tuple[DeviceId, ...]) -> None:
        tried = self.without_place.setdefault(pod.owner_uid, set())
        tried.add(devices)
        if len(tried) >= _REPLICAS:
            self.hopeless.add(pod.owner_uid)

    def lacks_place(self, pod: Pod, devices: tuple[DeviceId, ...]) -> bool:
        """Check whether a replica on the same devices has found no place, or many other replicas."""
        return pod.owner_uid in self.hopeless or devices in self.without_place.get(pod.owner_uid, ())
