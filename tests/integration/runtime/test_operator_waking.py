"""kube-scheduler preempts for a pod whose claim the operator has allocated."""

import re
import threading
import time

import pytest
from harness.control_plane.faults import FaultProxy, Rule
from harness.control_plane.operator import MERGE, Site, command, eventually, running
from harness.control_plane.scheduler import LIKED, PICKY, SERVED

from sharing_affinity.api.stored.marks import GUARD, WAKING_LABEL, WAKING_NODE

pytestmark = pytest.mark.integration

KEEPS_NODE = "sharingaffinity.dev/keeps-node"
FLAGS = ("--fence-settle", "0", "--exclusion", "3600", *SERVED)
MAIN = {"name": "main", "image": "none"}
CPU = {"containers": [{**MAIN, "resources": {"requests": {"cpu": "40"}}}]}
PORT = {"containers": [{**MAIN, "ports": [{"containerPort": 80, "hostPort": 80}]}]}
TERM = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"role": "victim"}}}
APART = {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}}


@pytest.fixture
def proxy(control_plane):
    with FaultProxy(control_plane.kubeconfig) as started:
        yield started


@pytest.fixture
def through(proxy, kubeconfig, tmp_path):
    return proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig")


def full_node(site, name, spec=CPU, grace=0, fenced=True):
    """A node with devices, and with a victim of the same name."""
    node = site.node(name, labels={**LIKED, "site": site.tag})
    site.publish(node, **({} if fenced else {"fenced": False, "extractors": None}))
    spec = {"containers": [MAIN], **spec, "nodeName": node, "terminationGracePeriodSeconds": grace}
    body = {"metadata": {"name": name, "labels": {"role": "victim"}}, "spec": spec}
    site.cluster.request("POST", site.path("pod"), body)
    return node


def preemptor(site, name, *claims, **spec):
    site.claim(name)
    spec.setdefault("nodeSelector", {"site": site.tag})
    site.pod(name, name, *claims, priorityClassName="system-cluster-critical", **spec)


def until_refused(site, name):
    eventually("the refusal", lambda: site.condition_of(name, "PodScheduled"))


def nomination(site, name):
    return site.get_pod(name)["status"].get("nominatedNodeName")


def marks(site, name):
    consumers = [entry["uid"] for entry in site.get_claim(name)["status"].get("reservedFor", ())]
    found = {nomination(site, name), *site.get_pod(name)["metadata"].get("labels", ()), *consumers}
    return found & {GUARD, WAKING_LABEL, WAKING_NODE}


def nominating(name, **action):
    """A fault for the operator's patches that write this nominatedNodeName."""
    return Rule("PATCH", "/pods/", lambda body: body.get("status") == {"nominatedNodeName": name}, **action)


@pytest.mark.parametrize("spec", [CPU, PORT, APART], ids=["cpu", "port", "anti-affinity"])
def test_kube_scheduler_retries_and_preempts_for_a_pod_that_fit_no_node_before_its_allocation(
    kubeconfig, site, spec
):
    full_node(site, "victim", spec)
    preemptor(site, "high", **spec)
    until_refused(site, "high")
    with running(kubeconfig, *FLAGS):
        site.until_bound("high")
        eventually("the marks to go", lambda: not marks(site, "high"))

    assert site.gone("victim")


def test_operator_triggers_scheduler_retries_until_the_scheduler_sees_the_allocation(
    kubeconfig, site, scheduler
):
    """The scheduler also misses the allocation when the pod is woken for the first time."""
    full_node(site, "victim")
    refusal = scheduler.proxy.add(Rule("PATCH", "/pods/high/status", held=threading.Event()))
    preemptor(site, "high", schedulerName=PICKY, **CPU)
    eventually("the attempt", lambda: refusal.hits)
    scheduler.claims.clear()
    with running(kubeconfig, *FLAGS) as operator:
        eventually("the allocation", lambda: site.allocation("high"))
        refusal.held.set()
        eventually("two wakes", lambda: operator.said("wake by nomination") > 1)
        scheduler.claims.set()
        site.until_bound("high")


def crash_with_marks(site, proxy, through):
    full_node(site, "victim")
    preemptor(site, "high", **CPU)
    until_refused(site, "high")
    removal = proxy.add(nominating(None, reset="before"))
    with running(through, *FLAGS):
        eventually("the mark", lambda: removal.hits)
    assert marks(site, "high") == {GUARD, WAKING_NODE}


