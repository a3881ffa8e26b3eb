"""The KEP's end-to-end items: driver, operator, kube-scheduler and kubelets, all real.

Operator, webhook and driver run as pods from the shipped manifests; one node has the devices, two NICs. Every
test leaves the node without pods and claims.
"""

from collections.abc import Iterator

import pytest
from harness.control_plane.operator import STEADY_LEASE
from harness.control_plane.webhook import slice_of
from harness.driver.nic import published_taints, unhealthy
from harness.nodes.scene import SETTLE, Scene, start_driver

from e2e import demo, images, product
from e2e.cluster import Cluster, wait_for
from e2e.errors import ApiError, ClusterError
from e2e.installation import AsPods

pytestmark = pytest.mark.e2e


@pytest.fixture(scope="module")
def installed(two_nodes: Cluster) -> Iterator[AsPods]:
    made = AsPods(two_nodes, two_nodes.nodes()[0])
    try:
        made.operators(*STEADY_LEASE, SETTLE)
        yield made
    finally:
        made.stop()


@pytest.fixture
def open_scene(two_nodes: Cluster, installed: AsPods, namespace: str) -> Iterator[Scene]:
    """Whatever the driver publishes now, if one runs."""
    scene = Scene(two_nodes, installed, namespace)
    yield scene
    pods = scene.get(f"/api/v1/namespaces/{namespace}/pods")["items"]
    if pods:
        scene.delete(*(p["metadata"]["name"] for p in pods))


@pytest.fixture
def scene(open_scene: Scene) -> Scene:
    """With the driver on the first node, joined and fenced."""
    start_driver(open_scene)
    return open_scene


def test_a_preemptor_starts_and_its_claim_loses_the_guard(scene):
    """The other node has room but no NIC, so kube-scheduler would clear a claim without the guard."""
    scene.pod("old", "a")
    scene.place("old")
    scene.cluster.kubectl("-n", scene.namespace, "label", "pod", "old", "role=old")
    term = {"labelSelector": {"matchLabels": {"role": "old"}}, "topologyKey": "kubernetes.io/hostname"}
    pod = demo.pod("urgent", "nic-a", images.TEST)
    pod["metadata"]["namespace"] = scene.namespace
    pod["spec"]["priorityClassName"] = "system-cluster-critical"
    pod["spec"]["affinity"] = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    scene.cluster.apply(pod)

    assert scene.place("urgent") == ("eth1", "a")
    wait_for(
        "only the preemptor has reserved a claim",
        lambda: (
            [user["name"] for c in scene.claims() for user in c["status"].get("reservedFor", ())]
            == ["urgent"]
        ),
    )


def test_a_pod_gets_its_device_from_the_mock_driver(scene: Scene) -> None:
    scene.pod("one", "a")

    seen = scene.seen_by("one")

    assert (seen["NIC_DEVICE"], seen["NIC_SUBNET"]) == ("eth1", "a")
    (claim,) = scene.claims()
    (result,) = claim["status"]["allocation"]["devices"]["results"]
    assert seen["NIC_SHARE_ID"] == result["shareID"]
    assert scene.locks() == {"eth1": ("Locked", {"subnet": "a"}, 1), "eth2": ("Clean", None, 0)}


def test_the_driver_can_write_its_status_whatever_the_claims_parameters_are(scene: Scene) -> None:
    """The API server refuses patches of allocations that are not written as Go writes JSON."""
    template = demo.claim_template("odd", "a&b <c>")
    (config,) = template["spec"]["spec"]["devices"]["config"]
    parameters = config["opaque"]["parameters"]
    config["opaque"]["parameters"] = dict(sorted(parameters.items(), reverse=True))
    pod = demo.pod("one", "odd", images.TEST)
    for path, body in (("apis/resource.k8s.io", template), ("api", pod)):
        body["metadata"]["namespace"] = scene.namespace
        kind = body["kind"].lower() + "s"
        scene.cluster.request("POST", f"/{path}/v1/namespaces/{scene.namespace}/{kind}", body)
    assert scene.place("one") == ("eth1", "a&b <c>")

    def told() -> list[str]:
        (claim,) = scene.claims()
        entries = claim["status"].get("devices") or []
        return [c["message"] for e in entries for c in e["conditions"] if c["type"] == "AffinityLocked"]

    assert wait_for("status.devices", told) == ['subnet="a&b <c>"']


