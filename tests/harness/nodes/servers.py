"""A server behind a Service, on real kubelets."""

from e2e import images
from harness.nodes.pods import fpga_template


def single_replica(namespace):
    """One replica that listens only after a while, as a model server does, and a budget that keeps it."""
    container = {
        "name": "main",
        "image": images.TEST,
        "args": ["serve", "8000", "4"],
        "resources": {"claims": [{"name": "fpga"}]},
        "readinessProbe": {"tcpSocket": {"port": 8000}, "periodSeconds": 1},
        # As in a rollout, kube-proxy needs a moment to remove the endpoint.
        "lifecycle": {"preStop": {"sleep": {"seconds": 8}}},
    }
    pod = {
        "containers": [container],
        "resourceClaims": [{"name": "fpga", "resourceClaimTemplateName": "web"}],
    }
    selector = {"matchLabels": (labels := {"app": "web"})}
    specs = {
        ("apps/v1", "Deployment"): {
            "selector": selector,
            "template": {"metadata": {"labels": labels}, "spec": pod},
        },
        ("policy/v1", "PodDisruptionBudget"): {"selector": selector, "minAvailable": 1},
        ("v1", "Service"): {"selector": labels, "ports": [{"port": 80, "targetPort": 8000}]},
    }
    made = ({"apiVersion": v, "kind": k, "spec": s} for (v, k), s in specs.items())
    return [
        one | {"metadata": {"name": "web", "namespace": namespace}} for one in (fpga_template("web"), *made)
    ]
