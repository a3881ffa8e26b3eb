"""Node groups with the real Karpenter: as it is shipped, and when it reads claims.

A small node has 8 CPUs and 2 devices of 4 slots; a large one has twice as many CPUs and devices. Each letter
in `Fleet.run` is an app with a subnet of its own. `finish` returns nodes ever created, and evictions.
"""

from collections import Counter

import pytest
from harness.control_plane.operator import install, running
from harness.scaling.fleet import allow_placeholders
from harness.scaling.karpenter import karpenter
from harness.scaling.machines import INSTANCE_TYPE, NOT_READY, ZONE
from harness.scaling.scenarios import Scenarios, side_by_side

from sharing_affinity.api.sharing.placeholders import ASK, ROLE_LABEL

scenarios = Scenarios()


@scenarios.add(fence="taint")
@scenarios.add(fence="rule")
def nodes_come_from_zero_and_go_after_their_last_holder(fleet):
    fleet.add_node_pool()
    fleet.declare()
    fleet.run("abcde")
    fleet.until_served()
    assert fleet.created == 3
    fleet.run("fg")
    fleet.until_served()
    assert fleet.created == 4

    node = min(fleet.nodes())
    fleet.end(*(pod["metadata"]["labels"]["app"] for pod in fleet.pods() if pod["spec"]["nodeName"] == node))
    fleet.until("the empty node to go", lambda: node not in fleet.nodes())
    assert len(fleet.nodes()) == 3
    assert fleet.finish() == (4, 0)


def eight_pods_of_one_subnet_then_24(fleet, cpu):
    fleet.declare()
    fleet.run("a", 8, cpu=cpu)
    fleet.until_served()
    assert fleet.created == 1
    fleet.run("a", 24, cpu=cpu)
    fleet.until_served()
    assert fleet.finish() == (3, 0)


@scenarios.add()
def pods_of_one_subnet_fill_the_devices(fleet):
    fleet.add_node_pool()
    eight_pods_of_one_subnet_then_24(fleet, "100m")


@scenarios.add(boot=15, driver=16, fence="taint")
@scenarios.add(boot=15, driver=16, fence="rule")
def demand_counts_once_while_nodes_take_35_seconds(fleet):
    fleet.add_node_pool(launch=20)
    eight_pods_of_one_subnet_then_24(fleet, "900m")


@scenarios.add()
def pods_that_lack_only_cpu_get_nodes(fleet):
    fleet.add_node_pool()
    fleet.declare()
    fleet.run("a", 5, cpu="3")
    fleet.until_served()
    assert fleet.finish() == (3, 0)


@scenarios.add()
def a_claim_that_no_device_can_serve_costs_one_node(fleet):
    fleet.add_node_pool()
    fleet.declare(startupTimeoutSeconds=45)
    fleet.run("a", slots=99)
    fleet.until("a node", fleet.nodes)
    fleet.until_empty()
    fleet.stays("no second attempt", lambda: not fleet.placeholders(), 60)
    assert fleet.finish() == (1, 0)


@scenarios.add(driver=None)
def a_node_without_a_driver_goes_and_the_group_pauses(fleet):
    fleet.add_node_pool()
    fleet.declare(startupTimeoutSeconds=100)
    fleet.run("abcde")
    fleet.until("the pause", lambda: fleet.condition("Ready") == ("False", "Paused"))
    fleet.until_empty()
    assert fleet.events("NodeGroupPaused")
    assert len(fleet.waiting()) == 5
    assert fleet.finish() == (1, 0)


@scenarios.add(driver=90)
def a_node_waits_for_its_slow_driver(fleet):
    fleet.add_node_pool()
    fleet.declare()
    fleet.run("a")
    fleet.until_served()
    assert fleet.finish() == (1, 0)


@scenarios.add(devices=3, fence="taint")
@scenarios.add(devices=3, fence="rule")
def a_node_stays_although_other_devices_have_room(fleet):
    """Without a group, Karpenter evicts after 20 s if it reads claims."""
    fleet.add_node_pool()
    fleet.declare()
    fleet.run("abcd")
    fleet.until_served()
    fleet.stays("all pods run", lambda: len(fleet.running()) == 4, 120)
    assert fleet.finish() == (2, 0)


@scenarios.add(boot=25, driver=1)
def pods_that_bind_before_the_ask_pods_cause_no_more_nodes(fleet):
    """Only the apps tolerate a node that is not ready."""
    fleet.add_node_pool()
    fleet.declare()
    fleet.run("abcdefg", tolerations=[NOT_READY])
    fleet.until_served()
    fleet.stays("no ask pod", lambda: not fleet.pods(ASK), 30)
    assert fleet.finish() == (4, 0)
    assert ASK not in {pod["metadata"]["labels"].get(ROLE_LABEL) for pod in fleet.census.bound.values()}


