"""`explain`, `locks` and `simulate` show closed devices and victims, and name the setting that would help."""

import json

import pytest
from harness.builders import objects as o
from harness.engine.preempting import Preempting, budget

ETH1 = {"driver": o.DRIVER, "pool": "node-a", "device": "eth1"}
URGENT = {"namespace": "default", "name": "urgent"}
LOW = [{"namespace": "default", "name": name} for name in ("low-1", "low-2")]
CLOSE, EVICT = "--lock-preemption=close", "--lock-preemption=evict"


def waiting(mode="off", priority=10, **holder):
    """Two pods hold the only device, and `urgent` needs another subnet."""
    world = Preempting(mode)
    world.refusing = {"low-1", "low-2"}
    for name in ("low-1", "low-2"):
        world.start(name, "a", labels={"guard": "web"}, **holder)
    world.start("urgent", "b", priority)
    world.wait(4)
    return world


def dump(cli, world, *more):
    return cli.file(*json.loads(json.dumps(list(world.objects.values()))), *more)


def newcomer(priority=0, created="2026-01-01T00:00:09Z"):
    """A pending pod with the subnet of the holders."""
    pod = o.pod("late", ["late"], created=created, priority=priority)
    return o.claim("late", "a"), pod


def pod_of(content, name):
    return next(pod for pod in content["pods"] if pod["name"] == name)


@pytest.mark.parametrize(
    ("priority", "flags", "setting"),
    [(0, [], CLOSE), (10, [], EVICT), (10, [CLOSE], EVICT), (0, [CLOSE], "")],
)
def test_explain_suggests_the_lock_preemption_mode_that_would_help(cli, priority, flags, setting):
    argv = ("-f", dump(cli, waiting(priority=priority)), *flags)
    content = cli.answer("explain", "pod", "urgent", *argv, code=1)

    assert ("plan" in content, "suggestion" in content) == (bool(flags), bool(setting))
    for target in (["pod", "urgent"], ["pod", "urgent", "-o", "wide"], ["pods"]):
        text = cli.run("explain", *target, *argv)[1]
        assert [flag for flag in (CLOSE, EVICT) if flag in text] == ([setting] if setting else [])


@pytest.mark.parametrize("stored", [False, True])
@pytest.mark.parametrize(
    ("mode", "cause", "victims", "row"),
    [("close", "AWAITS_HOLDERS", [], "-"), ("evict", "AWAITS_VICTIMS", LOW, "default/low-1, default/low-2")],
)
def test_explain_and_simulate_show_the_preemption_plan_of_a_pending_pod(
    cli, stored, mode, cause, victims, row
):
    argv = ("-f", dump(cli, waiting(mode if stored else "off")), f"--lock-preemption={mode}")
    plan = {"node": "node-a", "devices": [ETH1], "holders": 2, "evicts": bool(victims), "victims": victims}

    explained = cli.answer("explain", "pod", "urgent", *argv, code=1)
    assert (explained["plan"], explained["outlook"]["cause"]) == (plan, cause)
    simulated = cli.answer("simulate", *argv)
    assert pod_of(simulated, "urgent")["plan"] == plan
    assert [device["closedFor"] for device in simulated["devices"]] == [URGENT]
    for command in (["explain", "pod", "urgent"], ["explain", "pods"], ["simulate"]):
        assert f"default/urgent  node-a/eth1  2        {row}\n" in cli.run(*command, *argv)[1]
    assert "wait until a device is free" not in cli.run("explain", "pod", "urgent", *argv)[1]


@pytest.mark.parametrize("stored", [False, True])
def test_explain_names_the_preemptor_for_which_a_device_is_closed(cli, stored):
    argv = ("explain", "pod", "late", "-f", dump(cli, waiting("close" if stored else "off"), *newcomer()))

    assert cli.answer(*argv)["reason"] == "Allocatable"
    (device,) = cli.answer(*argv, CLOSE, code=1)["nodes"][0]["devices"]
    assert (device["cause"], device["values"]) == ("KEPT_OUT", "pod default/urgent waits for it")
    assert "(pod default/urgent waits for it)" in cli.run(*argv, CLOSE)[1]


@pytest.mark.parametrize(("created", "node"), [("00:00:30", "node-a"), ("00:05:00", None)])
def test_stored_plan_keeps_out_an_equal_priority_pod_only_after_it_has_aged(cli, created, node):
    late = newcomer(10, f"2026-01-01T{created}Z")
    content = cli.answer("simulate", "-f", dump(cli, waiting("close"), *late), CLOSE)
    assert pod_of(content, "late")["node"] == node


@pytest.mark.parametrize(("share", "plans"), [("0.25", 1), ("1", 2)])
def test_closed_share_limits_the_number_of_preemption_plans(cli, share, plans):
    world = Preempting("off", *o.equipped("node-a", "eth1", "eth2"))
    for subnet, priority in zip("abcd", (0, 0, 10, 10), strict=True):
        world.start(subnet, subnet, priority)
    content = cli.answer("simulate", "-f", dump(cli, world), CLOSE, f"--closed-share={share}")
    assert sum("plan" in pod for pod in content["pods"]) == plans


def test_pod_gets_no_plan_when_an_equal_pod_already_has_a_stored_one(cli):
    world = Preempting("close", *o.equipped("node-a", "eth1", "eth2"), closed_share=1.0)
    for name, subnet, priority in (("a", "a", 0), ("b", "b", 0), ("c-1", "c", 10), ("c-2", "c", 10)):
        world.start(name, subnet, priority)
    world.wait(4)
    content = cli.answer("simulate", "-f", dump(cli, world), CLOSE, "--closed-share=1")
    assert [pod["name"] for pod in content["pods"] if "plan" in pod] == ["c-1"]


