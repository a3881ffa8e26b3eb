"""The view of a pod.

The operator keeps every pod of the cluster, and reads a pod again for each of its events. So the parts that
replicas have in common are read `once`, and their views share the result.

The operator's watch decodes only the fields in `pod_fields`.

A bound pod whose extended resource was not converted has kube-scheduler's claim among its claims. So it is a
holder like any other.
"""

import sys
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from functools import lru_cache
from operator import attrgetter, is_
from typing import Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.core.affinity import (
    NO_PREFERENCES,
    PodAffinityTerm,
    Preferences,
    Spread,
    read_preferences,
    read_required_terms,
    read_spread,
)
from sharing_affinity.api.core.local_data import SAFE_TO_EVICT
from sharing_affinity.api.core.node_features import read_needed, with_volumes
from sharing_affinity.api.core.nodes import PodToleration, read_tolerations
from sharing_affinity.api.core.refusals import Refusal, read_refusal
from sharing_affinity.api.core.replicas import (
    NO_REPLICA,
    STATUS_LISTS,
    Replica,
    read_replica,
    read_replica_spec,
)
from sharing_affinity.api.core.resources import RESIZE_PENDING, Amounts, PodResources, read_resources
from sharing_affinity.api.core.storage import NO_STORAGE, SOURCES, PodStorage, read_pod_storage
from sharing_affinity.api.kubernetes_version import V1_38, KubernetesVersion
from sharing_affinity.api.parsing.frozen import constructor, copier
from sharing_affinity.api.parsing.meta import ObjectMeta, read_labels, read_meta
from sharing_affinity.api.parsing.reader import Fields, Reader, once, parse_time, shared
from sharing_affinity.api.parsing.selectors import NodeSelector, read_node_selector
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED, PREEMPTION
from sharing_affinity.api.stored import moves, scale_down
from sharing_affinity.api.stored.marks import GAVE_WAY
from sharing_affinity.api.stored.plans import StoredPlan, read_plan

