"""Down nodes and holders that do not end, in `explain`, `locks`, `capacity`, `simulate` and the checks."""

import pytest
from harness.builders import objects as o
from harness.builders.outages import TOLERANT, taints
from harness.engine.capacity import holder
from harness.engine.worlds import World

from sharing_affinity.api import parse_node, parse_pod
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.checks.catalog import mistakes
from sharing_affinity.checks.snapshot import Snapshot
from sharing_affinity.commands.preflight.pods import without_node

DUE, NOW = "2026-03-02T06:00:00Z", "2026-03-02T12:00:00Z"


def stuck(state="Terminating", name="old", due=DUE):
    claim, pod = holder(name, "A", controller=False)
    pod["metadata"]["creationTimestamp"] = "2025-01-01T00:00:00Z"
    if state == "Finished":
        ended = {"type": "Ready", "status": "False", "lastTransitionTime": due}
        pod["status"] = {"phase": "Failed", "conditions": [ended]}
    elif state != "Unreachable":
        (claim if state == "Gone" else pod)["metadata"]["deletionTimestamp"] = due
    return [claim] if state == "Gone" else [claim, pod]


def outages(engine, driver=o.DRIVER, lacks=()):
    snapshot = Snapshot(engine, [], lacks, parse_time(NOW))
    snapshot.drivers = [driver]
    return [one for one in mistakes(snapshot) if one.check in ("nodes", "holders")]


def objects(*raws, now=NOW, spec=None, **node):
    pending_pod = o.claim("waiter", "B"), o.pod("waiter", created=now, **(spec or {}))
    return [o.device_class(), *o.equipped("node-a", "eth1", **node), *raws, *pending_pod]


def in_locks(cli, file):
    (device,) = cli.answer("locks", "-f", file)["pools"][0]["devices"]
    return [entry for one in device["holders"] for entry in one.get("stuck", ())]


@pytest.mark.parametrize(
    ("state", "down", "text"),
    [
        ("Terminating", False, f"pod default/old on node node-a is Terminating, due to end at {DUE}"),
        ("Terminating", True, f"pod default/old on node node-a (down) is Terminating, due to end at {DUE}"),
        (
            "Finished",
            False,
            f"pod default/old on node node-a has finished, but has kept its claim since {DUE}",
        ),
        ("Gone", False, f"claim default/old on node node-a has no pod, but has been Terminating since {DUE}"),
        ("Unreachable", True, "pod default/old on node node-a (down) cannot be stopped"),
    ],
)
def test_commands_name_a_stuck_holder_with_its_node_and_deadline(cli, state, down, text):
    raws = objects(*stuck(state), taints=taints() * down)
    file = cli.file(*raws)
    entry = {
        "namespace": "default",
        "claim": "old",
        "pod": None if state == "Gone" else "old",
        "state": state,
        "node": "node-a",
        "nodeDown": down,
        "due": None if state == "Unreachable" else DUE,
    }
    assert in_locks(cli, file) == [entry]
    assert f"node-a/eth1: 1 of 1 holder(s) do not end: {text}" in cli.run("locks", "-f", file)[1]

    content = cli.answer("explain", "pod", "waiter", "-f", file, code=1)
    assert content["stuck"] == [{"driver": o.DRIVER, "pool": "node-a", "device": "eth1", **entry}]
    assert content["stuckHolders"]["actor"] == "cluster administrator"
    assert text in cli.run("explain", "pods", "-f", file)[1]
    advice = cli.run("explain", "pod", "waiter", "-f", file)[1].partition("What to do:")[2]
    assert text in advice
    assert not any(word in advice for word in ("wait", "--lock-preemption", "tolerate"))

    found = outages(World(*raws).engine)
    assert [(one.check, one.verdict) for one in found] == [("nodes", "warning")] * down + [
        ("holders", "warning")
    ]
    assert text in found[-1].found
    assert not outages(World(*raws).engine, "another.example.com")


