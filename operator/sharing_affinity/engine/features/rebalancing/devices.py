"""Lists the pods on the devices that the operator allocates. Results include simulated changes (`WhatIf`)."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.extractors import LabelExtractor
from sharing_affinity.api.keys import key_map
from sharing_affinity.engine.features.rebalancing.density import Density, Tier
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.types import PodKey


class Counts(NamedTuple):
    mixed_devices: int
    sharing_pods: int
    densities: Mapping[Tier, Density]
    waiting_pods: int = 0


class Devices:
    """Looks up the allocated devices of ``driver`` and their pods. An empty ``driver`` means all drivers."""

    def __init__(self, state: Handle, driver: str) -> None:
        self._state, self._driver = state, driver

    def in_use(self) -> list[DeviceId]:
        held = (device for device in self._state.ledger.devices() if self._driver in ("", device[0]))
        return sorted(filter(self._is_ours, held))

    def spreading(self) -> list[DeviceId]:
        """List the devices in use whose driver has `allocationPolicy: Spread`."""
        return [device for device in self.in_use() if self._state.pools[device[:2]].spreads]

    def held_by(self, pod: Pod) -> tuple[DeviceId, ...]:
        return tuple(sorted(set(filter(self._is_ours, self._state.devices_of(pod)))))

    def requests_of(self, pod: Pod) -> frozenset[str]:
        """Return the names of the requests for which a pod has devices, each with its chosen alternative."""
        ledger, claims = self._state.ledger, self._state.claims_of(pod)
        return frozenset(hold.request for claim in claims for _, hold in ledger.holds_of(claim.meta.uid))

    def pods_on(self, device: DeviceId) -> list[Pod]:
        """List the pods on a device that are not terminating."""
        pods = {pod.key: pod for _, users in self._claims_on(device) for pod in users}
        return [pods[key] for key in sorted(pods)]

    def neighbours(self, pod: Pod) -> int:
        """Count the other pods on a pod's devices. Only devices with `allocationPolicy: Spread` count."""
        spreading = (device for device in self.held_by(pod) if self._state.pools[device[:2]].spreads)
        return sum(len(self.pods_on(device)) - 1 for device in spreading)

    def groups_on(self, device: DeviceId) -> list[list[Pod]]:
        """Group the pods on a mixed device by their key values.

        Returns no groups if the device is not mixed.
        """
        if not (values := self._state.mixed_values(device)):
            return []
        groups: dict[object, list[Pod]] = defaultdict(list)
        for claim, pods in self._claims_on(device):
            groups[tuple((one.key, one.value) for one in values if claim in one.claims)] += pods
        return list(groups.values()) if len(groups) > 1 else []

    def counts(self) -> Counts:
        crowds = {device: self.pods_on(device) for device in self.in_use()}
        sharing = {pod.key for pods in crowds.values() if len(pods) > 1 for pod in pods}
        return Counts(sum(map(self._stays_mixed, crowds)), len(sharing), self._densities(crowds))

    def _densities(self, crowds: Mapping[DeviceId, list[Pod]]) -> dict[Tier, Density]:
        pods: dict[Tier, set[PodKey]] = defaultdict(set)
        loads: dict[Tier, dict[DeviceId, int]] = defaultdict(dict)
        for device, crowd in crowds.items():
            for tier, pod in self.tiers_on(device):
                pods[tier].add(pod.key)
                loads[tier][device] = len(crowd)
        return {tier: Density(len(pods[tier]), len(loads[tier]), sum(loads[tier].values())) for tier in pods}

    def tiers_on(self, device: DeviceId) -> Iterator[tuple[Tier, Pod]]:
        """Yield each active pod on a device with its tier: the driver, and the pod's key values.

        Keys that come from pod labels are read from the pod's current labels.
        """
        pool, users = self._state.pools[device[:2]], dict(self._claims_on(device))
        of_labels = [one for one in (*pool.extractors, *pool.preferred) if isinstance(one, LabelExtractor)]
        for hold in self._state.ledger.occupancy(device).holds:
            of_claim = dict((*(hold.keys or ()), *hold.preferred))
            for pod in users.get(f"{hold.namespace}/{hold.claim}", ()):
                values = of_claim | {one.name: one.value(pod.labels) for one in of_labels}
                yield (device[0], key_map({key: value for key, value in values.items() if value})), pod

    def _stays_mixed(self, device: DeviceId) -> bool:
        staying = {claim for claim, _ in self._claims_on(device)}
        keys = [one.key for one in self._state.mixed_values(device) if not staying.isdisjoint(one.claims)]
        return len(set(keys)) < len(keys)

    def _is_ours(self, device: DeviceId) -> bool:
        pool = self._state.pools.get(device[:2])
        return pool is not None and pool.affinity

    def _claims_on(self, device: DeviceId) -> Iterator[tuple[str, list[Pod]]]:
        """Yield NAMESPACE/NAME and the active pods of each claim on a device.

        Claims without any are skipped.
        """
        state = self._state
        keys = ((hold.namespace, hold.claim) for hold in state.ledger.occupancy(device).holds)
        for key in dict.fromkeys(keys):
            if key not in state.claims:
                continue
            users = state.live_pods(state.claims[key])
            if pods := [pod for pod in users if not pod.meta.deleting]:
                yield "/".join(key), pods
