"""`explain` names the devices of a placed pod, its setting, how full they are, and its neighbours."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload

from sharing_affinity.cli._cluster import _live
from sharing_affinity.commands.explain.explanation import explanation
from sharing_affinity.engine import Options
from sharing_affinity.simulator import offline

CLUSTER = [o.node(), o.device_class(), o.metadata_slice(), o.device_slice()]


def running(name, claim, *devices, **result):
    return [
        o.allocated(claim, *devices, **result),
        o.pod(name, nodeName="node-a", status={"phase": "Running"}),
    ]


def places(answer):
    return [(one["claim"], one["device"], one["setting"]) for one in answer["devices"]]


def test_explain_shows_the_device_and_setting_of_a_running_pod(cli):
    file = cli.file(*CLUSTER, *running("web", o.claim("web", "A"), "eth2"))
    assert places(cli.answer("explain", "pod", "web", "-f", file)) == [("web", "eth2", {"subnet": "A"})]
    rows = [line.split() for line in cli.run("explain", "pod", "web", "-f", file)[1].splitlines()]
    assert ["nic", "node-a/eth2", o.DRIVER, "subnet=A", "1/16", "none"] in rows


def test_explain_leaves_the_namespace_out_of_the_device_setting(cli):
    driver = o.affinity_driver([], shareWithin="Namespace")
    new = o.claim("new", "A"), o.pod("new")
    file = cli.file(*CLUSTER, driver, *running("web", o.claim("web", "A"), "eth2"), *new)
    for name in ("web", "new"):
        assert places(cli.answer("explain", "pod", name, "-f", file)) == [(name, "eth2", {"subnet": "A"})]


def test_explain_shows_no_setting_for_a_device_without_sharing_affinity(cli):
    ordinary = o.node(), o.device_class(), o.device_slice([o.device(fence=False)])
    file = cli.file(*ordinary, *running("web", o.claim("web", "A"), "eth1"))
    assert places(cli.answer("explain", "pod", "web", "-f", file)) == [("web", "eth1", {})]


def test_explain_counts_the_pods_of_a_workload_on_each_device(cli):
    nodes = [raw for number in range(12) for raw in o.equipped(f"n{number:02}", "eth1")]
    claim = template("nic", o.claim("x", "A", requests=[o.request(slots="8")])["spec"])
    file = cli.file(o.device_class(), *nodes, claim, workload("Deployment", "web", "nic", replicas=24))
    (group,) = cli.answer("explain", "deployment/web", "-f", file)["groups"]
    assert all([device["pool"] for device in pod["devices"]] == [pod["node"]] for pod in group["pods"])
    for form, count in (("table", 10), ("wide", 12)):
        out = cli.run("explain", "deployment/web", "-f", file, "-o", form)[1]
        rows = [line.split() for line in out.splitlines() if "subnet=A" in line]
        assert rows == [["nic", f"n{number:02}/eth1", o.DRIVER, "2", "subnet=A"] for number in range(count)]
        assert ("and 2 more; -o wide lists all" in out) is (form == "table")


def holder(name, device="eth1", namespace="default", app="", **result):
    claim = o.allocated(o.claim(name, "A", namespace=namespace), device, **result)
    pod = o.pod(name, namespace=namespace, nodeName="node-a", status={"phase": "Running"})
    if app:
        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"{app}-1a", "controller": True}
        labels = {"app": app, "pod-template-hash": "1a"}
        pod["metadata"] |= {"ownerReferences": [owner | {"uid": app}], "labels": labels}
    return [claim, pod]


TEAM = [
    *holder("web-0", app="web"),
    *holder("web-1", app="web"),
    *holder("web-2", app="web"),
    *holder("tool", slots="2"),
    *holder("far", "eth2"),
]
PAYROLL = holder("payroll", namespace="bank", slots="4")


def sharing(cli, *objects, pod="web-0", warning=""):
    """Return a pod's device as JSON, and the table with single spaces."""
    file = cli.file(*objects)
    (device,) = cli.answer("explain", "pod", pod, "-f", file, warning=warning)["devices"]
    return device, table(cli, "pod", pod, "-f", file)


def table(cli, *words):
    return "".join(" ".join(line.split()) + "\n" for line in cli.run("explain", *words)[1].splitlines())


def names(device):
    return [f"{one['kind']} {one['namespace']}/{one['name']}" for one in device["neighbours"]]


def test_a_running_pod_has_the_figure_of_locks_and_its_neighbours(cli):
    device, out = sharing(cli, *CLUSTER, *TEAM, *PAYROLL)
    assert device["capacity"] == {"slots": {"consumed": "9", "total": "16"}}
    assert names(device) == ["Pod bank/payroll", "Pod default/tool", "Pod default/web-1", "Pod default/web-2"]
    assert device["neighbours"][-1]["workload"] == {
        "kind": "Deployment",
        "namespace": "default",
        "name": "web",
    }
    assert out.endswith("subnet=A 9/16 bank/payroll, tool, web (2)\n\n")
    file = cli.file(*CLUSTER, *TEAM, *PAYROLL)
    assert " 9/16 " in cli.run("locks", "-f", file)[1]
    assert "9/16 bank/payroll, tool, web-1, web-2\n" in table(cli, "pod", "web-0", "-f", file, "-o", "wide")


