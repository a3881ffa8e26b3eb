"""A report on a dump answers as on its cluster, and skips work that cannot change the answer."""

from pathlib import Path

import pytest
from harness.builders import objects as o
from harness.builders.running import TIER, dump, find, pending

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.engine import Options
from sharing_affinity.simulator import loading
from sharing_affinity.simulator.api_server import validation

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


def waiting_for_a_move(*, is_manifest):
    """Two replicas have a device each, and a pod of another tier waits."""
    late = pending()
    for raw in late if is_manifest else ():
        del raw["metadata"]["uid"]
    return [*dump("A", "A", policy="Spread", keys=[TIER]), *late]


@pytest.mark.parametrize("is_manifest", [False, True], ids=["dump", "dump and manifest"])
def test_reports_name_the_move_that_a_pod_waits_for(cli, is_manifest):
    argv = "--move-pods", "-f", cli.file(*waiting_for_a_move(is_manifest=is_manifest))
    (late,) = cli.answer("explain", "-A", *argv, code=1)["pods"]
    assert (late["name"], late["node"]) == ("late", None)
    assert "replaces pod default/online-a-" in cli.run("explain", "late", *argv)[1]
    report = cli.answer("capacity", *argv)
    (driver,) = report["drivers"]
    assert (report["fittingPods"], [pod["name"] for pod in driver["servedByOperator"]]) == (0, ["late"])


def test_reports_on_a_dump_do_not_repack(cli):
    argv = "--repack", "-f", cli.file(*dump("A", "B", keys=[TIER]), *pending())
    assert len(cli.answer("simulate", *argv)["moves"]) == 1
    assert cli.answer("explain", "late", *argv, code=1)["node"] is None
    assert cli.answer("capacity", *argv)["fittingPods"] == 0


def test_capacity_counts_the_devices_of_a_dump_before_its_pending_pods_are_placed(cli):
    report = cli.answer("capacity", "-f", cli.file(*dump("A", "", keys=[TIER]), *pending()))
    assert (report["drivers"][0]["devices"]["clean"], report["fittingPods"]) == (1, 1)


@pytest.mark.parametrize("flag", ["--move-pods", "--repack"])
def test_explain_lists_all_pods_of_manifests_also_if_moves_are_played(cli, flag):
    argv = "-A", "-f", str(Path(__file__).parents[3] / "examples/gpu-tiers.yaml"), "-o", "json"
    assert len(cli.json("explain", *argv, flag)["pods"]) == len(cli.json("explain", *argv)["pods"]) == 4


def test_lint_validates_each_object_of_a_dump_once(cli, monkeypatch):
    judged, judge, objects = [], validation.judge, dump("AA", "B")
    monkeypatch.setattr(validation, "judge", lambda *given, **more: judged.append(1) or judge(*given, **more))
    assert cli.run("lint", "-f", cli.file(*objects))[0] == 0
    assert len(judged) == len(objects)


def test_lint_checks_the_pods_of_a_dump(cli):
    objects = dump("AA")
    assert cli.run("lint", "--strict", "-f", cli.file(*objects))[0] == 0
    find(objects, "Pod", "online-a-0")["spec"]["nodeSelectr"] = {"zone": "a"}
    code, _, err = cli.run("lint", "--strict", "-f", cli.file(*objects))
    assert (code, err.count("spec.nodeSelectr: unknown field")) == (1, 1)
    find(objects, "Pod", "online-a-1")["spec"]["priority"] = "high"
    code, out, _ = cli.run("lint", "-f", cli.file(*objects))
    assert (code, "Pod online-a-1 spec.priority" in out) == (1, True)
