"""One `helm upgrade` changes the subnet of two Deployments that fill all NICs together, on real kubelets."""

import os
import subprocess
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

import pytest
from harness.control_plane.operator import STEADY_LEASE, command
from harness.nodes.scene import SETTLE, Scene, start_driver

from e2e import helm, images
from e2e.cluster import wait_for
from e2e.installation import AsPods

pytestmark = pytest.mark.long

CHART = Path(__file__).parents[2] / "examples/chart"
COST = "controller.kubernetes.io/pod-deletion-cost"
WAIT = ("--wait", "--timeout=180s")
HALF_AND_HALF = {(app, device): 2 for app in ("shop-api", "shop-web") for device in ("eth1", "eth2")}


@pytest.fixture
def scene(two_nodes, namespace):
    installed = AsPods(two_nodes, two_nodes.nodes()[0])
    try:
        installed.operators(*STEADY_LEASE, SETTLE)
        start_driver(scene := Scene(two_nodes, installed, namespace))
        yield scene
    finally:
        two_nodes.kubectl("-n", namespace, "delete", "deployments", "--all", "--cascade=foreground")
        installed.stop()


@pytest.fixture
def run_helm(scene, tmp_path):
    homes = {f"HELM_{name}_HOME": str(tmp_path / name) for name in ("CACHE", "CONFIG", "DATA")}
    target = ("--kubeconfig", scene.cluster.kubeconfig, "--namespace", scene.namespace)

    def run(*words):
        argv = [helm.program(), *words, *WAIT, *target]
        done = subprocess.run(argv, env=os.environ | homes, capture_output=True, text=True, timeout=300)
        assert done.returncode == 0, (done.stderr, scene.locks())

    return run


@contextmanager
def cordoned(scene, device):
    def run(verb):
        done = command(scene.cluster.kubeconfig, verb, "device", f"{scene.node.name}/{device}")
        assert done.returncode == 0, done.stderr

    run("cordon")
    try:
        yield
    finally:
        run("uncordon")


def pods_with_costs(scene, count):
    def listed():
        pods = [pod["metadata"] for pod in scene.get(f"/api/v1/namespaces/{scene.namespace}/pods")["items"]]
        return len(pods) == count and all(COST in pod["annotations"] for pod in pods) and pods

    return wait_for(f"{count} pods with deletion costs", listed)


def places(scene, subnet):
    """Count the pods by Deployment and device, as their containers see them. All must have this subnet."""
    seen = [(pod["labels"]["app"], *scene.place(pod["name"])) for pod in pods_with_costs(scene, 8)]
    assert {one[2] for one in seen} == {subnet}
    assert scene.locks() == dict.fromkeys(("eth1", "eth2"), ("Locked", {"subnet": subnet}, 4))
    return Counter(one[:2] for one in seen)


def templates(scene):
    listed = scene.get(f"/apis/resource.k8s.io/v1/namespaces/{scene.namespace}/resourceclaimtemplates")
    return [template["metadata"]["name"] for template in listed["items"]]


def test_a_release_changes_its_subnet_on_a_full_cluster_and_back(scene, run_helm):
    def scale(web, api):
        values = f"image={images.TEST},replicas.web={web},replicas.api={api}"
        run_helm("upgrade", "--install", "shop", CHART, "--set", values)
        pods_with_costs(scene, web + api)

    # web comes to eth1 first, and api to eth2.
    with cordoned(scene, "eth2"):
        scale(web=2, api=0)
    with cordoned(scene, "eth1"):
        scale(web=2, api=2)
        scale(web=4, api=2)
    scale(web=4, api=4)
    assert places(scene, "subnet-a") == HALF_AND_HALF

    run_helm("upgrade", "shop", CHART, "--reuse-values", "--set", "subnet=subnet-b")
    assert places(scene, "subnet-b") == HALF_AND_HALF
    assert templates(scene) == ["shop-subnet-b"]

    run_helm("rollback", "shop")
    assert places(scene, "subnet-a") == HALF_AND_HALF
    assert templates(scene) == ["shop-subnet-a"]
