"""``explain node`` predicts what ``kubectl drain`` does to the pods of a node."""

import pytest
from harness.builders import apps, outages
from harness.builders import objects as o
from harness.builders.running import TIER, dump, find
from harness.cli.commands import Cli


@pytest.fixture
def cli(tmp_path, capsys):
    return Cli(tmp_path, capsys)


def cluster(*gpus, **options):
    """A cluster with one GPU on each node."""
    return dump(*gpus, keys=[TIER], per_node=1, **options)


def budget(app="online-a", name="guard", status=None, **spec):
    spec = {"selector": {"matchLabels": {"app": app}}, **(spec or {"maxUnavailable": 1})}
    raw = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": o.meta(name, "default")}
    return {**raw, "spec": spec, "status": status or {}}


def plain(name, kind="ReplicaSet", **spec):
    """A running pod without claims on the node n0."""
    pod = o.pod(name, status={"phase": "Running"}, nodeName="n0", **spec)
    del pod["spec"]["resourceClaims"]
    if kind:
        owner = {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": name, "controller": True}
        pod["metadata"]["ownerReferences"] = [owner]
    return pod


def answer(cli, *objects, code, flags=()):
    return cli.answer("explain", "node", "n0", "-f", cli.file(*objects), *flags, code=code)


def outcomes(content):
    return [(one["outcome"], one["newNode"]) for one in content["evictions"]]


def test_pods_find_a_place_one_by_one_if_another_node_has_room(cli):
    content = answer(cli, *cluster("AAA", "B"), budget(), code=0)
    assert outcomes(content) == [("Placed", "n1")] * 3
    assert (content["drainable"], content["drains"], content["newNodes"]) == (True, [], [])


def test_answer_leads_to_drain_node_for_the_pods_that_could_start_first(cli):
    objects = [*cluster("AC", "B", kinds={"C": "StatefulSet"}), budget(minAvailable=1)]
    pods = [{"namespace": "default", "name": "online-a-0"}]
    command = "sharing-affinity drain node n0"
    assert answer(cli, *objects, code=1)["drainNode"] == {"command": command, "pods": pods}
    _, out, _ = cli.run("explain", "node", "n0", "-f", cli.file(*objects))
    assert (command in out, "Relax the PodDisruptionBudget" in out) == (True, False)
    assert answer(cli, *cluster("A", "b"), code=1)["drainNode"] is None


def test_pods_wait_if_the_free_shares_belong_to_another_tier(cli):
    content = answer(cli, *cluster("AA", "b"), code=1)
    assert outcomes(content) == [("Pending", None)] * 2
    assert "with a different value of pod label" in content["evictions"][0]["message"]


def test_budget_blocks_the_other_replicas_when_a_replacement_waits(cli):
    content = answer(cli, *cluster("AAA", "BBB"), budget(), code=1)
    assert outcomes(content) == [("Pending", None), ("Blocked", None), ("Placed", "n1")]
    assert content["evictions"][1]["message"] == "PodDisruptionBudget guard waits for a Pending replacement"
    assert content["newNodes"] == [{"like": "n1", "models": [], "nodes": 1, "pods": 2}]


@pytest.mark.parametrize(
    ("budgets", "message"),
    [
        ([budget(minAvailable=2)], "guard allows no eviction"),
        ([budget(status={"expectedPods": 3, "desiredHealthy": 2, "disruptionsAllowed": 0})], "allows no"),
        ([budget(), budget(name="second")], "more than one PodDisruptionBudget: guard, second"),
    ],
    ids=["spec", "workload lacks a pod", "two budgets"],
)
def test_strict_budget_blocks_the_drain_although_there_is_room(cli, budgets, message):
    content = answer(cli, *cluster("AA", ""), *budgets, code=1)
    assert (outcomes(content), content["newNodes"]) == ([("Blocked", None)] * 2, [])
    assert message in content["evictions"][0]["message"]


def test_drain_of_a_device_is_suggested_for_the_waiting_and_the_blocked_pods(cli):
    (drain,) = answer(cli, *cluster("AA", "b", "cc"), budget(), code=1)["drains"]
    assert (drain["pool"], [pod["name"] for pod in drain["for"]]) == ("n1", ["online-a-0", "online-a-1"])


def test_node_can_be_drained_if_the_operator_moves_pods_together(cli):
    objects = [*cluster("AA", "b", "cc", policy="Spread"), budget()]
    assert answer(cli, *objects, code=1)["drains"]
    content = answer(cli, *objects, code=0, flags=["--move-pods=true"])
    assert outcomes(content) == [("Placed", "n1")] * 2
    assert [pod["name"] for pod in content["moves"]] == ["offline-b-0"]


def test_pending_pod_takes_the_spare_device_before_the_drain_begins(cli):
    objects = cluster("A", "")
    assert outcomes(answer(cli, *objects, code=0)) == [("Placed", "n1")]
    assert outcomes(answer(cli, *objects, o.pod("early"), o.claim("early"), code=1)) == [("Pending", None)]


def test_new_nodes_also_have_room_for_the_pods_that_wait_already(cli):
    content = answer(cli, *cluster("AAAA"), o.pod("early"), o.claim("early"), code=1)
    assert content["rivals"] == [{"namespace": "default", "name": "early"}]
    assert content["newNodes"] == [{"like": "n0", "models": [], "nodes": 2, "pods": 5}]
    assert content["evictions"][0]["message"] == "no other node fits the pod"


def test_pods_without_claims_are_placed_and_those_of_daemon_sets_are_ignored(cli):
    pods = plain("web"), plain("huge", **o.cpu("60")), plain("agent", "DaemonSet"), plain("bare", "")
    objects = cluster("", "")
    find(objects, "Node", "n1")["status"]["allocatable"]["cpu"] = "4"
    found = {one["name"]: one["outcome"] for one in answer(cli, *objects, *pods, code=1)["evictions"]}
    assert found == {"web": "Placed", "huge": "Pending", "bare": "Deleted"}


def test_pod_with_devices_of_another_driver_is_not_predicted(cli):
    objects = [
        raw for raw in cluster("AA", "") if raw["kind"] not in ("SharingAffinityDriver", "DeviceTaintRule")
    ]
    code, out, _ = cli.run("explain", "node", "n0", "-f", cli.file(*objects, budget()))
    assert (code, "2 cannot be predicted" in out, "can be drained" in out) == (0, True, False)


@pytest.mark.parametrize(("retries", "outcome"), [(1, "Deleted"), (2, "Placed")])
def test_job_is_replaced_only_if_its_backoff_limit_takes_all_evictions(cli, retries, outcome):
    objects = cluster("AA", "", kinds={"A": "Job"}, specs={"A": {"backoffLimit": retries}})
    content = answer(cli, *objects, code=int(outcome == "Deleted"))
    assert [one["outcome"] for one in content["evictions"]] == [outcome] * 2


def test_node_that_is_down_cannot_be_drained(cli):
    objects = cluster("A", "")
    find(objects, "Node", "n0")["spec"] = {"taints": outages.taints()}
    code, out, _ = cli.run("explain", "node", "n0", "-f", cli.file(*objects))
    assert (code, out.startswith("Node n0 cannot be drained now: the node is down")) == (1, True)


def test_strict_budget_gets_its_advice_beside_a_pending_pod(cli):
    file = cli.file(*cluster("AB"), budget(minAvailable=1))
    assert "Relax the PodDisruptionBudget" in cli.run("explain", "node", "n0", "-f", file)[1]


def test_pods_of_manifests_are_started_before_the_drain(cli):
    file = cli.file(*cluster(""), apps.workload("Deployment", "web", "gpu", replicas=2), budget("web"))
    content = cli.answer("explain", "-f", file, "node/n0", code=1)
    assert outcomes(content) == [("Pending", None), ("Blocked", None)]


def test_table_has_the_verdict_first_and_the_remedies_last(cli):
    _, out, _ = cli.run("explain", "no", "n0", "-f", cli.file(*cluster("AA", "b", "cc"), budget()))
    assert out.startswith("A drain of node n0 would not finish. Of 2 pod(s), 1 would wait, 1 could not be")
    device = f"device n1/gpu0 --driver {o.DRIVER}"
    assert out.endswith(f"  sharing-affinity drain {device}\n  sharing-affinity uncordon {device}\n\n")


def test_unknown_node_and_invalid_budget_are_bad_input(cli):
    code, _, err = cli.run("explain", "node", "n00", "-f", cli.file(*cluster("A")))
    assert (code, 'node "n00" not found; did you mean "n0"' in err) == (2, True)
    code, _, err = cli.run("explain", "node", "n0", "-f", cli.file(*cluster("A"), budget(minAvailable="x")))
    assert (code, "spec.minAvailable" in err) == (2, True)