_REPLICATING: Final = {("apps/v1", "ReplicaSet"), ("apps/v1", "StatefulSet"), ("v1", "ReplicationController")}
_BUILT_IN: Final = ("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "ReplicationController", "Job")
MAY_MOVE: Final = {
    names.DO_NOT_MOVE_ANNOTATION: "false",
    scale_down.DO_NOT_DISRUPT: "false",
    SAFE_TO_EVICT: "true",
}
"""The annotations by which a pod opts out of being moved, each with the one value that does not."""
_EXTENDED: Final = "extendedResourceClaimStatus"
"""A field of the status, and the name of its `PodClaim`. No name in a spec has capital letters."""


@dataclass(frozen=True, slots=True)
class PodClaim:
    """An entry of spec.resourceClaims. ``claim`` is empty until the claim is generated.

    ``not_needed``: the controller noted that this entry needs no claim.

    A bound pod also has an entry for the claim that kube-scheduler has made for its extended resources.
    """

    name: str
    claim: str
    generated: bool
    not_needed: bool = False
    template: str = ""

    @property
    def by_scheduler(self) -> bool:
        return self.name == _EXTENDED


@dataclass(frozen=True, slots=True)
class HostPort:
    ip: str
    protocol: str
    port: int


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
    """The features that the node has to declare. For a bound pod without claims, not those of its volumes."""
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
    """Since when a bound pod has been Pending without progress. None while an init container is at work."""
    finished_at: float | None = None
    """When a pod finished, if its conditions show that."""
    running_since: float | None = None
    """When a pod with claims started, if it ends by itself."""
    top: str = ""
    """Kind and name of the topmost controller, if the engine knows more than `controller` says."""
    move: moves.OpenMove | None = None
    """The move for which the pod was released from its ReplicaSet."""
    crash_loops: bool = False
    """Whether a container of a pod with claims is in CrashLoopBackOff."""
    keeps_node: scale_down.Annotations = scale_down.NONE
    """What a bound pod with claims tells autoscalers."""

    @property
    def key(self) -> tuple[str, str]:
        return self.meta.key

    @property
    def finished(self) -> bool:
        return self.phase in ("Succeeded", "Failed")

    @property
    def ends_by_itself(self) -> bool:
        """Whether waiting for its end makes sense. In a file, the pod of a Job may lack the restartPolicy."""
        return self.ends or self.controller.startswith("Job/")


_new_pod: Final = constructor(Pod)
_new_claim: Final = constructor(PodClaim)
changed_pod: Final = copier(Pod, _new_pod)
"""`dataclasses.replace` for a pod, for code that runs for each pod or workload of a cluster."""


def parse_pod(raw: object) -> Pod:
    """A v1 Pod. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "Pod")
    spec, status, metadata = root.obj("spec"), root.obj("status"), root.obj("metadata")
    unsupported: list[str] = []
    scheduled, refusal, plan, told, ready, evicted, resizes = _conditions(status)
    labels, node = read_labels(metadata), sys.intern(spec.text("nodeName"))
    common = _read_common(_common_part(metadata, spec, status, resizes))
    resources, affinity = common.resources, _read_affinity(spec, labels)
    annotations = metadata.obj("annotations").data
    volumes, storage = _volumes(spec)
    claims = _pod_claims(spec, status, unsupported)
    # Before the bind, kube-scheduler may still replace its claim, and nobody else may allocate it.
    if _EXTENDED in status.data and node and (held := status.obj(_EXTENDED).text("resourceClaimName")):
        claims += (PodClaim(_EXTENDED, held, True),)
    is_replica = common.owner_uid or moves.LABEL in labels
    return _new_pod(
        meta=read_meta(root),
        labels=labels,
        node_name=node,
        nominated_node=status.text("nominatedNodeName"),
        scheduler=common.scheduler,
        priority=common.priority,
        phase=(phase := sys.intern(status.text("phase"))),
        gates=common.gates,
        claims=claims,
        node_selector=common.node_selector,
        node_affinity=affinity.nodes,
        tolerations=common.tolerations,
        requests=resources.requests,
        host_ports=common.host_ports,
        pod_affinity=affinity.attracting,
        pod_anti_affinity=affinity.repelling,
        spread=affinity.spread,
        volumes=volumes,
        preempts=common.preempts,
        group=common.group,
        scheduled=scheduled,
        refusal=refusal,
        unsupported=tuple(unsupported),
        preferences=affinity.preferences,
        storage=storage,
        features=with_volumes(common.features, spec) if claims or not node else common.features,
        scored_requests=resources.scored_bound if node else resources.scored_pending,
        owner=common.controller if common.owner_uid else "",
        started=shared(status.text("startTime")),
        counts=common.counts,
        controller=common.controller,
        ends=common.ends,
        grace=common.grace,
        plan=plan,
        told=told,
        ready=ready,
        evicted=evicted,
        owner_uid=common.owner_uid,
        stays=bool(annotations and is_replica) and forbids_moves(scale_down.of_owner(annotations)),
        replica=read_replica(root, common.replica) if common.replica else NO_REPLICA,
        starting_since=_starting_since(status) if node and phase == "Pending" else None,
        finished_at=_finished_at(status) if phase in ("Succeeded", "Failed") else None,
        running_since=parse_time(status.text("startTime")) if claims and common.ends else None,
        top=common.top,
        move=moves.read(metadata) if moves.LABEL in labels else None,
        crash_loops=bool(claims) and not ready and _crash_loops(status),
        keeps_node=scale_down.read(annotations) if node and claims and annotations else scale_down.NONE,
    )


class _Common(NamedTuple):
    """The part of a view that the replicas of a workload have in common."""

    resources: PodResources
    counts: tuple[PodResources, PodResources] | None
    host_ports: tuple[HostPort, ...]
    features: frozenset[str]
    node_selector: Mapping[str, str]
    tolerations: tuple[PodToleration, ...]
    controller: str
    owner_uid: str
    top: str
    scheduler: str
    priority: int
    gates: tuple[str, ...]
    preempts: bool
    group: str
    ends: bool
    grace: int
    replica: Replica | None
    """Only for a pod with claims and a controller."""


_OWN_SPEC: Final = ("nodeName", "hostname", "volumes", "affinity", "topologySpreadConstraints")
_OWN_STATUS: Final = ("phase", "nominatedNodeName", "startTime", "resourceClaimStatuses")
"""Fields in which replicas may differ. `_common` does not get them."""


def _common_part(metadata: Reader, spec: Reader, status: Reader, resizes: list[object]) -> Reader:
    """Reduce a pod to what `_common` reads. From the operator's watch, replicas are then equal."""
    wanted, reported = dict(spec.data), {**status.data, "conditions": resizes}
    for field in _OWN_SPEC:
        wanted.pop(field, None)
    for field in _OWN_STATUS:
        reported.pop(field, None)
    if _EXTENDED in reported:
        reported[_EXTENDED] = {}
    if isinstance(statuses := reported.get("initContainerStatuses"), list):  # replicas differ in their times
        reported["initContainerStatuses"] = [
            {**one, "state": None} if isinstance(one, dict) else one for one in statuses
        ]
    owned = {
        "namespace": metadata.data.get("namespace"),
        "ownerReferences": metadata.data.get("ownerReferences"),
    }
    return Reader({"metadata": owned, "spec": wanted, "status": reported}, "", spec.document)


def _common(part: Reader) -> _Common:
    spec = part.obj("spec")
    resources, counts, host_ports, features = _read_containers(part)
    node_selector, tolerations = _read_node_rules(spec)
    controller, owner_uid, top = _controller(part.obj("metadata"))
    has_claims = spec.has("resourceClaims") or _EXTENDED in part.data["status"]
    return _Common(
        resources=resources,
        counts=counts,
        host_ports=host_ports,
        features=features,
        node_selector=node_selector,
        tolerations=tolerations,
        controller=controller,
        owner_uid=owner_uid,
        top=top,
        scheduler=sys.intern(spec.text("schedulerName") or names.DEFAULT_SCHEDULER),
        priority=spec.integer("priority"),
        gates=spec.many("schedulingGates", lambda r: r.text("name")),
        preempts=spec.text("preemptionPolicy") != "Never",
        group=_pod_group(spec),
        ends=spec.text("restartPolicy") in ("Never", "OnFailure") or spec.has("activeDeadlineSeconds"),
        grace=spec.integer("terminationGracePeriodSeconds", 30),
        replica=read_replica_spec(spec) if controller and has_claims else None,
    )


_read_common: Final = once(_common)


def _volumes(spec: Reader) -> tuple[tuple[str, ...], PodStorage]:
    """Read the names of the PersistentVolumeClaims, and the other volumes that matter."""
    claims, others = [], False
    for volume in spec.each("volumes"):
        if volume.has("persistentVolumeClaim"):
            claims.append(volume.obj("persistentVolumeClaim").text("claimName"))
        others = others or not SOURCES.isdisjoint(volume.data)
    return tuple(claims), read_pod_storage(spec) if others else NO_STORAGE


def forbids_moves(annotations: Mapping[str, object]) -> bool:
    return any(annotations.get(key, may) != may for key, may in MAY_MOVE.items())


def by_importance(pods: Iterable[Pod]) -> list[Pod]:
    """Sort pods as the scheduling queue does: the highest priority first, and then the oldest."""
    return sorted(pods, key=lambda pod: (-pod.priority, pod.meta.created, pod.key))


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
    "owner_uid",
)  # fmt: skip
_shared_parts: Final = attrgetter(*_SHARED, "replica.containers")


