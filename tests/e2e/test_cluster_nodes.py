"""Two real nodes: what tests rely on when they ask for `two_nodes`."""

import functools
import time
from typing import Any

import pytest

from e2e import backends, images
from e2e.cluster import Cluster, wait_for
from e2e.images import archives

pytestmark = pytest.mark.e2e

API = "10.96.0.1:443"


def start_pod(cluster: Cluster, namespace: str, name: str, node: str | None) -> str:
    """A pod of the test image; with a node returns when it runs there. Its path."""
    container = {
        "name": "main",
        "image": images.TEST,
        "env": [{"name": "GREETING", "value": f"hello {node}"}],
    }
    spec = {"nodeName": node, "containers": [container], "terminationGracePeriodSeconds": 1}
    pods = f"/api/v1/namespaces/{namespace}/pods"
    cluster.request("POST", pods, {"metadata": {"name": name}, "spec": spec})
    path = f"{pods}/{name}"
    if node:
        running = lambda: cluster.request("GET", path)["status"]["phase"] == "Running"  # noqa: E731
        wait_for(f"pod {name} running", running)
    return path


@pytest.mark.parametrize("index", [0, 1])
def test_pod_runs_and_answers_exec_and_logs(two_nodes: Cluster, namespace: str, index: int) -> None:
    node = two_nodes.nodes()[index].name
    start_pod(two_nodes, namespace, "p", node)
    output = two_nodes.kubectl("-n", namespace, "exec", "p", "--", "/test", "env", "GREETING")
    assert output == f"GREETING=hello {node}\n"
    assert two_nodes.kubectl("-n", namespace, "logs", "p") == ""


def test_service_address_reaches_the_api_server_from_pods(two_nodes: Cluster, namespace: str) -> None:
    nodes = [node.name for node in two_nodes.nodes()]
    for node in nodes:
        start_pod(two_nodes, namespace, f"p-{node}", node)

    def from_pod(node: str) -> bool:
        run = two_nodes.kubectl("-n", namespace, "exec", f"p-{node}", "--", "/test", "dial", API, check=False)
        return run == f"connected to {API}\n"

    for node in nodes:
        wait_for(f"the kubernetes Service from a pod on {node}", functools.partial(from_pod, node))


@pytest.mark.local_nodes
def test_service_address_reaches_the_api_server_from_nodes(two_nodes: Cluster) -> None:
    program = archives.test_program()

    def from_node() -> bool:
        process = two_nodes.enter([str(program), "dial", API])
        return process.communicate(timeout=20)[0].decode() == f"connected to {API}\n"

    wait_for("the kubernetes Service from the nodes' network", from_node)


def test_killed_components_stay_away_until_started(two_nodes: Cluster, namespace: str) -> None:
    two_nodes.kill("scheduler")
    path = start_pod(two_nodes, namespace, "p", None)
    for component in ("apiserver", "etcd"):
        two_nodes.kill(component)
    if backends.of_tests() == "kind":
        time.sleep(3)  # a kubelet starts static pods again within a second
    assert not answers(two_nodes)
    for component in ("etcd", "apiserver"):
        two_nodes.start(component)
    assert answers(two_nodes)
    assert "nodeName" not in two_nodes.request("GET", path)["spec"]
    two_nodes.start("scheduler")
    wait_for("the pod is bound", lambda: "nodeName" in two_nodes.request("GET", path)["spec"])


def answers(cluster: Cluster) -> bool:
    try:
        return bool(cluster.request("GET", "/readyz") == "ok")
    except OSError:
        return False


def test_restarted_kubelet_and_containerd_keep_pods_running(two_nodes: Cluster, namespace: str) -> None:
    node = two_nodes.nodes()[0].name
    start_pod(two_nodes, namespace, "p", node)
    two_nodes.restart(f"containerd-{node}", kill9=True)
    two_nodes.restart(f"kubelet-{node}")

    def still_there() -> bool:
        return "GREETING" in two_nodes.kubectl(
            "-n", namespace, "exec", "p", "--", "/test", "env", "GREETING", check=False
        )

    wait_for("exec after the restart", still_there)
    assert status(two_nodes, namespace, "p")["restartCount"] == 0


def test_reboot_restarts_containers(two_nodes: Cluster, namespace: str) -> None:
    node = two_nodes.nodes()[1].name
    start_pod(two_nodes, namespace, "p", node)
    two_nodes.reboot(node, wipe_cdi=True)

    def restarted() -> bool:
        state = status(two_nodes, namespace, "p")
        return bool(state["restartCount"] == 1 and state["ready"])

    wait_for("container running again", restarted)


@pytest.mark.local_nodes
def test_reboot_changes_the_boot_id(two_nodes: Cluster) -> None:
    path = f"/api/v1/nodes/{two_nodes.nodes()[1].name}"
    before = two_nodes.request("GET", path)["status"]["nodeInfo"]["bootID"]
    two_nodes.reboot(two_nodes.nodes()[1].name)
    wait_for(
        "a new boot id", lambda: two_nodes.request("GET", path)["status"]["nodeInfo"]["bootID"] != before
    )


def status(cluster: Cluster, namespace: str, pod: str) -> dict[str, Any]:
    """The status of a pod's container."""
    found = cluster.request("GET", f"/api/v1/namespaces/{namespace}/pods/{pod}")["status"]
    (container,) = found["containerStatuses"]
    return dict(container)


@pytest.mark.local_nodes
def test_node_folders_are_the_same_inside_and_outside(two_nodes: Cluster) -> None:
    for node in two_nodes.nodes():
        assert node.registry.is_dir()
        process = two_nodes.enter(["sh", "-c", f"echo {node.name} > {node.cdi}/probe"])
        process.communicate(timeout=10)
        assert (node.cdi / "probe").read_text() == f"{node.name}\n"
        (node.cdi / "probe").unlink()
