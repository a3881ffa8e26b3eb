"""Pods of real size, in the states that a watch shows. A running one has 7 to 11 kB.

They have what admission, controllers and the kubelet add: managedFields, probes, the volume of the service
account with its random name, and the statuses of the containers.
"""

from typing import Any

from harness.builders import objects
from harness.builders.objects import JSON

_CONDITIONS = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")
_TOKEN_SOURCES = [
    {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}},
    {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
    {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": {"fieldPath": "metadata.namespace"}}]}},
]


def created(workload: int, index: int, *, claim: bool = False) -> JSON:
    """Build a new pod of a Deployment. Odd workloads have a second container, and every third has
    anti-affinity."""
    app, revision = f"application-{workload}", f"{workload:010x}"
    name, token = f"{app}-{revision}-{index:05}", f"kube-api-access-{workload % 100:02}{index:03}"
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"{app}-{revision}", "uid": f"uid-{app}"}
    selected = {"app.kubernetes.io/name": app}
    metadata = objects.meta(name, "default", created=_time(workload, index), generation=1) | {
        "generateName": f"{app}-{revision}-",
        "labels": {**selected, "app.kubernetes.io/managed-by": "Helm", "pod-template-hash": revision},
        "annotations": {"checksum/config": revision * 6, "prometheus.io/scrape": "true"},
        "ownerReferences": [{**owner, "controller": True, "blockOwnerDeletion": True}],
    }
    patient = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300}
    spec: JSON = {
        "volumes": [{"name": token, "projected": {"sources": _TOKEN_SOURCES, "defaultMode": 420}}],
        "containers": [_container(app, workload, token), *[_container("proxy", 1, token)] * (workload % 2)],
        "restartPolicy": "Always",
        "terminationGracePeriodSeconds": 30,
        "dnsPolicy": "ClusterFirst",
        "serviceAccountName": app,
        "securityContext": {"runAsNonRoot": True},
        "schedulerName": "default-scheduler",
        "tolerations": [{"key": f"node.kubernetes.io/{k}", **patient} for k in ("not-ready", "unreachable")],
        "priority": 0,
        "enableServiceLinks": True,
        "preemptionPolicy": "PreemptLowerPriority",
    }
    status: JSON = {"phase": "Pending", "qosClass": "Burstable"}
    if workload % 3 == 0:
        term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": selected}}
        terms = [{"weight": 100, "podAffinityTerm": term}]
        spec["affinity"] = {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}
    if claim:
        spec["resourceClaims"] = [{"name": "nic", "resourceClaimTemplateName": "nic"}]
        status["resourceClaimStatuses"] = [{"name": "nic", "resourceClaimName": f"{name}-nic"}]
    return managed({"kind": "Pod", "apiVersion": "v1", "metadata": metadata, "spec": spec, "status": status})


def refused(pod: JSON) -> JSON:
    message = "0/100 nodes are available: 100 cannot allocate all claims."
    condition = _condition(pod, "PodScheduled", False) | {"reason": "Unschedulable", "message": message}
    return with_status(pod, conditions=[condition])


def bound(pod: JSON, node: str) -> JSON:
    pod = {**pod, "spec": {**pod["spec"], "nodeName": node}}
    return with_status(pod, conditions=[_condition(pod, "PodScheduled", True)])


def started(pod: JSON, phase: str = "Running", *, ready: bool = True) -> JSON:
    """Add the status that the kubelet writes for a bound pod."""
    return with_status(
        pod,
        phase=phase,
        conditions=[_condition(pod, kind, ready or not kind.endswith("Ready")) for kind in _CONDITIONS],
        hostIP="192.0.2.1",
        podIP="192.0.2.2",
        podIPs=[{"ip": "192.0.2.2"}],
        startTime=pod["metadata"]["creationTimestamp"],
        containerStatuses=[_container_status(pod, one, ready) for one in pod["spec"]["containers"]],
    )


def ending(pod: JSON) -> JSON:
    ends = {"deletionTimestamp": "2026-02-01T00:00:00Z", "deletionGracePeriodSeconds": 30, "generation": 2}
    return {**pod, "metadata": pod["metadata"] | ends}


