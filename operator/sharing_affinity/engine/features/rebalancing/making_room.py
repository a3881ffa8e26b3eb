"""Finds the pods that could make room for the pods of a mixed device.

A pod that needs one model of device can find all such devices of its tier full, while devices of another
model have room. Then a pod of that tier that can use any model makes room.

If the tier has no room at all, the pods of a tier move together, so that a device becomes clean.
"""

from collections import defaultdict
from collections.abc import Iterator
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.engine.features.rebalancing.candidates import Candidates
from sharing_affinity.engine.features.rebalancing.density import Tier
from sharing_affinity.engine.features.rebalancing.devices import Devices
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.relocation import loose_among

_TRIALS: Final = 200
"""The most pods that one plan tries. Each costs two searches."""
_EMPTIED: Final = 50
"""The most devices that one plan tries to empty."""


class RoomMakers:
    def __init__(self, state: Handle, candidates: Candidates, devices: Devices) -> None:
        self._state, self._candidates, self._devices = state, candidates, devices
        self._separated: dict[Tier, list[DeviceId]] = {}
        self._emptiable: list[DeviceId] = []
        self._trials = self._emptied = 0

    def refresh(self) -> None:
        """List the devices that are not mixed, by tier. Call this after moves were planned."""
        self._separated = defaultdict(list)
        for device in self._devices.in_use():
            tiers = {tier for tier, _ in self._devices.tiers_on(device)}
            if len(tiers) == 1:
                self._separated[tiers.pop()].append(device)
        separated = {device for devices in self._separated.values() for device in devices}
        uses = self._state.device_uses(sorted({device[:2] for device in separated}))
        locks = loose_among(use for use in uses if use.id in separated)
        self._emptiable = [use.id for lock in locks for use in lock.emptiable]

    def to_empty(self, driver: str) -> Iterator[DeviceId]:
        """Yield the devices whose pods can all start first and may fit elsewhere, the emptiest first."""
        candidates, devices = self._candidates, self._devices
        if self._emptied >= _EMPTIED:
            return
        for device in sorted(self._emptiable, key=lambda one: (len(devices.pods_on(one)), one)):
            pods = devices.pods_on(device)
            if device[0] != driver or not pods or candidates.any_is_moving(pods):
                continue
            if self._emptied < _EMPTIED and all(map(candidates.may_start_first, pods)):
                self._emptied += 1
                yield device

    def for_pod(self, pod: Pod) -> Iterator[Pod]:
        """Yield the pods of this pod's tier that can start first, one for each device and workload."""
        candidates, devices = self._candidates, self._devices
        users = (user for device in devices.held_by(pod) for user in devices.tiers_on(device))
        tiers = dict.fromkeys(tier for tier, user in users if user.key == pod.key)
        for device in (one for tier in tiers for one in self._separated.get(tier, ())):
            for other in {one.owner_uid: one for one in devices.pods_on(device)}.values():
                if self._trials >= _TRIALS:
                    return
                if other.owner_uid == pod.owner_uid:
                    continue  # an equal pod finds no place either
                if candidates.any_is_moving([other]):
                    continue
                if candidates.may_start_first(other):
                    self._trials += 1
                    yield other
