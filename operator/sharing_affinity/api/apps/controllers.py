"""The view of the objects that make pods: Deployments, ReplicaSets, StatefulSets and the like."""

import hashlib
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final, NamedTuple, override

from sharing_affinity.api.apps.added_labels import (
    COMPLETION_INDEX,
    DAEMON_GENERATION,
    GENERATION_LABEL,
    AddedLabels,
    read_added_labels,
)
from sharing_affinity.api.apps.added_labels import REVISION_HASH as REVISION_HASH
from sharing_affinity.api.apps.added_labels import TEMPLATE_HASH as TEMPLATE_HASH
from sharing_affinity.api.apps.jobs import Retries, read_retries, replaces_pods, runs_at_once
from sharing_affinity.api.apps.shares import parse_share
from sharing_affinity.api.apps.stateful_sets import StatefulUpdate, read_stateful_update
from sharing_affinity.api.core.addresses import annotation_with_address
from sharing_affinity.api.core.pods import Pod, changed_pod, forbids_moves, kind_of, parse_pod
from sharing_affinity.api.core.probes import longest_start
from sharing_affinity.api.core.replicas import annotated_number, read_replica
from sharing_affinity.api.kubernetes_version import KubernetesVersion
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.meta import ObjectMeta, read_meta
from sharing_affinity.api.parsing.reader import Reader

VERSIONS: Final = {
    **dict.fromkeys(("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet"), "apps/v1"),
    "ReplicationController": "v1",
    "Job": "batch/v1",
}
_PROGRESS_DEADLINE: Final = 600
"""The default of progressDeadlineSeconds."""
LONGEST_START: Final = 4 * 3600
"""The most seconds that a move waits for a new pod. Workloads turn their deadlines off by huge numbers."""


class Ref(NamedTuple):
    kind: str
    namespace: str
    name: str

    @override
    def __str__(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name}"


@dataclass(frozen=True, slots=True)
class Controller:
    meta: ObjectMeta
    kind: str
    parent: Ref | None
    """The workload of which a ReplicaSet or ReplicationController is one revision."""
    owner: Ref | None
    """Its own controller."""
    replicas: int
    """The pods that it wants. For a Job or DaemonSet, only whether it still makes pods."""
    template: Pod
    added: AddedLabels
    digest: str
    """Equal for a Deployment and its current ReplicaSet."""
    revision: tuple[str, str] | None
    """A label that only pods of the present template have. To tell old pods, use `revision_among`."""
    observed: bool
    """Whether kube-controller-manager has seen this spec."""
    min_ready: int
    min_available: int | None
    """A Deployment that rolls removes old pods as long as more than this many are available."""
    rolls: bool = False
    """Whether it replaces old pods by itself, a few at a time."""
    partition: int = 0
    """A StatefulSet leaves the pods below this ordinal as they are."""
    paused: bool = False
    changed: bool = False
    """Whether its spec has changed since it was created."""
    parallel: bool = False
    """Whether a StatefulSet makes pods without waiting for lower ordinals."""
    stateful: StatefulUpdate | None = None
    retries: Retries | None = None
    """Of a Job. Ask it before the eviction of a pod is suggested."""
    runs_at_once: bool = False
    """Whether a Job runs all its pods at the same time."""
    updated: int = 0
    """The nodes on which a DaemonSet counts a pod of the present template."""
    max_surge: int = 0
    """The pods that a Deployment may have beyond its replicas while it rolls."""
    start_limit: int = _PROGRESS_DEADLINE
    """The seconds in which a new pod has to be available, by the progress deadline and the probes."""
    is_past_deadline: bool = False
    """Whether a Deployment reports that its rollout has made no progress for too long."""
    has_min_ready: bool = False
    """Whether it sets minReadySeconds. That stays true in a simulation, where no pod waits for them."""
    fixed_address: str = ""
    """An annotation of the template that may give each pod the same address."""

    @property
    def moves_at_once(self) -> int:
        """The pods of a Deployment that may be moving at the same time, each beside its replacement.

        The Deployment's status does not count them. Within maxUnavailable, it still says Available.
        """
        return min(self.max_surge, max(1, self.replicas - (self.min_available or 0)))

    def has_made(self, pod: Pod) -> bool:
        """Check whether one of its pods is of the present template."""
        return self.revision in pod.labels.items() if self.revision else not self.changed

    def next_pod(self, replaced: Pod | None = None, later: int = 0) -> Pod:
        """Return the pod that it would create now, before admission: its first one, or a replacement.

        With ``later``, it is the pod that a rollout replaces so many steps after ``replaced``.
        """
        revision, index = self.digest[:10], 0
        if replaced is not None:
            index = annotated_number(replaced.labels.get(COMPLETION_INDEX))
            if self.has_made(replaced):
                revision = replaced.labels.get(REVISION_HASH, revision)
        if self.stateful is not None:
            first = self.stateful.ordinals.start
            index = annotated_number(replaced.meta.name.rpartition("-")[2]) if replaced else first
            if later:
                index = first + (index - first - later) % max(self.replicas, 1)
            revision = self.revision[1] if self.revision else revision
        return changed_pod(
            self.template, labels={**self.template.labels, **self.added.of_pod(revision, index)}
        )

    def replaced_resources(self, pod: Pod) -> set[str]:
        """Name the extended resources of the template that one of its pods lacks."""
        return {name for name in self.template.requests if "/" in name and name not in pod.requests}

    def injected_claims(self, pod: Pod) -> set[str]:
        """Name the claims that a webhook has put into one of its pods, as that of HAMi-DRA does.

        An older pod may have a name from its own template, so it must also lack a resource of this one.
        """
        entries = {entry.name for entry in self.template.claims}
        named = {entry.claim for entry in pod.claims if not entry.generated and entry.name not in entries}
        named.difference_update(entry.claim for entry in self.template.claims)
        return named if named and (self.has_made(pod) or self.replaced_resources(pod)) else set()

    def max_unavailable(self, version: KubernetesVersion) -> int | None:
        """Return a StatefulSet's limit, or None if the field has no effect and pods go one at a time."""
        return self.stateful.max_unavailable(version) if self.stateful else None

    def revision_among(self, pods: Iterable[Pod]) -> tuple[str, str] | None:
        """Return a label that exactly those of its pods have that are of the present template.

        After a rollback, a DaemonSet keeps the pods of an earlier generation, because their hash is equal.
        It does not publish that hash. A pod of the present generation shows it, or else the status does.
        """
        if self.kind != "DaemonSet" or self.revision is None:
            return self.revision
        by_hash: dict[str, list[Pod]] = {}
        for pod in sorted(pods, key=lambda pod: pod.meta.created):
            if value := pod.labels.get(REVISION_HASH):
                if self.revision in pod.labels.items():
                    return REVISION_HASH, value
                by_hash.setdefault(value, []).append(pod)
        signs = {value: self._signs(of) for value, of in by_hash.items() if self.observed and self.updated}
        best = max(signs, key=signs.__getitem__, default="")
        return (REVISION_HASH, best) if best and any(signs[best]) else self.revision

    def _signs(self, pods: list[Pod]) -> tuple[bool, bool]:
        """Whether the pods of one hash are as many as the updated ones, and have the template's images."""
        pod, template = pods[0], self.template
        if not claim_sources(template) <= claim_sources(pod):
            return False, False
        images = {one.image for one in pod.replica.containers}
        return len(pods) == self.updated, all(one.image in images for one in template.replica.containers)


