"""The view of a pod.

The operator keeps every pod of the cluster, and reads a pod again for each of its events. So the parts that
replicas have in common are read `once`, and their views share the result.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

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
from sharing_affinity.api.kubernetes_version import V1_38, KubernetesVersion
from sharing_affinity.api.meta import ObjectMeta, read_labels, read_meta
from sharing_affinity.api.node_features import read_needed
from sharing_affinity.api.nodes import PodToleration, read_tolerations
from sharing_affinity.api.plans import StoredPlan, read_plan
from sharing_affinity.api.reader import Fields, Reader, once, parse_time, shared
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED, PREEMPTION
from sharing_affinity.api.refusals import Refusal, read_refusal
from sharing_affinity.api.replicas import NO_REPLICA, Replica, read_replica
from sharing_affinity.api.resources import Amounts, PodResources, read_resources
from sharing_affinity.api.selectors import NodeSelector, read_node_selector
from sharing_affinity.api.storage import NO_STORAGE, PodStorage, read_pod_storage

_REPLICATING: Final = {("apps/v1", "ReplicaSet"), ("apps/v1", "StatefulSet"), ("v1", "ReplicationController")}
_MAY_MOVE: Final = {
    names.DO_NOT_MOVE_ANNOTATION: "false",
    "karpenter.sh/do-not-disrupt": "false",
    "cluster-autoscaler.kubernetes.io/safe-to-evict": "true",
}
"""The annotations by which a pod opts out of being moved, each with the one value that does not."""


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
    counts: tuple[PodResources, PodResources] | None = None
    """Only if they differ: the resources as counted before Kubernetes 1.38, and since (`counted_by`)."""
    controller: str = ""
    """Kind and name of the controller, of any kind."""
    ends: bool = False
    """Whether the pod ends by itself, as that of a Job does."""
    grace: int = 30
    plan: StoredPlan | None = None
    told: bool = False
    """Whether the operator has told the pod why it waits."""
    ready: bool = True
    """A pod without any condition, as people write it, counts as ready."""
    evicted: bool = False
    """Whether the Eviction API has accepted a request for the pod."""
    owner_uid: str = ""
    """The UID of `owner`."""
    stays: bool = False
    """Whether the pod has opted out of being moved."""
    replica: Replica = NO_REPLICA
    """Only for a pod with claims and a controller."""
    starting_since: float | None = None
    """When a pod that is still Pending got its node."""

    @property
    def key(self) -> tuple[str, str]:
        return self.meta.key

    @property
    def finished(self) -> bool:
        return self.phase in ("Succeeded", "Failed")


def parse_pod(raw: object) -> Pod:
    """A v1 Pod. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "Pod")
    spec, status, metadata = root.obj("spec"), root.obj("status"), root.obj("metadata")
    unsupported: list[str] = []
    scheduled, refusal, plan, told, ready, evicted = _conditions(status)
    labels, node = read_labels(metadata), sys.intern(spec.text("nodeName"))
    resources, counts, host_ports, features = _read_containers(root)
    node_selector, tolerations = _read_node_rules(spec)
    affinity = _read_affinity(spec, labels)
    controller, owner_uid = _controller(metadata)
    annotations = metadata.obj("annotations").data if owner_uid else {}
    return Pod(
        meta=read_meta(root),
        labels=labels,
        node_name=node,
        nominated_node=status.text("nominatedNodeName"),
        scheduler=sys.intern(spec.text("schedulerName") or names.DEFAULT_SCHEDULER),
        priority=spec.integer("priority"),
        phase=sys.intern(status.text("phase")),
        gates=spec.many("schedulingGates", lambda r: r.text("name")),
        claims=_pod_claims(spec, status, unsupported),
        node_selector=node_selector,
        node_affinity=affinity.nodes,
        tolerations=tolerations,
        requests=resources.requests,
        host_ports=host_ports,
        pod_affinity=affinity.attracting,
        pod_anti_affinity=affinity.repelling,
        spread=affinity.spread,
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
        preferences=affinity.preferences,
        storage=read_pod_storage(spec),
        features=features,
        scored_requests=resources.scored_bound if node else resources.scored_pending,
        owner=controller if owner_uid else "",
        started=shared(status.text("startTime")),
        counts=counts,
        controller=controller,
        ends=spec.text("restartPolicy") in ("Never", "OnFailure") or spec.has("activeDeadlineSeconds"),
        grace=spec.integer("terminationGracePeriodSeconds", 30),
        plan=plan,
        told=told,
        ready=ready,
        evicted=evicted,
        owner_uid=owner_uid,
        stays=bool(annotations) and forbids_moves(annotations),
        replica=read_replica(root) if controller and spec.has("resourceClaims") else NO_REPLICA,
        starting_since=_bound_at(status) if node and status.data.get("phase") == "Pending" else None,
    )


def forbids_moves(annotations: Mapping[str, object]) -> bool:
    return any(annotations.get(key, may) != may for key, may in _MAY_MOVE.items())


def counted_by(pod: Pod, version: KubernetesVersion) -> Pod:
    """The pod with the requests that the kube-scheduler of this version counts."""
    if pod.counts is None:
        return pod
    resources = pod.counts[version >= V1_38]
    scored = resources.scored_bound if pod.node_name else resources.scored_pending
    return replace(pod, requests=resources.requests, scored_requests=scored)


_SHARED: Final = (
    "labels", "requests", "scored_requests", "features", "tolerations", "node_selector", "node_affinity",
    "pod_affinity", "pod_anti_affinity", "spread", "preferences", "owner", "started", "controller",
    "owner_uid", "replica",
)  # fmt: skip