def with_parts_of(before: Pod, pod: Pod) -> Pod:
    """Let a pod keep the unchanged parts of its previous view.

    Its replicas share these, also when the cache of `once` has long dropped them.
    """
    if all(map(is_, _shared_parts(before), _shared_parts(pod), strict=True)):
        return pod
    kept = {}
    for name in (*_SHARED, "replica"):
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
    counts = None if newer == resources else (resources, newer)
    if len(resources.requests) <= _FEW_RESOURCES:
        requests, pending, bound = resources
        resources = _resources(tuple(requests.items()), pending, bound)
    return resources, counts, _host_ports(spec), read_needed(spec) or _NO_FEATURES


_NO_FEATURES: Final[frozenset[str]] = frozenset()
_FEW_RESOURCES: Final = 16
"""Bounds the size of an entry in the cache of `_resources`."""


@lru_cache(maxsize=1024)
def _resources(
    requests: tuple[tuple[str, int], ...], pending: tuple[int, int], bound: tuple[int, int]
) -> PodResources:
    """Return one object for equal resources. So `with_parts_of` need not copy a pod that has started."""
    return PodResources(dict(requests), pending, pending if bound == pending else bound)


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
            "securityContext": _CONTAINER["securityContext"],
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


_NO_AFFINITY: Final = _Affinity(None, (), (), (), NO_PREFERENCES)


def _read_affinity(spec: Reader, labels: Mapping[str, str]) -> _Affinity:
    if not spec.has("affinity") and not spec.has("topologySpreadConstraints"):
        return _NO_AFFINITY
    part = {key: spec.data[key] for key in ("affinity", "topologySpreadConstraints") if key in spec.data}
    # Labels matter only for matchLabelKeys and mismatchLabelKeys. Each pod of a StatefulSet has its own.
    found = _without_labels(Reader(part, "spec", spec.document))
    return found or _with_labels(Reader({**part, "labels": labels}, "spec", spec.document))


@once
def _without_labels(part: Reader) -> _Affinity | None:
    """Read the rules, unless they depend on the labels of the pod."""
    return None if "matchLabelKeys" in repr(part.data) else _affinity(part)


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


_with_labels: Final = once(_affinity)


def _usual_conditions(conditions: object) -> tuple[bool, bool] | None:
    """Whether a pod is scheduled and ready, if it has only the true conditions of a running pod."""
    if type(conditions) is not list or not conditions:
        return None
    kinds = []
    for one in conditions:
        if type(one) is not dict or one.get("status") != "True" or "reason" in one:
            return None
        if (kind := one.get("type")) not in _USUAL:
            return None
        kinds.append(kind)
    return "PodScheduled" in kinds, "Ready" in kinds