def test_explain_of_many_pods_prints_every_message_but_each_suggestion_once(cli):
    world = waiting()
    for number in range(12):
        world.start(f"more-{number}", "c")
    file = dump(cli, world)
    messages = {pod["message"] for pod in cli.answer("explain", "pods", "-f", file, code=1)["pods"]}
    text = cli.run("explain", "pods", "-f", file)[1]

    assert [text.count(message) for message in messages] == [13]
    assert (text.count(CLOSE), text.count(EVICT)) == (1, 1)
    assert "pod default/urgent: 2 pod(s) of lower priority" in text


def test_simulate_ignores_stored_plans_without_lock_preemption(cli):
    off, stored = (cli.run("simulate", "-f", dump(cli, waiting(mode))) for mode in ("off", "evict"))
    assert stored == off
    assert "Closed" not in off[1]


def test_locks_show_closed_devices(cli):
    file = dump(cli, waiting("close"))

    (device,) = cli.answer("locks", "-f", file)["pools"][0]["devices"]
    assert (device["state"], device["closedFor"]) == ("Locked", URGENT)
    text = cli.run("locks", "-f", file)[1]
    assert "eth1    Locked,Closed" in text
    assert "node-a/eth1: closed for pod default/urgent\n" in text
    assert "closed" not in cli.run("locks", "-f", dump(cli, waiting()))[1].lower()


ZEROS = {"currentHealthy": 0, "desiredHealthy": 0, "disruptionsAllowed": 0, "expectedPods": 0}


@pytest.mark.parametrize(
    ("spec", "status", "owner", "evicts"),
    [
        ({"minAvailable": 0}, None, "", True),
        ({"minAvailable": 1}, None, "", False),
        ({"minAvailable": "1%"}, None, "ReplicaSet/web", False),
        ({"maxUnavailable": 2}, None, "ReplicaSet/web", True),
        ({"maxUnavailable": 1}, None, "ReplicaSet/web", False),
        ({"maxUnavailable": "51%"}, None, "ReplicaSet/web", True),
        ({"maxUnavailable": 2}, None, "", False),
        ({"minAvailable": 0}, ZEROS, "", True),
        ({"minAvailable": 0}, {"disruptionsAllowed": 1}, "", False),
        ({}, None, "", False),
    ],
)
def test_simulate_computes_the_status_of_a_disruption_budget_that_has_none(cli, spec, status, owner, evicts):
    guard = budget("web", 0)
    guard |= {"spec": guard["spec"] | spec, "status": status}
    content = cli.answer("simulate", "-f", dump(cli, waiting(owner=owner), guard), EVICT)
    assert pod_of(content, "urgent")["plan"]["victims"] == (LOW if evicts else [])


@pytest.mark.parametrize("value", ["half", "101%", -1, 1.5, True])
def test_simulate_exits_with_2_for_an_invalid_disruption_budget(cli, value):
    guard = budget("web", 0)
    guard |= {"spec": guard["spec"] | {"minAvailable": value}, "status": None}
    code, _, errors = cli.run("simulate", "-f", dump(cli, waiting(), guard), EVICT)
    assert (code, "spec.minAvailable" in errors) == (2, True)


@pytest.mark.parametrize("mode", ["close", "evict"])
def test_preemption_events_reveal_no_key_values_and_no_pods_of_other_namespaces(mode):
    world = Preempting(mode)
    for name, subnet, priority in (
        ("first", "hidden-a", 0),
        ("waiter", "hidden-b", 10),
        ("joiner", "hidden-a", 0),
    ):
        world.start(name, subnet, priority, namespace=f"tenant-{name}")
    texts = [world.answers[name].message for name in ("waiter", "joiner")]
    assert "for this pod" in texts[0]
    assert "device is closed" in texts[1]
    world.wait(600)
    assert world.events
    texts += [message for _, _, message in world.events]
    assert not [text for text in texts for word in ("hidden", "tenant", "first", "waiter") if word in text]


def test_explain_shows_the_victims_of_both_preemptions_on_a_full_node(cli):
    world = Preempting("off")
    world.start("holder", "a")
    world.show(o.pod("filler", [], nodeName="node-a", **o.cpu("7")))
    world.start("urgent", "b", 10, **o.cpu("4"))
    argv = ("explain", "pod", "urgent", "-f", dump(cli, world), EVICT)
    content = cli.answer(*argv, code=1)

    assert [content["plan"][kind][0]["name"] for kind in ("victims", "preempted")] == ["holder", "filler"]
    assert content["outlook"]["reason"].endswith("would preempt 1 pod(s) on the node (Insufficient cpu)")
    assert content["outlook"]["reason"].startswith("the operator would evict 1 pod(s)")
    assert "default/holder, default/filler" in cli.run(*argv)[1]


@pytest.mark.parametrize(("flag", "says"), [(CLOSE, "would close device"), (EVICT, "would evict 2 pod(s)")])
def test_explain_with_a_preemption_flag_says_what_the_operator_would_do(cli, flag, says):
    file = dump(cli, waiting())
    for target in (["pod", "urgent"], ["pods"]):
        text = " ".join(cli.run("explain", *target, "-f", file, flag)[1].split())
        assert f"the operator {says}" in text
        assert [fact for fact in ("has closed", "evicts pods", "until they have ended") if fact in text] == []
