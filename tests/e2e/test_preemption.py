"""Evictions and repacking with real kubelets. Operator and driver are pods from the shipped manifests."""

import json

import pytest
from harness.control_plane.operator import STEADY_LEASE, answer
from harness.nodes.pods import URGENT_CLASS
from harness.nodes.scene import SETTLE, Scene, start_driver

from e2e import demo, images, product
from e2e.cluster import wait_for
from e2e.installation import AsPods

pytestmark = pytest.mark.e2e

URGENT = {"priorityClassName": URGENT_CLASS["metadata"]["name"]}
REPLICAS = 2


@pytest.fixture
def scene(two_nodes, namespace, request):
    scene = Scene(two_nodes, AsPods(two_nodes, two_nodes.nodes()[0]), namespace)
    try:
        two_nodes.apply(URGENT_CLASS)
        scene.product.operators(*STEADY_LEASE, SETTLE, overlay=getattr(request, "param", "evict"))
        start_driver(scene)
        yield scene
    finally:
        # Pods first, while the driver can still unprepare their claims.
        two_nodes.kubectl("-n", namespace, "delete", "deployments,pods", "--all", timeout=120)
        wait_for("the claims are gone", lambda: not scene.claims())
        two_nodes.kubectl("delete", "priorityclass", URGENT["priorityClassName"])
        scene.product.stop()


def serve(scene, subnet, count=REPLICAS, **fields):
    """Start a Deployment."""
    template, labels = demo.claim_template("web", subnet), {"app": "web"}
    template["metadata"]["namespace"] = scene.namespace
    pods = {"metadata": {"labels": labels}, "spec": demo.pod("web", "web", images.TEST)["spec"]}
    spec = {"replicas": count, "selector": {"matchLabels": labels}, "template": pods, **fields}
    metadata = {"name": "web", "namespace": scene.namespace}
    deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}
    scene.cluster.apply(template, deployment)


def replicas(scene, without=frozenset(), count=REPLICAS):
    """The names of the Deployment's pods, once all are there."""

    def complete():
        pods = scene.get(f"/api/v1/namespaces/{scene.namespace}/pods?labelSelector=app=web")["items"]
        names = {pod["metadata"]["name"] for pod in pods} - without
        return names if len(names) == count else None

    return wait_for("the Deployment has its pods", complete)


def pods_with_event(scene, reason):
    events = scene.get(f"/api/v1/namespaces/{scene.namespace}/events?fieldSelector=reason={reason}")
    return {event["involvedObject"]["name"] for event in events["items"]}


def in_driver(scene, verb, *arguments):
    (driver,) = scene.product.pods(product.DRIVER_NAMESPACE, "affinity-driver-nic")
    return scene.cluster.kubectl("-n", product.DRIVER_NAMESPACE, verb, driver, *arguments)


def programmed(scene, device):
    """The values in the mock hardware."""
    registers = f"/var/lib/kubelet/plugins/{product.NIC_DRIVER}/hardware/{device}.json"
    return json.loads(in_driver(scene, "exec", "--", "cat", registers))["values"]


def test_the_nic_changes_its_subnet_after_an_eviction(scene):
    scene.pod("peer", "b", **URGENT)
    assert scene.place("peer") == ("eth1", "b")
    serve(scene, "a")
    victims = replicas(scene)
    assert {scene.place(name) for name in victims} == {("eth2", "a")}
    assert programmed(scene, "eth2") == {"subnet": "a"}

    scene.pod("urgent", "c", **URGENT)

    assert scene.place("urgent") == ("eth2", "c")
    assert programmed(scene, "eth2") == {"subnet": "c"}
    wait_for("each victim has an Event", lambda: pods_with_event(scene, "EvictedFromDevice") == victims)
    replacements = replicas(scene, without=victims)
    assert all(scene.waits(name) for name in replacements)
    assert scene.locks() == {"eth1": ("Locked", {"subnet": "b"}, 1), "eth2": ("Locked", {"subnet": "c"}, 1)}

    scene.delete("urgent")

    assert {scene.place(name) for name in replacements} == {("eth2", "a")}
    assert programmed(scene, "eth2") == {"subnet": "a"}
    assert pods_with_event(scene, "FailedPrepareDynamicResources") == set()
    assert "claim refused" not in in_driver(scene, "logs")


def fill(scene, subnet, slots):
    """Start a pod that takes this many slots."""
    template, pod = demo.claim_template("filler", subnet), demo.pod("filler", "filler", images.TEST)
    template["spec"]["spec"]["devices"]["requests"][0]["exactly"]["capacity"] = {"requests": {"slots": slots}}
    for raw in (template, pod):
        raw["metadata"]["namespace"] = scene.namespace
    scene.cluster.apply(template, pod)
    assert scene.place("filler") == ("eth1", subnet)


@pytest.mark.parametrize("scene", ["repack"], indirect=True)
@pytest.mark.parametrize(("strategy", "evicted"), [("Recreate", 2), ("RollingUpdate", 0)])
def test_a_pod_of_equal_priority_gets_a_nic_by_repacking(scene, strategy, evicted):
    fill(scene, "a", "14")
    serve(scene, "a", 4, strategy={"type": strategy}, minReadySeconds=1)  # the pods have no probe
    assert sorted(scene.place(name)[0] for name in replicas(scene, count=4)) == [
        "eth1",
        "eth1",
        "eth2",
        "eth2",
    ]
    scene.delete("filler")
    budgets = f"/apis/policy/v1/namespaces/{scene.namespace}/poddisruptionbudgets"
    spec = {"minAvailable": 3, "selector": {"matchLabels": {"app": "web"}}}
    scene.cluster.request("POST", budgets, {"metadata": {"name": "web"}, "spec": spec})
    wait_for("all are healthy", lambda: scene.get(f"{budgets}/web")["status"].get("currentHealthy") == 4)
    since = scene.get(f"{budgets}/web")["metadata"]["resourceVersion"]

    scene.pod("waiter", "c")

    device, _ = scene.place("waiter")
    (other,) = {"eth1", "eth2"} - {device}
    assert programmed(scene, device) == {"subnet": "c"}
    assert scene.locks() == {device: ("Locked", {"subnet": "c"}, 1), other: ("Locked", {"subnet": "a"}, 4)}
    wait_for("each victim has an Event", lambda: len(pods_with_event(scene, "EvictedFromDevice")) == evicted)
    history = scene.cluster.kubectl(
        "get", "--raw", f"{budgets}?watch=1&resourceVersion={since}&timeoutSeconds=1"
    )
    healthy = [json.loads(line)["object"]["status"]["currentHealthy"] for line in history.splitlines()]
    assert min(healthy) == (3 if evicted else 4)
    assert pods_with_event(scene, "FailedPrepareDynamicResources") == set()
    assert "claim refused" not in in_driver(scene, "logs")

    def won():
        return answer(scene.cluster, "capacity")["repacked"]

    wait_for("capacity shows what was won", lambda: won() == {"devices": 1, "moves": 2})
