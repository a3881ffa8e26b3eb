"""The advice of ``capacity`` does the least harm."""

import pytest
from harness.builders import objects as o
from harness.builders import running
from harness.builders.running import LABEL, TIER, find
from harness.cli.commands import Cli

from sharing_affinity.api.dra.cordons import DeviceName, cordon_of
from sharing_affinity.api.names import RESOURCE_API_VERSION
from sharing_affinity.cli._cluster._live import of_objects
from sharing_affinity.commands import capacity
from sharing_affinity.engine import Options
from sharing_affinity.simulator import offline


@pytest.fixture
def cli(tmp_path, capsys):
    return Cli(tmp_path, capsys)


def dump(*gpus, **options):
    """A cluster whose pods have to end before their replacements start, so that `rebalance` moves none."""
    specs = {letter: {"strategy": {"type": "Recreate"}} for letter in "".join(gpus) if letter != "J"}
    return running.dump(*gpus, specs=specs, **options)


def waiter(name, tier="new", request=None, **spec):
    pod = o.pod(name, **spec)
    pod["metadata"]["labels"][LABEL] = tier
    return [pod, o.claim(name, requests=[o.request(**request or {})])]


def report(cli, *objects):
    (driver,) = cli.answer("capacity", "-f", cli.file(*objects))["drivers"]
    return driver


def drains(cli, *objects):
    """The waiting pods of each suggested drain, by device."""
    found = report(cli, *objects)["drains"]
    return {f"{one['pool']}/{one['device']}": [pod["name"] for pod in one["for"]] for one in found}


def with_models(objects, **by_pool):
    for raw in objects:
        for device in raw["spec"]["devices"] if raw["kind"] == "ResourceSlice" else ():
            device.setdefault("attributes", {})["productName"] = {
                "string": by_pool[raw["spec"]["pool"]["name"]]
            }
    return objects


def of_model(name):
    expression = f"device.attributes['{o.DRIVER}'].productName == '{name}'"
    return {"selectors": [{"cel": {"expression": expression}}]}


def test_no_drain_is_suggested_if_no_pod_waits(cli):
    assert drains(cli, *dump("A", "B", "C", keys=[TIER])) == {}


@pytest.mark.parametrize(("pods", "served"), [(1, [1]), (4, [4]), (5, [4, 1])])
def test_only_as_many_drains_are_suggested_as_the_waiting_pods_need(cli, pods, served):
    waiting = [raw for number in range(pods) for raw in waiter(f"w{number}")]
    found = drains(cli, *dump("A", "B", "C", "D", keys=[TIER]), *waiting)
    assert [len(names) for names in found.values()] == served


def test_forgotten_cordon_is_named_before_drains_and_new_nodes(cli):
    objects = dump("A", "B", "", per_node=2, keys=[TIER])
    find(objects, "Node", "n1")["spec"] = {"unschedulable": True}
    objects += [*waiter("plain"), *waiter("urgent", "other", priority=10)]
    (cordon,) = report(cli, *objects)["cordons"]
    assert [pod["name"] for pod in cordon["for"]] == ["urgent", "plain"]
    text = cli.run("capacity", "-f", cli.file(*objects))[1]
    assert text.index("kubectl uncordon n1") < text.index("more node(s)") < text.index("Drains would serve")


def test_cordon_is_not_named_if_its_node_would_serve_no_waiting_pod(cli):
    objects = dump("A", "B", "CCCC", per_node=2, keys=[TIER])
    find(objects, "Node", "n1")["spec"] = {"unschedulable": True}
    assert "cordons" not in report(cli, *objects, *waiter("w"))


def test_device_without_jobs_is_drained_although_it_has_more_pods(cli):
    objects = dump("J", "J", "AA", keys=[TIER], kinds={"J": "Job"})
    assert drains(cli, *objects, *waiter("w")) == {"n0/gpu2": ["w"]}


