"""The operator's and the driver's images start on a real node."""

import functools
from typing import Any

import pytest
import yaml

from e2e.cluster import Cluster, wait_for
from e2e.images import archives
from e2e.product import DRIVER_NAMESPACE, MANIFESTS, NAMESPACE

pytestmark = pytest.mark.e2e


def test_operator_image_runs_its_program(two_nodes: Cluster, namespace: str) -> None:
    application = archives.OPERATOR
    two_nodes.load(archives.application_archive(application, architecture=two_nodes.architecture()))
    path = f"/api/v1/namespaces/{namespace}/pods"
    container = {"name": "main", "image": application.image, "args": ["--help"]}
    container["securityContext"] = {"readOnlyRootFilesystem": True, "allowPrivilegeEscalation": False}
    spec = {"nodeName": two_nodes.nodes()[0].name, "containers": [container], "restartPolicy": "Never"}
    two_nodes.request("POST", path, {"metadata": {"name": "p"}, "spec": spec})

    def ended() -> str | None:
        phase = two_nodes.request("GET", f"{path}/p")["status"]["phase"]
        return phase if phase in ("Succeeded", "Failed") else None

    phase = wait_for("program ended", functools.partial(ended))
    output = two_nodes.kubectl("-n", namespace, "logs", "p")
    assert phase == "Succeeded", output
    assert application.command in output


def test_operator_and_webhook_run_under_a_uid_without_a_name(two_nodes: Cluster) -> None:
    """OpenShift assigns such a UID."""
    two_nodes.load(archives.application_archive(archives.OPERATOR, architecture=two_nodes.architecture()))
    objects = list(yaml.safe_load_all(two_nodes.kubectl("kustomize", str(MANIFESTS / "overlays/default"))))
    deployments = [one for one in objects if one["kind"] == "Deployment"]
    for one in deployments:
        one["spec"]["replicas"] = 1
        one["spec"]["template"]["spec"]["securityContext"] |= {"runAsUser": 1000680000, "runAsGroup": 0}
    two_nodes.apply(*objects)
    try:
        ready = two_nodes.kubectl("rollout", "status", "deployments", "-n", NAMESPACE, timeout=120)
        assert ready.count("successfully rolled out") == len(deployments)
    finally:
        two_nodes.kubectl("delete", "validatingwebhookconfiguration", "sharing-affinity")
        two_nodes.kubectl("delete", "deployments", "--all", "--cascade=foreground", "-n", NAMESPACE)


def test_driver_runs_as_the_daemonset_of_the_manifests(two_nodes: Cluster) -> None:
    """Unchanged manifests, in-cluster credentials, kubelet's folders at their usual paths. Replacing the pods
    keeps the slices."""
    two_nodes.load(archives.application_archive(archives.DRIVER, architecture=two_nodes.architecture()))
    kustomization = str(archives.ROOT / "manifests" / "driver-nic")
    two_nodes.kubectl("apply", "--server-side", "--kustomize", kustomization)
    try:
        published = wait_for("a slice of each node", functools.partial(_published, two_nodes))
        assert published == {node.name for node in two_nodes.nodes()}
        before = _identities(two_nodes)
        daemonset = ("daemonset/affinity-driver-nic", "--namespace", DRIVER_NAMESPACE)
        two_nodes.kubectl("rollout", "restart", *daemonset)
        two_nodes.kubectl("rollout", "status", *daemonset, "--timeout=120s", timeout=130)
        assert _identities(two_nodes) == before
    finally:
        two_nodes.kubectl("delete", "--kustomize", kustomization, "--wait", timeout=120)
        two_nodes.kubectl("delete", "resourceslices", "--all")  # the kubelet would take half a minute


def _slices(cluster: Cluster) -> list[dict[str, Any]]:
    listed = cluster.request("GET", "/apis/resource.k8s.io/v1/resourceslices")["items"]
    return [item for item in listed if item["spec"]["driver"] == "nic.sharingaffinity.dev"]


def _identities(cluster: Cluster) -> set[tuple[str, int]]:
    return {(item["metadata"]["uid"], item["spec"]["pool"]["generation"]) for item in _slices(cluster)}


def _published(cluster: Cluster) -> set[str] | None:
    nodes = {item["spec"]["nodeName"] for item in _slices(cluster)}
    return nodes if len(nodes) == 2 else None