@pytest.mark.parametrize("year", ["2025", "2026"])
@pytest.mark.parametrize(("time", "named"), [("05:00:00", False), ("06:04:59", False), ("06:05:00", True)])
def test_youngest_pod_in_the_files_sets_the_time_for_finding_stuck_holders(cli, year, time, named):
    file = cli.file(*objects(*stuck(due=f"{year}-03-02T06:00:00Z"), now=f"{year}-03-02T{time}Z"))
    assert bool(in_locks(cli, file)) is named
    content = cli.answer("explain", "pod", "waiter", "-f", file, code=1)
    assert ("stuckHolders" in content, "suggestion" in content) == (named, not named)


def test_a_pod_on_a_down_node_is_stuck_within_its_grace_period(cli):
    file = cli.file(*objects(*stuck(), now="2026-03-02T05:00:00Z", taints=taints()))
    assert [entry["due"] for entry in in_locks(cli, file)] == [DUE]


def test_locks_names_three_stuck_holders_and_wide_output_names_all(cli):
    file = cli.file(*objects(*(raw for number in range(5) for raw in stuck(name=f"old-{number}"))))
    assert "5 of 5 holder(s) do not end" in (out := cli.run("locks", "-f", file)[1])
    assert (out.count("Terminating"), "and 2 more" in out) == (3, True)
    assert cli.run("locks", "-f", file, "-o", "wide")[1].count("Terminating") == 5


def test_claim_is_not_reported_as_stuck_when_the_caller_cannot_list_pods():
    engine = World(*objects(*stuck("Gone"))).engine
    assert not outages(engine, lacks=["Pod"])


@pytest.mark.parametrize(
    ("state", "cause"), [("Terminating", "DOES_NOT_END"), ("Unreachable", "ON_DOWN_NODE")]
)
def test_explain_of_a_stuck_pod_says_that_it_is_stuck(cli, state, cause):
    file = cli.file(*objects(*stuck(state), taints=taints()))
    assert cli.answer("explain", "pod", "old", "-f", file)["finding"]["cause"] == cause


def test_explain_warns_when_a_pod_would_be_placed_on_a_down_node(cli):
    file = cli.file(*objects(spec=TOLERANT, taints=taints()))
    assert "node node-a of the pod is down" in cli.run("explain", "pod", "waiter", "-f", file)[1]


@pytest.mark.parametrize(
    ("ready", "down"), [("False", True), (False, True), ("Unknown", True), ("True", False)]
)
def test_node_that_is_not_ready_counts_as_down_even_without_a_taint(cli, ready, down):
    raws = objects()
    raws[1]["status"]["conditions"] = [
        {"type": "DiskPressure", "status": "False"},
        {"type": "Ready", "status": ready},
    ]
    file = cli.file(*raws)
    assert cli.answer("capacity", "-f", file)["drivers"][0]["unusable"] == ({"DownNode": 1} if down else {})
    assert ("nodeDown" in cli.answer("locks", "-f", file)["pools"][0]["devices"][0]) is down
    assert ("nodeDown" in cli.answer("simulate", "-f", file)["devices"][0]) is down
    out = cli.run("locks", "-f", file)[1]
    assert all(
        (text in out) is down
        for text in ("Clean,NodeDown", "0 clean, 0 shared, 1 unusable", "node node-a is down")
    )


@pytest.mark.parametrize(
    ("specs", "remedy"),
    [
        ([{"taints": taints()}, {"unschedulable": True}], "bring the nodes that are down back"),
        ([{"taints": [*taints(), {"key": "team", "effect": "NoSchedule"}]}], "change tolerations"),
        ([{"taints": taints()}, {}], None),
    ],
)
def test_preflight_advises_no_toleration_for_a_down_node(specs, remedy):
    known = [parse_node(o.node(f"n{number}", **spec)) for number, spec in enumerate(specs)]
    finding = without_node("operator", parse_pod(o.pod("operator")), known)
    assert finding.remedy.startswith(remedy) if remedy else finding is None
