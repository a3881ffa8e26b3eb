"""The pod webhook on a control plane without kubelets.

The component is applied as it ships, but its Service points to this host. Only the leader listens, so one
port stands for the Service's choice of a pod.
"""

from contextlib import contextmanager
from copy import deepcopy

import yaml

from e2e.errors import ApiError
from e2e.local import free_ports
from harness.control_plane.operator import APPLY, ROOT, eventually

COMPONENT = str(ROOT / "manifests/components/pod-webhook")
NAME = "sharing-affinity-pod-webhook"


def install(cluster, port=0, routes=None, **fields):
    """Turn the webhook on, with these fields changed. A leader notices that within a second.

    With ``routes``, only their namespaces have the webhook, and they reach it by these ports.
    """
    port = port or free_ports(1)[0]
    objects = {one["kind"]: one for one in yaml.safe_load_all(cluster.kubectl("kustomize", COMPONENT))}
    objects["Service"] = objects.pop("Service") | {
        "spec": {"type": "ExternalName", "externalName": "localhost"}
    }
    webhooks = objects["ValidatingWebhookConfiguration"]["webhooks"]
    for webhook in webhooks:
        webhook["clientConfig"]["service"]["port"] = port
        webhook |= fields
    if routes is not None:
        for_pods = webhooks.pop(0)
        webhooks += [_routed(deepcopy(for_pods), *route) for route in routes.items()]
    cluster.kubectl(*APPLY, "--force-conflicts", "-f", "-", stdin=yaml.safe_dump_all(objects.values()))


def _routed(webhook, port, namespaces):
    webhook["clientConfig"]["service"]["port"] = port
    named = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": namespaces}
    return webhook | {"name": f"{port}.{webhook['name']}", "namespaceSelector": {"matchExpressions": [named]}}


def remove(cluster):
    cluster.kubectl("delete", "--ignore-not-found", "-k", COMPONENT)


def answers(cluster):
    """Whether the API server reaches a leader."""
    probe = {
        "apiVersion": "sharingaffinity.dev/v1alpha1",
        "kind": "SharingAffinityDriver",
        "metadata": {"name": "probe", "labels": {"sharingaffinity.dev/doctor": "pod-webhook"}},
        "spec": {"sharingAffinity": []},
    }
    try:
        cluster.request("POST", "/apis/sharingaffinity.dev/v1alpha1/sharingaffinitydrivers?dryRun=All", probe)
    except ApiError as error:
        return "denied the request" in str(error)
    return False


@contextmanager
def serving(cluster, **fields):
    """Turn the webhook on for an operator that runs, and off at the end."""
    try:
        install(cluster, **fields)
        eventually("the pod webhook to answer", lambda: answers(cluster))
        yield
    finally:
        remove(cluster)
