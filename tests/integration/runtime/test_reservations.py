"""Allocations that are reserved for a pod, when that pod or somebody else does not do as expected."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from harness.control_plane.operator import FINALIZER, MERGE, RECORD, Process, Site, eventually

from e2e.cluster import Cluster

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("starting_pods")]

GRACE = 3.0
FLAGS = ("--fence-settle", "0.2", "--grace", str(GRACE), "--cool-down", "2")


@contextmanager
def without(cluster: Cluster, component: str) -> Iterator[None]:
    cluster.kill(component)
    try:
        yield
    finally:
        cluster.start(component)


def test_pod_keeps_its_device_while_its_bind_waits_for_a_volume(operator: Process, site: Site) -> None:
    """kube-scheduler has chosen the node and waits for the pod's volume, for longer than the grace time.
    Meanwhile another pod wants the device."""
    node = site.node("n1")
    site.publish(node, ["eth1"])
    storage = f"slow-{site.tag}"
    site.create_cluster(
        "/apis/storage.k8s.io/v1/storageclasses",
        {
            "metadata": {"name": storage},
            "provisioner": "nobody.example.com",
            "volumeBindingMode": "WaitForFirstConsumer",
        },
    )
    volumes = f"/api/v1/namespaces/{site.namespace}/persistentvolumeclaims"
    size = {"storage": "1Gi"}
    wanted = {"storageClassName": storage, "accessModes": ["ReadWriteOnce"], "resources": {"requests": size}}
    site.cluster.request("POST", volumes, {"metadata": {"name": "data"}, "spec": wanted})
    site.run("slow", "a", volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}])
    eventually("the nomination", lambda: site.get_pod("slow")["status"].get("nominatedNodeName"))
    site.run("other", "b")
    eventually("the other pod to wait", lambda: site.condition_of("other"))
    time.sleep(2 * GRACE)
    site.until_later_turn()
    assert site.allocation("slow") == (node, "eth1")

    volume = {"storageClassName": storage, "accessModes": ["ReadWriteOnce"], "capacity": size}
    body = {"metadata": {"name": storage}, "spec": {**volume, "hostPath": {"path": "/nowhere"}}}
    site.create_cluster("/api/v1/persistentvolumes", body)
    done = {"pv.kubernetes.io/bind-completed": "yes"}
    change = {"metadata": {"annotations": done}, "spec": {"volumeName": storage}}
    site.cluster.request("PATCH", f"{volumes}/data", change, content_type=MERGE)
    site.until_bound("slow")
    assert site.allocation("slow") == (node, "eth1")
    assert not site.node_of("other")


def test_the_second_pod_of_a_claim_is_placed_if_the_first_is_deleted_unbound(
    control_plane: Cluster, operator: Process, site: Site
) -> None:
    site.publish(site.node("n1"))
    site.claim("shared")
    with without(control_plane, "scheduler"):
        site.pod("first", "shared")
        eventually("the allocation", lambda: site.allocation("shared"))
        site.pod("second", "shared")
        site.delete_pod("first")
    site.until_bound("second")


def test_a_recreated_pod_gets_its_devices(operator: Process, site: Site) -> None:
    """A StatefulSet's pod with a named claim, deleted at any moment."""
    site.publish(site.node("n1"))
    site.claim("web-0")
    for number in range(10):
        site.pod("web-0")
        time.sleep(0.05 * number)
        site.delete_pod("web-0")
    site.pod("web-0")
    site.until_bound("web-0")
    uid = site.get_pod("web-0")["metadata"]["uid"]
    eventually(
        "the reservation",
        lambda: [r["uid"] for r in site.get_claim("web-0")["status"]["reservedFor"]] == [uid],
    )


def test_pods_deleted_during_the_write_leave_no_allocation(operator: Process, site: Site) -> None:
    site.publish(site.node("n1"))
    for number in range(20):
        site.run(f"p{number}")
        time.sleep(0.01 * (number % 5))
        site.delete_pod(f"p{number}")
    for number in range(20):
        eventually(f"p{number} to be free", lambda name=f"p{number}": is_free(site.get_claim(name)))


def is_free(claim: dict[str, Any]) -> bool:
    meta = claim["metadata"]
    return (
        not (claim.get("status") or {}).get("allocation")
        and RECORD not in meta.get("annotations", {})
        and FINALIZER not in meta.get("finalizers", [])
    )


def test_pods_are_placed_while_kube_controller_manager_is_down(
    control_plane: Cluster, operator: Process, site: Site
) -> None:
    site.publish(site.node("n1"))
    site.run("a", "a")
    site.until_bound("a")
    with without(control_plane, "controller-manager"):
        site.delete_pod("a")
        site.run("b", "b")
        site.until_bound("b")
        site.run("c", "c")
        eventually("the refusal", lambda: site.condition_of("c"))
        assert not site.node_of("c")
    site.until_bound("c")


def test_a_bound_pod_whose_claim_was_deallocated_gets_a_device_on_its_node(
    operator: Process, site: Site
) -> None:
    nodes = [site.node(name) for name in ("n1", "n2")]
    for node in nodes:
        site.publish(node)
    site.run("a", nodeSelector={"kubernetes.io/hostname": nodes[1]})
    site.until_bound("a")
    claim = site.get_claim("a")
    claim["status"] = {}
    site.cluster.request("PUT", site.path("claim", "a", "status"), claim)
    allocation = eventually("another allocation", lambda: site.allocation("a"))

    assert allocation[0] == nodes[1]