def test_drain_of_a_job_has_a_warning_if_no_other_drain_helps(cli):
    file = cli.file(*dump("J", "J", keys=[TIER], kinds={"J": "Job"}), *waiter("w"))
    assert "1 pod(s) of Jobs lose their work: default/online-j-0" in cli.run("capacity", "-f", file)[1]


@pytest.mark.parametrize(
    ("priority", "expected"), [(0, {}), (10, {"n0/gpu1": ["w"]}), (99, {"n0/gpu1": ["w"]})]
)
def test_drain_evicts_the_lowest_priority_and_none_above_the_waiting_pod(cli, priority, expected):
    objects = dump("A", "BB", keys=[TIER], pods={"A": {"priority": 50}, "B": {"priority": 10}})
    assert drains(cli, *objects, *waiter("w", priority=priority)) == expected


def test_most_important_pod_is_the_example_and_gets_the_only_drain(cli):
    objects = [*dump("A", "B", keys=[TIER]), *waiter("notebook"), *waiter("urgent", "other", priority=9)]
    assert report(cli, *objects)["waiting"][0]["example"]["name"] == "urgent"
    assert drains(cli, *objects) == {"n0/gpu0": ["urgent"]}


def test_cause_of_the_most_important_pod_is_listed_first(cli):
    urgent = waiter("urgent", priority=9, nodeSelector={"no": "such"})
    waiting = report(cli, *dump("A", keys=[TIER]), *waiter("notebook"), *urgent)["waiting"]
    assert [one["example"]["name"] for one in waiting] == ["urgent", "notebook"]


def test_only_a_device_of_the_requested_model_is_drained(cli):
    objects = with_models(dump("A", "BB", keys=[TIER], per_node=1), n0="L4", n1="A100")
    assert drains(cli, *objects, *waiter("w", request=of_model("A100"))) == {"n1/gpu0": ["w"]}


def test_pod_with_two_devices_gets_two_drains_on_one_node_or_none(cli):
    large = waiter("w", request={"count": 2})
    assert drains(cli, *dump("A", "B", "C", keys=[TIER], per_node=1), *large) == {}
    objects = dump("A", "b", "CC", "dd", keys=[TIER], per_node=2)
    assert drains(cli, *objects, *large) == {"n0/gpu0": ["w"], "n0/gpu1": ["w"]}


@pytest.mark.parametrize(
    ("policy", "options", "by_operator"),
    [
        ("Spread", {"move_pods": True}, True),
        ("Pack", {"move_pods": True, "repack": True}, True),
        ("Pack", {"move_pods": True}, False),
        ("Spread", {}, False),
    ],
)
def test_rebalance_is_suggested_unless_the_operator_moves_the_pods(policy, options, by_operator):
    objects = running.dump("A", "B", "C", keys=[TIER], policy=policy)
    objects += [*waiter("v", "one"), *waiter("w", "two")]
    simulation = of_objects(objects, Options(fence_settle=0.0, **options), offline.EPOCH)
    simulation.engine.state.workload_objects.on_demand = False
    offline.settle(simulation)
    (driver,) = capacity.report(simulation, ())["drivers"]
    served = [pod["name"] for pod in driver.get("servedByOperator", ())]
    suggested = [pod["name"] for pod in driver.get("rebalance", {}).get("for", ())]
    assert (served, suggested) == ((["v", "w"], []) if by_operator else ([], ["v", "w"]))
    assert (driver["drains"], driver["scaleUp"]["nodes"]) == ([], 0)


def test_drain_is_suggested_under_spread_if_the_pods_cannot_move_without_downtime(cli):
    objects = running.dump("A", "B", keys=[TIER], policy="Spread", kinds=dict.fromkeys("AB", "StatefulSet"))
    assert drains(cli, *objects, *waiter("w")) == {"n0/gpu0": ["w"]}


