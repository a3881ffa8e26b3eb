"""The Kubernetes objects of the week: nodes with their devices, device classes, and what apps consist of."""

from typing import Any

from harness.control_plane.operator import FENCE, SUBNET
from harness.week.plan import PRIORITIES, SCARCE_DEVICES, SLOTS, App

Json = dict[str, Any]

DRIVER = "nic-week.sharingaffinity.dev"
SHARED, DEDICATED, SCARCE = "shared.week", "dedicated.week", "scarce.week"
CLASS = "week/class"
"""A label of pods: the class of their device."""
APP, FITTING, SECONDS = "week/app", "week/fitting", "week/seconds"
"""Labels of pods: `App.name`, `App.fitting`; an annotation: `App.seconds`."""
UNREACHABLE = [{"key": "node.kubernetes.io/unreachable", "effect": e} for e in ("NoSchedule", "NoExecute")]
"""Taints of a node that does not answer."""
FENCED_SINCE = "2026-01-01T00:00:00Z"
"""No scheduler has ever seen the devices without their fence."""

NODES = "/api/v1/nodes"
SLICES = "/apis/resource.k8s.io/v1/resourceslices"
METADATA = "/apis/sharingaffinity.dev/v1alpha1/sharingaffinityslices"
CLASSES = "/apis/resource.k8s.io/v1/deviceclasses"
PRIORITY_CLASSES = "/apis/scheduling.k8s.io/v1/priorityclasses"


def node_name(node: int) -> str:
    return f"node-{node:03}"


def device_classes() -> list[Json]:
    return [
        {
            "metadata": {"name": name},
            "spec": {
                "selectors": [
                    {
                        "cel": {
                            "expression": f'device.driver == "{DRIVER}" && '
                            f'device.attributes["{DRIVER}"].kind == "{name}"'
                        }
                    }
                ]
            },
        }
        for name in (SHARED, DEDICATED, SCARCE)
    ]


def priority_classes() -> list[Json]:
    return [{"metadata": {"name": _priority_class(value)}, "value": value} for value in PRIORITIES]


def _priority_class(value: int) -> str:
    return f"priority{value}"


def node(name: str) -> Json:
    resources = {"cpu": "64", "memory": "256Gi", "pods": "250"}
    return {
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}},
        "status": {
            "capacity": resources,
            "allocatable": resources,
            "conditions": [{"type": "Ready", "status": "True", "reason": "Week"}],
        },
    }


def pool(name: str, generation: int, fenced: bool) -> list[tuple[str, Json]]:
    """Path and object of each slice of a node's pool: two shared devices and a dedicated one. The first
    nodes also have a scarce one.

    ``fenced``: the operator allocates them; otherwise kube-scheduler does.
    """
    where: Json = {"driver": DRIVER, "nodeName": name}
    identity = {"name": name, "generation": generation}
    slice_name = {"name": f"{name}-{generation}"}
    made: list[tuple[str, Json]] = []
    if fenced:
        spec = {**where, "pool": {**identity, "resourceSliceCount": 2}, "sharingAffinity": [SUBNET]}
        metadata = {
            "apiVersion": "sharingaffinity.dev/v1alpha1",
            "kind": "SharingAffinitySlice",
            "metadata": slice_name,
            "spec": spec,
        }
        made.append((METADATA, metadata))
    capacity = {"slots": {"value": str(SLOTS), "requestPolicy": {"default": "1", "validRange": {"min": "1"}}}}
    kinds = (SHARED, SHARED, DEDICATED, *([SCARCE] if name < node_name(SCARCE_DEVICES) else []))
    devices: list[Json] = []
    for number, kind in enumerate(kinds, 1):
        device: Json = {"name": f"eth{number}", "attributes": {"kind": {"string": kind}}}
        if kind != DEDICATED:
            device |= {"allowMultipleAllocations": True, "capacity": capacity}
        if fenced:
            device["taints"] = [{**FENCE, "timeAdded": FENCED_SINCE}]
        devices.append(device)
    spec = {**where, "pool": {**identity, "resourceSliceCount": 1}, "devices": devices}
    made.append((SLICES, {"metadata": slice_name, "spec": spec}))
    return made


def app(app: App, version: int = 0) -> list[tuple[str, Json]]:
    """Path and object of everything that the app consists of."""
    core, resource = f"/namespaces/{app.tenant}", "/apis/resource.k8s.io/v1"
    metadata: Json = {"name": app.name}
    if app.shared_claim:
        claims = (f"{resource}{core}/resourceclaims", {"metadata": metadata, "spec": _claim(app)})
    else:
        body = {"metadata": metadata, "spec": {"spec": _claim(app)}}
        claims = (f"{resource}{core}/resourceclaimtemplates", body)
    template = pod_template(app, version)
    if app.seconds:
        spec = {
            "completions": app.pods,
            "parallelism": app.pods,
            "backoffLimit": 1000,
            "ttlSecondsAfterFinished": 2,
            "template": template,
        }
        return [claims, (f"/apis/batch/v1{core}/jobs", {"metadata": metadata, "spec": spec})]
    return [
        claims,
        (f"/apis/apps/v1{core}/deployments", {"metadata": metadata, "spec": _deployment(app, template)}),
    ]


def _deployment(app: App, template: Json) -> Json:
    # The old pod of a host port has to go first, or its update never ends.
    rolling = {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 1}}
    return {
        "replicas": app.pods,
        "selector": {"matchLabels": {APP: app.name}},
        "strategy": {"type": "Recreate"} if app.recreate else rolling,
        "template": template,
    }


def _device_class(app: App) -> str:
    return SCARCE if app.scarce else DEDICATED if app.dedicated else SHARED


def _claim(app: App) -> Json:
    exactly: Json = {"deviceClassName": _device_class(app)}
    if app.hopeless == "too much":
        exactly["capacity"] = {"requests": {"slots": str(100 * SLOTS)}}
    parameters = {"apiVersion": "nic.sharingaffinity.dev/v1", "kind": "NICConfig", "subnet": app.subnet}
    return {
        "devices": {
            "requests": [{"name": "nic", "exactly": exactly}],
            "config": [{"opaque": {"driver": DRIVER, "parameters": parameters}}],
        }
    }


def pod_template(app: App, version: int) -> Json:
    """The pods of a version of an app. They leave an unreachable node after 2 s instead of 5 minutes."""
    source = "resourceClaimName" if app.shared_claim else "resourceClaimTemplateName"
    container: Json = {"name": "main", "image": "none", "resources": {"claims": [{"name": "nic"}]}}
    if app.host_port:
        container["ports"] = [{"containerPort": 80, "hostPort": 80}]
    spec: Json = {
        "terminationGracePeriodSeconds": 1,
        "restartPolicy": "Never" if app.seconds else "Always",
        "containers": [container],
        "resourceClaims": [{"name": "nic", source: app.name}],
        "tolerations": [{**UNREACHABLE[1], "operator": "Exists", "tolerationSeconds": 2}],
    }
    if app.priority:
        spec["priorityClassName"] = _priority_class(app.priority)
    if app.spread:
        term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {APP: app.name}}}
        spec["affinity"] = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    if app.hopeless == "nowhere":
        spec["nodeSelector"] = {"kubernetes.io/hostname": "nowhere"}
    return {
        "metadata": {
            "labels": {APP: app.name, FITTING: app.fitting, CLASS: _device_class(app)},
            "annotations": {SECONDS: str(app.seconds), "week/version": str(version)},
        },
        "spec": spec,
    }
