"""The objects of a large cluster, as its API server stores them.

Of 20 workloads, 15 are Deployments, 2 are StatefulSets and 3 are Jobs. They have 1 to 100 pods, 20 on
average. Every third has preferred anti-affinity. All pods run. Those of the first workloads have a claim
each, which the operator has allocated.
"""

import itertools
import uuid
from collections.abc import Iterator
from random import Random
from typing import Any, NamedTuple

from harness.builders import objects
from harness.control_plane.operator import FINALIZER

from bench.engine import DEVICES, VALUES, claim, cluster, node_name
from sharing_affinity.api import Record, RecordedResult, names
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.stored import record

Json = dict[str, Any]
KINDS = ("ReplicaSet",) * 15 + ("StatefulSet",) * 2 + ("Job",) * 3
SIZES = (1, 2, 2, 3, 3, 5, 10, 24, 50, 100)
NAMESPACES = 200
CONDITIONS = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")
TOLERATIONS = [
    {
        "key": f"node.kubernetes.io/{key}",
        "operator": "Exists",
        "effect": "NoExecute",
        "tolerationSeconds": 300,
    }
    for key in ("not-ready", "unreachable")
]
ACCESS = [
    {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}},
    {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
    {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": {"fieldPath": "metadata.namespace"}}]}},
]


class Workload(NamedTuple):
    number: int
    kind: str
    name: str
    uid: str


def population(nodes: int, pods: int, claims: int) -> Iterator[Json]:
    chance = Random(5981)
    yield from cluster(nodes)
    for number in range(NAMESPACES):
        yield {"apiVersion": "v1", "kind": "Namespace", "metadata": objects.meta(f"team-{number}")}
    for number, (workload, index) in enumerate(itertools.islice(_replicas(chance), pods)):
        pod = _pod(workload, index, node_name(number % nodes), chance)
        if number < claims:
            yield _give_claim(pod, workload.number % DEVICES, chance)
        yield pod


def _uid(chance: Random) -> str:
    return str(uuid.UUID(int=chance.getrandbits(128), version=4))


def _replicas(chance: Random) -> Iterator[tuple[Workload, int]]:
    for number in itertools.count():
        workload = Workload(number, chance.choice(KINDS), f"application-{number}", _uid(chance))
        yield from ((workload, index) for index in range(chance.choice(SIZES)))


def _metadata(workload: Workload, index: int, chance: Random) -> Json:
    number, kind, app, uid = workload
    owner = {"apiVersion": "apps/v1", "kind": kind, "name": app, "uid": uid, "controller": True}
    labels = {"app.kubernetes.io/name": app, "app.kubernetes.io/managed-by": "Helm", "version": f"1.{number}"}
    name = f"{app}-{index}"
    if kind == "ReplicaSet":
        owner["name"], name = f"{app}-{uid[-10:]}", f"{app}-{uid[-10:]}-{index:05}"
        labels["pod-template-hash"] = uid[-10:]
    elif kind == "StatefulSet":
        labels["controller-revision-hash"] = f"{app}-{uid[-10:]}"
        labels |= {"statefulset.kubernetes.io/pod-name": name, "apps.kubernetes.io/pod-index": str(index)}
    else:
        owner["apiVersion"] = "batch/v1"
        for prefix in ("", "batch.kubernetes.io/"):
            labels |= {f"{prefix}job-name": app, f"{prefix}controller-uid": uid}
        labels["batch.kubernetes.io/job-completion-index"] = str(index)
    created = format_time(1_770_000_000 + 600 * number + index)
    namespace = f"team-{number % NAMESPACES}"
    return objects.meta(name, namespace, _uid(chance), created, labels=labels, ownerReferences=[owner])


def _pod(workload: Workload, index: int, node: str, chance: Random) -> Json:
    metadata = _metadata(workload, index, chance)
    created, access = metadata["creationTimestamp"], f"kube-api-access-{chance.getrandbits(20):05x}"
    requests = {"cpu": f"{10 + workload.number % 50 * 10}m", "memory": f"{64 + workload.number % 31 * 32}Mi"}
    container = {
        "name": workload.name,
        "image": f"registry.example.com/{workload.name}:1.{workload.number}",
        "resources": {"requests": requests, "limits": {"memory": requests["memory"]}},
        "volumeMounts": [{"name": access, "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}],
    }
    spec: Json = {
        "nodeName": node,
        "containers": [{**container, "ports": [{"name": "http", "containerPort": 8080}]}],
        "tolerations": TOLERATIONS,
        "volumes": [{"name": access, "projected": {"sources": ACCESS}}],
    }
    if workload.number % 3 == 0:
        selector = {"matchLabels": {"app.kubernetes.io/name": workload.name}}
        term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": selector}
        terms = [{"weight": 100, "podAffinityTerm": term}]
        spec["affinity"] = {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}
    state = {"running": {"startedAt": created}}
    status = {
        "phase": "Running",
        "startTime": created,
        "conditions": [
            {"type": kind, "status": "True", "lastTransitionTime": created} for kind in CONDITIONS
        ],
        "containerStatuses": [{**container, "allocatedResources": requests, "ready": True, "state": state}],
    }
    return _managed({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status})


def _give_claim(pod: Json, device: int, chance: Random) -> Json:
    """Add a claim from a template to a pod, and return the claim."""
    meta, node, share = pod["metadata"], pod["spec"]["nodeName"], _uid(chance)
    name, user = f"{meta['name']}-nic-{share[:5]}", {"name": meta["name"], "uid": meta["uid"]}
    pod["spec"]["resourceClaims"] = [{"name": "nic", "resourceClaimTemplateName": VALUES[device]}]
    pod["status"]["resourceClaimStatuses"] = [{"name": "nic", "resourceClaimName": name}]
    raw = objects.allocated(claim(name, VALUES[device]), f"eth{device}", pool=node, share=share)
    raw["status"]["reservedFor"] = [{"resource": "pods", **user}]
    raw["status"]["allocation"]["allocationTimestamp"] = created = meta["creationTimestamp"]
    result = RecordedResult("nic", objects.DRIVER, node, f"eth{device}", share, (("subnet", VALUES[device]),))
    written = record.encode(Record(_uid(chance), created, (result,)))
    raw["metadata"] = objects.meta(name, meta["namespace"], _uid(chance), created) | {
        "annotations": {names.RECORD_ANNOTATION: written, names.POD_CLAIM_ANNOTATION: "nic"},
        "finalizers": [FINALIZER],
        "ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "controller": True, **user}],
    }
    return _managed(raw)


def _managed(raw: Json) -> Json:
    """Add managedFields, which are a large part of each list."""
    entry = {"manager": "bench", "operation": "Update", "apiVersion": raw["apiVersion"]}
    raw["metadata"]["managedFields"] = [{**entry, "fieldsType": "FieldsV1", "fieldsV1": _fields(raw)}]
    return raw


def _fields(value: Any) -> Json:
    if isinstance(value, list):
        return {f"i:{index}": _fields(item) for index, item in enumerate(value)}
    return {f"f:{key}": _fields(item) for key, item in value.items()} if isinstance(value, dict) else {}
