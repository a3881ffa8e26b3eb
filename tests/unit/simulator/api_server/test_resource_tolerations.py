"""Commands play the admission plugin ExtendedResourceToleration."""

import json

import pytest
from harness.builders import objects as o
from harness.builders.apps import workload
from harness.control_plane import extended as x

GPU, PLUGIN = "example.com/gpu", "ExtendedResourceToleration"
ASKING = {"containers": [x.container({GPU: 1})], "resourceClaims": []}
TOLERATIONS = [{"key": GPU, "operator": "Exists"}]


def simulate(cli, *objects, **taint):
    """The nodes of the pending pods, and the warnings."""
    node, *pool = o.equipped("node-a", "eth1")
    node["spec"] = {"taints": [{"key": GPU, "value": "present", "effect": "NoSchedule", **taint}]}
    device_class = o.device_class(config=[o.nic("A")], extendedResourceName=GPU)
    device_class["metadata"]["labels"] = x.CONVERT
    _, out, errors = cli.run("simulate", "-o", "json", "-f", cli.file(node, *pool, device_class, *objects))
    return [pod["node"] for pod in json.loads(out)["pods"]], errors


@pytest.mark.parametrize(
    "asking",
    [
        x.pod("p", x.container({GPU: 1})),
        x.pod("p", x.container({}), initContainers=[x.container({GPU: 1}, "init")]),
        workload("Deployment", "w", "", ASKING),
    ],
    ids=["pod", "init container", "workload"],
)
def test_the_taint_of_a_resource_is_tolerated_with_a_warning(cli, asking):
    nodes, warnings = simulate(cli, asking)
    assert (nodes, warnings.count(PLUGIN)) == (["node-a"], 1)


@pytest.mark.parametrize("taint", [{"effect": "NoExecute"}, {"key": "example.com/other"}])
def test_other_taints_are_not(cli, taint):
    assert simulate(cli, x.pod("p", x.container({GPU: 1})), **taint) == ([None], "")


def test_a_pod_with_a_claim_needs_its_own_toleration(cli):
    assert simulate(cli, o.claim("p", "A"), o.pod("p")) == ([None], "")


def test_a_pod_with_the_toleration_gets_no_warning(cli):
    assert simulate(cli, x.pod("p", x.container({GPU: 1}), tolerations=TOLERATIONS)) == (["node-a"], "")


@pytest.mark.parametrize(("tolerations", "node"), [(TOLERATIONS, "node-a"), ([], None)])
def test_a_stored_pod_can_show_that_the_plugin_is_off(cli, tolerations, node):
    stored = o.pod("old", **ASKING, nodeName="elsewhere", priority=0, tolerations=tolerations)
    nodes, warnings = simulate(cli, stored, x.pod("p", x.container({GPU: 1})))
    assert (nodes, f"{PLUGIN} is off" in warnings) == ([node], node is None)
