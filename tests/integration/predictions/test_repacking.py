"""Repacking with the real controllers, kube-scheduler and Eviction API."""

import json

import pytest
from harness.cli.health import doctor
from harness.control_plane.operator import ACCOUNT, MERGE, RBAC, answer, eventually, running

pytestmark = pytest.mark.integration


@pytest.fixture
def operate(installed):
    return lambda *more: running(
        installed[1], "--fence-settle=0", "--clean-reserve=0", "--repack=true", *more
    )


def machines(stage):
    for name in ("n1", "n2", "n3"):
        stage.nics(stage.node(name, allocatable={"cpu": "8"}), ["eth1"])


def test_a_new_leader_finishes_the_moves_that_simulate_has_predicted(stage, operate, tmp_path):
    machines(stage)
    with operate() as operator:
        stage.serve("statefulsets", "web", 6, "a")
        budget = {"maxUnavailable": 1, "selector": {"matchLabels": {"app": "web"}}}
        stage.create("policy/v1", "poddisruptionbudgets", "web", spec=budget)
        pod = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "waiter"},
            "spec": stage.spec_of("w", 1),
        }
        (file := tmp_path / "waiter.json").write_text(json.dumps(pod))
        what_if = ("simulate", "--cluster", "-n", stage.namespace, "-f", str(file), "--repack=true")
        moves = eventually("a healthy service", lambda: answer(stage.cluster, *what_if)["moves"])
        eventually("the surplus", lambda: operator.metric("surplus_devices", f'driver="{stage.driver}"') == 2)
        stage.ending = False
        stage.add("waiter", "w")
        eventually("the first eviction", lambda: stage.evicted)
        stage.told("waiter", "the operator moves pods from device")
        assert (stage.plan_of("waiter"), stage.evicted) == ("MovingHolders", {moves[0]["name"]})
    with operate() as operator:
        stage.ending = True
        stage.until_bound("waiter")
        assert stage.evicted == {move["name"] for move in moves}
        assert [stage.node_of(move["name"]) for move in moves] == [move["newNode"] for move in moves]
        eventually("the count", lambda: operator.metric("repacked_devices_total") == 1)
        assert (stage.node_of("waiter"), operator.metric("moved_pods_total")) == (moves[0]["oldNode"], 1)
        stage.check_no_node_was_refused()


def evict_one(stage):
    """Let a pod of higher priority wait, until a replica is ending for it. Returns its node."""
    stage.ending = False
    stage.add("waiter", "w", priority=100)
    (victim,) = eventually("the eviction", lambda: stage.evicted)
    return stage.node_of(victim)


def serve(stage, replicas):
    stage.serve("statefulsets", "web", replicas, "a")
    eventually("ready pods", lambda: all(p["status"]["phase"] == "Running" for p in stage.pods("web")))


def test_moved_pod_returns_to_its_old_node_when_its_target_fills_even_after_failover(stage, operate):
    machines(stage)
    with operate():
        serve(stage, 3)
        home = evict_one(stage)
        for node in {*stage.landed("web", 3)} - {home}:
            stage.resident("batch", node, cpu="7900m")
        eventually("the Event", lambda: "has no room" in str(stage.events("waiter", "DeviceReopened")))
        eventually("the stored failure", lambda: stage.plan_of("waiter") == "EvictedBefore")
    stage.ending = True
    eventually("the end", lambda: not any("deletionTimestamp" in p["metadata"] for p in stage.pods("web")))
    with operate():
        assert home in stage.landed("web", 3)
        assert not stage.node_of("waiter")


def test_a_new_leader_finds_out_that_the_moved_workload_was_deleted(stage, operate):
    machines(stage)
    with operate():
        serve(stage, 3)
        evict_one(stage)
    stage.cluster.request("DELETE", f"/apis/apps/v1/namespaces/{stage.namespace}/statefulsets/web")
    stage.ending = True
    eventually("the end", lambda: not stage.pods("web"))
    with operate():
        stage.add("second", "a")
        stage.add("third", "b")
        stage.until_bound("waiter", "second", "third")


def test_without_the_right_to_read_workloads_nothing_moves_and_doctor_says_why(stage, operate):
    machines(stage)
    cluster, role = stage.cluster, f"{RBAC}/clusterroles/{ACCOUNT}"
    rules = cluster.request("GET", role)["rules"]

    def grant(rules):
        cluster.request("PATCH", role, {"rules": rules}, content_type=MERGE)

    grant([rule for rule in rules if rule["apiGroups"] != ["apps"]])
    try:
        with operate("--lock-preemption=close"):
            serve(stage, 3)
            stage.add("waiter", "w")
            assert eventually("a plan", lambda: stage.plan_of("waiter")) == "DevicesClosed"
            eventually(
                "the finding", lambda: "cannot read" in doctor(cluster.kubeconfig)["wrong"].get("role", "")
            )
            assert not stage.evicted
            grant(rules)
            stage.until_bound("waiter")
    finally:
        grant(rules)
