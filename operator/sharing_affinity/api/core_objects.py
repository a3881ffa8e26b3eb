"""Views of pods and nodes.

Resource amounts are those of kube-scheduler: cpu in thousandths, everything else in whole units, both rounded
up.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Final
from zlib import crc32

from sharing_affinity.api import names
from sharing_affinity.api.affinity import (
    NO_PREFERENCES,
    PodAffinityTerm,
    Preferences,
    Spread,
    read_preferences,
    read_required_terms,
    read_spread,
)
from sharing_affinity.api.meta import ObjectMeta, read_meta
from sharing_affinity.api.reader import Reader
from sharing_affinity.api.selectors import (
    NodeSelector,
    read_node_selector,
)
from sharing_affinity.api.storage import NO_STORAGE, PodStorage, read_pod_storage

Amounts = Mapping[str, int]
"""Resource name to amount: cpu in thousandths, others in units."""

FOR_CLAIMS: Final = ("cannot allocate all claims", "resourceclaim")
"""Words of kube-scheduler if claims are among the reasons why it could not place a pod."""


@dataclass(frozen=True, slots=True)
class NodeTaint:
    key: str
    value: str
    effect: str


@dataclass(frozen=True, slots=True)
class PodToleration:
    key: str
    operator: str
    value: str
    effect: str

    def tolerates(self, taint: NodeTaint) -> bool:
        """As core/v1 ``ToleratesTaint``: Exists, Equal, and the numeric Lt and Gt."""
        if self.effect and self.effect != taint.effect:
            return False
        if self.key and self.key != taint.key:
            return False
        match self.operator:
            case "" | "Equal":
                return self.value == taint.value and bool(self.key)
            case "Exists":
                return True
        return False


@dataclass(frozen=True, slots=True)
class Node:
    """A node; ``allocatable`` includes ``pods``."""

    meta: ObjectMeta
    labels: Mapping[str, str]
    taints: tuple[NodeTaint, ...]
    unschedulable: bool
    allocatable: Amounts
    features: frozenset[str] = frozenset()
    """The features that the kubelet declares."""

    @property
    def name(self) -> str:
        return self.meta.name


@dataclass(frozen=True, slots=True)
class PodClaim:
    """An entry of spec.resourceClaims. ``claim`` is empty until the claim is generated.

    ``not_needed``: the controller noted that this entry needs no claim.
    """

    name: str
    claim: str
    generated: bool
    not_needed: bool = False
    template: str = ""


@dataclass(frozen=True, slots=True)
class HostPort:
    ip: str
    protocol: str
    port: int

    def conflicts(self, other: HostPort) -> bool:
        wild = "0.0.0.0"
        same_ip = self.ip == other.ip or wild in (self.ip, other.ip)
        return self.port == other.port and self.protocol == other.protocol and same_ip


@dataclass(frozen=True, slots=True)
class Refusal:
    """Why kube-scheduler could not place a pod: a checksum of its message, and whether this names claims."""

    message: int
    for_claims: bool


@dataclass(frozen=True, slots=True)
class Pod:
    """A pod, with the fields that matter for placement."""

    meta: ObjectMeta
    labels: Mapping[str, str]
    node_name: str
    nominated_node: str
    scheduler: str
    priority: int
    phase: str
    gates: tuple[str, ...]
    claims: tuple[PodClaim, ...]
    node_selector: Mapping[str, str]
    node_affinity: NodeSelector | None
    tolerations: tuple[PodToleration, ...]
    requests: Amounts
    host_ports: tuple[HostPort, ...]
    pod_affinity: tuple[PodAffinityTerm, ...]
    pod_anti_affinity: tuple[PodAffinityTerm, ...]
    spread: tuple[Spread, ...]
    volumes: tuple[str, ...]
    preempts: bool
    group: str
    scheduled: bool
    """Whether a scheduler has bound the pod. False if the pod was created with a node name."""
    refusal: Refusal | None
    unsupported: tuple[str, ...] = ()
    preferences: Preferences = NO_PREFERENCES
    storage: PodStorage = NO_STORAGE
    features: frozenset[str] = frozenset()
    """The features that the node has to declare."""
    scored_requests: tuple[int, int] = (100, 200 << 20)
    """CPU and memory for scores, where a container without a request counts as 100m and 200 MiB."""
    owner: str = ""
    """Kind and name of the ReplicaSet, StatefulSet or ReplicationController that controls the pod."""
    started: str = ""
    """The startTime as text, which can be sorted."""

    @property
    def key(self) -> tuple[str, str]:
        return (self.meta.namespace, self.meta.name)

    @property
    def finished(self) -> bool:
        return self.phase in ("Succeeded", "Failed")


def parse_node(raw: object) -> Node:
    """A v1 Node. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "Node")
    spec, status = root.obj("spec"), root.obj("status")
    amounts = status.obj("allocatable" if status.has("allocatable") else "capacity")
    return Node(
        meta=read_meta(root),
        labels=root.obj("metadata").text_map("labels"),
        taints=spec.many("taints", lambda r: NodeTaint(r.text("key"), r.text("value"), r.text("effect"))),
        unschedulable=spec.flag("unschedulable"),
        allocatable=_amounts(amounts),
    )