def test_next_leader_gets_the_pod_bound_and_removes_its_temporary_nomination_and_guard(
    kubeconfig, site, proxy, through
):
    crash_with_marks(site, proxy, through)
    with running(kubeconfig, *FLAGS):
        site.until_bound("high")
        eventually("the marks to go", lambda: not marks(site, "high"))


@pytest.mark.long
def test_cleanup_command_removes_a_leftover_temporary_nomination_and_guard(site, proxy, through):
    crash_with_marks(site, proxy, through)
    done = command(site.cluster.kubeconfig, "cleanup", "--yes")

    assert not marks(site, "high"), done
    assert [entry["name"] for entry in site.get_claim("high")["status"]["reservedFor"]] == ["high"]


@pytest.mark.parametrize("late", [WAKING_NODE, None], ids=["mark", "removal"])
def test_late_nomination_patch_does_not_cause_deallocation_while_the_pod_is_being_bound(
    site, scheduler, proxy, through, late
):
    """A patch of the operator arrives when the bind is under way. Then a reason for a release comes up."""
    node = full_node(site, "victim")
    bind = scheduler.proxy.add(Rule("POST", "/binding", held=threading.Event()))
    patch = proxy.add(nominating(late, held=threading.Event()))
    preemptor(site, "high", schedulerName=PICKY, **CPU)
    until_refused(site, "high")
    with running(through, *FLAGS, "--cool-down", "0.1") as operator:
        eventually("the patch", lambda: patch.hits)
        site.delete_pod("victim")
        eventually("the bind", lambda: bind.hits)
        patch.held.set()
        eventually("the end of the wake", lambda: operator.said("wake by nomination"))
        taint = {"spec": {"taints": [{"key": "drain", "effect": "NoExecute"}]}}
        site.cluster.request("PATCH", f"/api/v1/nodes/{node}", taint, content_type=MERGE)
        site.until_later_turn()
        assert nomination(site, "high") == node
        bind.held.set()
        site.until_bound("high")

        assert site.allocation("high")[0] == node
        assert not operator.said("is tainted NoExecute")


def test_pod_that_needs_no_preemption_costs_only_two_api_writes(site, proxy, through):
    full_node(site, "bystander")
    with running(through, *FLAGS):
        preemptor(site, "high")
        site.until_bound("high")
        eventually(
            "its node to be kept", lambda: KEEPS_NODE in site.get_pod("high")["metadata"]["annotations"]
        )
        site.until_later_turn()

    sent = [(method, path) for _, method, path, _ in proxy.log if site.namespace in path]
    *for_the_claim, for_the_node = [one for one in sent if not re.search("turn-|/events", one[1])]
    assert [method for method, _ in for_the_claim] == ["PATCH", "PUT"]
    assert "/pods/high/status" in for_the_node[1]
    assert site.events("high") == []


@pytest.mark.parametrize("case", ["control", "shared", "shared and ordinary"])
def test_preemptor_keeps_its_nominated_node_while_its_victim_terminates(kubeconfig, site, case, request):
    """A free node without devices makes kube-scheduler clear claims. A lower pod waits for the same room."""
    nodes = {full_node(site, name, grace=600, fenced=case != "control"): name for name in ("v1", "v2")}
    site.node("free", labels={"site": site.tag})
    ordinary = []
    if "ordinary" in case:
        gpus = Site(site.cluster, f"{site.namespace}g")
        request.addfinalizer(gpus.close)
        for node in (*nodes, f"free-{site.tag}"):
            gpus.publish(node, fenced=False, extractors=None)
        ordinary = [site.add_claim("gpu", gpus.claim_spec(None))["metadata"]["name"]]
    low = {"metadata": {"name": "low"}, "spec": {**CPU, "nodeSelector": {**LIKED, "site": site.tag}}}
    site.cluster.request("POST", site.path("pod"), low)
    with running(kubeconfig, *FLAGS) as operator:
        preemptor(site, "high", *ordinary, **CPU)
        victim = eventually("the nomination", lambda: nodes[nomination(site, "high")])
        eventually("the eviction", lambda: site.get_pod(victim)["metadata"]["deletionTimestamp"])
        time.sleep(2)
        site.delete_pod(victim)
        site.until_bound("high")
        assert operator.metric("claim_writes_total") == (case != "control")

    assert nodes.pop(site.node_of("high")) == victim
    for spared in ("low", *nodes.values()):
        assert "deletionTimestamp" not in site.get_pod(spared)["metadata"]
