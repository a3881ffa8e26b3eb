"""Manifests of workloads as people write them: without namespace, UID and defaults."""

from copy import deepcopy


def template(name, spec):
    """A ResourceClaimTemplate for the spec of a claim."""
    head = {"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaimTemplate", "metadata": {"name": name}}
    return {**head, "spec": {"spec": spec}}


def workload(kind, name, claim_template, pod=None, **spec):
    """A workload whose pods have the label ``app`` and one claim. ``pod`` has more fields of their spec."""
    pod_spec = {
        "terminationGracePeriodSeconds": 0,
        "containers": [
            {
                "name": "main",
                "image": "none",
                "resources": {"requests": {"cpu": 0.1}},
                "readinessProbe": {"tcpSocket": {"port": 8000}},
            }
        ],
        "resourceClaims": [{"name": "nic", "resourceClaimTemplateName": claim_template}],
        **({"restartPolicy": "Never"} if kind == "Job" else {}),
        **(pod or {}),
    }
    selector = {} if kind == "Job" else {"selector": {"matchLabels": {"app": name}}}
    return {
        "apiVersion": "batch/v1" if kind == "Job" else "apps/v1",
        "kind": kind,
        "metadata": {"name": name},
        "spec": {**selector, "template": {"metadata": {"labels": {"app": name}}, "spec": pod_spec}, **spec},
    }


def makers_of(pod, claim, replicas=1):
    """Turn a pod into a replica. Returns its controller, and the template of its claim."""
    (owner,), namespace = pod["metadata"]["ownerReferences"], pod["metadata"]["namespace"]
    pod["spec"]["resourceClaims"] = [{"name": "nic", "resourceClaimTemplateName": owner["name"]}]
    pod["status"]["resourceClaimStatuses"] = [{"name": "nic", "resourceClaimName": claim["metadata"]["name"]}]
    spec = {field: value for field, value in pod["spec"].items() if field != "nodeName"}
    made = workload(owner["kind"], owner["name"], "", spec, replicas=replicas), template("", claim["spec"])
    metadata = {"namespace": namespace, "name": owner["name"], "uid": owner["uid"]}
    return [{**deepcopy(raw), "metadata": dict(metadata)} for raw in made]


def autoscaler(kind, name, minimum, maximum, version="apps/v1"):
    """A HorizontalPodAutoscaler with the name of its target."""
    target = {"apiVersion": version, "kind": kind, "name": name}
    return {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": name},
        "spec": {"scaleTargetRef": target, "minReplicas": minimum, "maxReplicas": maximum},
    }
