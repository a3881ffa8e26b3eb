"""Numeric tolerations, resizes and declared features: a pod gets the node of its twin without a claim.

Only the second of two nodes fits. Without the rule, the operator takes the first or none.
"""

import os

import pytest
from harness.control_plane.operator import MERGE, eventually

from e2e import interrupts, local

FLAGS = ("--fence-settle", "0")


@pytest.fixture(scope="module")
def control_plane():
    interrupts.end_in_order()
    gates = "TaintTolerationComparisonOperators=true"
    cluster = local.up(local.Options(name=f"pytest-gate-{os.getpid()}", nodes=0, feature_gates=gates))
    yield cluster
    cluster.down()


def assert_both_get(site, wrong, right, **spec):
    twin = {"metadata": {"name": "twin"}, "spec": {"containers": containers(1), **spec}}
    site.publish(wrong)
    site.publish(right)
    eventually("the operator to see both pools", lambda: site.condition(wrong) and site.condition(right))
    site.cluster.request("POST", site.path("pod"), twin)
    site.until_bound("twin")
    site.run("ours", **twin["spec"])
    assert eventually("an allocation", lambda: site.allocation("ours"))[0] == site.node_of("twin") == right
    site.until_bound("ours")


def containers(cpu, **more):
    return [{"name": "main", "image": "none", "resources": {"requests": {"cpu": str(cpu)}}, **more}]


@pytest.mark.parametrize(("comparison", "values"), [("Gt", ("90", "100")), ("Lt", ("100", "9"))])
def test_pod_with_a_numeric_toleration_gets_the_same_node_as_from_kube_scheduler(
    operator, site, comparison, values
):
    wrong, right = (
        site.node(name, taints=[{"key": "sla", "value": value, "effect": "NoSchedule"}])
        for name, value in zip("ab", values, strict=True)
    )
    assert_both_get(site, wrong, right, tolerations=[{"key": "sla", "operator": comparison, "value": "90"}])


def test_node_usage_counts_a_shrinking_pod_at_its_old_size_and_ignores_an_infeasible_resize(operator, site):
    wrong, right = (site.node(name, allocatable={"cpu": "4"}) for name in "ab")
    infeasible = {"type": "PodResizePending", "status": "True", "reason": "Infeasible"}
    for node, wanted, has, conditions in ((wrong, 1, 4, []), (right, 4, 1, [infeasible])):
        site.pod(node, nodeName=node, resourceClaims=[], containers=containers(wanted))
        statuses = containers(has, allocatedResources={"cpu": str(has)})
        status = {"status": {"containerStatuses": statuses, "conditions": conditions}}
        site.cluster.request("PATCH", site.path("pod", node, "status"), status, content_type=MERGE)
    assert_both_get(site, wrong, right)


def test_pod_that_needs_a_node_feature_gets_the_node_that_declares_it(operator, site):
    wrong, right = site.node("a"), site.node("b", allocatable={"cpu": "4"})
    status = {"status": {"declaredFeatures": ["RestartAllContainersOnContainerExits"]}}
    site.cluster.request("PATCH", f"/api/v1/nodes/{right}/status", status, content_type=MERGE)
    rule = {"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [42]}}
    assert_both_get(
        site, wrong, right, containers=containers(1, restartPolicy="Never", restartPolicyRules=[rule])
    )
