"""The devices that the pods of a workload have just left. They are kept for the successors of these pods.

1. A share is kept from when its pod begins to end, until `KEPT_FOR` seconds after its claim has let it go.
2. It is kept only while the controller wants further pods. One that cannot be read is taken to want them.
3. A device on which nothing else runs is kept whole, because the successors may have another setting.
4. A pod of higher priority may take it, and so may the pod for which a plan has closed the device.

Every replica follows the pods, so a new leader keeps the same devices. A new process keeps only those whose
pods are still ending.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import replace
from functools import cached_property
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.controllers import Ref
from sharing_affinity.api.reader import parse_time
from sharing_affinity.engine.state.assumptions import ClaimKey
from sharing_affinity.engine.state.pods import PodTracker
from sharing_affinity.engine.state.services import service_of
from sharing_affinity.engine.types import Options, PoolId
from sharing_affinity.engine.workloads.objects import WorkloadObjects, revision_of
from sharing_affinity.engine.workloads.reader import RECENT
from sharing_affinity.locks import DeviceId, Hold, Ledger
from sharing_affinity.pools import Pool

KEPT_FOR: Final = 30.0
RECHECK: Final = 1.0
"""Seconds until a pod that was kept out is tried again. No event says that a workload was deleted."""


class Share(NamedTuple):
    """What one claim of a predecessor has held on a device."""

    workload: Ref
    priority: int
    node: str
    holds: tuple[Hold, ...]
    since: float
    until: float


class KeptDevices:
    def __init__(
        self,
        options: Options,
        pools: Mapping[PoolId, Pool],
        ledger: Ledger,
        claims: Mapping[ClaimKey, Claim],
        pods: PodTracker,
        objects: WorkloadObjects,
        closed: Container[DeviceId],
    ) -> None:
        self._options, self.ledger, self._claims, self._pods = options, ledger, claims, pods
        self._pools, self._objects, self.closed = pools, objects, closed
        self.by_device: dict[DeviceId, dict[str, Share]] = {}
        """By the UID of the claim."""
        self.workloads: set[Ref] = set()
        self._swept_at = -inf

    def follow(self, before: Pod | None, pod: Pod | None, now: float) -> None:
        """A pod has changed."""
        self.sweep(now)
        if before is not None and (pod is None or pod.meta.uid != before.meta.uid):
            self._note(before, self._claims_of(before), now, now + KEPT_FOR)
            before = None
        if pod is None or not (pod.claims and pod.node_name):
            return
        if _ends(pod) and not (before and _ends(before)):
            left = (parse_time(pod.meta.deletion_time) or now) - now
            ending = min(max(left, 0.0), pod.grace, self._options.reopen_after)
            self._note(pod, self._claims_of(pod), now, now + ending + KEPT_FOR)
        elif self.by_device and not (_ends(pod) or (before and before.node_name)):
            self._hand_on(pod)

    def releasing(self, key: ClaimKey, now: float) -> None:
        """A claim is about to lose its devices. The watch may show that before the end of its pod."""
        if (claim := self._claims.get(key)) is not None and claim.allocation is not None:
            for user in self._pods.pods_of_claim.get(key, ()):
                self._note(self._pods.pods[user], [claim], now, now + KEPT_FOR)

    def _claims_of(self, pod: Pod) -> Iterator[Claim]:
        return filter(None, (self._claims.get((pod.meta.namespace, entry.claim)) for entry in pod.claims))

    def _note(self, pod: Pod, claims: Iterable[Claim], now: float, until: float) -> None:
        if not (pod.claims and pod.node_name) or (workload := service_of(pod)) is None:
            return
        for claim in claims:
            if any(one.key != pod.key for one in self._pods.live_pods(claim)):
                continue
            held = self.ledger.holds_of(claim.meta.uid)
            for device in {device for device, _ in held if self._may_keep(device)}:
                shares = self.by_device.setdefault(device, {})
                if (known := shares.get(claim.meta.uid)) is not None:
                    shares[claim.meta.uid] = known._replace(until=until)
                    continue
                holds = tuple(hold for one, hold in held if one == device)
                shares[claim.meta.uid] = Share(workload, pod.priority, pod.node_name, holds, now, until)
                self._objects.controller(workload, now)  # so that it is read when the device is free
                self._separate(workload)

    def _may_keep(self, device: DeviceId) -> bool:
        return (
            (pool := self._pools.get(device[:2])) is not None and pool.affinity and device not in self.closed
        )

    def _separate(self, workload: Ref) -> None:
        """Its waiting pods no longer share an answer with equal pods of other workloads."""
        if workload not in self.workloads:
            self.workloads.add(workload)
            for pod in self._objects.pods_of(workload):
                if pod.key in self._pods.pending and not self._pods.is_served(pod):
                    self._pods.pending.put(pod)

    def _hand_on(self, pod: Pod) -> None:
        """A successor has arrived, and has the share of one predecessor."""
        workload = service_of(pod)
        for claim in self._claims_of(pod):
            for device in self.ledger.devices_of(claim.meta.uid):
                shares = self.by_device.get(device, {})
                own = [uid for uid, share in shares.items() if share.workload == workload]
                if own:
                    del shares[min(own, key=lambda uid: bool(self.ledger.devices_of(uid)))]

    def sweep(self, now: float) -> None:
        """Forget the shares whose time is over."""
        if self.by_device and now >= self._swept_at + RECHECK:
            self._swept_at = now
            left = ((d, {u: s for u, s in on.items() if now < s.until}) for d, on in self.by_device.items())
            self.by_device = {device: shares for device, shares in left if shares}
            self.workloads = {s.workload for shares in self.by_device.values() for s in shares.values()}

    def clear(self) -> None:
        self.by_device, self.workloads = {}, set()

    def is_wanted(self, share: Share, now: float) -> bool:
        """Whether the controller still wants a successor."""
        objects, workload = self._objects, share.workload
        controller, is_outdated = objects.controller(workload, share.since)
        objects.controller(workload, now - RECENT)
        if is_outdated or controller is None:
            return is_outdated or not objects.is_deleted(workload)
        live = [pod for pod in objects.pods_of(workload) if not pod.meta.deleting]
        served = [pod for pod in live if self._pods.is_served(pod)]
        if not controller.replicas or workload.kind == "DaemonSet":
            return bool(controller.replicas) and all(pod.node_name != share.node for pod in served)
        return len(served) < max(controller.replicas, len(live)) or len(set(map(revision_of, live))) > 1


class KeptFrom:
    """What is kept from one pod, during one decision."""

    def __init__(self, kept: KeptDevices, pod: Pod, now: float) -> None:
        self._kept, self._pod, self._now, self._own = kept, pod, now, service_of(pod)
        self._wanted: dict[tuple[Ref, str], bool] = {}
        self.retry_at: float | None = None
        """Set if something was kept from the pod."""

    def is_closed(self, device: DeviceId) -> bool:
        if not (shares := self._shares(device)) or any(s.workload == self._own for s in shares.values()):
            return False
        holders = {hold.uid for hold in self._kept.ledger.occupancy(device).holds}
        return holders <= shares.keys() and self._keeps(bool(self._of_others(shares)))

    def holds(self, devices: Iterable[DeviceId]) -> Iterator[tuple[DeviceId, Hold]]:
        """The shares that are free already, on those of these devices that are still in use."""
        ledger = self._kept.ledger
        for device in devices:
            if device in self._kept.by_device and (occupancy := ledger.occupancy(device)).holds:
                for uid, share in self._of_others(self._shares(device)).items():
                    if self._keeps(not ledger.devices_of(uid) and share.holds[0].keys == occupancy.keys):
                        yield from ((device, replace(hold, uid="kept")) for hold in share.holds)

    @cached_property
    def of_namespace(self) -> list[DeviceId]:
        """The devices that are kept only for other workloads of the pod's namespace."""
        found, namespace = [], self._pod.meta.namespace
        for device in self._kept.by_device:
            shares = {uid: s for uid, s in self._shares(device).items() if s.workload.namespace == namespace}
            if all(share.workload != self._own for share in shares.values()) and self._of_others(shares):
                found.append(device)
        self._keeps(bool(found))
        return found

    def _keeps(self, keeps: bool) -> bool:
        if keeps:
            self.retry_at = self._now + RECHECK
        return keeps

    def _of_others(self, shares: Mapping[str, Share]) -> dict[str, Share]:
        return {
            uid: share
            for uid, share in shares.items()
            if share.workload != self._own and share.priority >= self._pod.priority and self._is_wanted(share)
        }

    def _shares(self, device: DeviceId) -> dict[str, Share]:
        if device not in self._kept.by_device or device in self._kept.closed:
            return {}
        return {uid: share for uid, share in self._kept.by_device[device].items() if self._now < share.until}

    def _is_wanted(self, share: Share) -> bool:
        key = share.workload, share.node if share.workload.kind == "DaemonSet" else ""
        if key not in self._wanted:
            self._wanted[key] = self._kept.is_wanted(share, self._now)
        return self._wanted[key]


def _ends(pod: Pod) -> bool:
    return pod.meta.deleting or pod.finished
