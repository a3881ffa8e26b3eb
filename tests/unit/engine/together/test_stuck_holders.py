"""No plan counts on a holder that does not end."""

import pytest
from harness.builders import objects as o
from harness.builders.outages import hang
from harness.builders.rollout_dumps import rolling
from harness.engine.capacity import holder
from harness.engine.preempting import Preempting
from harness.engine.rollouts import Rolling, nodes, unavailable
from harness.engine.worlds import World

from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.engine.features.drains import DrainSearch
from sharing_affinity.engine.reports.reservations import reserved_devices
from sharing_affinity.engine.reports.waiting import waiting_pods


def finish(world, pod, ago):
    ended = {"type": "Ready", "status": "False", "lastTransitionTime": format_time(world.now - ago)}
    world.change(("default", pod), "status", phase="Succeeded", conditions=[ended])


def vanish(world, pod, ago):
    world.gone("Pod", pod, "default")
    claim = world.objects["ResourceClaim", "default", pod]
    world.show(
        {**claim, "metadata": {**claim["metadata"], "deletionTimestamp": format_time(world.now - ago)}}
    )


def two_devices(mode, **options):
    world = Preempting(mode, *o.equipped("node-a"), **options)
    assert (world.start("old", "A"), world.start("batch", "B", 1)) == (["eth1"], ["eth2"])
    return world


@pytest.mark.parametrize("end", [hang, finish, vanish])
@pytest.mark.parametrize("mode", ["close", "evict"])
@pytest.mark.parametrize(("ago", "device"), [(200, "eth1"), (300, "eth2")])
def test_preemptor_picks_another_device_once_a_terminating_holder_is_overdue(end, mode, ago, device):
    world = two_devices(mode)
    end(world, "old", ago)
    world.start("urgent", "C", 10)
    assert world.closed() == {device: "urgent"}
    assert world.evicted == ["batch"] * (mode == "evict" and device == "eth2")


def test_preemptor_waits_for_the_claim_of_a_pod_that_finished_at_an_unknown_time():
    world = two_devices("evict")
    world.wait(400)
    world.change(("default", "old"), "status", phase="Succeeded")
    world.start("urgent", "C", 10)
    assert (world.closed(), world.evicted) == ({"eth1": "urgent"}, [])


def test_nobody_is_evicted_from_a_device_that_a_stuck_holder_keeps_locked():
    world = Preempting("evict")
    world.start("old", "A")
    world.start("neighbour", "A")
    hang(world, "old", 300)
    world.start("urgent", "B", 10)
    assert (world.closed(), world.evicted) == ({}, [])


@pytest.mark.parametrize(("slots", "evicted"), [("8", ["neighbour"]), ("9", [])])
def test_preemptor_with_the_same_setting_evicts_only_if_it_fits_beside_the_stuck_pod(slots, evicted):
    world = Preempting("evict")
    world.start("old", "A", slots="8")
    world.start("neighbour", "A", slots="8")
    hang(world, "old", 300)
    world.start("urgent", "A", 10, slots=slots)
    assert (world.evicted, bool(world.closed())) == (evicted, bool(evicted))


def test_no_pod_is_evicted_if_the_preemptor_needs_the_cpu_of_a_stuck_pod():
    world = Preempting("evict")
    world.start("holder", "A")
    world.show(o.pod("plain", resourceClaims=[], nodeName="node-a", **o.cpu("8")))
    hang(world, "plain", 300)
    world.start("urgent", "B", 10, **o.cpu("1"))
    assert (world.closed(), world.evicted) == ({}, [])


def test_a_plan_that_waits_for_an_ending_pod_evicts_elsewhere_when_that_pod_is_stuck():
    world = two_devices("evict")
    hang(world, "old", 280)
    world.start("urgent", "C", 10)
    world.wait(32)
    assert world.evicted == ["batch"]


@pytest.mark.parametrize("fails_over", [False, True])
def test_preemptor_switches_to_another_device_when_its_victim_is_stuck(fails_over):
    world = two_devices("evict")
    world.start("urgent", "C", 10)
    world.wait(290)
    assert (world.closed(), world.evicted) == ({"eth1": "urgent"}, ["old"])
    if fails_over:
        world.fail_over()
    world.wait(22)
    assert world.closed() == {"eth2": "urgent"}
    assert "opened again: a holder does not end" in world.events[-1][2]
    world.wait(72)
    assert world.evicted == ["old", "batch"]


@pytest.mark.parametrize(
    ("subnet", "stuck", "blamed"),
    [("B", ["one"], True), ("A", ["one", "two"], True), ("A", ["one"], False)],
    ids=["one keeps the lock", "all are stuck", "another holder may make room"],
)
def test_event_about_a_stuck_holder_does_not_advise_waiting_or_name_the_holder(subnet, stuck, blamed):
    world = Preempting("off")
    for name in ("one", "two"):
        world.start(name, "A", slots="8")
    for name in stuck:
        hang(world, name, 300)
    world.start("waiter", subnet, namespace="tenant")
    message = world.answers["waiter"].message
    assert ("a holder that does not end" in message, "Wait" in message) == (blamed, not blamed)
    assert "one" not in message.split()
    assert [one.category for one in waiting_pods(world.engine.state)] == ["shortage"]


def test_message_advises_waiting_while_a_device_without_stuck_pods_can_become_free():
    world = Preempting("off", *o.equipped("node-a"))
    assert (world.start("old", "A"), world.start("batch", "B", restartPolicy="Never")) == (["eth1"], ["eth2"])
    hang(world, "old", 300)
    world.start("waiter", "C")
    assert "Wait until a device is free" in world.answers["waiter"].message


@pytest.mark.parametrize("repacking", [False, True])
def test_no_drain_or_move_is_suggested_for_a_device_with_a_stuck_pod(repacking):
    places = {"a": "a/eth1", "old": "a/eth1", "b": "b/eth1", "c": "b/eth1", "d": "b/eth1"}
    pods = [raw for name, place in places.items() for raw in holder(name, "A", place)]
    world = World(o.device_class(), *o.equipped("a", "eth1"), *o.equipped("b", "eth1"), *pods, scoring=True)
    for overdue, pool in ((0, "a"), (300, "b")):
        hang(world, "old", overdue)
        found = DrainSearch(world.engine.handle, world.now, repacking=repacking).run().drains
        assert [drain.device.id[1] for drain in found] == [pool]


def test_a_new_operator_reserves_nothing_for_a_stuck_pod():
    world = Rolling()
    world.declare("Deployment", replicas=1)
    world.fill("a", n1=1)
    hang(world, "web-0", 0)
    world.fail_over()
    assert reserved_devices(world.engine.state, world.now)
    world.wait(300)
    world.fail_over()
    assert not reserved_devices(world.engine.state, world.now)


@pytest.mark.parametrize(
    ("overdue", "advice"), [(0, None), (300, f"add 1 clean device(s), or {unavailable(1)}")]
)
def test_a_rollout_is_not_expected_to_get_the_device_of_a_stuck_pod(overdue, advice):
    world = Rolling(*nodes("n1", "n2"))
    world.declare("Deployment", replicas=1, strategy=rolling(1, 0))
    world.fill("a", n1=1, n2=1)
    hang(world, "web-0", overdue)
    assert not world.replica("web-new", "b")
    world.wait(6)
    stall = world.answers["web-new"].stall
    assert (stall and stall.advice) == advice
