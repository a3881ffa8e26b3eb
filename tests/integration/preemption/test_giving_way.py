"""Unbound pods lose their devices to a higher priority, wherever a real kube-scheduler is held up."""

import threading
import time
from contextlib import contextmanager, nullcontext

import pytest
from harness.control_plane.faults import Rule
from harness.control_plane.history import History
from harness.control_plane.long_queue import long_queue
from harness.control_plane.operator import MERGE, QUICK_LEASE, eventually, running
from harness.control_plane.priorities import cluster_with_priorities, contest
from harness.control_plane.scheduler import LIKED, PICKY, SERVED, second_scheduler
from harness.engine.placements import HOST

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def installed():
    with cluster_with_priorities() as made:
        yield made


@pytest.fixture
def stage(installed):
    with contest(installed[0]) as made, bound_with_allocations(made):
        yield made


@pytest.fixture
def operate(installed):
    return lambda *flags: running(installed[1], "--fence-settle=0", *SERVED, *flags)


@contextmanager
def bound_with_allocations(stage):
    """Check that the claim of each pod was allocated on the pod's node at its bind."""
    where = (stage.cluster.kubeconfig, stage.namespace)
    with History(*where) as claims, History(*where, pods=True) as pods:
        yield
        stage.claim("last")
        eventually("the watch", lambda: any(c["metadata"]["name"] == "last" for *_, c in claims.events))
    binds = {}
    for at, _, pod in pods.events:
        if pod["spec"].get("nodeName") and pod["spec"].get("resourceClaims"):
            binds.setdefault(pod["metadata"]["uid"], (at, pod))
    assert binds
    for bind, pod in binds.values():
        name = pod["status"]["resourceClaimStatuses"][0]["resourceClaimName"]
        claim = [c for at, _, c in claims.events if at < bind and c["metadata"]["name"] == name][-1]
        assert claim["status"]["allocation"]["devices"]["results"][0]["pool"] == pod["spec"]["nodeName"]


def node(stage, name):
    made = stage.node(name, labels=LIKED)
    stage.nics(made, ["eth1"], slots=4)
    return made


def allocated(stage, pod):
    """The node of a pod's allocation."""
    for entry in stage.get_pod(pod)["status"].get("resourceClaimStatuses", ()):
        return (stage.allocation(entry["resourceClaimName"]) or [""])[0]
    return ""


def test_scheduler_that_starts_late_binds_the_higher_priority_pod_first(stage, operate, tmp_path):
    node(stage, "n1")
    low = [f"low{number}" for number in range(4)]
    with operate():
        for name in low:
            stage.add(name, "a", schedulerName=PICKY)
        eventually("the allocations", lambda: all(allocated(stage, name) for name in low))
        refusal = {"type": "PodScheduled", "status": "False", "message": "0/1 nodes are available"}
        status = stage.path("pod", low[0], "status")
        stage.cluster.request("PATCH", status, {"status": {"conditions": [refusal]}}, content_type=MERGE)
        stage.add("urgent", "w", 100, schedulerName=PICKY)
        eventually("the Events", lambda: len(stage.events(reason="GaveWay")) == len(low))
        assert "higher priority" in stage.condition_of(low[0], "PodScheduled")["message"]
        with second_scheduler(stage, tmp_path):
            stage.until_bound("urgent")
            stage.delete_pod("urgent")
            stage.until_bound(*low)


def test_untried_pod_stays_in_phase_pending_when_the_operator_removes_its_condition(stage, operate):
    node(stage, "n1")
    with operate():
        stage.hold("a", "first")
        stage.claim("named", "w")
        stage.pod("named", schedulerName=PICKY)
        eventually("the condition", lambda: stage.condition_of("named"))
        stage.delete_pod("first")
        eventually("its removal", lambda: not stage.condition_of("named"))
    assert stage.get_pod("named")["status"]["phase"] == "Pending"


@contextmanager
def hanging_bind(stage, folder):
    """kube-scheduler has chosen n1 for `low`, but the nomination hangs. Other pods overtake it."""
    first = node(stage, "n1")
    with second_scheduler(stage, folder) as scheduler:
        rule = Rule("PATCH", "/low/status", lambda body: body["status"].get("nominatedNodeName"), times=1)
        rule.held = threading.Event()
        scheduler.proxy.add(rule)
        stage.add("low", "a", schedulerName=PICKY)
        eventually("the nomination", lambda: rule.hits)
        second = node(stage, "n2")
        stage.hold("w", "urgent", priority=100, schedulerName=PICKY, nodeSelector={HOST: first})
        yield rule.held
        stage.until_bound("low")
    assert stage.node_of("low") == second