@scenarios.add()
def ask_pods_wait_at_the_limit_of_the_node_pool(fleet):
    """Karpenter heeds the limit of CPUs within one batch, and the limit of nodes between batches."""
    fleet.add_node_pool(limits={"cpu": "16", "nodes": "2"})
    fleet.declare()
    fleet.run("abcdefg")
    fleet.until_running(4)
    fleet.until("two ask pods", lambda: len(fleet.waiting(ASK)) == len(fleet.pods(ASK)) == 2)
    fleet.stays("two ask pods wait", lambda: len(fleet.waiting(ASK)) == 2, 45)
    assert fleet.finish() == (2, 0)


@scenarios.add()
def the_maximum_of_the_group_holds(fleet):
    fleet.add_node_pool()
    fleet.declare(maxNodes=2)
    fleet.run("abcdefg")
    fleet.until_served(4)
    fleet.stays("no ask pod", lambda: not fleet.pods(ASK), 45)
    assert fleet.condition("Limited") == ("True", "MaxNodesReached")
    assert fleet.finish() == (2, 0)


def one_full_node(fleet):
    fleet.add_node_pool()
    fleet.declare()
    fleet.run("ab")
    fleet.until_served()
    (node,) = fleet.nodes()
    return node


@scenarios.add()
def the_pods_of_a_drained_node_get_one_new_node(fleet):
    node = one_full_node(fleet)
    fleet.cluster.kubectl("drain", node, timeout=fleet.patience)
    fleet.until("the drained node to go", lambda: node not in fleet.nodes())
    fleet.until_served()
    assert fleet.finish() == (2, 2)


@scenarios.add()
def a_keep_pod_does_not_block_the_deletion_of_its_node(fleet):
    """Karpenter drains a deleted node, but waits for pods with do-not-disrupt."""
    node = one_full_node(fleet)
    fleet.cluster.kubectl("delete", "node", node, timeout=fleet.patience)
    fleet.until("the deleted node to go", lambda: node not in fleet.nodes())
    fleet.until_served()
    assert fleet.finish() == (2, 2)


def one_holder(fleet, **node_pool):
    fleet.add_node_pool(**node_pool)
    fleet.declare()
    fleet.run("a")
    fleet.until_served()
    (node,) = fleet.nodes()
    return node


@scenarios.add(devices=1)
def the_holder_of_a_drained_device_gets_one_new_node(fleet):
    node = one_holder(fleet)
    fleet.drain_device(node)
    fleet.until_served()
    assert fleet.asked_on().count(node) <= 1
    assert not fleet.events("NodeGroupPaused")
    assert fleet.finish() == (2, 1)


@scenarios.add(devices=1)
def a_blocked_node_counts_as_empty_and_makes_room_at_the_limit_of_the_node_pool(fleet):
    """If Karpenter reads claims, it keeps the node for the waiting pod: it does not see the drain."""
    policy = {"consolidationPolicy": "WhenEmpty", "consolidateAfter": "5s", "budgets": [{"nodes": "100%"}]}
    node = one_holder(fleet, limits={"nodes": "1"}, disruption=policy)
    fleet.drain_device(node)
    if fleet.reads_claims:
        (pod,) = fleet.until("the replacement", fleet.waiting)
        fleet.until("the nomination", lambda: node in str(fleet.events("Nominated", pod["metadata"]["name"])))
    else:
        fleet.until("the drained node to go", lambda: node not in fleet.nodes())
        fleet.until_served()
    assert fleet.finish() == (1 if fleet.reads_claims else 2, 1)


@scenarios.add()
def a_dead_node_goes_although_its_holder_never_ends(fleet):
    node = one_holder(fleet)
    fleet.hang(node)
    fleet.until("the dead node to go", lambda: node not in fleet.nodes())
    fleet.until_served()
    assert fleet.finish()[0] == 2


@scenarios.add()
def expiry_evicts_a_holder_in_spite_of_the_keep_pod(fleet):
    node = one_holder(fleet, nodes={"expireAfter": "90s"})
    fleet.until("the expired node to go", lambda: node not in fleet.nodes())
    assert fleet.evictions == 1
    fleet.finish()


