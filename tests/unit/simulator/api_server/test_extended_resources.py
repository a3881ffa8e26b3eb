"""Extended resources in the files of commands. tests/integration/extended compares with the API server."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import workload
from harness.control_plane import extended as x
from harness.engine.bounds import bounded
from harness.engine.node_groups import machine, node_group

from sharing_affinity.api import parse_class
from sharing_affinity.api.sharing.extended_resources import POLICY, template
from sharing_affinity.engine import Options
from sharing_affinity.simulator import offline
from sharing_affinity.simulator.files.documents import read

BINDING = {"kind": "MutatingAdmissionPolicyBinding", "metadata": {"name": POLICY}}


def device_class(subnet, labels=x.CONVERT, **spec):
    made = o.device_class(
        f"net-{subnet}", [o.nic(subnet)], extendedResourceName=f"example.com/{subnet}", **spec
    )
    made["metadata"]["labels"] = labels
    return made


def pod(name, subnet, **fields):
    return x.pod(name, x.container({f"example.com/{subnet}": 1}), **fields)


def user(kind, name, subnet, **spec):
    made = workload(kind, name, "unused", **spec)
    source = made["spec"]["template"]["spec"]
    source["containers"] = pod(name, subnet)["spec"]["containers"]
    del source["resourceClaims"]
    return made


SETTING = [*o.equipped("node-a", "eth1", "eth2"), *map(device_class, "abc")]


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet", "Job"])
def test_pods_and_workloads_lock_by_the_name_of_their_resource(cli, kind):
    found = cli.answer(
        "simulate", "-f", cli.file(*SETTING, pod("p", "a"), pod("q", "a"), user(kind, "w", "b"))
    )
    assert {one["reason"] for one in found["pods"]} == {"Allocated"}
    assert [device["lock"] for device in found["devices"]] == [{"subnet": "a"}, {"subnet": "b"}]


def test_explain_and_capacity_see_the_locks(cli):
    file = cli.file(*SETTING, *(pod(subnet, subnet) for subnet in "abc"))
    assert cli.answer("explain", "-f", file, "pod", "c", code=1)["reason"] == "FailedAffinityAllocation"
    (driver,) = cli.answer("capacity", "-f", file)["drivers"]
    assert [(one["cause"], one["pods"]) for one in driver["waiting"]] == [("LOCKED", 1)]


def test_a_node_group_plans_nodes_for_converted_pods(cli):
    group = node_group(deviceClassNames=[f"net-{subnet}" for subnet in "abcde"])
    pods = [pod(subnet, subnet) for subnet in "abcde"]
    file = cli.file(group, *machine("node-a"), *map(device_class, "abcde"), *pods)
    (driver,) = cli.answer("capacity", "-f", file)["drivers"]
    assert driver["scaleUp"] == {"nodes": 2, "pods": 3}


@pytest.mark.parametrize(
    "objects",
    [
        [device_class("d", {}), pod("p", "d")],
        [pod("p", "a", labels=x.KEEP)],
        [
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default", "labels": x.KEEP}},
            pod("p", "a"),
        ],
    ],
    ids=["class", "pod", "namespace"],
)
def test_a_pod_that_is_not_converted_is_told_the_remedy(cli, objects):
    (found,) = cli.answer("simulate", "-f", cli.file(*SETTING, *objects))["pods"]
    assert (
        "turn on its conversion (docs/tasks/extended-resources.md) and recreate the pod" in found["message"]
    )
    assert "=keep on the pod or its namespace prevents the conversion" in found["message"]


@pytest.mark.parametrize(("subnet", "says"), [("d", "an accepted value"), (None, 'field "subnetID"')])
def test_a_wrong_setting_of_a_converted_pod_is_traced_to_its_class(cli, subnet, says):
    wrong = device_class("d")
    wrong["spec"]["config"][0]["opaque"]["parameters"] = o.nic(subnet)
    file = cli.file(*SETTING, wrong, bounded(accepted="abc"), pod("p", "d"))
    (found,) = cli.answer("simulate", "-f", file)["pods"]
    assert f"ask an administrator to configure DeviceClass net-d with {says}" in found["message"]


def test_a_mistake_in_a_template_has_its_path(cli):
    broken = user("Deployment", "w", "a")
    broken["spec"]["template"]["spec"]["containers"][0]["resources"]["claims"] = "nic"
    code, _, errors = cli.run("simulate", "-f", cli.file(*SETTING, broken))
    assert (code, "spec.template.spec.containers[0].resources.claims" in errors) == (2, True)


def in_cluster(cli, stored, *applied):
    return offline.run(
        offline.build(read([cli.file(*applied)]), Options(fence_settle=0.0), stored=[*SETTING, *stored])
    )


def test_a_cluster_without_the_policy_converts_nothing(cli):
    for stored, reason in (([BINDING], "Allocated"), ([], "SharingAffinityUnsupported")):
        simulation = in_cluster(cli, stored, pod("p", "a"))
        assert [one["reason"] for one in simulation.as_json()["pods"]] == [reason]
        assert bool(simulation.warnings) != bool(stored)


def test_a_stored_pod_stays_as_it_was_admitted(cli):
    main = {"name": "main", "image": "none", "resources": {"claims": [{"name": "e", "request": "request-0"}]}}
    entries = [{"name": "e", "resourceClaimTemplateName": "extended-1.net-a"}]
    converted = o.pod("new", containers=[main], resourceClaims=entries)
    earlier = o.pod("old", containers=pod("old", "a")["spec"]["containers"], resourceClaims=[])
    found = in_cluster(cli, [BINDING, converted, earlier], pod("new", "a"), pod("old", "a")).as_json()
    assert [one["reason"] for one in found["pods"]] == ["Allocated", "SharingAffinityUnsupported"]


def test_only_a_template_of_the_operator_follows_its_class(cli):
    own = template("default", [1], parse_class(device_class("a")))
    foreign = {**own, "metadata": {**own["metadata"], "labels": {}}}
    changed = device_class("a", extendedResourceRequest={"capacity": {"requests": {o.SLOTS: "4"}}})
    for stored, slots in ((own, "4"), (foreign, "1")):
        (claim,) = in_cluster(cli, [BINDING, stored], changed, pod("p", "a")).as_json()["claims"]
        assert claim["allocation"]["devices"]["results"][0]["consumedCapacity"] == {o.SLOTS: slots}


@pytest.mark.parametrize("converted", [True, False])
@pytest.mark.parametrize(("subnet", "new_pods"), [("a", 0), ("b", 1)])
def test_another_resource_starts_a_rollout_in_a_dump_of_pods(cli, converted, subnet, new_pods):
    entries = [{"name": "extended-0", "resourceClaimTemplateName": "extended-1.net-a"}] if converted else []
    containers = [{"name": "main"}] if converted else pod("w-0", "a")["spec"]["containers"]
    old = o.pod("w-0", containers=containers, resourceClaims=entries, nodeName="node-a", priority=0)
    old["metadata"]["ownerReferences"] = [{"kind": "StatefulSet", "name": "w", "controller": True}]
    found = cli.answer("simulate", "-f", cli.file(*SETTING, old, user("StatefulSet", "w", subnet)))
    assert len(found["pods"]) == new_pods
