"""Placeholders on a real kubelet, with operator and driver as pods from the shipped manifests."""

import pytest
from harness.control_plane.operator import STEADY_LEASE
from harness.manual.reader import Reader
from harness.nodes.scene import SETTLE, Scene, start_driver

from e2e import product, versions
from e2e.cluster import wait_for
from e2e.images import archives
from e2e.installation import AsPods
from e2e.oci import ImageConfig, Layer, write_archive
from sharing_affinity.api.sharing import placeholders

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

COMPONENT = str(product.ROOT / "manifests/components/autoscaling")
EXAMPLE = str(product.ROOT / "examples/node-group-karpenter.yaml")
POOL = "karpenter.sh/nodepool"


def load_pause_image(cluster, folder):
    """The nodes reach no registry. So the test program stands in, with the user of the real image."""
    layer, archive = Layer(), folder / "pause.tar"
    layer.file("test", archives.test_program().read_bytes(), 0o755)
    config = ImageConfig(versions.go_architecture(), ["/test"], ["pause"], "65535:65535")
    write_archive(archive, [placeholders.IMAGE], [layer.content()], config)
    cluster.load(archive)


@pytest.fixture
def scene(two_nodes, namespace, tmp_path):
    scene = Scene(two_nodes, AsPods(two_nodes, two_nodes.nodes()[0]), namespace)
    try:
        load_pause_image(two_nodes, tmp_path)
        scene.product.operators(*STEADY_LEASE, SETTLE)
        start_driver(scene)
        two_nodes.kubectl("label", "node", scene.node.name, f"{POOL}=nics")
        yield scene
    finally:
        # Pods first, while the driver can still unprepare their claims.
        two_nodes.kubectl("-n", namespace, "delete", "deployments,pods", "--all", timeout=120)
        wait_for("the claims are gone", lambda: not scene.claims())
        two_nodes.kubectl("delete", "--ignore-not-found", "-f", EXAMPLE)
        two_nodes.kubectl("delete", "--ignore-not-found", "-k", COMPONENT, timeout=120)
        two_nodes.kubectl("label", "node", scene.node.name, f"{POOL}-")
        scene.product.stop()


def test_a_keep_pod_runs_beside_the_holders_and_an_ask_pod_waits(scene, two_nodes, namespace, tmp_path):
    reader = Reader(two_nodes, namespace, tmp_path)
    growth, shrinking = (product.ROOT / "docs/tasks/autoscaling.md").read_text().split("## Scale down")

    def phases():
        pods = scene.get(f"/api/v1/namespaces/{placeholders.NAMESPACE}/pods")["items"]
        return {pod["metadata"]["name"]: pod["status"]["phase"] for pod in pods}

    reader.follow(growth)

    expected = {f"nics-keep-{scene.node.name}": "Running", "nics-ask-0": "Pending"}
    wait_for("the keep pod runs, and one node is asked for", lambda: phases() == expected)

    scale_down, undo = shrinking.split("## Undo")
    reader.follow(scale_down)
    wait_for("no placeholder is left", lambda: not phases())
    reader.follow(undo)
