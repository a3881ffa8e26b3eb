"""The deletion costs that the operator writes."""

import pytest
from harness.engine.rollouts import BY_DEVICE, Rolling, nodes

from sharing_affinity.api.core.replicas import DELETION_COST


def world_with(kind="Deployment", **pods_by_node):
    world = Rolling(*nodes("n1", "n2", "n3"))
    world.declare(kind)
    world.fill("a", **pods_by_node)
    return world


def annotate(world, *numbers, **more):
    for number in numbers:
        world.change(("default", f"web-{number}"), "metadata", annotations=BY_DEVICE | more)


def write(world):
    """Store the costs that are due, and return them by the number of the pod."""
    owners = tuple(world.engine.state.workload_objects.lacking_costs)
    due = {
        int(pod.meta.name[4:]): cost
        for one in owners
        for pod, cost in world.engine.rollouts.costs.missing(one)
    }
    for number, cost in due.items():
        annotate(world, number, **{DELETION_COST: str(cost)})
    return due


def test_pods_of_a_device_share_a_deletion_cost_and_the_emptiest_device_gets_the_lowest():
    world = world_with(n1=1, n2=3, n3=2)
    annotate(world, *range(6))
    assert write(world) == {0: -3, 1: -1, 2: -1, 3: -1, 4: -2, 5: -2}
    assert write(world) == {}
    assert not world.engine.state.workload_objects.lacking_costs


def test_later_pod_gets_the_deletion_cost_of_its_device_or_a_new_lowest_cost():
    world = world_with(n1=2)
    annotate(world, 0, 1)
    write(world)
    world.replica("web-2", "a", node="n2", annotations=BY_DEVICE)
    world.replica("web-3", "a", node="n1", annotations=BY_DEVICE)
    assert write(world) == {2: -2, 3: -1}


def test_pods_on_a_device_shared_with_another_workload_get_the_highest_deletion_cost():
    world = world_with(n1=1, n2=2)
    world.replica("other-0", "a", node="n1")
    annotate(world, 0, 1, 2)
    assert write(world) == {0: -1, 1: -2, 2: -2}


@pytest.mark.parametrize("cost", ["100", "0", "-2147483648"])
def test_deletion_cost_set_by_a_user_is_neither_changed_nor_copied(cost):
    world = world_with(n1=2)
    annotate(world, 0, **{DELETION_COST: cost})
    annotate(world, 1)
    assert write(world) == {1: -1}


def test_unannotated_pods_and_statefulset_pods_get_no_deletion_cost():
    assert not world_with(n1=2).engine.state.workload_objects.lacking_costs
    world = world_with("StatefulSet", n1=2)
    annotate(world, 0, 1)
    assert write(world) == {}


def write_all(world):
    """Store the costs of one controller after the other, as the operator does. Returns them by pod."""
    written = {}
    for owner in tuple(world.engine.state.workload_objects.lacking_costs):
        for pod, cost in world.engine.rollouts.costs.missing(owner):
            world.change(pod.key, "metadata", annotations=BY_DEVICE | {DELETION_COST: str(cost)})
            written[pod.meta.name] = cost
    return written


def arrive(world, *places):
    costs = {}
    for name, node in places:
        assert world.replica(name, "a", node=node, annotations=BY_DEVICE)
        costs |= write_all(world)
    return costs


def test_workloads_get_the_same_deletion_cost_per_device_whatever_their_order_of_arrival():
    costs = arrive(world_with(), ("web-1", "n1"), ("api-2", "n2"), ("web-2", "n2"), ("api-1", "n1"))
    assert costs == {"web-1": -1, "api-1": -1, "web-2": -2, "api-2": -2}


def test_deletion_cost_of_an_emptied_device_is_used_again():
    world = world_with()
    arrive(world, ("web-1", "n1"), ("api-2", "n2"))
    world.end("web-1")
    assert arrive(world, ("db-3", "n3")) == {"db-3": -1}


def test_duplicate_deletion_cost_from_an_earlier_version_is_not_copied_to_a_second_device():
    world = world_with()
    for name, node in (("web-1", "n1"), ("api-2", "n2")):
        world.replica(name, "a", node=node, annotations=BY_DEVICE | {DELETION_COST: "-1"})
    assert arrive(world, ("web-2", "n2")) == {"web-2": -2}


def test_deletion_costs_wrap_around_at_the_end_of_their_range():
    world = world_with()
    world.replica("web-1", "a", node="n1", annotations=BY_DEVICE | {DELETION_COST: "-999999"})
    assert arrive(world, ("web-2", "n2")) == {"web-2": -1}