def claim_sources(pod: Pod) -> set[tuple[str, str]]:
    """The entries of ``resourceClaims``, each with the template or claim that it names."""
    return {(entry.name, entry.template or entry.claim) for entry in pod.claims}


def controller_of(pod: Pod) -> Ref | None:
    kind, _, name = pod.controller.partition("/")
    return Ref(kind, pod.meta.namespace, name) if kind else None


def is_released(pod: Pod) -> bool:
    """Check whether a pod was taken from its ReplicaSet for a move. That stays true while it terminates."""
    return pod.controller.startswith("Deployment/")


def top_of(pod: Pod) -> Ref | None:
    """Name the topmost controller that is known. It can be above the StatefulSet of `workload_of`."""
    kind, _, name = pod.top.partition("/")
    return Ref(kind, pod.meta.namespace, name) if kind else workload_of(pod)


def workload_of(pod: Pod) -> Ref | None:
    """Name what people have deployed. A Deployment names its ReplicaSets, so no object has to be read."""
    if pod.top and not pod.owner.startswith("StatefulSet/"):
        return top_of(pod)
    ref, suffix = controller_of(pod), f"-{pod.labels.get(TEMPLATE_HASH)}"
    if ref is not None and ref.kind == "ReplicaSet" and ref.name.endswith(suffix):
        return Ref("Deployment", ref.namespace, ref.name.removesuffix(suffix))
    return ref


