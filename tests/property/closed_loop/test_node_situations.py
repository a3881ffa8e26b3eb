"""Situations that could keep a node group from adding a node, or make it pay for one in vain.

A node has 8 CPUs and one device. `settled` checks all promises of node groups.
"""

import pytest
from harness.closed_loop import node_promises
from harness.closed_loop.autoscaler import TIMEOUT
from harness.closed_loop.cluster import TICK
from harness.closed_loop.troubles import LOCAL, Troubled
from harness.closed_loop.workloads import AGENT, Ask, Machine, Want

ONE_DEVICE = Machine({"eth0": 0})
CLUSTER_AUTOSCALER = "ClusterAutoscaler"
both = pytest.mark.parametrize("autoscaler", ["Karpenter", CLUSTER_AUTOSCALER])


def app(subnet, **more):
    return Ask(subnet, (Want(subnet),), **more)


def held(machine=ONE_DEVICE, most=4, **options):
    """Return a cluster with a node group whose only node has an allocated device."""
    cluster = Troubled(machine, most=most, **options)
    cluster.add_node()
    cluster.deploy(app("a"))
    cluster.wait(TICK)
    return cluster


def settled(cluster):
    """Returns the number of added nodes, and the apps that wait."""
    cluster.come_to_rest()
    for check in (*node_promises.AT_REST, node_promises.of_scale_up):
        check(cluster)
    return len(cluster.bought), {cluster.asks_of[pod].app for pod in cluster.waiting()}


@both
@pytest.mark.parametrize("new_leader", [False, True])
def test_a_node_is_added_after_a_drain(autoscaler, new_leader):
    cluster = held(autoscaler=autoscaler)
    cluster.deploy(Ask("plain"))
    cluster.run()
    cluster.drain("node-01")
    if new_leader:
        cluster.fail_over()
    assert settled(cluster) == (1, set())
    assert cluster.blocked() == set()


@both
def test_a_node_is_added_when_the_existing_node_has_a_free_device_but_no_cpu(autoscaler):
    cluster = Troubled(ONE_DEVICE, most=4, autoscaler=autoscaler)
    cluster.add_node()
    cluster.deploy(Ask("plain", cpu=7))
    cluster.run()
    cluster.deploy(app("a", cpu=2))
    assert settled(cluster) == (1, set())


HOPELESS = {
    "avoids the DaemonSet": (app("x", avoids=AGENT.app), 1),
    "mistyped selector": (app("x", zone="typo"), 1),
    "gang with a volume for one": (app("x", gang=2, volume="data", controller=""), 2),
    "gang above the maximum": (app("x", cpu=5, gang=3, controller=""), 3),
}


@pytest.mark.parametrize("case", HOPELESS)
def test_pods_that_no_node_can_serve_add_no_node_and_block_no_other_pod(case):
    cluster = held(ONE_DEVICE._replace(agent=True), most=3)
    cluster.deploy(*HOPELESS[case])
    assert settled(cluster) == (0, {"x"})
    cluster.deploy(app("b"))
    cluster.deploy(app("c"))
    cluster.wait(3 * TICK)
    assert len(cluster.waiting()) == HOPELESS[case][1]
    assert settled(cluster) == (2, {"x"})


def test_a_gang_that_cannot_start_leaves_the_room_to_one_that_can():
    cluster = held(most=3)
    cluster.add_node()
    cluster.deploy(Ask("plain", cpu=5), 2)
    cluster.run()
    cluster.deploy(app("x", cpu=3, gang=5, controller=""), 5)
    cluster.deploy(app("y", cpu=3, gang=3, controller=""), 3)
    assert settled(cluster) == (1, {"x"})


@pytest.mark.parametrize(("priority", "patience"), [(0, 0), (1000, 2 * TIMEOUT)])
def test_pods_with_mistyped_selectors_do_not_block_the_last_node_below_the_maximum(priority, patience):
    """More important ones get one try each."""
    cluster = held(most=2)
    for subnet in "xy":
        cluster.deploy(app(subnet, zone=f"typo-{subnet}", priority=priority))
    cluster.wait(TICK)
    (pod,) = cluster.deploy(app("b"))
    cluster.wait(patience + 3 * TICK)
    assert cluster.node_of(pod)
    assert settled(cluster) == (1, {"x", "y"})


def test_a_gang_gets_no_node_until_the_group_maximum_has_room_for_all_its_members():
    cluster = held(most=3)
    cluster.deploy(app("x", zone="typo", priority=1000))
    cluster.deploy(app("y", cpu=5, gang=2, controller=""), 2)
    cluster.wait(TIMEOUT - TICK)
    assert (cluster.bought, cluster.limited) == ({}, True)
    assert settled(cluster) == (2, {"x"})


def test_the_last_node_below_the_maximum_goes_to_the_pod_of_highest_priority():
    cluster = held(most=2)
    cluster.deploy(app("b"))
    cluster.deploy(app("c", zone="b", priority=1000))
    assert settled(cluster) == (1, {"b"})


@both
def test_a_dead_node_is_replaced_although_the_group_is_at_its_maximum(autoscaler):
    cluster = held(most=1, autoscaler=autoscaler)
    cluster.kill("node-01")
    assert settled(cluster) == (1, set())
    assert "node-01" not in cluster.named("Node")


@pytest.mark.parametrize("trouble", [Troubled.kill, Troubled.drain])
def test_a_new_node_that_is_out_of_service_before_its_pod_comes_is_replaced_at_once(trouble):
    cluster = held()
    (pod,) = cluster.deploy(app("b"))
    cluster.wait(TICK)
    trouble(cluster, *cluster.bought)
    cluster.wait(2 * TICK)
    assert cluster.node_of(pod)
    assert settled(cluster) == (2, set())


@pytest.mark.parametrize(("autoscaler", "nodes"), [("Karpenter", 2), (CLUSTER_AUTOSCALER, 0)])
def test_expendable_pods_add_and_keep_nodes_with_karpenter_but_not_with_cluster_autoscaler(autoscaler, nodes):
    cluster = Troubled(ONE_DEVICE, most=4, autoscaler=autoscaler)
    cluster.add_node()
    for subnet in "ab":
        cluster.deploy(app(subnet, priority=-11))
    settled(cluster)
    assert len(cluster.named("Node")) == len(cluster.kept()) == nodes


@both
def test_a_placeholder_pod_that_admission_has_changed_is_not_recreated(autoscaler):
    cluster = Troubled(ONE_DEVICE, most=4, autoscaler=autoscaler, limit_range=True)
    cluster.deploy(app("x", zone="typo"))
    assert settled(cluster) == (0, {"x"})
    assert [verb for verb, _ in cluster.writes] == ["create"]


def test_a_pod_with_node_local_storage_gets_a_node():
    cluster = held()
    cluster.deploy(Ask(LOCAL, (Want("b"),)))
    assert settled(cluster) == (1, set())