def test_unbound_victim_gets_no_other_node_during_a_hanging_bind_even_after_a_restart(
    stage, operate, tmp_path
):
    with operate("--cool-down=8", *QUICK_LEASE) as old, hanging_bind(stage, tmp_path) as goes_on:
        old.kill()
        with operate("--cool-down=8", *QUICK_LEASE):
            stage.add("later", "b", nodeSelector={HOST: "none"}, schedulerName=PICKY)
            eventually("a later turn", lambda: stage.condition_of("later"))
            assert not allocated(stage, "low")
            goes_on.set()
            stage.until_bound("low")


def test_a_late_bind_cannot_use_an_allocation_on_another_node(stage, operate, tmp_path):
    with operate("--cool-down=0.2"), hanging_bind(stage, tmp_path) as goes_on:
        eventually("the second allocation", lambda: allocated(stage, "low"))
        goes_on.set()


def test_a_pod_that_kube_scheduler_has_reserved_keeps_its_device(stage, operate, tmp_path):
    node(stage, "n1")
    with operate(), second_scheduler(stage, tmp_path) as scheduler:
        bind = scheduler.proxy.add(Rule("POST", "/binding", held=threading.Event()))
        stage.add("low", "a", schedulerName=PICKY)
        eventually("the bind", lambda: bind.hits)
        stage.add("urgent", "w", 100, schedulerName=PICKY)
        stage.told("urgent", "locked to other values")
        stage.add("later", "b", 100, schedulerName=PICKY)
        stage.told("later", "locked to other values")
        bind.held.set()
        stage.until_bound("low")
    assert stage.events(reason="GaveWay") == []


@pytest.mark.long
@pytest.mark.parametrize(("shared", "subnet"), [(False, "a"), (True, "a"), (True, "w")])
def test_high_priority_pod_behind_a_long_scheduler_queue_is_bound(stage, operate, tmp_path, shared, subnet):
    """Without ``shared``, kube-scheduler allocates."""
    stage.shared = shared
    for name in ("n1", "n2"):
        node(stage, name)
    with operate() if shared else nullcontext(), long_queue(stage, tmp_path, 1):
        for _ in range(8):
            stage.add_pod("low", templates=("a",), schedulerName=PICKY, **stage.priority(1))
        time.sleep(4)
        began = time.monotonic()
        stage.add("urgent", subnet, 100, schedulerName=PICKY)
        stage.until_bound("urgent")
        print(f"bound after {time.monotonic() - began:.1f} s")
        stage.delete_pod("urgent")
        stage.landed("low", 8)


@pytest.mark.long
@pytest.mark.parametrize("shared", [False, True])
def test_short_jobs_behind_a_long_queue_are_not_evicted(stage, operate, tmp_path, shared):
    """Eight pods of low priority come, and then an important one every 4 seconds. Each runs for a second."""
    stage.shared = shared
    for name in ("n1", "n2"):
        node(stage, name)
    low, urgent, bound, ended = [f"low{number}" for number in range(8)], [], {}, {}
    with operate("--lock-preemption=evict") if shared else nullcontext(), long_queue(stage, tmp_path, 1):
        began = time.monotonic()
        for name in low:
            stage.add(name, "a", app="job", schedulerName=PICKY)
        while len(ended) + len(stage.evicted - ended.keys()) < len(low) + 10:
            now = time.monotonic() - began
            if len(urgent) < min(now // 4, 10):
                urgent.append(f"urgent{len(urgent)}")
                stage.add(urgent[-1], "a", 100, app="job", schedulerName=PICKY)
            for name in (p["metadata"]["name"] for p in stage.pods("job") if p["spec"].get("nodeName")):
                if now >= bound.setdefault(name, now) + 1 and name not in ended:
                    ended[name] = now
                    stage.delete_pod(name)
            time.sleep(0.1)
    print(f"the last pod of low priority ended after {max(ended.get(name, 0) for name in low):.0f} s")
    assert stage.events(reason="EvictedFromDevice") == []
    assert stage.evicted == set()
