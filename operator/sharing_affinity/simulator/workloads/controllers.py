"""The rules of each controller of Kubernetes: how many pods it wants, and what they look like.

Follows https://github.com/kubernetes/kubernetes/tree/v1.37.2/pkg/controller
"""

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from itertools import islice
from typing import Final

from sharing_affinity.api import Pod, parse_volume_claim
from sharing_affinity.api.apps.added_labels import COMPLETION_INDEX, DAEMON_GENERATION
from sharing_affinity.api.apps.controllers import (
    TEMPLATE_HASH,
    parse_controller,
    read_share,
    rolling_bounds,
    template_content,
)
from sharing_affinity.api.apps.jobs import has_ended
from sharing_affinity.api.apps.stateful_sets import (
    MAX_UNAVAILABLE_SINCE,
    RECREATE_SINCE,
    as_stored,
    read_stateful_update,
)
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.nodes import fit
from sharing_affinity.simulator.files import limits, naming
from sharing_affinity.simulator.files.documents import Document
from sharing_affinity.simulator.workloads.workload import Owner, PodChanges, Workload, controller_of, valid

_DELETION_COST: Final = "controller.kubernetes.io/pod-deletion-cost"
_JOB_CONTROLLER: Final = "kubernetes.io/job-controller"
_DAEMON_TOLERATIONS: Final = (
    ("not-ready", "NoExecute"),
    ("unreachable", "NoExecute"),
    ("disk-pressure", "NoSchedule"),
    ("memory-pressure", "NoSchedule"),
    ("pid-pressure", "NoSchedule"),
    ("unschedulable", "NoSchedule"),
)
_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"


def _active(workload: Workload, objects: Iterable[JSON]) -> list[Pod]:
    """The pods that count as replicas, those without a node, then the newest."""
    pods = [pod for pod in workload.surroundings.pods(objects) if not pod.finished and not pod.meta.deleting]
    return sorted(pods, key=lambda pod: (not pod.node_name, pod.meta.created, pod.meta.name), reverse=True)


def _costs(objects: Iterable[JSON]) -> dict[tuple[str, str], int]:
    """Read the deletion costs of those pods that have a valid one."""
    costs = {}
    for metadata in (raw["metadata"] for raw in objects):
        annotations = metadata.get("annotations")
        text = str(annotations.get(_DELETION_COST)) if isinstance(annotations, dict) else ""
        if re.fullmatch("-?[0-9]{1,10}", text):
            costs[metadata["namespace"], metadata["name"]] = int(text)
    return costs


def _replicas(workload: Workload, owner: Owner, labels: dict[str, str], pods: list[Pod]) -> PodChanges:
    """Bring the pods of one ReplicaSet to the wanted number."""
    wanted, stored = workload.replicas, workload.stored
    count = max(wanted - len(pods), 0)
    names = (workload.generated_name(f"{owner.name}-", index) for index in range(count))
    # During a rollout, a dump has more pods than replicas.
    scaled = (stored.get("spec") or {}).get("replicas") != wanted if stored else workload.is_applied
    excess = max(len(pods) - wanted, 0) if scaled or workload.is_rescaled else 0
    made = (workload.pod(name, labels, owner=owner) for name in names)
    return PodChanges(workload.document, wanted, count, made, current=pods, excess=excess)


def _replica_set(workload: Workload) -> PodChanges:
    objects = workload.owned() + workload.adopted()
    return replace(
        _replicas(workload, workload.as_owner, {}, _active(workload, objects)), costs=_costs(objects)
    )


def _deployment(workload: Workload) -> PodChanges:
    sets = {
        Owner("ReplicaSet", raw["metadata"]["name"], raw["metadata"]["uid"]): raw
        for raw in workload.owned("ReplicaSet")
    }
    objects = [raw for owner in sets for raw in workload.owned(owner=owner)]
    objects += workload.owned() + workload.adopted(TEMPLATE_HASH)
    pods, paused = _active(workload, objects), workload.spec.flag("paused")
    same = next((owner for owner, raw in sets.items() if _has_template(raw, workload)), None)
    # A manifest with the stored template continues a rollout that is under way.
    earlier = {f"ReplicaSet/{owner.name}" for owner in sets if workload.is_applied and same and owner != same}
    old = []
    if not paused:
        old = [
            pod
            for pod in pods
            if (workload.is_outdated(pod) or pod.controller in earlier)
            and not (same and pod.owner == f"ReplicaSet/{same.name}")
        ]
    outdated = {pod.key for pod in old}
    current = [pod for pod in pods if pod.key not in outdated]
    if same is None and current:
        newest = max(current, key=lambda pod: pod.meta.created).meta.name
        same = next(controller_of(raw) for raw in objects if raw["metadata"]["name"] == newest)
    owner = same or _new_set(workload)
    labels = workload.added.of_pod(owner.name.rpartition("-")[2])
    plan = replace(_replicas(workload, owner, labels, current), costs=_costs(objects))
    if not paused and (owner not in sets or _has_template(sets[owner], workload)):
        # Pods of a ReplicaSet that the input lacks may be of any revision.
        plan.controllers = [_current_set(workload, owner, labels if owner in sets or not same else {})]
    if paused and not sets and not pods:
        workload.note("spec.paused", "a new Deployment makes no pods while it is paused")
        return replace(plan, count=0, new=())
    strategy = workload.spec.obj("strategy")
    if strategy.text("type") == "Recreate":
        return replace(plan, surplus=old, replaces=bool(old))
    plan.surge, plan.unavailable = rolling_bounds(strategy, plan.wanted)
    if old:
        plan.old, plan.replaces = old, True
        plan.revisions, plan.barred_nodes = _revisions(sets, old), _barred_nodes(workload, old)
    return plan