@pytest.mark.parametrize("newest", ["n0", "n1"])
def test_missing_node_is_of_the_requested_model_whichever_node_is_newest(cli, newest):
    objects = with_models(dump("AAAA", "", keys=[TIER], per_node=1), n0="A100", n1="L4")
    find(objects, "Node", newest)["metadata"]["creationTimestamp"] = "2030-01-01T00:00:00Z"
    objects += waiter("w", request=of_model("A100"))
    kinds = [{"like": "n0", "models": ["A100"], "nodes": 1, "pods": 1}]
    assert report(cli, *objects)["scaleUp"] == {"nodes": 1, "pods": 1, "kinds": kinds}
    assert "1 more node(s) like n0 (A100) would serve 1" in cli.run("capacity", "-f", cli.file(*objects))[1]


def test_block_of_drain_commands_has_no_comment_and_no_value(cli):
    key = {"name": "tier", "podLabel": LABEL, "default": "$(id)"}
    objects = dump("A", "A", keys=[key])
    for raw in objects:
        for metadata in (raw["metadata"], raw["spec"].get("template", {}).get("metadata", {})):
            metadata.get("labels", {}).pop(LABEL, None)
    text = cli.run("capacity", "-f", cli.file(*objects, *waiter("w")))[1]
    before, _, after = text.partition("in this order:\n")
    assert "n0/gpu0 (tier=$(id)) for default/w" in before
    assert after.partition("\n\n")[0].splitlines() == [
        f"  sharing-affinity {verb} device n0/gpu0 --driver {o.DRIVER}" for verb in ("drain", "uncordon")
    ]


def commands(cli, *objects):
    """The block of commands that `capacity` prints, each as its verb and its device."""
    text = cli.run("capacity", "-f", cli.file(*objects))[1]
    lines = [line.split() for line in text.partition("in this order:\n")[2].partition("\n\n")[0].splitlines()]
    return [" ".join(words[1:2] + words[3:4]) for words in lines]


def test_all_devices_are_cordoned_first_and_each_is_uncordoned_once_it_is_empty(cli):
    objects = [*dump("A", "B", "CC", keys=[TIER]), *waiter("v", "one"), *waiter("w", "two")]
    assert commands(cli, *objects) == [
        "cordon n0/gpu0",
        "cordon n0/gpu2",
        "drain n0/gpu0",
        "uncordon n0/gpu0",
        "drain n0/gpu2",
        "uncordon n0/gpu2",
    ]


def test_devices_for_one_pod_stay_cordoned_until_all_are_empty(cli):
    objects = [*dump("A", "B", "CC", keys=[TIER]), *waiter("w", request={"count": 2})]
    verbs = [command.split()[0] for command in commands(cli, *objects)]
    assert verbs == ["cordon", "cordon", "drain", "drain", "uncordon", "uncordon"]


def test_pod_that_a_drain_moves_without_downtime_is_not_listed_as_evicted(cli):
    objects = [*running.dump("AS", "TT", keys=[TIER], kinds=dict.fromkeys("ST", "StatefulSet")), *waiter("w")]
    text = " ".join(cli.run("capacity", "-f", cli.file(*objects))[1].split())
    assert "moves 1 pod(s) without downtime: default/online-a-0; evicts 1 pod(s): default/online-s-0 " in text
    assert [pod.get("startsFirst") for pod in report(cli, *objects)["drains"][0]["pods"]] == [True, None]


def test_rebalance_puts_no_pod_on_a_device_that_is_drained_next(cli):
    gpus, kinds = ("A", "SS", "J", "K"), {"S": "StatefulSet", "J": "Job", "K": "Job"}
    objects = [*running.dump(*gpus, keys=[TIER], kinds=kinds), *waiter("v", "one"), *waiter("w", "two")]
    driver = report(cli, *objects)
    (drain,) = driver["drains"]
    assert [pod["name"] for pod in drain["pods"]] == ["online-s-0", "online-s-1"]
    assert commands(cli, *objects) == ["cordon n0/gpu1", "rebalance", "drain n0/gpu1", "uncordon n0/gpu1"]

    rule = cordon_of(DeviceName(o.DRIVER, "n0", "gpu1"), RESOURCE_API_VERSION) | {"metadata": o.meta("rule")}
    flags = driver["rebalance"]["command"].split()[2:]
    plan = cli.answer("rebalance", "--dry-run", "-f", cli.file(*objects, rule), *flags, warning="--max-moves")
    assert [pod["name"] for pod in plan["served"]] == ["v"]


