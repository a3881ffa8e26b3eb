"""`preflight -f` tries the pod templates of workloads that have no pod now."""

import json

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload
from harness.control_plane import extended as x

from sharing_affinity.cli._printing import check_results
from sharing_affinity.commands.preflight.adoption import Proposal, findings
from sharing_affinity.engine import Options

RESOURCE = "example.com/nic"
CLASS = o.device_class(extendedResourceName=RESOURCE)
DRIVER = o.affinity_driver([{"name": "subnet", "expression": 'parameters.?subnetID.orValue("")'}])
ASKS = {"containers": [x.container({RESOURCE: "1"})], "resourceClaims": []}
IDLE = {
    "Deployment": {"replicas": 0},
    "StatefulSet": {"replicas": 0},
    "ReplicaSet": {"replicas": 0},
    "ReplicationController": {"replicas": 0},
    "DaemonSet": {},
    "Job": {"suspend": True},
    "CronJob": {},
}


def stored(raw, **metadata):
    return {**raw, "metadata": o.meta(raw["metadata"]["name"], "default", **metadata)}


def idle(kind, pod, **metadata):
    raw = workload(kind, "w", "nic", pod, **IDLE[kind])
    if kind == "CronJob":
        raw["spec"] = {"schedule": "@daily", "jobTemplate": {"spec": raw["spec"]}}
    return stored(raw, **metadata)


def claims(subnet):
    return stored(template("nic", o.claim("x", subnet)["spec"]))


def check(*live, files=(DRIVER,), **options):
    """The verdicts and texts of the check ``workloads``."""
    cluster = [o.node(), CLASS, o.device_slice([o.device(fence=False)]), *live]
    proposal = Proposal((o.DRIVER,) if DRIVER in files else (), files)
    found = findings(cluster, proposal, Options(), "default", **options)
    return [f"{one.verdict} {one.found}" for one in found if one.check == "workloads"]


def passes(*live, **options):
    return [line.partition(";")[0] for line in check(*live, **options)] == ["ok no workload would wait"]


@pytest.mark.parametrize("kind", IDLE)
def test_idle_workload_with_an_extended_resource_is_reported_unless_converted(kind):
    (found,) = check(idle(kind, ASKS))
    assert found.startswith(f"wrong {kind} default/w: the pod requests extended resource {RESOURCE}")
    converting = o.device_class(config=[o.nic("A")], extendedResourceName=RESOURCE)
    converting["metadata"]["labels"] = x.CONVERT
    assert passes(idle(kind, ASKS), converting)


@pytest.mark.parametrize("kind", IDLE)
@pytest.mark.parametrize("pod", [{}, {"nodeSelector": {"pool": "empty"}}], ids=["any node", "no node"])
def test_idle_workload_is_reported_with_its_claim_template_that_lacks_a_key(kind, pod):
    (found,) = check(idle(kind, pod), claims(None))
    assert found.startswith(f"wrong {kind} default/w (template nic): ")
    assert passes(idle(kind, pod), claims("A"))


def test_idle_workload_with_another_scheduler_is_reported():
    (found,) = check(idle("CronJob", {"schedulerName": "volcano"}), claims("A"))
    assert found.startswith("wrong CronJob default/w: scheduler volcano cannot allocate")


def test_idle_workload_can_rely_on_a_device_plugin_only_on_nodes_that_it_selects():
    plugin = o.node("plugin", allocatable={RESOURCE: "4"})
    assert passes(idle("Deployment", ASKS), plugin)
    elsewhere = {**ASKS, "nodeSelector": {"kubernetes.io/hostname": "node-a"}}
    assert check(idle("Deployment", elsewhere), plugin)[0].startswith("wrong Deployment default/w")


def test_idle_workload_is_checked_against_a_changed_device_class():
    changed = o.device_class(selectors=[o.cel("false")])
    (found,) = check(DRIVER, o.fence_rule(), idle("CronJob", {}), claims("A"), files=(changed,))
    assert found.startswith("wrong CronJob default/w (template nic): after the change of DeviceClass")


def owner(kind):
    return [{"apiVersion": "apps/v1", "kind": kind, "name": "w", "uid": "w", "controller": True}]


@pytest.mark.parametrize(
    "raw",
    [
        idle("ReplicaSet", ASKS, ownerReferences=owner("Deployment")),
        idle("Deployment", ASKS, deletionTimestamp=o.EPOCH),
        {**idle("Job", ASKS), "status": {"conditions": [{"type": "Complete", "status": "True"}]}},
    ],
    ids=["old revision", "deleted", "complete"],
)
def test_preflight_skips_a_workload_that_creates_no_more_pods(raw):
    assert passes(raw)


@pytest.mark.parametrize("paused", [False, True])
def test_template_of_a_deployment_with_pods_is_checked_only_if_it_is_paused(paused):
    pod = o.pod("w-1-a", nodeName="node-a", resourceClaims=[])
    pod["metadata"] |= {"labels": {"pod-template-hash": "1"}, "ownerReferences": owner("ReplicaSet")}
    pod["metadata"]["ownerReferences"][0]["name"] = "w-1"
    assert passes(pod, stored(workload("Deployment", "w", "", ASKS, paused=paused))) is not paused


def test_summary_covers_only_the_workloads_that_could_be_read():
    assert check(lacks=["CronJob"])[0].startswith("ok of those that were read, none would wait")
    unknown, summary = check(idle("Deployment", {"containers": "none"}))
    assert unknown.startswith("unknown not replayed: ")
    assert summary.startswith("ok of those that were read, none would wait")


def test_preflight_summary_counts_the_checked_objects():
    assert check(claims("a"))[0].startswith("ok no workload would wait; checked 1 object. ")


def test_workloads_with_the_same_problem_share_a_row_that_asks_for_no_restart(capsys):
    pods = [o.pod(f"web-{number:02}", nodeName="node-a", **ASKS) for number in range(12)]
    other = idle("CronJob", {"schedulerName": "volcano"})
    cluster = [o.node(), CLASS, o.device_slice([o.device(fence=False)]), *pods, other, claims("A")]
    found = findings(cluster, Proposal((o.DRIVER,), (DRIVER,)), Options(), "default")

    assert check_results.show(found, "table", wrap=True) == 1
    table = " ".join(capsys.readouterr().out.split())
    assert table.count("wrong workloads") == 2
    assert "wrong workloads CronJob default/w: scheduler volcano" in table
    assert "each of 12 objects (Pod default/web-00, " in table
    assert "web-09 and 2 more; -o json has each): the pod requests extended resource" in table
    assert "running pods need no restart" in table
    assert "recreate the pod" not in table

    check_results.show(found, "json")
    rows = json.loads(capsys.readouterr().out)["findings"]
    assert sum(row["verdict"] == "wrong" for row in rows) == 13
