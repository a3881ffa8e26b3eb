"""Holders that never started in `locks`, `capacity` and `explain`."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload

LONG_AGO, LATELY = "2025-01-01T00:00:00Z", o.EPOCH
TYPO = {"namespace": "default", "name": "typo"}


def holder(name, phase="Pending", since=LONG_AGO, device="eth1", slots="1", **ready):
    claim = o.allocated(o.claim(name, "A"), device, slots=slots)
    if ready:
        conditions = [{"type": "Ready", "status": "False", **ready}]
        entry = {"driver": o.DRIVER, "pool": "node-a", "device": device, "conditions": conditions}
        claim["status"]["devices"] = [entry]
    return [claim, o.pod(name, nodeName="node-a", status={"phase": phase, "startTime": since})]


def cluster(cli, *raws, subnet="B", devices=("eth1",)):
    pending_pod = o.claim("waiter", subnet), o.pod("waiter")
    return cli.file(o.device_class(), *o.equipped("node-a", *devices), *raws, *pending_pod)


def marked(cli, file):
    devices = cli.answer("locks", "-f", file)["pools"][0]["devices"]
    return {h["claim"]: h["neverStarted"] for d in devices for h in d["holders"] if "neverStarted" in h}


@pytest.mark.parametrize(
    ("state", "cause", "text"),
    [
        ({}, "NEVER_STARTED", "kubectl describe pod"),
        ({"since": LATELY, "message": "unknown subnet"}, "NOT_PREPARED", "unknown subnet"),
        ({"since": LATELY, "reason": "Broken"}, "NOT_PREPARED", "Broken"),
    ],
)
def test_commands_name_a_pod_that_holds_a_device_but_never_started(cli, state, cause, text):
    file = cluster(cli, *holder("typo", **state))

    assert marked(cli, file) == {"typo": [TYPO]}
    out = cli.run("locks", "-f", file)[1]
    assert "Locked" in out
    assert "node-a/eth1: 1 of 1 holder(s) never started: pod default/typo" in out

    assert cli.answer("capacity", "-f", file)["drivers"][0]["neverStarted"] == {"pods": [TYPO], "devices": 1}
    assert "default/typo. Without them, 1 device(s) would be clean" in cli.run("capacity", "-f", file)[1]

    said = "1 pod(s) that hold node-a/eth1 never started (default/typo): waiting may not help"
    assert f"What to do:\n  - {said}" in cli.run("explain", "pod", "waiter", "-f", file)[1]
    assert said in cli.run("explain", "pods", "-f", file)[1]

    content = cli.answer("explain", "pod", "typo", "-f", file, code=1)
    assert (content["node"], content["neverStarted"], content["finding"]["cause"]) == ("node-a", True, cause)
    out = cli.run("explain", "pod", "typo", "-f", file)[1]
    assert "on node node-a, but never started" in out
    assert text in out


@pytest.mark.parametrize("state", [{"phase": "Running"}, {"since": LATELY}])
def test_running_or_just_starting_pod_is_not_reported_as_never_started(cli, state):
    file = cluster(cli, *holder("fine", **state))

    assert marked(cli, file) == {}
    assert "neverStarted" not in cli.answer("capacity", "-f", file)["drivers"][0]
    assert "neverStartedHolders" not in cli.answer("explain", "pod", "waiter", "-f", file, code=1)
    assert "neverStarted" not in cli.answer("explain", "pod", "fine", "-f", file)


def test_claim_is_not_reported_as_never_started_if_one_of_its_pods_runs(cli):
    running = o.pod("other", ["typo"], nodeName="node-a", status={"phase": "Running"})
    assert marked(cli, cluster(cli, *holder("typo"), running)) == {}


@pytest.mark.parametrize(
    ("subnet", "flags", "named"),
    [("B", [], False), ("A", [], True), ("B", ["--lock-preemption=close"], True)],
    ids=["the lock would stay", "it lacks only slots", "the device is closed for it"],
)
def test_explain_names_never_started_pods_only_if_they_block_the_pending_pod(cli, subnet, flags, named):
    file = cluster(cli, *holder("typo", slots="8"), *holder("fine", "Running", slots="8"), subnet=subnet)

    content = cli.answer("explain", "pod", "waiter", "-f", file, *flags, code=1)
    assert ("neverStartedHolders" in content) == named
    assert cli.answer("capacity", "-f", file)["drivers"][0]["neverStarted"] == {"pods": [TYPO], "devices": 0}


def test_the_pods_of_a_daemon_set_are_grouped_by_whether_their_holders_started(cli):
    raws = [o.device_class(), template("b", o.claim("", "B")["spec"]), workload("DaemonSet", "agent", "b")]
    for node, phase in (("n0", "Pending"), ("n1", "Pending"), ("n2", "Running")):
        pod = o.pod(node, nodeName=node, status={"phase": phase, "startTime": LONG_AGO})
        raws += [*o.equipped(node, "eth1"), o.allocated(o.claim(node, "A"), pool=node), pod]
    groups = cli.answer("explain", "ds/agent", "-f", cli.file(*raws), code=1)["groups"]

    assert [(len(g["pods"]), "neverStartedHolders" in g["answer"]) for g in groups] == [(2, True), (1, False)]