def _new_set(workload: Workload) -> Owner:
    name = f"{workload.name}-{workload.revision}"
    return Owner("ReplicaSet", name, naming.uid(f"{workload.uid}/{name}"))


def _revisions(sets: dict[Owner, JSON], pods: list[Pod]) -> dict[str, str]:
    """A ReplicaSet that the input lacks is as old as its oldest pod."""
    newest_first = sorted(pods, key=lambda pod: pod.meta.created, reverse=True)
    created = {pod.controller: pod.meta.created for pod in newest_first}
    for owner, raw in sets.items():
        created[f"ReplicaSet/{owner.name}"] = str(raw["metadata"].get("creationTimestamp") or "")
    return created


def _barred_nodes(workload: Workload, pods: list[Pod]) -> frozenset[str]:
    names = {pod.node_name for pod in pods}
    nodes = (node for node in workload.surroundings.nodes if node.name in names)
    return frozenset(node.name for node in nodes if fit.static_reason(workload.admitted, node))


def _current_set(workload: Workload, owner: Owner, labels: dict[str, str]) -> JSON:
    parent = {**workload.as_owner._asdict(), "controller": True}
    metadata = {"namespace": workload.namespace, "name": owner.name, "uid": owner.uid}
    of_pods = {**workload.template.obj("metadata").data, "labels": workload.labels | labels}
    return {
        "kind": "ReplicaSet",
        "metadata": {**metadata, "ownerReferences": [parent]},
        "spec": {"replicas": workload.replicas, "template": {**workload.template.data, "metadata": of_pods}},
    }


def _has_template(replica_set: JSON, workload: Workload) -> bool:
    template = Reader.document_of(replica_set, "ReplicaSet").obj("spec").obj("template")
    return template_content(template) == template_content(workload.template)


def _stateful_set(workload: Workload) -> PodChanges:
    wanted = workload.replicas
    if (spec := _stored_spec(workload)) is None:
        return PodChanges(workload.document, wanted, 0, ())
    update = read_stateful_update(Reader({**spec, "replicas": wanted}, "spec", workload.spec.document))
    ordinals, rolling = update.ordinals, update.updated
    pods: dict[int, Pod] = {}
    for pod in workload.surroundings.pods(workload.owned() + workload.adopted()):
        name, _, ordinal = pod.meta.name.rpartition("-")
        if name == workload.name and re.fullmatch("[0-9]{1,10}", ordinal) and not pod.finished:
            pods[int(ordinal)] = pod
    replaced = [n for n in sorted(pods, reverse=True) if n in rolling and workload.is_outdated(pods[n])]
    free = (n for n in ordinals if n not in pods and not workload.is_taken(f"{workload.name}-{n}"))
    missing = list(islice(free, limits.PODS + 1))
    claims = [_volume_claim(template) for template in workload.spec.each("volumeClaimTemplates")]
    is_new = workload.is_revised or not pods
    stored = "" if is_new else workload.root.obj("status").text("updateRevision")
    revision = stored or f"{workload.name}-{workload.revision}"
    made = (
        one
        for turn, n in enumerate(missing + replaced)
        for one in _member(workload, revision, claims, n, turn)
    )
    status = {"status": {"updateRevision": revision}} if is_new else {}
    scaled, outdated = workload.is_applied or workload.is_rescaled, set(replaced)
    plan = PodChanges(
        workload.document,
        wanted,
        len(missing) + len(replaced),
        made,
        surplus=[pod for ordinal, pod in pods.items() if ordinal not in ordinals and scaled],
        old=[pods[ordinal] for ordinal in replaced],
        unavailable=update.max_unavailable(workload.surroundings.version) or 1,
        controllers=[{**workload.document.raw, "spec": spec, **status}],
        current=[pod for ordinal, pod in pods.items() if ordinal in ordinals and ordinal not in outdated],
        replaces=bool(replaced),
        in_place=True,
        stateful=update,
    )
    if update.strategy == "Recreate":
        return replace(plan, surplus=plan.surplus + plan.old, old=[])
    return plan


