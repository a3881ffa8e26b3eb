"""Workloads that share a device restart at the same time."""

from unittest.mock import patch

import pytest
from harness.builders.rollout_dumps import rolling
from harness.engine.rollouts import Rolling, nodes


def both_gone(db, web, *, in_use=False):
    """Two Deployments with these priorities have just left the only device."""
    world = Rolling()
    world.declare("Deployment", "db", replicas=1)
    world.declare("Deployment", "web", replicas=1)
    assert world.replica("db-0", "a", db, slots="2")
    assert world.replica("web-0", "a", web)
    if in_use:
        assert world.start("third", "a")
    world.end("db-0")
    world.end("web-0")
    return world


@pytest.mark.parametrize("in_use", [True, False], ids=["a third pod stays", "the device is clean"])
def test_restart_with_a_new_setting_does_not_lock_out_a_higher_priority_workload(in_use):
    world = both_gone(db=1000, web=0, in_use=in_use)
    assert not world.replica("web-1", "b")
    assert world.replica("db-1", "a", 1000, slots="2")
    world.wait(60)
    assert not world.devices("web-1")


@pytest.mark.parametrize("web", [1000, 10], ids=["higher", "equal"])
def test_restarting_workload_may_change_the_device_setting_if_no_other_has_a_higher_priority(web):
    assert both_gone(db=10, web=web).replica("web-1", "b", web)


def test_a_workload_of_lower_priority_may_return_first_with_the_old_setting():
    world = both_gone(db=1000, web=0)
    assert world.replica("web-1", "a")
    assert world.replica("db-1", "a", 1000, slots="2")


@pytest.mark.parametrize("seconds", [10, 50])
def test_restarting_workload_keeps_its_share_while_pods_of_another_workload_terminate(seconds):
    """Each has two pods on each of two devices, and both change to the same new setting."""
    world = Rolling(*nodes("n1", "n2"))
    world.declare("Deployment", "web", replicas=4, strategy=rolling(0, 2))
    world.declare("Deployment", "api", replicas=4, strategy={"type": "Recreate"})
    for number, node in enumerate(("n1", "n1", "n2", "n2")):
        assert world.replica(f"web-{number}", "a", node=node)
        assert world.replica(f"api-{number}", "a", node=node, terminationGracePeriodSeconds=60)

    def roll_web(*numbers):
        for number in numbers:
            world.terminate(f"web-{number}")
            world.replica(f"web-new-{number}", "b")
        for number in numbers:
            world.end(f"web-{number}")

    def running(app):
        return sum(bool(world.devices(f"{app}-new-{number}")) for number in range(4))

    for number in range(4):
        world.terminate(f"api-{number}", 60)
    roll_web(0, 1)
    world.wait(seconds)
    for number in range(4):
        world.end(f"api-{number}")
    with patch.object(world, "run"):  # the operator sees all four at once
        for number in range(4):
            world.replica(f"api-new-{number}", "b")
    world.wait(12)
    assert all(world.devices(f"web-new-{number}") for number in (0, 1))

    roll_web(2, 3)
    world.wait(12)
    assert (running("web"), running("api")) == (4, 4)
