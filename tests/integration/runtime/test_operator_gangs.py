"""Gangs that cannot start do not keep devices. Gangs that can start are among the workloads."""

import threading

import pytest
from harness.control_plane.faults import FaultProxy, Rule
from harness.control_plane.operator import command, eventually, running

pytestmark = pytest.mark.integration

FLAGS = ("--fence-settle", "0", "--cool-down", "1", "--exclusion", "3600")


@pytest.fixture(scope="module")
def control_plane(control_plane_with_groups):
    return control_plane_with_groups


@pytest.fixture(autouse=True)
def two_devices(site):
    for name in ("n1", "n2"):
        site.publish(site.node(name), ["eth1"])


def gangs(site, *names, **spec):
    """Gangs of two pods, each of which needs a whole device."""
    path = f"/apis/scheduling.k8s.io/v1beta1/namespaces/{site.namespace}/podgroups"
    for name in names:
        policy = {"schedulingPolicy": {"gang": {"minCount": 2}}}
        site.cluster.request("POST", path, {"metadata": {"name": name}, "spec": policy | spec})
    for pod in (f"{name}{number}" for number in (1, 2) for name in names):
        site.run(pod, pod, schedulingGroup={"podGroupName": pod[0]})


def test_two_gangs_that_need_the_same_devices_run_one_after_the_other(kubeconfig, site):
    gangs(site, "a", "b")
    with running(kubeconfig, *FLAGS):
        first = eventually("a gang", lambda: "".join(name for name in "ab" if site.node_of(f"{name}1")))
        second = "ab".replace(first, "")
        site.until_bound(f"{first}2")
        told = f"PodGroup {second} needs 2 pods, and only 0 get"
        eventually("the reason", lambda: told in (site.condition_of(f"{second}2") or {})["message"])
        assert (
            told
            in command(site.cluster.kubeconfig, "explain", "pod", f"{second}1", "-n", site.namespace).stdout
        )
        site.delete_pod(f"{first}1")
        site.delete_pod(f"{first}2")
        site.until_bound(f"{second}1", f"{second}2")


@pytest.mark.parametrize("ending", ["written", "deleted"])
def test_gang_keeps_its_first_allocation_during_a_slow_second_write_unless_a_member_is_deleted(
    kubeconfig, site, tmp_path, ending
):
    """kube-scheduler tries the gang meanwhile, and would clear the first allocation."""
    with FaultProxy(site.cluster.kubeconfig) as proxy:
        write = proxy.add(Rule("PATCH", "/resourceclaims/a2", held=threading.Event()))
        with running(proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig"), *FLAGS):
            gangs(site, "a")
            node, _ = eventually("the first allocation", lambda: site.allocation("a1"))
            eventually(
                "the attempt", lambda: "cannot allocate" in str(site.condition_of("a2", "PodScheduled"))
            )
            if ending == "written":
                write.held.set()
                site.until_bound("a1", "a2")
                assert site.node_of("a1") == node
            else:
                site.delete_pod("a2")
                write.held.set()
                gangs(site, "b")
                site.until_bound("b1", "b2")
                assert site.allocation("a1") is None


@pytest.mark.long
def test_gang_is_refused_when_a_claim_belongs_to_its_pod_group(kubeconfig, site):
    gangs(site, "a", resourceClaims=[{"name": "c0", "resourceClaimName": "a1"}])
    with running(kubeconfig, *FLAGS):
        assert (
            "a claim of pod group a" in eventually("the reason", lambda: site.condition_of("a1"))["message"]
        )
        eventually("the other member's reason", lambda: site.condition_of("a2"))
        assert site.allocation("a2") is None


@pytest.mark.long
def test_a_gang_that_kube_scheduler_refuses_gives_its_devices_back(kubeconfig, site):
    """The member without a claim fits on no node."""
    gangs(site, "a", schedulingPolicy={"gang": {"minCount": 3}})
    spec = {"containers": [{"name": "main", "image": "none"}], "nodeSelector": {"no": "where"}}
    site.pod("launcher", resourceClaims=[], schedulingGroup={"podGroupName": "a"}, **spec)
    with running(kubeconfig, "--fence-settle", "0"):
        eventually("the allocations", lambda: site.allocation("a1") and site.allocation("a2"))
        gangs(site, "b")
        site.until_bound("b1", "b2")