_USUAL: Final = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")


def _conditions(
    status: Reader,
) -> tuple[bool, Refusal | None, StoredPlan | None, bool, bool, bool, list[object]]:
    if (usual := _usual_conditions(status.data.get("conditions"))) is not None:
        return usual[0], None, None, False, usual[1], False, []
    scheduled, refusal, plan, told, evicted = False, None, None, False, False
    ready = not status.data.get("conditions")
    resizes: list[object] = []
    for condition in status.each("conditions"):
        kind, reason = condition.text("type"), condition.text("reason")
        if kind == "PodScheduled":
            scheduled = condition.text("status") == "True"
            message = "" if scheduled else condition.text("message")
            refusal = read_refusal(message, reason) if message and message != GAVE_WAY else None
        elif kind == PREEMPTION:
            plan = read_plan(condition)
        elif kind == CLAIMS_ALLOCATED:
            told = True
        elif kind == "Ready":
            ready = condition.data.get("status") == "True"
        elif kind == "DisruptionTarget":
            evicted = reason == "EvictionByEvictionAPI"
        elif kind == RESIZE_PENDING:
            resizes.append({"type": kind, "reason": reason})
    return scheduled, refusal, plan, told, ready, evicted, resizes


def _crash_loops(status: Reader) -> bool:
    waiting = (one.obj("state").obj("waiting") for field in STATUS_LISTS for one in status.each(field))
    return any(one.text("reason") == "CrashLoopBackOff" for one in waiting)


def _starting_since(status: Reader) -> float | None:
    """Find the bind, or the later success of an init container.

    The kubelet prepares all devices before it runs an init container. A sidecar keeps running, so it is at
    work only until it is ready or the pod is initialized.
    """
    if not status.has("initContainerStatuses"):
        return _bound_at(status)
    conditions = (one.data for one in status.each("conditions"))
    initialized = any(one.get("type") == "Initialized" and one.get("status") == "True" for one in conditions)
    times = [_bound_at(status)]
    for container in status.each("initContainerStatuses"):
        state, is_ready = container.obj("state"), container.data.get("ready") is True
        if state.has("running") and not (is_ready or initialized):
            return None
        if state.obj("terminated").data.get("exitCode") == 0:
            times.append(parse_time(str(state.obj("terminated").data.get("finishedAt"))))
    return max((time for time in times if time is not None), default=None)


def _bound_at(status: Reader) -> float | None:
    for condition in status.each("conditions"):
        if condition.data.get("type") == "PodScheduled" and condition.data.get("status") == "True":
            return parse_time(str(condition.data.get("lastTransitionTime") or status.text("startTime")))
    return parse_time(status.text("startTime"))


def _finished_at(status: Reader) -> float | None:
    """Find the last change of a condition. The kubelet sets some to False when it reports the end."""
    conditions = [condition.data for condition in status.each("conditions")]
    if all(condition.get("status") != "False" for condition in conditions):
        return None
    return parse_time(max(str(condition.get("lastTransitionTime") or "") for condition in conditions))


def _pod_group(spec: Reader) -> str:
    for field, inner in (("schedulingGroup", "podGroupName"), ("workloadRef", "podGroup")):
        if spec.has(field):
            return spec.obj(field).text(inner) or field
    return ""


def _pod_claims(spec: Reader, status: Reader, unsupported: list[str]) -> tuple[PodClaim, ...]:
    if not spec.has("resourceClaims") and not status.has("resourceClaimStatuses"):
        return ()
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
        claims.append(_new_claim(name, direct or resolved, not direct, not direct and not_needed, template))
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


def kind_of(owner: Reader) -> str:
    """Read the kind of an ownerReference. A custom kind with the name of a built-in one gets its group."""
    kind, group = owner.text("kind"), owner.text("apiVersion").rpartition("/")[0]
    return f"{kind}.{group}" if kind in _BUILT_IN and "." in group else kind


def _controller(metadata: Reader) -> tuple[str, str, str]:
    """Kind and name of the controller, its UID if kube-scheduler spreads its pods, and `Pod.top`.

    Files may lack the UID.
    """
    for owner in metadata.each("ownerReferences"):
        if owner.flag("controller"):
            name = shared(f"{owner.text('kind')}/{owner.text('name')}")
            if (owner.text("apiVersion"), owner.text("kind")) not in _REPLICATING:
                exact = shared(f"{kind_of(owner)}/{owner.text('name')}")
                return name, "", "" if exact == name else exact
            return name, shared(owner.text("uid") or f"{metadata.text('namespace')}/{name}"), ""
    return "", "", ""
