"""A report on the dump of a running cluster skips work that cannot change its answer."""

import pytest
from harness.builders import objects as o
from harness.builders.running import dump, find

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.engine import Options
from sharing_affinity.simulator import loading

REPORTS = [["explain", "pods"], ["capacity"], ["locks"]]


def loaded(cli, objects):
    return loading.load([str(cli.file(*objects))], Options(), trusts_dumps=True)


def with_unknown_request():
    objects = dump("AA", "B")
    (container,) = find(objects, "Deployment", "online-b")["spec"]["template"]["spec"]["containers"]
    container["resources"]["claims"] = [{"name": "nic", "request": "other"}]
    return objects


def test_complete_deployment_gets_no_plan(cli):
    assert loaded(cli, dump("AA", "B")).applied == []


@pytest.mark.parametrize("change", ["scaled-up", "pod-is-missing", "pod-has-failed"])
def test_deployment_of_a_dump_gets_the_pod_that_it_lacks(cli, change):
    objects = dump("AA", "B")
    if change == "scaled-up":
        find(objects, "Deployment", "online-a")["spec"]["replicas"] = 3
    elif change == "pod-is-missing":
        objects.remove(find(objects, "Pod", "online-a-1"))
    else:
        find(objects, "Pod", "online-a-1")["status"]["phase"] = "Failed"
    (rollout,) = loaded(cli, objects).applied
    assert (rollout.plan.workload.title, len(rollout.made)) == ("Deployment default/online-a", 1)


def test_workloads_are_parsed_when_they_are_needed_and_an_invalid_one_is_absent(cli):
    objects = dump("AA", "B")
    find(objects, "Deployment", "online-b")["spec"]["minReadySeconds"] = "soon"
    views = loaded(cli, objects).engine.state.workload_objects.views
    assert views[Ref("Deployment", "default", "online-a")].replicas == 2
    assert Ref("Deployment", "default", "online-b") not in views
    assert sorted(ref.kind for ref in views if ref.name.startswith("online-b")) == ["ReplicaSet"]


@pytest.mark.parametrize("command", REPORTS, ids=str)
def test_report_checks_the_workloads_of_a_dump_only_beside_a_manifest(cli, command):
    objects = with_unknown_request()
    manifest = o.device_class() | {"metadata": {"name": "further"}}
    assert "UnknownRequest" not in cli.run(*command, "-f", cli.file(*objects))[2]
    assert "UnknownRequest" in cli.run(*command, "-f", cli.file(*objects, manifest))[2]


def test_simulate_checks_the_workloads_of_a_dump(cli):
    assert "UnknownRequest" in cli.run("simulate", "-f", cli.file(*with_unknown_request()))[2]


@pytest.mark.parametrize("command", REPORTS, ids=str)
def test_report_warns_of_a_mistake_in_an_edited_driver_of_a_dump(cli, command):
    objects = dump("AA", "B", keys=[])
    find(objects, "SharingAffinityDriver", o.DRIVER)["spec"]["lockLimits"] = {"default": 2}
    assert "IneffectiveBound" in cli.run(*command, "-f", cli.file(*objects))[2]