@scenarios.add()
def expiry_waits_for_a_holder_that_has_the_annotation_itself(fleet):
    node = one_holder(fleet, nodes={"expireAfter": "90s"})
    fleet.cluster.kubectl("annotate", "pods", "--all", "-n", fleet.name, "karpenter.sh/do-not-disrupt=true")
    fleet.until("the expiry", lambda: "deletionTimestamp" in fleet.node_claims()[0]["metadata"])
    fleet.stays("the holder runs", lambda: fleet.used() == {node}, 30)
    assert fleet.finish() == (1, 0)


def two_drifted_nodes(fleet, **nodes):
    """To Karpenter, the holder of one node seems to fit on the other."""
    fleet.add_node_pool(nodes=nodes)
    fleet.declare()
    fleet.run("abcd")
    fleet.until_served()
    fleet.drift()


@scenarios.add(devices=3)
def drift_waits_for_holders(fleet):
    two_drifted_nodes(fleet)
    fleet.stays("all pods run", lambda: len(fleet.running()) == 4, 60)
    assert fleet.finish() == (2, 0)


@scenarios.add(devices=3)
def a_termination_grace_period_lets_drift_evict_only_if_karpenter_reads_claims(fleet):
    two_drifted_nodes(fleet, terminationGracePeriod="10s")
    if fleet.reads_claims:
        fleet.until("an eviction", lambda: fleet.evictions)
    else:
        fleet.stays("all pods run", lambda: len(fleet.running()) == 4, 60)
    assert bool(fleet.finish()[1]) == fleet.reads_claims


@scenarios.add()
def a_node_comes_in_the_zone_of_its_pod_and_none_for_an_unknown_zone(fleet):
    fleet.add_node_pool()
    fleet.declare()
    fleet.run("a", nodeSelector={ZONE: "unknown"})
    fleet.run("b", nodeSelector={ZONE: "b"})
    fleet.until_running(1)
    fleet.stays("one node", lambda: fleet.created == 1, 30)
    assert fleet.finish() == (1, 0)
    assert fleet.labels(ZONE) == ["b"]


@scenarios.add()
def only_a_large_pod_gets_a_large_node(fleet):
    fleet.add_node_pool(types=("small", "large"))
    fleet.declare()
    fleet.run("abc")
    fleet.until_served()
    fleet.run("d", cpu="12")
    fleet.until_served()
    assert fleet.finish() == (3, 0)
    assert fleet.labels(INSTANCE_TYPE) == ["large", "small", "small"]


@scenarios.add()
def small_nodes_follow_a_large_one_until_all_pods_run(fleet):
    """The large node has three clean devices. The other five subnets need three of the cheaper nodes."""
    fleet.add_node_pool(types=("small", "large"))
    fleet.declare()
    fleet.run("a", cpu="12")
    fleet.until_served()
    assert fleet.created == 1
    fleet.run("bcdefghi")
    fleet.until_served()
    assert fleet.finish() == (4, 0)
    assert fleet.labels(INSTANCE_TYPE) == ["large", "small", "small", "small"]


@scenarios.add()
def a_daemon_set_leaves_room_for_fewer_pods(fleet):
    """Two pods fit beside the DaemonSet's pod. An ask pod for three would fit on no node."""
    fleet.add_node_pool()
    fleet.run_daemon(cpu="3")
    fleet.declare()
    fleet.run("a", 8, cpu="2")
    fleet.until_served()
    assert list(Counter(pod["spec"]["nodeName"] for pod in fleet.running()).values()) == [2, 2, 2, 2]
    assert fleet.finish() == (4, 0)


@scenarios.add()
def a_deleted_group_leaves_no_pod_and_gets_no_node(fleet):
    fleet.add_node_pool(limits={"nodes": "1"})
    fleet.declare()
    fleet.run("abcde")
    fleet.until_running(2)
    fleet.until("keep and ask pods", lambda: fleet.kept() and len(fleet.waiting(ASK)) == 2)
    fleet.delete_group()
    fleet.until("no placeholder", lambda: not fleet.placeholders())
    fleet.add_node_pool()
    fleet.stays("no placeholder", lambda: not fleet.placeholders() and len(fleet.running()) == 2, 30)
    assert fleet.finish() == (1, 0)


@pytest.fixture(scope="module", params=["true", "false"], ids=["as-shipped", "reading-claims"])
def played(request, control_plane_with_apps):
    kubeconfig = install(control_plane_with_apps)
    allow_placeholders(control_plane_with_apps)
    with (
        running(kubeconfig, "--log-level=info"),
        karpenter(control_plane_with_apps, f"--ignore-dra-requests={request.param}") as machines,
        side_by_side(request, machines) as wait,
    ):
        yield wait


@pytest.mark.parametrize("scenario", scenarios, ids=lambda scenario: scenario.name)
def test_karpenter(played, scenario):
    played(scenario)