def test_matching_pods_share_a_device(scene: Scene) -> None:
    for name in ("one", "two", "three"):
        scene.pod(name, "a")

    assert {scene.place(name) for name in ("one", "two", "three")} == {("eth1", "a")}
    assert scene.locks()["eth1"] == ("Locked", {"subnet": "a"}, 3)


def test_conflicting_pods_get_different_devices_and_the_third_waits(scene: Scene) -> None:
    scene.pod("a", "a")
    assert scene.place("a") == ("eth1", "a")
    scene.pod("b", "b")
    assert scene.place("b") == ("eth2", "b")
    scene.pod("c", "c")

    message = scene.waits("c")

    assert "device is locked to other values of sharing affinity key subnet" in message
    assert "subnet=" not in message
    assert scene.get(f"/api/v1/namespaces/{scene.namespace}/pods/c")["spec"].get("nodeName") is None


def test_the_lock_ends_with_the_last_pod(scene: Scene) -> None:
    for name, subnet in (("a1", "a"), ("a2", "a"), ("b", "b")):
        scene.pod(name, subnet)
        scene.seen_by(name)
    scene.pod("c", "c")
    scene.waits("c")

    scene.delete("a1")
    assert scene.locks()["eth1"] == ("Locked", {"subnet": "a"}, 1)
    scene.delete("a2")

    assert scene.place("c") == ("eth1", "c")
    assert scene.locks()["eth1"] == ("Locked", {"subnet": "c"}, 1)


@pytest.mark.local_nodes
def test_a_failed_prepare_does_not_clear_the_lock(scene: Scene) -> None:
    """The device has a fault that the claim tolerates, so the pod gets a node, and the driver fails there."""
    hardware = scene.node.plugins / product.NIC_DRIVER / "hardware"
    hardware.mkdir(parents=True, exist_ok=True)
    fault = hardware / "eth1.fault"
    template = demo.claim_template("brave", "a")
    toleration = {"key": f"{product.NIC_DRIVER}/unhealthy", "operator": "Exists"}
    template["spec"]["spec"]["devices"]["requests"][0]["exactly"]["tolerations"] = [toleration]
    pod = demo.pod("brave", "brave", images.TEST)
    for body in (template, pod):
        body["metadata"]["namespace"] = scene.namespace
    query = "involvedObject.name=brave,reason=FailedPrepareDynamicResources"
    events = f"/api/v1/namespaces/{scene.namespace}/events?fieldSelector={query}"
    fault.write_text("no link")
    try:
        wait_for("the fault is published", lambda: unhealthy(scene.cluster, scene.node.name, "eth1"))
        scene.cluster.apply(template, pod)
        (event, *_) = wait_for("the failed prepare", lambda: scene.get(events)["items"])
        assert "device eth1 cannot be programmed: no link" in event["message"]
        assert scene.locks()["eth1"] == ("Locked", {"subnet": "a"}, 1)
        scene.pod("b", "b")
        assert scene.place("b") == ("eth2", "b")
        scene.pod("c", "c")
        assert "locked to other values of sharing affinity key subnet" in scene.waits("c")
        assert scene.locks()["eth1"] == ("Locked", {"subnet": "a"}, 1)
    finally:
        fault.unlink()
    wait_for("the repair is published", lambda: not unhealthy(scene.cluster, scene.node.name, "eth1"))
    assert scene.place("brave") == ("eth1", "a")


