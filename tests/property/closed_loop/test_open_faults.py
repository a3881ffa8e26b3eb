"""Busy clusters in which a plan that was right does not serve its pod. docs/limitations.md names them.

Each test expects the broken promise. So it fails when the fault is fixed, and then becomes an ordinary test.
"""

import pytest
from harness.closed_loop import node_promises, predictions
from harness.closed_loop.cluster import TICK, Broken, Cluster
from harness.closed_loop.workloads import Ask, Machine, Want

ONE_DEVICE = Machine({"eth0": 0})
IMPORTANT = Ask("important", (Want("b"),), cpu=4, priority=1000)


def held():
    cluster = Cluster(ONE_DEVICE, "evict")
    cluster.add_node()
    cluster.deploy(Ask("quick", (Want("a"),), cpu=5, grace=0))
    cluster.deploy(Ask("slow", (Want("a"),), cpu=0, grace=25))
    cluster.run()
    return cluster


def a_rival_takes_the_cpu():
    cluster = held()
    cluster.deploy(Ask("rival", cpu=5))
    cluster.deploy(IMPORTANT)
    return cluster


def the_slice_is_away():
    cluster = held()
    cluster.deploy(IMPORTANT)
    cluster.run()
    cluster.hide("node-01", 2 * TICK)
    return cluster


def two_waiters_count_on_one_node():
    cluster = Cluster(mode="evict")
    for subnet in "abcd":
        if subnet in "ac":
            cluster.add_node()
        cluster.deploy(Ask(subnet, (Want(subnet),), priority=int(subnet in "cd")))
        cluster.run()
    for subnet in "ef":
        cluster.deploy(Ask(subnet, (Want(subnet),), cpu=5, priority=1000))
    return cluster


@pytest.mark.parametrize(
    "situation", [a_rival_takes_the_cpu, the_slice_is_away, two_waiters_count_on_one_node]
)
def test_pods_are_evicted_in_vain(situation):
    cluster = situation()
    cluster.run()
    cluster.come_to_rest()
    with pytest.raises(Broken, match="evictions serve their pod"):
        predictions.of_evictions(cluster)


def test_nodes_are_planned_for_a_gang_that_cannot_start():
    cluster = Cluster(most=4)
    cluster.add_node()
    cluster.deploy(Ask("old", (Want("a", count=2),)))
    cluster.deploy(Ask("gang", (Want("b"),), gang=2, volume="data", controller=""), 2)
    cluster.run()
    with pytest.raises(Broken, match="a gang with planned nodes starts"):
        node_promises.of_scale_up(cluster)