def _stored_spec(workload: Workload) -> JSON | None:
    """The spec of a StatefulSet as the API server stores it, or None if that refuses the strategy.

    The object that it has stored before shows its feature gates. Without one, the gates have their defaults.
    """
    if not workload.is_applied:
        return dict(workload.spec.data)
    version, given = workload.surroundings.version, read_stateful_update(workload.spec)
    before = workload.stored_view.stateful if workload.stored_view else None
    if (
        given.strategy == "Recreate"
        and version < RECREATE_SINCE
        and not (before and before.strategy == "Recreate")
    ):
        problem = (
            f"by default, Kubernetes before {RECREATE_SINCE} refuses Recreate, so no pod is made or replaced"
        )
        workload.note("spec.updateStrategy.type", problem)
        return None
    has_gate = before.max_unavailable(version) is not None if before else version >= MAX_UNAVAILABLE_SINCE
    if given.unavailable is not None and not has_gate:
        workload.note(
            "spec.updateStrategy.rollingUpdate.maxUnavailable",
            "has no effect, so pods are replaced one at a time; the field needs the feature gate "
            f"MaxUnavailableStatefulSet, which is on by default from Kubernetes {MAX_UNAVAILABLE_SINCE}",
        )
    return as_stored(workload.spec, has_gate=has_gate)


def _volume_claim(template: Reader) -> JSON:
    metadata = {**template.obj("metadata").data, "name": template.obj("metadata").text("name", None)}
    claim = {"kind": "PersistentVolumeClaim", "metadata": metadata, "spec": template.obj("spec").data}
    try:
        parse_volume_claim(claim)
    except BadObject as error:
        raise template.fail(error.path, error.problem) from None
    return claim


def _member(
    workload: Workload, revision: str, claims: list[JSON], ordinal: int, turn: int
) -> Iterator[Document]:
    """The volume claims of an ordinal, and its pod."""
    name = f"{workload.name}-{ordinal}"
    volumes = {}
    for index, claim in enumerate(claims):
        volume = claim["metadata"]["name"]
        metadata = {**claim["metadata"], "name": f"{volume}-{name}", "namespace": workload.namespace}
        yield workload.part(f"spec.volumeClaimTemplates[{index}]", {**claim, "metadata": metadata})
        volumes[volume] = {"name": volume, "persistentVolumeClaim": {"claimName": metadata["name"]}}
    others = [one for one in workload.pod_spec.get("volumes") or () if str(one.get("name")) not in volumes]
    labels = workload.added.of_pod(revision, ordinal)
    yield workload.pod(name, labels, {"volumes": [*volumes.values(), *others]}, turn=turn)


def _daemon_set(workload: Workload) -> PodChanges:
    added = [*_DAEMON_TOLERATIONS]
    if workload.pod_spec.get("hostNetwork"):
        added.append(("network-unavailable", "NoSchedule"))
    tolerations = [
        *(workload.pod_spec.get("tolerations") or ()),
        *(
            {"key": f"node.kubernetes.io/{key}", "operator": "Exists", "effect": effect}
            for key, effect in added
        ),
    ]
    sample = workload.view({**workload.pod_spec, "tolerations": tolerations})
    active = _active(workload, workload.owned() + workload.adopted())
    pods = {_node_of_daemon(pod): pod for pod in active}
    wanted, surplus = [], []
    for node in workload.surroundings.nodes:
        selected = sample.node_name in ("", node.name) and fit.selects(sample, node)
        if selected and not fit.is_repelled(sample, node):
            wanted.append(node.name)
        elif node.name in pods and (not selected or fit.is_repelled(sample, node, ("NoExecute",))):
            surplus.append(pods[node.name])
    strategy = workload.spec.obj("updateStrategy")
    rolling = wanted if strategy.text("type") != "OnDelete" else ()
    replaced = [node for node in rolling if node in pods and workload.is_outdated(pods[node])]
    nodes = [node for node in wanted if node not in pods] + replaced
    # A rollout that surges has a second pod on some nodes. The simulation makes it again.
    outdated = {node: pods[node] for node in replaced}
    surplus += [pod for pod in active if outdated.get(_node_of_daemon(pod), pod) is not pod]
    labels, raw = _daemon_revision(workload, active)

    def pod_on(node: str) -> Document:
        affinity = workload.pod_spec.get("affinity") or {}
        terms = [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}]
        pinned = {**(affinity.get("nodeAffinity") or {}), _REQUIRED: {"nodeSelectorTerms": terms}}
        spec = {"tolerations": tolerations, "affinity": {**affinity, "nodeAffinity": pinned}}
        name = workload.generated_name(f"{workload.name}-", node)
        return workload.pod(name, labels, spec)

    update = strategy.obj("rollingUpdate")
    surge = read_share(update, "maxSurge", 0, len(wanted), round_up=True)
    return PodChanges(
        workload.document,
        len(wanted),
        len(nodes),
        map(pod_on, nodes),
        surplus if workload.is_applied else [],
        old=list(outdated.values()),
        surge=surge,
        unavailable=0
        if surge
        else max(read_share(update, "maxUnavailable", 1, len(wanted), round_up=True), 1),
        controllers=[raw],
        current=[pods[node] for node in sorted(set(wanted).difference(replaced)) if node in pods],
        replaces=bool(replaced),
        in_place=True,
    )


