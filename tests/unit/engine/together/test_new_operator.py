"""The only operator is replaced in the middle of a restart. The new process knows only the objects."""

from unittest.mock import patch

import pytest
from harness import objects as o
from harness.apps import workload
from harness.rollouts import Rolling, nodes

REPLICAS = 8
OLD, NEW = ([f"web-{prefix}{number}" for number in range(REPLICAS)] for prefix in ("", "new-"))
REVISION = "deployment.kubernetes.io/revision"


def controllers(*replicas):
    """A Deployment with Recreate, and the ReplicaSets of its revisions a and b with these replicas."""
    owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "controller": True}
    for number, (subnet, count) in enumerate(zip("ab", replicas, strict=False), 1):
        common = {"annotations": {REVISION: str(number)}}
        made = workload("ReplicaSet", "web", subnet, replicas=count)
        made["spec"]["template"]["metadata"]["labels"]["pod-template-hash"] = subnet
        yield made | {"metadata": o.meta(f"web-{subnet}", "default", ownerReferences=[owner], **common)}
    top = workload("Deployment", "web", subnet, replicas=REPLICAS, strategy={"type": "Recreate"})
    yield top | {"metadata": o.meta("web", "default", generation=number, **common)}


def recreating(priority=0):
    """The Deployment fills two devices, and a rival waits. All old pods have begun to end."""
    world = Rolling(*nodes("n1", "n2"))
    world.declare("Deployment", replicas=REPLICAS)
    world.show(*controllers(REPLICAS))
    world.fill("a", n1=4, n2=4)
    assert not world.start("rival", "r", priority)
    world.wait(20)
    world.show(*controllers(0, 0))
    for name in OLD:
        world.terminate(name)
    return world


def replace_pods(world):
    for name in OLD:
        world.end(name)
    world.show(*controllers(0, REPLICAS))
    for name in NEW:
        world.replica(name, "b")


def running(world):
    world.wait(12)
    return [name for name in (*NEW, "rival") if world.devices(name)]


def test_the_same_operator_keeps_the_devices():
    world = recreating()
    replace_pods(world)
    assert running(world) == NEW


def test_a_new_operator_keeps_the_devices_of_pods_that_are_still_ending():
    world = recreating()
    world.fail_over()
    world.wait(10)
    replace_pods(world)
    assert running(world) == NEW


@pytest.mark.parametrize(
    ("priority", "replicas"), [(-1, 8), (0, 8), (1, 4)], ids=["lower", "equal", "higher"]
)
def test_after_an_outage_only_a_rival_of_higher_priority_goes_before_the_successors(priority, replicas):
    world = recreating(priority)
    with patch.object(world, "run"):  # no operator runs
        replace_pods(world)
    world.fail_over()
    assert running(world) == NEW[:replicas] + ["rival"] * (replicas < REPLICAS)
