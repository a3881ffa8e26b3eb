"""A restart outranks a pod that only waits, also if that pod has closed the device."""

import pytest
from harness.engine.rollouts import Rolling, nodes

REPLICAS = 6


def contested(mode, priority):
    """A Deployment of priority 10 has the only device, and a pod with another subnet waits."""
    world = Rolling(*nodes("n1", slots="8"), mode=mode)
    world.declare("Deployment", replicas=REPLICAS, strategy={"type": "Recreate"})
    assert all(world.replica(name, "a", 10) for name in pods("first"))
    assert not world.start("waiter", "w", priority)
    world.wait(12)
    assert world.closed() == ({} if mode == "off" else {"eth1": "waiter"})
    return world


def pods(generation):
    return [f"web-{generation}-{number}" for number in range(REPLICAS)]


def recreate(world, old, new, subnet):
    """Replace all pods. Returns the number of new pods that have a device."""
    for name in pods(old):
        world.terminate(name)
    for name in pods(old):
        world.wait(2)
        world.end(name)
    world.wait(2)
    for name in pods(new):
        world.replica(name, subnet, 10)
    world.wait(12)
    return sum(bool(world.devices(name)) for name in pods(new))


@pytest.mark.parametrize("subnet", ["a", "b"], ids=["same setting", "new setting"])
@pytest.mark.parametrize("priority", [0, 10], ids=["lower", "equal"])
@pytest.mark.parametrize("mode", ["off", "close", "evict"])
def test_recreate_gets_all_replicas_back_on_a_device_closed_for_another_pod(mode, priority, subnet):
    world = contested(mode, priority)
    assert recreate(world, "first", "second", subnet) == REPLICAS
    assert (world.devices("waiter"), world.evicted) == ([], [])


@pytest.mark.parametrize("after", [0, 60], ids=["at once", "after a minute"])
@pytest.mark.parametrize("mode", ["off", "close"])
def test_rollback_gets_all_replicas_back_on_a_device_closed_for_another_pod(mode, after):
    world = contested(mode, 10)
    recreate(world, "first", "second", "b")
    world.wait(after)
    assert recreate(world, "second", "third", "a") == REPLICAS
    assert not world.devices("waiter")


def test_higher_priority_pod_gets_its_closed_device_before_a_restarting_workload():
    world = contested("close", 11)
    assert recreate(world, "first", "second", "b") == 0
    assert world.devices("waiter")


def test_the_waiting_pod_gets_the_device_when_the_workload_is_deleted():
    world = contested("close", 10)
    world.gone("Deployment", "web", "default")
    for name in pods("first"):
        world.end(name)
    world.wait(2)
    assert world.devices("waiter")