def _daemon_revision(workload: Workload, pods: list[Pod]) -> tuple[dict[str, str], JSON]:
    """The labels of a DaemonSet's new pods, and the DaemonSet with their generation."""
    raw, labels = workload.document.raw, workload.added.of_pod(workload.revision)
    if workload.is_revised:
        annotations = {
            **workload.root.obj("metadata").obj("annotations").data,
            DAEMON_GENERATION: workload.revision,
        }
        raw = {**raw, "metadata": {**raw["metadata"], "annotations": annotations}, "status": {}}
    for view in valid(parse_controller, [raw]):
        labels.update(filter(None, (view.revision, view.revision_among(pods))))
    return labels, raw


def _node_of_daemon(pod: Pod) -> str:
    return pod.node_name or (pod.node_affinity and pod.node_affinity.single_node()) or ""


def _job(workload: Workload) -> PodChanges:
    spec, status = workload.spec, workload.root.obj("status")
    objects = workload.owned() + workload.adopted()
    pods = _active(workload, objects)
    done = [pod for pod in workload.surroundings.pods(objects) if pod.phase == "Succeeded"]
    succeeded, wanted = max(status.integer("succeeded"), len(done)), workload.count("parallelism")
    if spec.has("completions"):
        wanted = min(wanted, max(workload.count("completions") - succeeded, 0))
    elif succeeded:
        wanted = min(wanted, len(pods))
    ended = has_ended(workload.root)
    if spec.text("managedBy") not in ("", _JOB_CONTROLLER):
        workload.surroundings.inventory.notes.add(
            workload.document, "spec.managedBy", "its pods are left out"
        )
        wanted = len(pods)
    if not ended and spec.flag("suspend"):
        workload.note("spec.suspend", "a suspended Job makes no pods; to place them, set the field to false")
    if ended or spec.flag("suspend"):
        wanted = 0
    labels = workload.added.of_pod(workload.revision)
    count = max(wanted - len(pods), 0)
    made = (workload.pod(workload.generated_name(f"{workload.name}-", n), labels) for n in range(count))
    if workload.added.indexed:
        if not spec.has("completions"):
            raise spec.fail("completions", "is missing; an Indexed Job needs it")
        made = (
            workload.pod(
                workload.generated_name(f"{workload.name[: 56 - len(str(index))]}-{index}-", index),
                workload.added.of_pod(workload.revision, index),
                turn=turn,
            )
            for turn, index in enumerate(islice(_open_indexes(workload, pods + done), count))
        )
    surplus = pods[: max(len(pods) - wanted, 0)] if workload.is_applied else []
    return PodChanges(workload.document, wanted, count, made, surplus)


def _open_indexes(workload: Workload, pods: list[Pod]) -> Iterator[int]:
    """The indexes of a Job that have neither a pod nor a result."""
    status = workload.root.obj("status")
    texts = [status.text("completedIndexes"), status.text("failedIndexes")]
    texts += [pod.labels.get(COMPLETION_INDEX, "") for pod in pods]
    spans = re.findall("([0-9]{1,10})(?:-([0-9]{1,10}))?", ",".join(texts))
    start, end = 0, workload.count("completions")
    for first, last in sorted((int(first), int(last or first)) for first, last in spans):
        yield from range(start, min(first, end))
        start = max(start, last + 1)
    yield from range(start, end)


CONTROLLERS: Final[dict[str, Callable[[Workload], PodChanges]]] = {
    "Deployment": _deployment,
    "ReplicaSet": _replica_set,
    "StatefulSet": _stateful_set,
    "DaemonSet": _daemon_set,
    "Job": _job,
}