def parse_controller(raw: Mapping[str, Any]) -> Controller:
    """An object of a kind in `VERSIONS`, or the next Job of a CronJob. Raises `BadObject`."""
    if raw["kind"] == "CronJob":
        job = Reader.document_of(raw, "CronJob").obj("spec").obj("jobTemplate").obj("spec")
        raw = {"kind": "Job", "metadata": raw.get("metadata"), "spec": job.data}
    root = Reader.document_of(raw, kind := raw["kind"])
    meta, metadata, spec = read_meta(root), root.obj("metadata"), root.obj("spec")
    owners = (one for one in metadata.each("ownerReferences") if one.flag("controller"))
    owner = next((Ref(kind_of(one), meta.namespace, one.text("name")) for one in owners), None)
    retries = read_retries(root) if kind == "Job" else None
    replicas = int(replaces_pods(root)) if retries else spec.integer("replicas", 1)
    strategy, generation = spec.obj("strategy"), metadata.integer("generation")
    rolls = kind == "Deployment" and strategy.text("type") != "Recreate" and not spec.flag("paused")
    update = spec.obj("updateStrategy")
    stateful = read_stateful_update(spec) if kind == "StatefulSet" else None
    surge, unavailable = rolling_bounds(strategy, replicas) if rolls else (0, 0)
    return Controller(
        meta=meta,
        kind=kind,
        parent=owner if kind in ("ReplicaSet", "ReplicationController") else None,
        owner=owner,
        replicas=0 if meta.deleting else replicas,
        template=_pod(spec.obj("template"), meta),
        added=read_added_labels(kind, root),
        digest=_digest(spec.obj("template")),
        revision=_revision(kind, root),
        observed=root.obj("status").integer("observedGeneration", generation) >= generation,
        min_ready=spec.integer("minReadySeconds"),
        min_available=replicas - unavailable if rolls else None,
        rolls=rolls
        or (kind in ("StatefulSet", "DaemonSet") and update.text("type") in ("", "RollingUpdate")),
        partition=stateful.ordinals.start + stateful.partition if stateful else 0,
        paused=spec.flag("paused"),
        changed=generation > 1,
        parallel=stateful is not None and stateful.parallel,
        stateful=stateful,
        retries=retries,
        runs_at_once=kind == "Job" and runs_at_once(root),
        updated=root.obj("status").integer("updatedNumberScheduled"),
        max_surge=surge,
        start_limit=_start_limit(spec),
        is_past_deadline=any(
            one.text("reason") == "ProgressDeadlineExceeded" for one in root.obj("status").each("conditions")
        ),
        has_min_ready=spec.integer("minReadySeconds") > 0,
        fixed_address=annotation_with_address(spec.obj("template").obj("metadata").obj("annotations").data),
    )


def _start_limit(spec: Reader) -> int:
    by_probes = longest_start(spec.obj("template").obj("spec")) + spec.integer("minReadySeconds")
    return min(max(spec.integer("progressDeadlineSeconds", _PROGRESS_DEADLINE), by_probes), LONGEST_START)


def template_content(template: Reader) -> tuple[object, ...]:
    """Return the parts in which the pod templates of a Deployment and its current ReplicaSet are equal."""
    metadata = template.obj("metadata")
    labels = {key: value for key, value in metadata.text_map("labels").items() if key != TEMPLATE_HASH}
    return labels, metadata.obj("annotations").data, template.obj("spec").data


def _digest(template: Reader) -> str:
    return hashlib.sha256(json.dumps(template_content(template), sort_keys=True).encode()).hexdigest()


def rolling_bounds(strategy: Reader, replicas: int) -> tuple[int, int]:
    """Read maxSurge and maxUnavailable of a Deployment."""
    update = strategy.obj("rollingUpdate")
    surge = read_share(update, "maxSurge", "25%", replicas, round_up=True)
    return surge, read_share(update, "maxUnavailable", "25%", replicas, round_up=False) or int(not surge)


def read_share(update: Reader, key: str, default: int | str, total: int, *, round_up: bool) -> int:
    """Read a number of pods, or a percentage of ``total``."""
    return parse_share(update, key, default).of(total, round_up=round_up)


def _pod(template: Reader, meta: ObjectMeta) -> Pod:
    labels = template.obj("metadata").text_map("labels")
    metadata = {"namespace": meta.namespace, "name": meta.name, "labels": labels}
    raw = {"metadata": metadata, "spec": template.obj("spec").data}
    stays = forbids_moves(template.obj("metadata").obj("annotations").data)
    try:
        return changed_pod(parse_pod(raw), stays=stays, replica=read_replica(Reader.document_of(raw, "Pod")))
    except BadObject as error:
        raise template.fail(error.path, error.problem) from None


def _revision(kind: str, root: Reader) -> tuple[str, str] | None:
    metadata = root.obj("metadata")
    if kind == "StatefulSet":
        label, value = REVISION_HASH, root.obj("status").text("updateRevision")
    elif kind == "DaemonSet":
        label, value = GENERATION_LABEL, metadata.obj("annotations").text(DAEMON_GENERATION)
    elif kind == "Job":
        label, value = "batch.kubernetes.io/controller-uid", metadata.text("uid")
    else:
        label = TEMPLATE_HASH
        value = root.obj("spec").obj("template").obj("metadata").obj("labels").text(label)
    return (label, value) if value else None
