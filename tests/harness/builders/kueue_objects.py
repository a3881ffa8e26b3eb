"""Objects of Kueue, as far as `doctor` reads them."""

from sharing_affinity.api.reasons import CLAIMS_ALLOCATED

GROUP = "kueue.x-k8s.io"
API = f"{GROUP}/v1beta2"
FILE = "controller_manager_config.yaml"


def config_map(text, namespace="kueue-system"):
    metadata = {"name": "kueue-manager-config", "namespace": namespace}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {FILE: text}}


def flavor(name, **spec):
    return {"apiVersion": API, "kind": "ResourceFlavor", "metadata": {"name": name}, "spec": spec}


def topology(name, *levels):
    spec = {"levels": [{"nodeLabel": level} for level in levels]}
    return {"apiVersion": API, "kind": "Topology", "metadata": {"name": name}, "spec": spec}


def workload(name, priority_class, namespace="default", **pod):
    spec = {"podSets": [{"template": {"spec": pod}}]}
    if priority_class:
        spec["priorityClassRef"] = {"kind": "WorkloadPriorityClass", "name": priority_class}
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": API, "kind": "Workload", "metadata": metadata, "spec": spec}


def waiting_pod(name, namespace="default"):
    """A pod of the Workload with the same name, which the operator has refused."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, "annotations": {f"{GROUP}/workload": name}},
        "spec": {"schedulerName": "absent", "containers": [{"name": "main", "image": "none"}]},
        "status": {"conditions": [{"type": CLAIMS_ALLOCATED, "status": "False"}]},
    }