def test_rollout_on_a_pool_in_use(open_scene: Scene) -> None:
    """Existing pods keep running. Their claims have configs, so they are holders with keys: new pods of the
    same subnet share their devices, and others do not."""
    scene = open_scene
    scene.product.driver("--no-affinity")
    wait_for("the devices are open", lambda: fences(scene) == {False})
    scene.pod("old", "a")
    assert scene.place("old") == ("eth1", "a")

    start_driver(scene)
    assert scene.locks() == {"eth1": ("Locked", {"subnet": "a"}, 1), "eth2": ("Clean", None, 0)}
    scene.pod("new-b", "b")
    assert scene.place("new-b") == ("eth2", "b")
    scene.pod("new-a", "a")
    assert scene.place("new-a") == ("eth1", "a")
    containers = scene.get(f"/api/v1/namespaces/{scene.namespace}/pods/old")["status"]["containerStatuses"]
    assert [c["restartCount"] for c in containers] == [0]
    scene.delete("old", "new-a", "new-b")
    assert {state for state, _, _ in scene.locks().values()} == {"Clean"}


def fences(scene: Scene) -> set[bool]:
    """Whether the node's NICs are fenced; both while some are and some are not."""
    return {bool(keys) for keys in published_taints(scene.cluster, scene.node.name).values()}


# -- what is installed -------------------------------------------------------------------------------------


def test_the_webhook_refuses_through_its_service(installed: AsPods, two_nodes: Cluster) -> None:
    """As the API server reaches it in a user's cluster: by the Service's address, with the authority the
    webhook has made and written into its configuration."""
    broken = slice_of("probe", {"subnet": "object.("})

    def refused() -> str | None:
        try:
            two_nodes.request("POST", f"{product.METADATA}?dryRun=All", broken)
        except ApiError as error:
            return str(error)
        return None

    message = wait_for("a refusal", refused, 60, 0.5)
    assert 'admission webhook "slices.webhook.sharingaffinity.dev" denied the request' in message
    assert "compilation failed" in message


@pytest.mark.parametrize("name", ["sharing-affinity-operator", "sharing-affinity-webhook"])
def test_pods_run_with_restricted_permissions(installed: AsPods, two_nodes: Cluster, name: str) -> None:
    """Under an enforced `restricted` level, on both nodes, unable to write; only one may be evicted."""
    labels = two_nodes.request("GET", f"/api/v1/namespaces/{product.NAMESPACE}")["metadata"]["labels"]
    assert labels["pod-security.kubernetes.io/enforce"] == "restricted"
    path = f"/api/v1/namespaces/{product.NAMESPACE}/pods"
    pods = installed.pods(product.NAMESPACE, name)
    found = [two_nodes.request("GET", f"{path}/{pod}") for pod in pods]
    assert {pod["spec"]["nodeName"] for pod in found} == {node.name for node in two_nodes.nodes()}
    write = ("python3", "-c", "open('/app/x', 'w')")
    exec_ = ("-n", product.NAMESPACE, "exec", pods[0], "--", *write)
    with pytest.raises(ClusterError, match="Read-only file system"):
        two_nodes.kubectl(*exec_)

    def evict(pod: str) -> None:
        body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        two_nodes.request("POST", f"{path}/{pod}/eviction?dryRun=All", body)

    for pod in pods:
        wait_for(f"{pod} may be evicted", lambda pod=pod: evict(pod) is None)  # type: ignore[misc]
    two_nodes.request("POST", f"{path}/{pods[0]}/eviction", {
        "apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pods[0]},
    })  # fmt: skip
    with pytest.raises(ApiError, match="disruption budget"):
        evict(pods[1])


def test_a_driver_whose_container_dies_keeps_its_claims(scene: Scene) -> None:
    scene.pod("a", "a")
    assert scene.place("a") == ("eth1", "a")
    (pod,) = scene.product.pods(product.DRIVER_NAMESPACE, "affinity-driver-nic")

    assert scene.cluster.kill_pod(pod)

    path = f"/api/v1/namespaces/{product.DRIVER_NAMESPACE}/pods/{pod}"

    def restarted() -> bool:
        (container,) = scene.get(path)["status"]["containerStatuses"]
        return bool(container["restartCount"] == 1 and container["ready"])

    wait_for("the driver runs again", restarted)
    scene.pod("a2", "a")
    assert scene.place("a2") == ("eth1", "a")
    scene.delete("a", "a2")
    assert {state for state, _, _ in scene.locks().values()} == {"Clean"}