def _amounts(reader: Reader) -> dict[str, int]:
    found = {}
    for name, value in reader.data.items():
        amount = reader.as_quantity(str(name), value)
        found[sys.intern(str(name))] = amount.milli if name == "cpu" else amount.value
    return found


def parse_pod(raw: object) -> Pod:
    """A v1 Pod. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "Pod")
    spec, status, metadata = root.obj("spec"), root.obj("status"), root.obj("metadata")
    affinity = spec.obj("affinity")
    required = affinity.obj("nodeAffinity").maybe("requiredDuringSchedulingIgnoredDuringExecution")
    unsupported: list[str] = []
    scheduled, refusal = _scheduling(status)
    labels, scored = metadata.text_map("labels"), pod_requests(spec, _UNSTATED)
    return Pod(
        meta=read_meta(root),
        labels=labels,
        node_name=sys.intern(spec.text("nodeName")),
        nominated_node=status.text("nominatedNodeName"),
        scheduler=sys.intern(spec.text("schedulerName") or names.DEFAULT_SCHEDULER),
        priority=spec.integer("priority"),
        phase=sys.intern(status.text("phase")),
        gates=spec.many("schedulingGates", lambda r: r.text("name")),
        claims=_pod_claims(spec, status, unsupported),
        node_selector=spec.text_map("nodeSelector"),
        node_affinity=read_node_selector(required) if required is not None else None,
        tolerations=spec.many(
            "tolerations",
            lambda r: PodToleration(r.text("key"), r.text("operator"), r.text("value"), r.text("effect")),
        ),
        requests=pod_requests(spec),
        host_ports=_host_ports(spec),
        pod_affinity=read_required_terms(affinity.obj("podAffinity"), labels),
        pod_anti_affinity=read_required_terms(affinity.obj("podAntiAffinity"), labels),
        spread=read_spread(spec, labels, "DoNotSchedule"),
        volumes=tuple(
            r.obj("persistentVolumeClaim").text("claimName")
            for r in spec.each("volumes")
            if r.has("persistentVolumeClaim")
        ),
        preempts=spec.text("preemptionPolicy") != "Never",
        group=_pod_group(spec),
        scheduled=scheduled,
        refusal=refusal,
        unsupported=tuple(unsupported),
        preferences=read_preferences(spec, labels),
        storage=read_pod_storage(spec),
        scored_requests=(scored.get("cpu", 0), scored.get("memory", 0)),
        owner=_owner(metadata),
        started=status.text("startTime"),
    )


def _scheduling(status: Reader) -> tuple[bool, Refusal | None]:
    for condition in status.each("conditions"):
        if condition.text("type") == "PodScheduled":
            if condition.text("status") == "True":
                return True, None
            message = condition.text("message")
            for_claims = any(words in message for words in FOR_CLAIMS)
            return False, Refusal(crc32(message.encode()), for_claims) if message else None
    return False, None


def _pod_group(spec: Reader) -> str:
    for field, inner in (("schedulingGroup", "podGroupName"), ("workloadRef", "podGroup")):
        if spec.has(field):
            return spec.obj(field).text(inner) or field
    return ""


def _pod_claims(spec: Reader, status: Reader, unsupported: list[str]) -> tuple[PodClaim, ...]:
    generated: dict[str, tuple[str, bool]] = {}
    for entry in status.each("resourceClaimStatuses"):
        generated[entry.text("name")] = (entry.text("resourceClaimName"), not entry.has("resourceClaimName"))
    claims = []
    for entry in spec.each("resourceClaims"):
        unsupported.extend(entry.unknown("name", "resourceClaimName", "resourceClaimTemplateName"))
        name, direct = entry.text("name", None), entry.text("resourceClaimName")
        template = entry.text("resourceClaimTemplateName")
        resolved, not_needed = generated.get(name, ("", False))
        if not direct and not template:
            unsupported.append(entry.path)
        claims.append(PodClaim(name, direct or resolved, not direct, not direct and not_needed, template))
    return tuple(claims)


def _host_ports(spec: Reader) -> tuple[HostPort, ...]:
    ports = []
    for container in (*spec.each("containers"), *_sidecars(spec)):
        for entry in container.each("ports"):
            port = entry.integer("hostPort")
            if port > 0:
                ip, protocol = entry.text("hostIP") or "0.0.0.0", entry.text("protocol") or "TCP"
                ports.append(HostPort(ip, protocol, port))
    return tuple(ports)


def _sidecars(spec: Reader) -> list[Reader]:
    return [r for r in spec.each("initContainers") if r.text("restartPolicy") == "Always"]


def _owner(metadata: Reader) -> str:
    for owner in metadata.each("ownerReferences"):
        if owner.flag("controller") and (owner.text("apiVersion"), owner.text("kind")) in _REPLICATING:
            return sys.intern(f"{owner.text('kind')}/{owner.text('name')}")
    return ""


_REPLICATING: Final = {("apps/v1", "ReplicaSet"), ("apps/v1", "StatefulSet"), ("v1", "ReplicationController")}
_UNSTATED: Final = {"cpu": 100, "memory": 200 << 20}
_POD_LEVEL: Final = ("cpu", "memory")


def pod_requests(spec: Reader, unstated: Amounts = MappingProxyType({})) -> dict[str, int]:
    """The resources of a pod as kube-scheduler counts them: containers and sidecars, or the largest init
    step, plus overhead.

    An init container runs beside the sidecars that started before it. Pod-level requests replace the sums.
    """
    total: dict[str, int] = {}
    for container in spec.each("containers"):
        _add(total, {**unstated, **_container(container)})
    sidecars: dict[str, int] = {}
    peak: dict[str, int] = {}
    for container in spec.each("initContainers"):
        amounts = {**unstated, **_container(container)}
        if container.text("restartPolicy") == "Always":
            _add(total, amounts)
            _add(sidecars, amounts)
            step = dict(sidecars)
        else:
            step = dict(sidecars)
            _add(step, amounts)
        for name, amount in step.items():
            peak[name] = max(peak.get(name, 0), amount)
    for name, amount in peak.items():
        total[name] = max(total.get(name, 0), amount)
    pod_level = spec.obj("resources")
    limits = _amounts(pod_level.obj("limits"))
    for name, amount in {**limits, **_amounts(pod_level.obj("requests"))}.items():
        if name in _POD_LEVEL or name.startswith("hugepages-"):
            total[name] = amount
    _add(total, _amounts(spec.obj("overhead")))
    return {name: amount for name, amount in total.items() if amount}


def _container(reader: Reader) -> dict[str, int]:
    resources = reader.obj("resources")
    # Admission sets missing requests to the limits. Files for simulate have not been through admission.
    return {**_amounts(resources.obj("limits")), **_amounts(resources.obj("requests"))}


def _add(total: dict[str, int], amounts: Amounts) -> None:
    for name, amount in amounts.items():
        total[name] = total.get(name, 0) + amount