def life(workload: int, index: int, node: str, *, claim: bool = False) -> list[tuple[str, JSON]]:
    """List the eight watch events of a pod, from its creation to its deletion."""
    new = created(workload, index, claim=claim)
    placed = bound(new, node)
    starting, unready = started(placed, "Pending", ready=False), started(placed, ready=False)
    running = started(placed)
    states = placed, starting, unready, running, ending(running), ending(unready)
    return [("ADDED", new), *(("MODIFIED", state) for state in states), ("DELETED", states[-1])]


def with_status(pod: JSON, **fields: Any) -> JSON:
    return managed({**pod, "status": pod["status"] | fields})


def managed(raw: JSON) -> JSON:
    """Add managedFields: one entry for the creator, and one for the status."""
    entry = {"operation": "Update", "apiVersion": "v1", "time": objects.EPOCH, "fieldsType": "FieldsV1"}
    owned = {key: raw["metadata"].get(key) for key in ("labels", "annotations", "ownerReferences")}
    parts = {"controller": {"metadata": owned, "spec": raw["spec"]}, "kubelet": {"status": raw.get("status")}}
    entries = [{"manager": name, **entry, "fieldsV1": _fields(part)} for name, part in parts.items()]
    return {**raw, "metadata": {**raw["metadata"], "managedFields": entries}}


def _fields(value: Any) -> JSON:
    if isinstance(value, dict):
        return {f"f:{key}": _fields(inner) for key, inner in value.items()}
    # Lists without a merge key, and those of container statuses, are owned as a whole.
    items = value if isinstance(value, list) else ()
    keyed = (one for one in items if isinstance(one, dict) and "ready" not in one)
    return {
        f'k:{{"{key}":"{one[key]}"}}': {".": {}, **_fields(one)}
        for one in keyed
        for key in ("name", "type")
        if key in one
    }


def _time(workload: int, index: int) -> str:
    return f"2026-01-01T{workload % 24:02}:{index // 60 % 60:02}:{index % 60:02}Z"


def _condition(pod: JSON, kind: str, true: bool) -> JSON:
    since = pod["metadata"]["creationTimestamp"]
    return {"type": kind, "status": str(true), "lastProbeTime": None, "lastTransitionTime": since}


def _container(name: str, number: int, token: str) -> JSON:
    requests = {"cpu": f"{10 + number % 50 * 10}m", "memory": f"{64 + number % 31 * 32}Mi"}
    probe = {
        "httpGet": {"path": "/healthz", "port": 8080, "scheme": "HTTP"},
        "timeoutSeconds": 1,
        "periodSeconds": 10,
        "successThreshold": 1,
        "failureThreshold": 3,
    }
    mount = {"name": token, "readOnly": True, "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}
    return {
        "name": name,
        "image": f"registry.example.com/{name}:1.{number}",
        "ports": [{"name": "http", "containerPort": 8080, "protocol": "TCP"}],
        "env": [{"name": f"SETTING_{n}", "value": f"value-{number}-{n}"} for n in range(8)],
        "resources": {"limits": {"memory": requests["memory"]}, "requests": requests},
        "volumeMounts": [mount],
        "livenessProbe": probe,
        "readinessProbe": probe,
        "terminationMessagePath": "/dev/termination-log",
        "terminationMessagePolicy": "File",
        "imagePullPolicy": "IfNotPresent",
        "securityContext": {"capabilities": {"drop": ["ALL"]}, "allowPrivilegeEscalation": False},
    }


def _container_status(pod: JSON, container: JSON, ready: bool) -> JSON:
    return {
        "name": container["name"],
        "state": {"running": {"startedAt": pod["metadata"]["creationTimestamp"]}},
        "lastState": {},
        "ready": ready,
        "restartCount": 0,
        "image": container["image"],
        "imageID": f"{container['image']}@sha256:{'5' * 64}",
        "containerID": f"containerd://{pod['metadata']['uid']:0>64}",
        "started": True,
        "allocatedResources": container["resources"]["requests"],
        "resources": container["resources"],
        "volumeMounts": container["volumeMounts"],
    }
