"""Devices stay reserved while a restart makes progress, for at most 15 minutes."""

from unittest.mock import patch

import pytest
from harness.builders import objects as o
from harness.builders.rollout_dumps import rolling
from harness.engine.rollouts import Rolling, nodes

from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.engine import Placed
from sharing_affinity.engine.reports.reservations import reserved_devices

BOUND = 15 * 60


def recreating(grace):
    """A Deployment fills two devices, and a rival waits. One pod has gone, and web-1 is still ending."""
    world = Rolling(*nodes("n1", "n2"))
    world.declare("Deployment", replicas=2, strategy={"type": "Recreate"})
    for name in ("web-0", "web-1"):
        assert world.replica(name, "a", slots="4", terminationGracePeriodSeconds=grace)
    assert not world.start("rival", "r")
    for name in ("web-0", "web-1"):
        world.terminate(name, grace)
    world.end("web-0")
    return world


@pytest.mark.parametrize(("grace", "slowest"), [(60, 20), (60, 45), (600, 400)])
def test_recreate_keeps_all_devices_until_its_slowest_pod_has_gone(grace, slowest):
    world = recreating(grace)
    world.wait(slowest)
    world.end("web-1")
    world.wait(2)
    assert not world.devices("rival")
    assert all(world.replica(name, "a", slots="4", revision="2") for name in ("web-2", "web-3"))


@pytest.mark.parametrize(("late", "winner"), [(45, "web-1"), (105, "rival")])
def test_device_stays_reserved_for_a_while_if_the_claim_of_the_replacement_is_late(late, winner):
    world = Rolling()
    world.declare("Deployment", replicas=1, strategy={"type": "Recreate"})
    assert world.replica("web-0", "a", slots="4")
    assert not world.start("rival", "r")
    world.end("web-0")
    pod = o.pod("web-1", created=format_time(world.now))
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-a", "controller": True}
    pod["metadata"] |= {"ownerReferences": [owner], "labels": {"pod-template-hash": "a"}}
    world.show(pod)
    world.wait(late)
    world.show(o.claim("web-1", "b"))
    world.wait(2)
    assert [name for name in ("web-1", "rival") if world.devices(name)] == [winner]


@pytest.mark.parametrize(("late", "is_reserved"), [(300, True), (1000, False)])
def test_device_stays_reserved_for_a_while_if_the_operator_has_not_tried_the_replacement(late, is_reserved):
    world = Rolling()
    world.declare("Deployment", replicas=1, strategy={"type": "Recreate"})
    assert world.replica("web-0", "a", slots="4")
    with patch.object(world, "run"):
        world.start("rival", "r")
        world.end("web-0")
        world.replica("web-1", "b")
    world.now += late
    assert bool(reserved_devices(world.engine.state, world.now)) is is_reserved
    world.wait(2)
    assert [name for name in ("web-1", "rival") if world.devices(name)] == ["web-1"]


def replaced_beside(*priorities):
    """Older pods wait. The next pod of a Deployment was refused, and its old pod has just gone."""
    world = Rolling()
    world.declare("Deployment", replicas=1, strategy=rolling(0, 1))
    assert world.replica("web-0", "a", slots="4")
    for number, priority in enumerate(priorities):
        assert not world.start(f"rival-{number}", f"r{number}", priority)
    world.terminate("web-0")
    assert not world.replica("web-1", "b")
    world.release("web-0")
    return world


def test_replacement_is_scheduled_while_older_pods_keep_the_operator_busy():
    world, tried = replaced_beside(*[0] * 8), []
    for number in range(4):
        world.now += 0.5
        world.show(o.node("n1", labels={"changed": str(number)}))
        decided = world.engine.work(world.now, world.new_uuid, iter([True, False]).__next__)
        tried += [(one.pod[1], isinstance(one.decision, Placed)) for one in decided]
    assert ("web-1", True) in tried


def test_higher_priority_pod_is_scheduled_before_a_replacement():
    world = replaced_beside(0, 10)
    world.run()
    assert [name for name in ("rival-0", "rival-1", "web-1") if world.devices(name)] == ["rival-1"]


def test_replacement_that_is_refused_again_no_longer_overtakes_older_pods():
    world = Rolling(*nodes("n1", "n2"))
    assert world.start("other", "o", slots="4")
    world.declare("Deployment", replicas=2, strategy=rolling(0, 1))
    assert world.replica("web-0", "a", slots="4")
    assert not world.start("rival", "r")
    assert not any(world.replica(name, "a", slots="4") for name in ("web-1", "web-2"))
    world.end("web-0")
    assert world.devices("web-1")
    world.end("other")
    world.wait(2)
    assert world.devices("rival")


def test_restart_reservation_ends_when_an_old_pod_outlasts_its_grace_period():
    world = recreating(60)
    world.wait(60 + 30 + 12)
    assert world.devices("rival")


def test_a_long_grace_period_reserves_devices_for_15_minutes():
    world = recreating(3600)
    world.wait(BOUND - 10)
    assert not world.devices("rival")
    world.wait(22)
    assert world.devices("rival")


def deleted_at_once(min_ready, each=4):
    """A StatefulSet has filled two devices, and a rival waits. All members have just gone."""
    world = Rolling(*nodes("n1", "n2", slots=str(each)))
    world.declare("StatefulSet", replicas=2 * each, minReadySeconds=min_ready)
    world.fill("a", n1=each, n2=each)
    assert not world.start("rival", "r")
    for number in range(2 * each):
        world.terminate(f"web-{number}")
    for number in range(2 * each):
        world.end(f"web-{number}")
    return world


def bring_back(world, number, node, warm_up=2):
    """Create a member with a new setting, and wait until it is ready. Returns its devices."""
    name = f"web-{number}"
    claim = {"requests": [o.request(slots="1")], "uid": f"second-claim-{number}"}
    if devices := world.replica(name, "b", node=node, uid=f"second-pod-{number}", claim=claim):
        world.wait(warm_up)
        ready = {"type": "Ready", "status": "True", "lastTransitionTime": format_time(world.now)}
        world.change(("default", name), "status", conditions=[ready])
    return devices


@pytest.mark.parametrize(("warm_up", "min_ready"), [(2, 0), (2, 10), (2, 60), (20, 0)])
def test_a_statefulset_keeps_its_devices_while_its_members_return_one_by_one(warm_up, min_ready):
    world = deleted_at_once(min_ready)
    for number, node in enumerate(["n1"] * 4 + ["n2"] * 4):
        assert bring_back(world, number, node, warm_up), f"member {number} has no device"
        world.wait(min_ready)
    assert not world.devices("rival")


def test_statefulset_that_creates_no_further_pod_loses_its_unused_reserved_device():
    world = deleted_at_once(min_ready=10)
    assert bring_back(world, 0, "n1")
    world.wait(10 + 30 + 12)
    assert world.devices("rival")


def test_slow_but_steady_restart_reserves_devices_for_at_most_15_minutes():
    world = deleted_at_once(min_ready=120, each=8)
    began = world.now
    for number in range(8):
        assert bring_back(world, number, "n1")
        world.wait(min(120, began + BOUND - 10 - world.now))
    assert not world.devices("rival")
    world.wait(22)
    assert world.devices("rival")
