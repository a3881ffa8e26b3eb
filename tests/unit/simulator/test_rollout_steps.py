"""When the controllers replace old pods, and what `simulate` says if they cannot."""

import json
import re

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload
from harness.builders.rollout_dumps import Dump, rolling
from harness.engine.node_groups import node_group
from harness.engine.rollouts import annotate, unavailable

from sharing_affinity.api.core.replicas import DELETION_COST


@pytest.mark.parametrize("strategy", [{"type": "Recreate"}, rolling(0, "100%")])
def test_a_rollout_stops_also_after_its_last_old_pod(cli, strategy):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a").run("n1/a", 4).run("n2/a", 2).hold("n2/a")
    assert dump.apply(strategy=strategy) == "stops"
    assert "because 2 new pod(s) stay pending" in dump.errors


@pytest.mark.parametrize(
    ("replicas", "strategy", "ending"),
    [
        (1, {"type": "Recreate"}, "stay pending; the workload would be down"),
        (1, rolling(0, 1), "stay pending; the workload would be down"),
        (2, rolling(0, 1), "keep their devices; 1 running replica(s) would be down"),
        (1, rolling(1, 0), "keep their devices"),
    ],
)
def test_a_larger_claim_that_fits_nowhere_says_what_would_be_down(cli, replicas, strategy, ending):
    dump = Dump(cli, "Deployment", "n1/a", slots=replicas + 1).run("n1/a", replicas).hold("n1/a")
    dump.objects.append(template("half", o.claim("x", "A", requests=[o.request(slots="2")])["spec"]))
    manifest = workload("Deployment", "w", "half", replicas=replicas, strategy=strategy)
    code, _, err = cli.run("simulate", "--fail-on-pending", "-f", dump.file(manifest))
    (warning,) = (line for line in err.splitlines() if "the rollout stops" in line)
    assert (code, warning.endswith(ending)) == (1, True), err


def test_more_replicas_than_slots_are_no_rollout(cli):
    assert Dump(cli, "Deployment", "n1/a").run("n1/a", 4).apply("a", replicas=6) == ""


def test_a_rollout_to_ordinary_devices_ends(cli):
    dump = Dump(cli, "Deployment", "n1/a").run("n1/a", 2)
    ordinary = o.device_class("ordinary")
    ordinary["spec"]["selectors"] = [{"cel": {"expression": 'device.driver == "other.example.com"'}}]
    requests = [{"name": "nic", "exactly": {"deviceClassName": "ordinary"}}]
    dump.objects += [ordinary, template("c", {"devices": {"requests": requests}})]
    assert (dump.apply("c"), dump.left) == ("", [])


def test_an_old_pod_that_is_not_ready_goes_only_within_the_strategy(cli):
    dump = Dump(cli, "Deployment", "n1/a").run("n1/a", 2, ready=False).run("n1/a", 2)
    assert (dump.apply(), dump.left[1:]) == ("stops", [2, 3])


def test_a_surging_daemon_waits_for_the_successor_on_its_own_node(cli):
    dump = Dump(cli, "DaemonSet", "n1/a", "n2/a", "n2/b").run("n1/a").run("n2/a")
    assert (dump.apply(updateStrategy=rolling(2, 0)), dump.left) == ("stops", [0])
    assert "1 old pod(s)" in dump.errors
    assert dump.apply(updateStrategy=rolling(0, 1)) == ""


def test_a_daemon_that_is_not_ready_is_replaced_without_a_surge(cli):
    dump = Dump(cli, "DaemonSet", "n1/a").run("n1/a", ready=False)
    assert dump.apply(updateStrategy=rolling(1, 0)) == ""


@pytest.mark.parametrize(("policy", "warning"), [("OrderedReady", "stops"), ("Parallel", "")])
def test_ordered_members_go_in_whole_batches(cli, policy, warning):
    """The first two members free one slot. Only the third frees another."""
    dump = Dump(cli, "StatefulSet", "n1/a", "n2/a", slots=2).run("n1/a", 2).run("n2/a")
    dump.resize("n2/a", 1)
    update = {"rollingUpdate": {"maxUnavailable": 2}}
    assert dump.apply(podManagementPolicy=policy, updateStrategy=update) == warning


