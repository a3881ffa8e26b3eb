"""The schema of SharingAffinityNodeGroup. `lint` agrees with the API server, and a pod is the control for
selectors and tolerations."""

import pytest
import yaml
from harness.builders.placeholders import GROUPS, node_group, refusal
from harness.cli.commands import Cli

from e2e.product import ROOT

LONGEST_KEY = ".".join(["a" * 63] * 3 + ["a" * 61]) + "/" + "b" * 63
PLACEMENT = [
    ("nodeSelector", {"karpenter.sh/nodepool": "Nics_1.a-b", "empty": ""}, ""),
    ("nodeSelector", {LONGEST_KEY: "v" * 63}, ""),
    ("nodeSelector", {f"a{LONGEST_KEY}": "v"}, "must be a label key"),
    ("nodeSelector", {"b" * 64: "v"}, "must be a label key"),
    ("nodeSelector", {"node pool": "v"}, "must be a label key"),
    ("nodeSelector", {"Example.com/pool": "v"}, "must be a label key"),
    ("nodeSelector", {"pool": "a,b"}, "must be a label value"),
    ("nodeSelector", {"pool": "v\n"}, "must be a label value"),
    ("nodeSelector", {"pool": "v" * 64}, "63"),
    ("nodeSelector", {"pool": True}, "string"),
    ("tolerations", [{"key": "a", "operator": "Exists", "value": ""}], ""),
    (
        "tolerations",
        [{"key": LONGEST_KEY}, {"key": "a", "operator": "Equal", "value": "b", "effect": "NoExecute"}],
        "",
    ),
    ("tolerations", [{"effect": "NoSchedule"}], "equired"),
    ("tolerations", [{"key": "a", "operator": "Exists", "value": "b"}], "takes no value"),
    ("tolerations", [{"key": "a=b"}], "must be the key of a taint"),
    ("tolerations", [{"key": "a", "value": "b:NoSchedule"}], "must be a label value"),
    ("tolerations", [{"key": "a", "operator": "In"}], "Exists"),
    ("tolerations", [{"key": "a", "effect": "Never"}], "NoSchedule"),
]
OTHERS = [
    ("autoscaler", "ClusterAutoscaler", ""),
    ("autoscaler", "karpenter", "ClusterAutoscaler"),
    ("autoscaler", None, "equired"),
    ("deviceClassNames", None, "equired"),
    ("deviceClassNames", [], "at least 1"),
    ("deviceClassNames", ["a", "a"], "[1]"),
    ("deviceClassNames", ["NIC"], "must be the name of a DeviceClass"),
    ("nodeSelector", None, "equired"),
    ("nodeSelector", {}, "at least 1"),
    ("nodeSelector", {f"k{i}": "v" for i in range(33)}, "at most 32"),
    ("tolerations", [{"operator": "Exists"}], "equired"),
    ("tolerations", [{"key": "", "operator": "Exists"}], "must be the key of a taint"),
    ("tolerations", [{"key": "node.kubernetes.io/unschedulable", "operator": "Exists"}], "no node is added"),
    ("tolerations", [{"key": "karpenter.sh/disrupted"}], "no node is added"),
    ("maxNodes", None, "equired"),
    ("maxNodes", 0, ""),
    ("maxNodes", -1, " 0"),
    ("maxNodes", 2**31, "2147483647"),
    ("maxNodes", "10", "integer"),
    ("startupTimeoutSeconds", 1, ""),
    ("startupTimeoutSeconds", 0, " 1"),
    ("consolidate", False, ""),
    ("consolidate", True, "only for ClusterAutoscaler"),
    ("maxNode", 1, "unknown field"),
]


@pytest.fixture(
    params=["control_plane", pytest.param("control_plane_1_36", marks=pytest.mark.long)],
    ids=["newest", "1.36"],
)
def cluster(request):
    return request.getfixturevalue(request.param)


@pytest.mark.parametrize(("field", "value", "problem"), PLACEMENT + OTHERS, ids=lambda value: str(value)[:30])
def test_api_server_and_lint_accept_and_reject_the_same_node_group_fields(
    cluster, tmp_path, capsys, field, value, problem
):
    group, cli = node_group(**{field: value}), Cli(tmp_path, capsys)
    for said in (refusal(cluster, GROUPS, group), cli.run("lint", "-f", cli.file(group))[1]):
        assert (f"spec.{field}" in said and problem in said) if problem else not said, said


@pytest.mark.parametrize(("field", "value", "problem"), PLACEMENT, ids=lambda value: str(value)[:30])
def test_pod_accepts_the_same_node_selectors_and_tolerations_as_a_node_group(
    control_plane, field, value, problem
):
    pod = {"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}], field: value}}
    assert bool(refusal(control_plane, "/api/v1/namespaces/default/pods", pod)) == bool(problem)


def test_node_group_name_longer_than_63_characters_is_rejected(cluster):
    selector = {"pool": "nics"}
    assert refusal(cluster, GROUPS, node_group("n" * 63, nodeSelector=selector)) == ""
    assert "at most 63 characters" in refusal(cluster, GROUPS, node_group("n" * 64, nodeSelector=selector))


@pytest.mark.parametrize("autoscaler", ["karpenter", "cluster-autoscaler"])
def test_api_server_accepts_the_example_node_groups(cluster, autoscaler):
    example = yaml.safe_load((ROOT / f"examples/node-group-{autoscaler}.yaml").read_text())
    assert refusal(cluster, GROUPS, example) == ""


def test_kubectl_get_shows_the_counts_and_readiness_of_a_node_group(control_plane):
    made = control_plane.request("POST", GROUPS, node_group("columns"))
    try:
        ready = {"type": "Ready", "status": "True", "reason": "Active", "message": ""}
        ready["lastTransitionTime"] = made["metadata"]["creationTimestamp"]
        status = {"nodes": 3, "waitingPods": 7, "askedNodes": 2, "conditions": [ready]}
        status["lastHeartbeatTime"] = "2001-01-01T00:00:00Z"
        control_plane.request("PUT", f"{GROUPS}/columns/status", {**made, "status": status})
        head, row = map(str.split, control_plane.kubectl("get", "sang", "columns").splitlines())
    finally:
        control_plane.request("DELETE", f"{GROUPS}/columns")
    assert head[1:-1] == ["NODES", "WAITING", "ASKED", "MAX", "READY", "REASON", "HEARTBEAT"]
    assert row[1:-2] == ["3", "7", "2", "10", "True", "Active"]
    assert row[-2].endswith("y")
