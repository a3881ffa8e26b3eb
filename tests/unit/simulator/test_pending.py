"""`simulate --fail-on-pending` ends with 1 if a pod waits, or if a rollout stops or can stop."""

import json

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload
from harness.builders.rollout_dumps import Dump, rolling

CLUSTER = [o.device_class(), *o.equipped("n1", "eth1"), *(template(s, o.claim("x", s)["spec"]) for s in "ab")]
WEB = workload("Deployment", "web", "a")


def check(cli, file):
    """The output is the same as without the flag."""
    plain, checked = (cli.run("simulate", "-f", file, "-o", "json", *f) for f in ((), ("--fail-on-pending",)))
    assert plain[0] == 0
    assert json.loads(checked[1]) == json.loads(plain[1])
    return checked[0], checked[2]


def asking(selector):
    spec = o.claim("x", "a", requests=[o.request(selectors=[o.cel(selector)])])["spec"]
    return [template("c", spec), workload("Deployment", "x", "c")]


@pytest.mark.parametrize(
    "objects",
    [
        [workload("Deployment", "x", "b")],
        [workload("Deployment", "x", "absent")],
        [workload("Deployment", "x", "a", {"nodeSelector": {"no": "node"}})],
        [workload("Deployment", "x", "a", {"schedulerName": "other"})],
        asking("false"),
    ],
    ids=["locked", "no template", "no node", "other scheduler", "no device"],
)
def test_a_pod_that_waits_fails(cli, objects):
    code, err = check(cli, cli.file(*CLUSTER, WEB, *objects))
    assert code == 1
    assert "1 pod(s) would stay pending: default/x-" in err


@pytest.mark.parametrize("left_out", ["ResourceSlice", "DeviceClass", "Node"])
def test_files_without_the_cluster_fail(cli, left_out):
    assert check(cli, cli.file(*(raw for raw in CLUSTER if raw["kind"] != left_out), WEB))[0] == 1


def test_placed_pods_and_pods_without_claims_pass(cli):
    plain = workload("Deployment", "plain", "", {"resourceClaims": []})
    assert check(cli, cli.file(*CLUSTER, WEB, plain)) == (0, "")


def test_pods_that_only_a_scheduler_decides_on_get_a_warning(cli):
    ordinary = o.node(), o.device_class(), o.device_slice([o.device(fence=False)])
    code, err = check(cli, cli.file(*ordinary, o.claim("web", "A"), o.pod("web")))
    assert code == 0
    assert "not checked, because the operator would not place them: pod(s) default/web" in err


@pytest.mark.parametrize(("unavailable", "warning"), [(1, "stops"), (4, "can stop"), (8, "")])
def test_a_rollout_fails_if_it_can_stop(cli, unavailable, warning):
    dump = Dump(cli, "Deployment", "n1/a", "n2/a").run("n1/a", 4).run("n2/a", 4)
    code, err = check(
        cli, dump.file(workload("Deployment", "w", "b", replicas=8, strategy=rolling(0, unavailable)))
    )
    assert code == bool(warning)
    assert (f"the rollout {warning}" in err, "1 rollout(s) stop or can stop" in err) == (bool(warning),) * 2