def behind_a_healthy_workload(objects):
    """Add two waiting pods: `extra` of the running workload z, and behind it the `only` pod of another."""
    extra, only = waiter("extra", "one"), waiter("only", "two")
    running_pod = find(objects, "Pod", "offline-z-0")["metadata"]
    extra[0]["metadata"] |= {"ownerReferences": running_pod["ownerReferences"]}
    extra[0]["metadata"]["labels"]["pod-template-hash"] = running.HASH
    only[0]["metadata"]["ownerReferences"] = [
        running_pod["ownerReferences"][0] | {"name": "down", "uid": "down"}
    ]
    return [*objects, *extra, *only]


@pytest.mark.parametrize(("priority", "first"), [(0, "only"), (1, "extra")])
def test_moves_serve_a_workload_without_a_ready_pod_first_at_equal_priority(cli, priority, first):
    objects = behind_a_healthy_workload(running.dump("A", "B", "z", keys=[TIER]))
    find(objects, "Pod", "extra")["spec"]["priority"] = priority
    assert [pod["name"] for pod in report(cli, *objects)["rebalance"]["for"]] == [first]
    plan = cli.answer("rebalance", "--dry-run", "-f", cli.file(*objects))
    assert [pod["name"] for pod in plan["served"]] == [first]


@pytest.mark.parametrize(("ready", "first"), [("True", "only"), ("False", "extra")])
def test_only_drain_serves_a_workload_without_a_ready_pod(cli, ready, first):
    objects = behind_a_healthy_workload(dump("A", "B", "z", keys=[TIER]))
    find(objects, "Pod", "offline-z-0")["status"]["conditions"] = [{"type": "Ready", "status": ready}]
    assert drains(cli, *objects) == {"n0/gpu0": [first]}


def test_operator_moves_pods_for_a_workload_without_a_ready_pod_first():
    objects = behind_a_healthy_workload(running.dump("A", "B", "z", keys=[TIER], policy="Spread"))
    simulation = of_objects(objects, Options(fence_settle=0.0, move_pods=True), offline.EPOCH)
    simulation.engine.state.workload_objects.on_demand = False
    offline.settle(simulation)
    (driver,) = capacity.report(simulation, ())["drivers"]
    assert [pod["name"] for pod in driver["servedByOperator"]] == ["only"]


def what_to_do(cli, *objects):
    text = cli.run("explain", "pod", "w", "-f", cli.file(*objects))[1].partition("What to do:")[2]
    return [" ".join(item.split()) for item in text.split("\n  - ")[1:]]


def test_explain_names_capacity_before_a_smaller_claim_which_has_a_condition(cli):
    objects = [*dump("AA", "B", keys=[TIER]), *waiter("w", "online", {"slots": "4"})]
    assert drains(cli, *objects) == {"n0/gpu1": ["w"]}
    first, second, *_ = what_to_do(cli, *objects)
    assert first.startswith("run `sharing-affinity capacity`")
    assert "only if the pod can work with less, recreate the claim or its template with at most 3" in second


@pytest.mark.parametrize(("spec", "is_named"), [({}, True), ({"nodeSelector": {"no": "such"}}, False)])
def test_explain_names_capacity_only_if_other_pods_are_in_the_way(cli, spec, is_named):
    advice = what_to_do(cli, *dump("A", "B", keys=[TIER]), *waiter("w", **spec))
    assert ("sharing-affinity capacity" in advice[-1]) == is_named
