"""A pod that is steered away from its best device gets no device that is closed for another pod."""

import pytest
from harness.builders.volumes import HOST
from harness.engine.bounds import OTHER, Bounded, bounded
from harness.engine.rollouts import Rolling, nodes

from sharing_affinity.api.parsing.reader import format_time


def close(world, node):
    assert not world.start("waiter", "w", namespace=OTHER, nodeSelector={HOST: node})
    world.wait(world.options.close_after + 12)
    assert [*world.closed().values()] == ["waiter"]


def node_of(world, pod):
    return world.objects["Pod", "default", pod]["spec"].get("nodeName")


@pytest.mark.parametrize(("closed", "node"), [(False, "n0"), (True, "n1")], ids=["open", "closed"])
def test_pod_does_not_join_a_closed_device_to_save_its_lock_limit(closed, node):
    world = Bounded(bounded(2), 2, mode="close")
    assert world.start("holder", "a", nodeSelector={HOST: "n0"})
    if closed:
        close(world, "n0")
    world.start("new", "a")
    assert node_of(world, "new") == node


@pytest.mark.parametrize(("closed", "node"), [(False, "good"), (True, "bad")], ids=["open", "closed"])
def test_pod_does_not_join_a_closed_device_to_avoid_one_where_pods_fail_to_start(closed, node):
    world = Rolling(*nodes("bad", "good"), mode="close")
    for name, there in (("stuck-0", "bad"), ("stuck-1", "bad"), ("running", "good")):
        assert world.start(name, "a", nodeSelector={HOST: there})
    bound = {"type": "PodScheduled", "status": "True", "lastTransitionTime": format_time(world.now)}
    for name in ("stuck-0", "stuck-1"):
        world.change(("default", name), "status", phase="Pending", conditions=[bound])
    world.wait(130)
    if closed:
        close(world, "good")
    world.start("new", "a")
    assert node_of(world, "new") == node
