"""A claim leaves a node that kube-scheduler refused, but never while a bind to that node is possible."""

import threading

import pytest
from harness.control_plane.faults import FaultProxy, Rule
from harness.control_plane.operator import MERGE, eventually, running
from harness.control_plane.scheduler import LIKED, PICKY, SERVED

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("operator")]

# No test outlasts the cool-down or an exclusion.
FLAGS = ("--fence-settle", "0", "--cool-down", "3600", "--exclusion", "3600", *SERVED)
OPERATOR_SEES_PODS = threading.Event()


@pytest.fixture(scope="module")
def proxy(control_plane):
    with FaultProxy(control_plane.kubeconfig) as started:
        OPERATOR_SEES_PODS.set()
        started.add(Rule(path=r"/pods\?", watch=True, flowing=OPERATOR_SEES_PODS))
        yield started


@pytest.fixture(scope="module")
def operator(proxy, kubeconfig, tmp_path_factory):
    with running(
        proxy.kubeconfig(kubeconfig, tmp_path_factory.mktemp("moves") / "config"), *FLAGS
    ) as process:
        yield process


def refused_for(site, words):
    eventually(words, lambda: words in (site.condition_of("pod", "PodScheduled") or {})["message"])


def wrong_choice(site, scheduler):
    """The operator chooses the only node with a device. The scheduler's clear waits for the event."""
    wrong, right = site.node("n1"), site.node("n2", labels=LIKED)
    clear = scheduler.proxy.add(Rule("PUT", "/resourceclaims/pod/status", held=threading.Event()))
    site.run("pod", schedulerName=PICKY)
    refused_for(site, "cannot allocate all claims")
    site.publish(wrong)
    eventually("the scheduler's clear", lambda: clear.hits)
    site.publish(right)
    eventually("the second pool", lambda: f"{right}/eth1" in site.table())
    return wrong, right, clear.held


def test_claim_moves_to_another_node_only_after_the_scheduler_has_seen_it_unallocated(site, scheduler):
    wrong, right, clear = wrong_choice(site, scheduler)
    scheduler.claims.clear()
    clear.set()
    refused_for(site, "not available on the node")
    site.until_later_turn()
    assert site.allocation("pod") in (None, (wrong, "eth1"))

    scheduler.claims.set()
    site.until_bound("pod")
    assert site.node_of("pod") == site.allocation("pod")[0] == right


def test_pod_bound_from_a_stale_scheduler_cache_gets_a_device_on_its_node(site, scheduler):
    """The scheduler has cleared the claim, and binds the pod with the allocation that its cache still has."""
    wrong, _, clear = wrong_choice(site, scheduler)
    scheduler.claims.clear()
    clear.set()
    refused_for(site, "not available on the node")
    site.until_later_turn()
    site.cluster.request(
        "PATCH", f"/api/v1/nodes/{wrong}", {"metadata": {"labels": LIKED}}, content_type=MERGE
    )
    site.until_bound("pod")

    assert site.node_of("pod") == eventually("a device", lambda: site.allocation("pod"))[0] == wrong


def test_claim_moves_to_another_node_even_if_the_scheduler_writes_no_new_pod_condition(
    site, scheduler, operator
):
    """With a delayed watch of pods, that refusal equals the one in the scheduler's cache."""
    _, right, clear = wrong_choice(site, scheduler)
    scheduler.pods.clear()
    clear.set()
    eventually("the wake", lambda: operator.said(f'"object": "{site.namespace}/pod"'))
    scheduler.pods.set()
    site.until_bound("pod")

    assert site.node_of("pod") == site.allocation("pod")[0] == right


def test_claim_stays_on_its_node_when_the_pod_is_bound_but_the_pod_watch_is_late(
    site, scheduler, proxy, operator
):
    """Another scheduler binds the pod while the operator's watch of pods is late."""
    wrong, _, clear = wrong_choice(site, scheduler)
    check = proxy.add(Rule("GET", f"/{site.namespace}/pods", held=threading.Event()))

    def steps():
        return check.hits + operator.said("follow-up failed")

    clear.set()
    eventually("the live check", lambda: check.hits)
    OPERATOR_SEES_PODS.clear()
    try:
        binding = {"metadata": {"name": "pod"}, "target": {"name": wrong}}
        site.cluster.request("POST", site.path("pod", "pod", "binding"), binding)
        before = steps()
        check.held.set()
        eventually(
            "the next step for the pod, which begins when the check has ended", lambda: steps() > before
        )
    finally:
        OPERATOR_SEES_PODS.set()

    assert eventually("a device", lambda: site.allocation("pod"))[0] == wrong
