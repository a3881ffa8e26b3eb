"""A real node stops under a namespace that is at its lock limit."""

import pytest
from harness.builders import apps
from harness.control_plane.operator import MERGE, STEADY_LEASE
from harness.nodes.scene import SETTLE, Scene, start_driver

from e2e import demo, images, product
from e2e.cluster import wait_for
from e2e.installation import AsPods

# Kubernetes needs 50 seconds to see that a node is lost.
pytestmark = [pytest.mark.e2e, pytest.mark.long]

LIMITED = {
    "apiVersion": "sharingaffinity.dev/v1alpha1",
    "kind": "SharingAffinityDriver",
    "metadata": {"name": product.NIC_DRIVER},
    "spec": {"sharingAffinity": [], "lockLimits": {"default": 1}},
}
DRIVER = f"/apis/apps/v1/namespaces/{product.DRIVER_NAMESPACE}/daemonsets/affinity-driver-nic"


@pytest.fixture
def scene(two_nodes, namespace):
    """The driver runs on the first node, and the operator on the second."""
    first = two_nodes.nodes()[0]
    scene = Scene(two_nodes, AsPods(two_nodes, first), namespace)
    try:
        two_nodes.kubectl("cordon", first.name)
        scene.product.operators(*STEADY_LEASE, SETTLE)
        two_nodes.kubectl("uncordon", first.name)
        two_nodes.apply(LIMITED)
        start_driver(scene)
        yield scene
    finally:
        two_nodes.kubectl("uncordon", first.name)
        # Pods first, while the driver can still unprepare their claims.
        two_nodes.kubectl("-n", namespace, "delete", "deployments,pods", "--all", timeout=120)
        wait_for("the claims are gone", lambda: not scene.claims())
        two_nodes.kubectl("delete", "sharingaffinitydriver", product.NIC_DRIVER, "--ignore-not-found")
        scene.product.stop()


def running_on(scene, node):
    pods = scene.get(f"/api/v1/namespaces/{scene.namespace}/pods?fieldSelector=spec.nodeName={node}")["items"]
    return [pod["metadata"]["name"] for pod in pods if pod["status"]["phase"] == "Running"]


def test_the_replicas_run_on_another_node(scene):
    cluster = scene.cluster
    lost, spare = (node.name for node in cluster.nodes())
    pod = demo.pod("web", "web", images.TEST)["spec"] | {"terminationGracePeriodSeconds": 5}
    # By default, pods stay on a lost node for five minutes.
    pod["tolerations"] = [
        {
            "key": "node.kubernetes.io/unreachable",
            "operator": "Exists",
            "effect": "NoExecute",
            "tolerationSeconds": 1,
        }
    ]
    for raw in (demo.claim_template("web", "a"), apps.workload("Deployment", "web", "web", pod, replicas=2)):
        cluster.apply({**raw, "metadata": {"name": "web", "namespace": scene.namespace}})
    wait_for("both replicas run", lambda: len(running_on(scene, lost)) == 2)

    # A change of the template would restart the driver on the first node.
    everywhere = {
        "updateStrategy": {"type": "OnDelete", "rollingUpdate": None},
        "template": {"spec": {"nodeSelector": None}},
    }
    cluster.request("PATCH", DRIVER, {"spec": everywhere}, content_type=MERGE)
    product.wait_published(cluster, spare, "nic", True)

    cluster.kill(f"kubelet-{lost}")
    try:
        wait_for("both replicas run on the other node", lambda: len(running_on(scene, spare)) == 2, 240)
        assert [scene.place(name)[1] for name in running_on(scene, spare)] == ["a", "a"]
        assert len(running_on(scene, lost)) == 2
        assert all("allocation" in claim["status"] for claim in scene.claims())
    finally:
        cluster.start(f"kubelet-{lost}")
    wait_for("the node has released its device", lambda: len(scene.claims()) == 2)
