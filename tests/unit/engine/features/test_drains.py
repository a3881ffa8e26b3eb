"""The devices that a drain would free."""

import pytest
from harness.builders import objects as o
from harness.engine import memory
from harness.engine.capacity import holder
from harness.engine.worlds import World

from sharing_affinity.engine.features import drains


def cluster(*raws, nodes="abcd", devices=("eth1",), **options):
    equipped = (raw for name in nodes for raw in o.equipped(name, *devices))
    return World(o.device_class(), *equipped, *raws, scoring=True, **options)


def suggested(world):
    """The moves by device. The search must leave the engine as it was."""
    before = memory.fingerprint(world.engine), world.engine.published()
    found = world.engine.drains(world.now)
    assert (memory.fingerprint(world.engine), world.engine.published()) == before
    return {"/".join(d.device.id[1:]): {m.pod[1]: m.node for m in d.moves} for d in found.drains}


BIG = [*holder("b1", "A", "b/eth1", "4"), *holder("b2", "A", "b/eth1", "4", controller=False)]
"""A device with 8 free slots that cannot be drained itself."""


def test_the_device_with_fewer_holders_is_drained():
    world = cluster(*holder("a", "A", "b/eth1"), *holder("b", "A", "a/eth1"), *holder("c", "A", "a/eth1"))
    assert suggested(world) == {"b/eth1": {"a": "a"}}


def test_other_locks_and_clean_devices_do_not_count():
    assert suggested(cluster(*holder("a", "A", "a/eth1"), *holder("b", "B", "b/eth1"))) == {}


def test_two_drains_do_not_count_on_the_same_room():
    small = [*holder("a", "A", "a/eth1", "5"), *holder("c", "A", "c/eth1", "5")]
    # Each of the two fits only on b, and there is room for one.
    world = cluster(*BIG, *small)
    for name in "ac":
        world.show(o.node(name, taints=[{"key": "old", "effect": "NoSchedule"}]))
    assert suggested(world) == {"a/eth1": {"a": "b"}}


def test_a_failed_attempt_leaves_its_room_to_the_next():
    stuck = [*holder("a1", "A", "a/eth1", "5"), *holder("a2", "A", "a/eth1", nodeSelector={"x": "y"})]
    world = cluster(*BIG, *stuck, *holder("c1", "A", "c/eth1", "4"), *holder("c2", "A", "c/eth1", "4"))
    for name in "ac":
        world.show(o.node(name, taints=[{"key": "old", "effect": "NoSchedule"}]))
    assert suggested(world) == {"c/eth1": {"c1": "b", "c2": "b"}}


def test_a_device_that_takes_replacements_is_not_drained():
    found = suggested(cluster(*(raw for n in "abcd" for raw in holder(n, "A", f"{n}/eth1"))))
    targets = {f"{node}/eth1" for moves in found.values() for node in moves.values()}
    assert len(found) >= 2
    assert targets.isdisjoint(found)


def test_free_capacity_in_pieces_is_not_enough():
    others = [raw for n in "bcd" for raw in holder(n, "A", f"{n}/eth1", "12")]
    assert suggested(cluster(*holder("a", "A", "a/eth1", "6"), *others)) == {}


@pytest.mark.parametrize(
    "more",
    [
        {"nodeSelector": {"kubernetes.io/hostname": "a"}},
        o.cpu("5"),
        {**o.cpu("5"), "priority": 100},
        {"controller": False},
        {"request": {"tolerations": [{"key": "sharingaffinity.dev/cordoned", "operator": "Exists"}]}},
    ],
    ids=["selector", "cpu", "preempts", "no controller", "tolerates the cordon"],
)
def test_a_pod_that_cannot_move_keeps_its_device(more):
    there = holder("b", "A", "b/eth1", controller=False, **o.cpu("5"))
    assert suggested(cluster(*there, *holder("a", "A", "a/eth1"), nodes="ab")) == {"a/eth1": {"a": "b"}}
    assert suggested(cluster(*there, *holder("a", "A", "a/eth1", **more), nodes="ab")) == {}


def test_a_claim_that_is_used_by_name_keeps_its_device():
    claim, *others = holder("a", "A", "a/eth1")
    del claim["metadata"]["ownerReferences"]
    assert suggested(cluster(*BIG, claim, *others)) == {}


def test_a_pod_has_the_room_of_its_predecessor():
    pods = [*holder("a", "A", "a/eth1", **o.cpu("8")), *holder("b", "A", "a/eth2", controller=False)]
    assert suggested(cluster(*pods, nodes="a", devices=("eth1", "eth2"))) == {"a/eth1": {"a": "a"}}


def test_no_drain_whose_replacement_would_lock_a_clean_device():
    pods = [*BIG, *holder("a", "A", "a/eth1", nodeSelector={"kubernetes.io/hostname": "a"})]
    assert suggested(cluster(*pods, devices=("eth1", "eth2"))) == {}


@pytest.mark.parametrize("limit", ["DRAINS", "DEVICES", "DECISIONS"])
def test_the_search_says_when_it_stops_at_a_limit(monkeypatch, limit):
    world = cluster(*(raw for n in "abcd" for raw in holder(n, "A" if n < "c" else "B", f"{n}/eth1")))
    whole = world.engine.drains(world.now)
    monkeypatch.setattr(drains, limit, 1)
    part = world.engine.drains(world.now)
    assert (len(whole.drains), whole.complete, len(part.drains), part.complete) == (2, True, 1, False)


def test_replacements_are_played_in_the_order_of_the_queue():
    pods = [*holder("a1", "A", "a/eth1", "4"), *holder("a2", "A", "a/eth1", "4", priority=10)]
    world = cluster(*BIG, *pods, nodes="ab")
    (drain,) = world.engine.drains(world.now).drains
    assert [move.pod[1] for move in drain.moves] == ["a2", "a1"]
