"""A device that is reserved for a restart counts for the lock limit of its namespace."""

import pytest
from harness.builders.volumes import HOST
from harness.engine.bounds import OTHER, Bounded, bounded
from harness.engine.node_groups import Scaling, node_group
from harness.engine.rollouts import WithWorkloads


@pytest.mark.parametrize("mode", ["off", "close", "evict"])
def test_no_pod_is_evicted_for_a_preemptor_whose_lock_limit_is_reserved_for_a_restart(mode):
    world = Bounded(bounded(1), 2, mode=mode)
    assert world.start("batch", "x", namespace=OTHER, nodeSelector={HOST: "n1"})
    world.declare("Deployment", replicas=1)
    assert world.replica("web-0", "a", 10, node="n0")
    assert not world.start("waiter", "w", 10, nodeSelector={HOST: "n1"})
    world.wait(60)

    world.terminate("web-0")
    world.end("web-0")
    world.wait(12)
    assert (world.evicted, world.closed()) == ([], {})
    assert world.replica("web-1", "a", 10, node="n0")
    world.wait(60)
    assert (world.evicted, world.devices("waiter")) == ([], [])


class ScalingWorkloads(WithWorkloads, Scaling):
    pass


@pytest.mark.parametrize("restarts", [False, True], ids=["running", "restarting"])
def test_no_node_is_added_for_a_pod_whose_lock_limit_is_reserved_for_a_restart(restarts):
    world = ScalingWorkloads(node_group(), bounded(1))
    world.remember(labels={"size": "large"})
    world.boot("n0", devices=1)
    world.declare("Deployment", replicas=1)
    assert world.replica("web-0", "a")
    assert not world.start("waiter", "w", nodeSelector={"size": "large"})
    world.wait(60)
    if restarts:
        world.terminate("web-0")
        world.end("web-0")
    world.wait(4)
    world.steer()
    assert world.asks() == []


@pytest.mark.parametrize(
    ("kind", "limit", "reserved"), [("Job", 1, 0), ("Deployment", 1, 1), ("Deployment", 2, 2)]
)
def test_restarts_reserve_no_more_devices_than_the_lock_limit(kind, limit, reserved):
    """The only pod of a workload is replaced on each of four nodes. Then another namespace wants them all."""
    world = Bounded(bounded(limit), 4)
    world.declare(kind, **({} if kind == "Job" else {"replicas": 1}))
    for number in range(4):
        assert world.replica(f"web-{number}", "a", node=f"n{number}")
        world.end(f"web-{number}")
    for subnet in "wxyz":
        world.start(subnet, subnet, namespace=OTHER)
    assert 4 - reserved <= len(world.held(OTHER)) <= 4 - bool(reserved)


def restarting_at_the_limit():
    """The limit is 1. A Deployment has left n0, and another namespace has its subnet on n1."""
    world = Bounded(bounded(1), 2)
    for number in range(3):
        assert world.start(f"other-{number}", "a", namespace=OTHER, nodeSelector={HOST: "n1"})
    world.declare("Deployment", replicas=4)
    world.fill("a", n0=4)
    for number in range(4):
        world.end(f"web-{number}")
    return world


def test_restarted_replica_does_not_use_up_the_lock_limit_that_the_other_replicas_need():
    world = restarting_at_the_limit()
    assert all(world.replica(f"web-new-{number}", "a") for number in range(4))
    assert world.held() == {("n0", "eth0")}


def test_pod_cannot_join_a_device_while_its_lock_limit_is_reserved_for_a_restart():
    world = restarting_at_the_limit()
    assert not world.start("joiner", "a")
    assert all(world.replica(f"web-new-{number}", "b") for number in range(4))
    world.wait(12)
    assert world.devices("joiner")
