"""Finds mistakes in the changes that the API server reports.

`Judge` takes every change of pods, claims and lock views in order. No I/O and no clock: the caller passes the
time.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from harness.control_plane.history import Device, Keys, subnet_of
from harness.control_plane.operator import FINALIZER, RECORD
from harness.week.feed import Change
from harness.week.manifests import APP, CLASS, FITTING, SCARCE
from harness.week.plan import SLOTS

Json = dict[str, Any]


@dataclass(slots=True)
class _Pod:
    name: str
    app: str
    fitting: str
    created: float
    waiting: bool = True
    started: bool = False


@dataclass(frozen=True, slots=True)
class _Share:
    """The share of a claim on a device. ``slots`` None: the whole device."""

    device: Device
    keys: Keys
    slots: int | None


@dataclass(slots=True)
class Judge:
    """``keyed``: the operator runs, so devices are locked to one subnet."""

    keyed: bool
    double: list[str] = field(default_factory=list)
    """Every time that a device was given out twice."""
    waits: dict[str, float] = field(default_factory=dict)
    """Seconds from creation to binding of each pod that fits and needs no scarce device, by its name."""
    created: dict[str, float] = field(default_factory=dict)
    """When each of them was created."""
    priorities: dict[str, int] = field(default_factory=dict)
    pods: int = 0
    """Pods seen in all."""
    _pods: dict[str, _Pod] = field(default_factory=dict)
    _claims: dict[str, Json] = field(default_factory=dict)
    _views: dict[str, Json] = field(default_factory=dict)
    _shares: dict[str, list[_Share]] = field(default_factory=dict)
    _holders: dict[Device, dict[str, _Share]] = field(default_factory=lambda: defaultdict(dict))

    def see_pod(self, pod: Json, there: bool, now: float) -> None:
        metadata = pod["metadata"]
        uid, labels = metadata["uid"], metadata.get("labels") or {}
        if not there:
            self._pods.pop(uid, None)
            return
        known = self._pods.get(uid)
        if known is None:
            self.pods += 1
            name = f"{metadata['namespace']}/{metadata['name']}"
            known = self._pods[uid] = _Pod(name, labels.get(APP, ""), labels.get(FITTING, ""), now)
        if known.waiting and pod["spec"].get("nodeName"):
            known.waiting = False
            if known.fitting == "all" and labels.get(CLASS) != SCARCE:
                self.waits[known.name] = now - known.created
                self.created[known.name] = known.created
                self.priorities[known.name] = pod["spec"].get("priority", 0)
        known.started = pod["status"].get("phase") != "Pending" or "deletionTimestamp" in metadata

    def see_claims(self, changes: Iterable[Change]) -> None:
        """Take changes whose order is unknown, and look at the devices after the last one."""
        given: dict[Device, str] = {}
        for claim, there in changes:
            uid = claim["metadata"]["uid"]
            for share in self._shares.pop(uid, ()):
                self._holders[share.device].pop(uid, None)
            if not there:
                self._claims.pop(uid, None)
                continue
            self._claims[uid] = claim
            allocation = (claim.get("status") or {}).get("allocation") or {}
            results = (allocation.get("devices") or {}).get("results") or ()
            self._shares[uid] = [_share(claim, result) for result in results]
            for share in self._shares[uid]:
                self._holders[share.device][uid] = share
                given[share.device] = claim["metadata"]["resourceVersion"]
        for device, version in given.items():
            if problem := self._problem(self._holders[device].values()):
                self.double.append(f"at {version}: {'/'.join(device)} {problem}")

    def see_view(self, view: Json, there: bool) -> None:
        if there:
            self._views[view["metadata"]["uid"]] = view
        else:
            self._views.pop(view["metadata"]["uid"], None)

    def _problem(self, shares: Iterable[_Share]) -> str:
        shares = list(shares)
        if len(shares) > 1 and any(share.slots is None for share in shares):
            return "is dedicated and has several claims"
        if (used := sum(share.slots or 0 for share in shares)) > SLOTS:
            return f"has {used} of {SLOTS} slots used"
        if self.keyed and len(keys := {share.keys for share in shares}) > 1:
            return f"holds {sorted(keys)}"
        return ""

    def left_behind(self) -> list[str]:
        """Pods that fit and wait, and pods that were bound and never started."""
        placed = {pod.app for pod in self._pods.values() if not pod.waiting}
        found = [
            f"{pod.name} is bound and cannot start"
            for pod in self._pods.values()
            if not pod.waiting and not pod.started
        ]
        for pod in self._pods.values():
            if pod.waiting and (pod.fitting == "all" or (pod.fitting == "one" and pod.app not in placed)):
                found.append(f"{pod.name} fits and is not bound")
        return sorted(found)

    def closed(self) -> list[str]:
        """The devices that are closed for a waiting pod."""
        return sorted(f"device {name} is closed" for name, row in self._devices() if row.get("closed"))

    def _devices(self) -> Iterator[tuple[str, Json]]:
        for view in self._views.values():
            for row in (view.get("status") or {}).get("devices") or ():
                yield f"{view['spec']['pool']}/{row['name']}", row

    def leaks(self) -> list[str]:
        """The claims and locks that remain without pods."""
        found = [f"pod {pod.name} is there" for pod in self._pods.values()]
        for claim in self._claims.values():
            metadata, status = claim["metadata"], claim.get("status") or {}
            left = {
                "allocation": status.get("allocation"),
                "reservation": status.get("reservedFor"),
                "record": RECORD in (metadata.get("annotations") or {}),
                "finalizer": self._leaks_finalizer(metadata),
                "owner": metadata.get("ownerReferences"),
            }
            if names := [name for name, there in left.items() if there]:
                found.append(f"claim {metadata['namespace']}/{metadata['name']} has {', '.join(names)}")
        for name, row in self._devices():
            if row.get("lock") or row.get("holderCount"):
                found.append(f"device {name} is locked")
        return sorted(found)

    def _leaks_finalizer(self, metadata: Json) -> bool:
        """Whether a claim without pods has a finalizer that somebody should have removed.

        kube-scheduler and kube-controller-manager write finalizer and allocation in two requests. If the
        second one fails, Kubernetes removes the finalizer only when the claim is used again, or deleted. The
        operator must not wait for that.
        """
        if FINALIZER not in (metadata.get("finalizers") or ()):
            return False
        return self.keyed or "deletionTimestamp" in metadata


def _share(claim: Json, result: Json) -> _Share:
    device = (result["driver"], result["pool"], result["device"])
    used = (result.get("consumedCapacity") or {}).get("slots")
    return _Share(device, subnet_of(claim, result), int(used) if used else None)
