"""Karpenter and the operator without a node group: no node comes for a lock, and none with a lock goes."""

import pytest
from harness.control_plane.operator import install, running
from harness.scaling.karpenter import KarpenterFleet, karpenter
from harness.scaling.machines import Machine


@pytest.fixture(scope="module")
def cluster(control_plane_with_apps):
    with running(install(control_plane_with_apps), "--log-level=info"):
        yield control_plane_with_apps


def lock_three_of_four_devices(machines):
    """Two nodes come for plain pods, and then have only pods with claims."""
    fleet = KarpenterFleet(machines, Machine())
    fleet.add_node_pool()
    fleet.run_plain(2, cpu="5")
    fleet.until_running()
    fleet.run("abc")
    fleet.until_running()
    assert fleet.created == len(fleet.used()) == 2
    return fleet


def test_karpenter_adds_and_removes_nodes_for_plain_pods_but_not_for_locks(cluster):
    with karpenter(cluster) as machines:
        fleet = lock_three_of_four_devices(machines)
        fleet.end("plain")
        fleet.run("de")
        fleet.until_running(4)
        fleet.stays("a pod waits for a lock", lambda: len(fleet.waiting()) == 1, 45)
        assert fleet.finish() == (2, 0)
        fleet.until("no slices", lambda: not cluster.kubectl("get", "resourceslices,sas", "-o", "name"))
        print(fleet.report())


def test_karpenter_that_reads_claims_removes_a_node_only_when_its_locks_have_ended(cluster):
    with karpenter(cluster, "--ignore-dra-requests=false") as machines:
        fleet = lock_three_of_four_devices(machines)
        fleet.until("both nodes to be kept", lambda: fleet.kept_nodes() == fleet.nodes())
        fleet.end("plain")
        fleet.until_running(3)
        fleet.stays(
            "all pods run on both nodes", lambda: len(fleet.running()) == 3 and len(fleet.nodes()) == 2, 60
        )
        assert fleet.finish() == (2, 0)
        print(fleet.report())