def with_parts_of(before: Pod, pod: Pod) -> Pod:
    """Let a pod keep the unchanged parts of its previous view.

    Its replicas share these, also when the cache of `once` has long dropped them.
    """
    kept = {}
    for name in _SHARED:
        old, new = getattr(before, name), getattr(pod, name)
        if old is not new and old == new:
            kept[name] = old
    return replace(pod, **kept) if kept else pod


def _containers(
    pod: Reader,
) -> tuple[PodResources, tuple[PodResources, PodResources] | None, tuple[HostPort, ...], frozenset[str]]:
    spec, status = pod.obj("spec"), pod.obj("status")
    resources = newer = read_resources(spec, status)
    if spec.has("overhead") or spec.has("resources"):
        newer = read_resources(spec, status, V1_38)
    return resources, None if newer == resources else (resources, newer), _host_ports(spec), read_needed(spec)


_CONTAINER: Final[Fields] = {
    **dict.fromkeys(
        ("name", "resources", "ports", "restartPolicy", "restartPolicyRules", "hostCgroupNamespace")
    ),
    "securityContext": dict.fromkeys(("cgroupOptions", "seccompProfile")),
    "volumeMounts": {"bindMountOptions": None},
}
_SIZE: Final[Fields] = dict.fromkeys(("name", "resources", "allocatedResources"))
_read_containers: Final = once(
    _containers,
    only={
        "spec": {
            **dict.fromkeys(("containers", "initContainers", "ephemeralContainers"), _CONTAINER),
            **dict.fromkeys(("resources", "overhead", "hostNetwork", "hostUsers", "podNetwork")),
            "securityContext": {"seccompProfile": None},
        },
        "status": {
            **dict.fromkeys(("containerStatuses", "initContainerStatuses"), _SIZE),
            **dict.fromkeys(("resources", "allocatedResources", "extraNodeAllocatableResources")),
            "conditions": dict.fromkeys(("type", "reason")),
        },
    },
)


def _node_rules(spec: Reader) -> tuple[Mapping[str, str], tuple[PodToleration, ...]]:
    return spec.text_map("nodeSelector"), read_tolerations(spec)


_read_node_rules: Final = once(_node_rules, only=dict.fromkeys(("nodeSelector", "tolerations")))


class _Affinity(NamedTuple):
    nodes: NodeSelector | None
    attracting: tuple[PodAffinityTerm, ...]
    repelling: tuple[PodAffinityTerm, ...]
    spread: tuple[Spread, ...]
    preferences: Preferences


def _read_affinity(spec: Reader, labels: Mapping[str, str]) -> _Affinity:
    part = {key: spec.data[key] for key in ("affinity", "topologySpreadConstraints") if key in spec.data}
    # Labels matter only for matchLabelKeys and mismatchLabelKeys. Each pod of a StatefulSet has its own.
    if part and "matchLabelKeys" in repr(part):
        part["labels"] = labels
    return _affinity(Reader(part, "spec", spec.document))


@once
def _affinity(part: Reader) -> _Affinity:
    affinity, labels = part.obj("affinity"), part.text_map("labels")
    required = affinity.obj("nodeAffinity").maybe("requiredDuringSchedulingIgnoredDuringExecution")
    return _Affinity(
        read_node_selector(required) if required is not None else None,
        read_required_terms(affinity.obj("podAffinity"), labels),
        read_required_terms(affinity.obj("podAntiAffinity"), labels),
        read_spread(part, labels, "DoNotSchedule"),
        read_preferences(part, labels),
    )


def _conditions(status: Reader) -> tuple[bool, Refusal | None, StoredPlan | None, bool, bool, bool]:
    scheduled, refusal, plan, told, evicted = False, None, None, False, False
    ready = not status.data.get("conditions")
    for condition in status.each("conditions"):
        kind = condition.data.get("type")
        if kind == "PodScheduled":
            scheduled = condition.text("status") == "True"
            message = "" if scheduled else condition.text("message")
            refusal = read_refusal(message) if message else None
        elif kind == PREEMPTION:
            plan = read_plan(condition)
        elif kind == CLAIMS_ALLOCATED:
            told = True
        elif kind == "Ready":
            ready = condition.data.get("status") == "True"
        elif kind == "DisruptionTarget":
            evicted = condition.data.get("reason") == "EvictionByEvictionAPI"
    return scheduled, refusal, plan, told, ready, evicted


def _bound_at(status: Reader) -> float | None:
    for condition in status.each("conditions"):
        if condition.data.get("type") == "PodScheduled" and condition.data.get("status") == "True":
            return parse_time(str(condition.data.get("lastTransitionTime") or status.text("startTime")))
    return parse_time(status.text("startTime"))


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
        name, direct = shared(entry.text("name", None)), entry.text("resourceClaimName")
        template = shared(entry.text("resourceClaimTemplateName"))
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


def _controller(metadata: Reader) -> tuple[str, str]:
    """Kind and name of the controller, and its UID if kube-scheduler spreads its pods. Files may lack it."""
    for owner in metadata.each("ownerReferences"):
        if owner.flag("controller"):
            name = shared(f"{owner.text('kind')}/{owner.text('name')}")
            if (owner.text("apiVersion"), owner.text("kind")) not in _REPLICATING:
                return name, ""
            return name, shared(owner.text("uid") or f"{metadata.text('namespace')}/{name}")
    return "", ""