def test_members_go_from_the_highest_ordinal_down_to_the_partition(cli):
    dump = Dump(cli, "StatefulSet", "n1/a", "n2/a").run("n1/a", 2).run("n2/a")
    assert (dump.apply(updateStrategy={"rollingUpdate": {"partition": 1}}), dump.left) == ("", [0])
    assert Dump(cli, "StatefulSet", "n1/a", "n2/a").run("n2/a").run("n1/a", 2).apply() == "stops"


@pytest.mark.parametrize(("policy", "warning"), [("OrderedReady", "stops"), ("Parallel", "")])
def test_a_pending_member_blocks_an_ordered_rollout(cli, policy, warning):
    dump = Dump(cli, "StatefulSet", "n1/a", "n2/a").run("n1/a").run("")
    dump.objects[-2]["spec"]["nodeSelector"] = {"no": "where"}
    assert dump.apply(podManagementPolicy=policy) == warning


def test_a_stateful_set_can_be_recreated(cli):
    dump = Dump(cli, "StatefulSet", "n1/a").run("n1/a", 3)
    assert (dump.apply(version="1.38", updateStrategy={"type": "Recreate"}), dump.left) == ("", [])


@pytest.mark.parametrize("command", [("capacity",), ("explain", "pods")])
def test_other_commands_give_the_warning_of_simulate(cli, command):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a").run("n1/a", 4).run("n2/a", 4)
    file = dump.file(workload("Deployment", "w", "b", replicas=8, strategy=rolling(0, 4)))
    assert "the rollout can stop" in cli.run(*command, "-f", file)[2]


def stored(kind, name, claim_template, **metadata):
    made = workload(kind, "w", claim_template, replicas=3)
    return {
        **made,
        "metadata": o.meta(name, "default", name, **metadata),
        "status": {"updateRevision": "new"},
    }


def test_a_stopped_deployment_continues_with_a_new_strategy(cli):
    dump = Dump(cli, "Deployment", "n1/a").run("n1/a", 3).run("", revision="new")
    owners = [{"kind": "Deployment", "name": "w", "controller": True}]
    dump.objects += [
        stored("Deployment", "w", "b"),
        stored("ReplicaSet", "w-old", "a", ownerReferences=owners),
        stored("ReplicaSet", "w-new", "b", ownerReferences=owners),
    ]
    assert dump.apply(replicas=3, strategy=rolling(1, 2)) == "stops"
    assert (dump.apply(replicas=3, strategy=rolling(1, 3)), dump.left) == ("", [3])


def test_a_stateful_set_continues_below_its_former_partition(cli):
    dump = Dump(cli, "StatefulSet", "n1/a", "n2/a").run("n1/a", 2).run("n2/a", revision="new")
    dump.resize("n2/a", 1).objects.append(stored("StatefulSet", "w", "b"))
    assert dump.apply(updateStrategy={"rollingUpdate": {"partition": 2}}) == ""
    assert dump.apply(updateStrategy={"rollingUpdate": {"partition": 0}}) == "stops"


def test_a_stopped_daemon_set_continues_without_its_surge(cli):
    dump = Dump(cli, "DaemonSet", "n1/a", slots=1).run("n1/a").run("", revision="new")
    terms = [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]}]
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
    dump.objects[-2]["spec"]["affinity"] = {"nodeAffinity": required}
    generation = {"deprecated.daemonset.template.generation": "new"}
    dump.objects.append(stored("DaemonSet", "w", "b", annotations=generation))
    assert dump.apply(updateStrategy=rolling(1, 0)) == "stops"
    assert (dump.apply(updateStrategy=rolling(0, 1)), dump.left) == ("", [])