def test_the_pods_of_a_group_are_counted_and_are_no_neighbours(cli):
    out = table(cli, "pods", "-l", "app=web", "-f", cli.file(*CLUSTER, *TEAM, *PAYROLL))
    assert f"nic node-a/eth1 {o.DRIVER} 3 subnet=A 9/16 bank/payroll, tool\n" in out


def test_only_the_wide_table_names_all_neighbours(cli):
    file = cli.file(*CLUSTER, *(raw for name in "abcdef" for raw in holder(name)))
    assert "6/16 b, c, d and 2 more\n" in table(cli, "pod", "a", "-f", file)
    assert "6/16 b, c, d, e, f\n" in table(cli, "pod", "a", "-f", file, "-o", "wide")


def test_a_device_of_kube_scheduler_has_neighbours_too(cli):
    ordinary = o.node(), o.device_class(), o.device_slice([o.device(fence=False)])
    assert "- 5/16 bank/payroll\n" in sharing(cli, *ordinary, *holder("web-0"), *PAYROLL)[1]


def test_a_whole_device_is_full_and_has_no_unseen_neighbours(cli):
    for cluster in (CLUSTER, []):
        device, out = sharing(cli, *cluster, *holder("web-0", share=None))
        assert (device["dedicated"], "moreNeighboursPossible" in device) == (True, False)
        assert out.endswith(" all none\n\n")


def test_the_table_has_the_capacities_that_claims_consume(cli):
    nic = o.device()
    nic["capacity"] |= {"memory": {"value": "8Gi"}, "queues": {"value": "4"}}
    claim, pod = holder("web-0")
    claim["status"]["allocation"]["devices"]["results"][0]["consumedCapacity"]["memory"] = "2Gi"
    device, out = sharing(cli, *CLUSTER[:-1], o.device_slice([nic]), claim, pod)
    assert device["capacity"]["queues"] == {"consumed": "0", "total": "4"}
    assert "subnet=A slots 1/16, memory 2Gi/8Gi none\n" in out


def test_a_pod_that_shares_the_claim_is_a_neighbour_and_a_finished_one_is_not(cli):
    twin, done = (
        o.pod(name, ["web-0"], nodeName="node-a", status={"phase": phase})
        for name, phase in (("twin", "Running"), ("done", "Succeeded"))
    )
    assert "1/16 twin\n" in sharing(cli, *CLUSTER, *holder("web-0"), twin, done)[1]


def test_a_claim_stands_for_its_unknown_pod(cli):
    assert "5/16 claim:bank/payroll\n" in sharing(cli, *CLUSTER, *holder("web-0"), PAYROLL[0])[1]


def test_pending_pods_of_the_files_are_marked(cli):
    objects = *CLUSTER, *holder("web-0"), o.claim("new", "A"), o.pod("new")
    device, out = sharing(cli, *objects)
    assert [one["simulated"] for one in device["neighbours"]] == [True]
    assert "2/16 new\n\nUSED and NEIGHBOURS count 1 pending pod(s)" in out
    device, out = sharing(cli, *objects, pod="new")
    assert ("capacity" in device, "USED" in out) == (False, False)


def test_the_dump_of_one_namespace_gives_no_figure(cli):
    device, out = sharing(cli, *TEAM)
    assert (device["capacity"], device["moreNeighboursPossible"]) == (None, True)
    assert " unknown tool, web (2)\n\nUSED and further neighbours are unknown" in out
    assert " unknown none seen\n" in sharing(cli, *TEAM, pod="far")[1]


def test_a_dump_that_lacks_a_claim_on_the_node_gives_no_figure(cli):
    warning, pod = "lack 1 ResourceClaim(s)", PAYROLL[1]
    device, _ = sharing(cli, *CLUSTER, *TEAM, pod, warning=warning)
    assert (device["capacity"], device["moreNeighboursPossible"]) == (None, True)
    elsewhere = pod | {"spec": pod["spec"] | {"nodeName": "node-b"}}
    assert " 5/16 " in sharing(cli, *CLUSTER, *TEAM, o.node("node-b"), elsewhere, warning=warning)[1]


@pytest.mark.parametrize(
    ("unseen", "consumed", "theirs", "is_partial"),
    [
        ("Node", "9", ["Pod bank/payroll"], False),
        ("Pod", "9", ["ResourceClaim bank/payroll"], False),
        ("ResourceSlice", None, ["Pod bank/payroll"], False),
        ("ResourceClaim", None, [], True),
    ],
)
def test_a_caller_gets_only_what_follows_from_the_objects_that_it_sees(unseen, consumed, theirs, is_partial):
    objects = [*(raw for raw in (*CLUSTER, *PAYROLL) if raw["kind"] != unseen), *TEAM]
    simulation = _live.of_objects(objects, Options(fence_settle=0.0), offline.EPOCH)
    simulation.unseen = frozenset([unseen])
    (device,) = explanation(simulation, ("default", "web-0"))["devices"]
    assert device["capacity"] == (consumed and {"slots": {"consumed": consumed, "total": "16"}})
    assert [name for name in names(device) if "default/" not in name] == theirs
    assert ("moreNeighboursPossible" in device) is is_partial
