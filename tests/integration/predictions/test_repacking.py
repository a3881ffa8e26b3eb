"""Repacking with the real controllers, kube-scheduler and Eviction API."""

import json

import pytest
from harness.operator import answer, eventually, running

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


def test_a_replacement_that_loses_its_room_returns(stage, operate):
    machines(stage)
    with operate():
        stage.serve("statefulsets", "web", 3, "a")
        eventually("ready pods", lambda: all(p["status"]["phase"] == "Running" for p in stage.pods("web")))
        stage.ending = False
        stage.add("waiter", "w")
        (victim,) = eventually("the eviction", lambda: stage.evicted)
        home = stage.node_of(victim)
        for node in {*stage.landed("web", 3)} - {home}:
            stage.resident("batch", node, cpu="7900m")
        eventually("the Event", lambda: "has no room" in str(stage.events("waiter", "DeviceReopened")))
        stage.delete_pod("waiter")
        stage.ending = True
        eventually(
            "the replacement",
            lambda: not any("deletionTimestamp" in p["metadata"] for p in stage.pods("web")),
        )
        assert home in stage.landed("web", 3)