def test_the_pods_of_a_stopped_rollout_are_told_a_remedy_that_ends_it(cli):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a").run("n1/a", 4).run("n2/a", 4)
    manifest = workload("Deployment", "w", "b", replicas=8)
    _, out, _ = cli.run("simulate", "-o", "json", "-f", dump.file(manifest))
    assert f"{annotate('w')}add 1 clean device(s), or {unavailable(5)}" in out
    for raw in dump.objects:
        if raw["kind"] == "Pod":  # as the operator would write them
            raw["metadata"]["annotations"] = {DELETION_COST: f"-{raw['spec']['nodeName'][1]}"}
    assert dump.apply(strategy=rolling(0, 5)) == ""


@pytest.mark.parametrize(("policy", "warning"), [("Never", "can stop"), ("Always", "stops")])
def test_a_rollout_is_not_said_to_stop_if_a_pod_in_its_way_ends_by_itself(cli, policy, warning):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a").run("n1/a", 2)
    claim = o.allocated(o.claim("other", "C"), "a", pool="n2")
    dump.objects += [claim, o.pod("other", nodeName="n2", restartPolicy=policy)]
    assert dump.apply() == warning


def test_a_node_group_may_add_the_node_that_a_rollout_needs(cli):
    dump = Dump(cli, "Deployment", "n1/a").run("n1/a", 2)
    dump.objects.append(node_group())
    assert dump.apply() == "can stop"


def test_the_replica_sets_of_a_release_may_leave_different_devices(cli):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a", slots=2).run("n1/a").run("n2/a")
    dump.objects += json.loads(json.dumps(dump.objects[-4:]).replace("w-", "v-").replace('"w"', '"v"'))
    manifests = [workload("Deployment", name, "b", replicas=2, strategy=rolling(0, 1)) for name in "vw"]
    _, _, err = cli.run("simulate", "-f", dump.file(*manifests))
    assert err.count("the rollout can stop") == 2


@pytest.mark.parametrize("names", ["vw", "wv"])
def test_two_rollouts_race_for_one_clean_device(cli, names):
    """The old device of v stays locked. So w stops if v takes the clean one, and v can follow w otherwise."""
    dump = Dump(cli, "Deployment", "n1/a", "n2/a", "n3/a").run("n1/a", 1).hold("n2/a")
    other = json.dumps(Dump(cli, "Deployment").run("n2/a", 1).objects[-2:]).replace("w-", "v-")
    dump.objects += [*json.loads(other.replace('"w"', '"v"')), template("c", o.claim("x", "C")["spec"])]
    manifests = [workload("Deployment", name, {"v": "c", "w": "b"}[name], replicas=1) for name in names]
    _, _, err = cli.run("simulate", "-f", dump.file(*manifests))
    assert re.findall("Deployment default/(.).* the rollout (stops|can stop)", err) == [("w", "can stop")]


def test_recreate_keeps_the_device_from_a_waiting_pod(cli):
    dump = Dump(cli, "Deployment", "n1/a").run("n1/a", 2)
    dump.objects += [o.claim("waiter", "W"), o.pod("waiter", created="2020-01-01T00:00:00Z")]
    assert dump.apply(strategy={"type": "Recreate"}) == ""


@pytest.mark.parametrize("priority", [0, 1])
def test_only_a_pod_of_higher_priority_takes_a_closed_device_from_the_new_pods(cli, priority):
    dump = Dump(cli, "Deployment", "n1/a").run("n1/a", 2)
    dump.objects += [
        o.claim("waiter", "W"),
        o.pod("waiter", created="2099-01-01T00:00:00Z", priority=priority),
    ]
    manifest = workload("Deployment", "w", "b", replicas=2, strategy={"type": "Recreate"})
    if not priority:
        assert "the rollout" not in cli.run("simulate", "-f", dump.file(manifest))[2]
    warnings = cli.run("simulate", "--lock-preemption=close", "-f", dump.file(manifest))[2]
    assert ("the rollout" in warnings) == bool(priority)
