"""Describes a workload as Kubernetes objects, and reads a place from an allocation.

Each GPU is a shared device, and the setting of a pod is its one key. The product places only pods with
claims. So a pod without GPUs that it has to place claims a token, which has no capacity and no key.
"""

import json
from collections.abc import Iterator, Mapping
from typing import Any, Final

from bench._trace.judge import Place
from bench._trace.workload import MAX_PODS, STEP, WHOLE, Node, Pod, Workload

JSON = dict[str, Any]
GPU: Final = "gpu.example.com"
TOKEN: Final = "token.example.com"
LABEL: Final = "example.com/tier"
_HASH: Final = "5d4f8c7b96"
_DRA: Final = "resource.k8s.io/v1"
_PROBE: Final = {"readinessProbe": {"tcpSocket": {"port": 8000}}}


def node_name(number: int) -> str:
    return f"node-{number:04}"


def pod_name(number: int) -> str:
    return f"pod-{number:05}"


def _object(version: str, kind: str, name: str, **fields: Any) -> JSON:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def allocatable(node: Node) -> dict[str, str]:
    return {"cpu": f"{node.cpu}m", "memory": f"{node.memory}Mi", "pods": str(MAX_PODS)}


def cluster(workload: Workload) -> Iterator[JSON]:
    """Yield the drivers, their classes, the nodes and their slices."""
    drivers = (GPU, TOKEN) if workload.case.cpu_pods == "claiming" else (GPU,)
    key: JSON = {"name": "setting", "apiGroup": GPU, "kind": "Config", "expression": "parameters.setting"}
    if label := workload.case.label:
        key = {"name": "setting", "podLabel": LABEL, "preferred": label == "preferred"}
    for driver in drivers:
        keys: JSON = {"sharingAffinity": [key]} if driver == GPU and label != "absent" else {}
        if workload.case.keeps_setting:
            keys["keepsSetting"] = True
        if workload.case.spreads:
            keys["allocationPolicy"] = "Spread"
        if workload.case.max_extra_devices:
            keys["maxExtraDevices"] = workload.case.max_extra_devices
        yield _object("sharingaffinity.dev/v1alpha1", "SharingAffinityDriver", driver, spec=keys)
        selector = {"cel": {"expression": f'device.driver == "{driver}"'}}
        yield _object(_DRA, "DeviceClass", driver, spec={"selectors": [selector]})
    steps = {"min": str(STEP), "max": str(WHOLE), "step": str(STEP)}
    milli = {"value": str(WHOLE), "requestPolicy": {"default": str(WHOLE), "validRange": steps}}
    for number, node in enumerate(workload.nodes):
        name = node_name(number)
        raw = _object("v1", "Node", name, status={"allocatable": allocatable(node)})
        if workload.case.replicas:
            zone = f"zone-{number % 3}"
            raw["metadata"]["labels"] = {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}
        yield raw
        gpus: list[JSON] = [{"name": f"gpu-{gpu}", "capacity": {"milli": milli}} for gpu in range(node.gpus)]
        if node.model:
            gpus = [{**gpu, "attributes": {"model": {"string": node.model}}} for gpu in gpus]
        for driver in drivers:
            devices: list[JSON] = gpus if driver == GPU else [{"name": "token"}]
            spec = {
                "driver": driver,
                "nodeName": name,
                "pool": {"name": name, "generation": 1, "resourceSliceCount": 1},
                "devices": [{**device, "allowMultipleAllocations": True} for device in devices],
            }
            yield _object(_DRA, "ResourceSlice", f"{name}-{driver}", spec=spec)


def claim(name: str, pod: Pod) -> JSON:
    devices: JSON = {"requests": [{"name": "main", "exactly": {"deviceClassName": TOKEN}}]}
    if pod.gpus:
        capacity = {"requests": {"milli": str(pod.share)}}
        exactly = {"deviceClassName": GPU, "count": pod.gpus, "capacity": capacity}
        if pod.models:
            expression = f'device.attributes["{GPU}"].model in {json.dumps(pod.models)}'
            exactly["selectors"] = [{"cel": {"expression": expression}}]
        parameters = {"apiVersion": f"{GPU}/v1", "kind": "Config", "setting": pod.setting}
        devices = {
            "requests": [{"name": "main", "exactly": exactly}],
            "config": [{"opaque": {"driver": GPU, "parameters": parameters}}],
        }
    return _object(_DRA, "ResourceClaim", name, spec={"devices": devices})


def pod(name: str, pod: Pod, **source: str) -> JSON:
    """Describe a pod. ``source`` names its claim or the template, if it has one."""
    resources: JSON = {"requests": {"cpu": f"{pod.cpu}m", "memory": f"{pod.memory}Mi"}}
    spec: JSON = {"containers": [{"name": "main", "image": "pause", "resources": resources, **_PROBE}]}
    if source:
        resources["claims"], spec["resourceClaims"] = [{"name": "main"}], [{"name": "main", **source}]
    return _object("v1", "Pod", name, spec=spec)


def replica_set(name: str, replica: Pod, replicas: int) -> JSON:
    """Describe a ReplicaSet whose pods use the ResourceClaimTemplate of the same name."""
    labels, made = {"app": name}, pod(name, replica, resourceClaimTemplateName=name)
    template = {"metadata": {"labels": labels}, "spec": made["spec"]}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    return _object("apps/v1", "ReplicaSet", name, spec=spec)


def deployment(name: str, replica: Pod) -> tuple[JSON, JSON]:
    """Describe a Deployment with one replica and the default strategy, and its ReplicaSet."""
    top, owned = replica_set(name, replica, 1), replica_set(name, replica, 1)
    top["kind"] = "Deployment"
    top["spec"]["template"]["metadata"]["labels"] = {"app": name, LABEL: replica.setting}
    owned["metadata"]["name"] = f"{name}-{_HASH}"
    owned["spec"]["template"]["metadata"]["labels"] |= {LABEL: replica.setting, "pod-template-hash": _HASH}
    return top, owned


def template(name: str, pod: Pod) -> JSON:
    return _object(_DRA, "ResourceClaimTemplate", name, spec={"spec": claim(name, pod)["spec"]})


def place_of(node: str, allocation: Mapping[str, Any]) -> Place:
    """Read a place. A GPU of another node is left out, so the judge misses it."""
    results = (one for one in allocation["devices"]["results"] if (one["driver"], one["pool"]) == (GPU, node))
    gpus = tuple(int(one["device"].removeprefix("gpu-")) for one in results)
    return Place(int(node.removeprefix("node-")), gpus)
