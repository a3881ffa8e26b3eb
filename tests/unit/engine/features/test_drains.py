"""The devices that a drain would free."""

import pytest
from harness.builders import objects as o
from harness.engine import memory
from harness.engine.capacity import holder
from harness.engine.worlds import World

from sharing_affinity.engine.features import drains
from sharing_affinity.engine.features.drains import DrainSearch
from sharing_affinity.engine.reports.inventory import classes_and_pools


def cluster(*raws, nodes="abcd", devices=("eth1",), **options):
    equipped = (raw for name in nodes for raw in o.equipped(name, *devices))
    return World(o.device_class(), *equipped, *raws, scoring=True, **options)


def suggested(world):
    """The moves by device. The search must leave the engine as it was."""
    before = memory.fingerprint(world.engine), classes_and_pools(world.engine.state)
    found = DrainSearch(world.engine.handle, world.now, repacking=False).run()
    assert (memory.fingerprint(world.engine), classes_and_pools(world.engine.state)) == before
    return {"/".join(d.device.id[1:]): {m.pod[1]: m.node for m in d.moves} for d in found.drains}


BIG = [*holder("b1", "A", "b/eth1", "4"), *holder("b2", "A", "b/eth1", "4", controller=False)]
"""A device with 8 free slots that cannot be drained itself."""


def test_drain_is_suggested_for_the_device_with_fewer_pods():
    world = cluster(*holder("a", "A", "b/eth1"), *holder("b", "A", "a/eth1"), *holder("c", "A", "a/eth1"))
    assert suggested(world) == {"b/eth1": {"a": "a"}}


def test_no_drain_is_suggested_if_the_other_devices_are_clean_or_have_other_locks():
    assert suggested(cluster(*holder("a", "A", "a/eth1"), *holder("b", "B", "b/eth1"))) == {}


def test_only_one_drain_is_suggested_if_two_would_need_the_same_capacity():
    small = [*holder("a", "A", "a/eth1", "5"), *holder("c", "A", "c/eth1", "5")]
    # Each of the two fits only on b, and there is room for one.
    world = cluster(*BIG, *small)
    for name in "ac":
        world.show(o.node(name, taints=[{"key": "old", "effect": "NoSchedule"}]))
    assert suggested(world) == {"a/eth1": {"a": "b"}}


def test_capacity_tried_for_an_impossible_drain_stays_available_to_the_next_drain():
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


def test_no_drain_is_suggested_if_free_capacity_is_too_fragmented():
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
def test_no_drain_is_suggested_for_a_device_whose_pod_cannot_move(more):
    there = holder("b", "A", "b/eth1", controller=False, **o.cpu("5"))
    assert suggested(cluster(*there, *holder("a", "A", "a/eth1"), nodes="ab")) == {"a/eth1": {"a": "b"}}
    assert suggested(cluster(*there, *holder("a", "A", "a/eth1", **more), nodes="ab")) == {}


def test_no_drain_is_suggested_for_a_device_whose_claim_is_used_by_name():
    claim, *others = holder("a", "A", "a/eth1")
    del claim["metadata"]["ownerReferences"]
    assert suggested(cluster(*BIG, claim, *others)) == {}


def test_replacement_may_use_the_cpu_of_the_drained_pod():
    pods = [*holder("a", "A", "a/eth1", **o.cpu("8")), *holder("b", "A", "a/eth2", controller=False)]
    assert suggested(cluster(*pods, nodes="a", devices=("eth1", "eth2"))) == {"a/eth1": {"a": "a"}}


def test_no_drain_is_suggested_if_a_replacement_would_lock_a_clean_device():
    pods = [*BIG, *holder("a", "A", "a/eth1", nodeSelector={"kubernetes.io/hostname": "a"})]
    assert suggested(cluster(*pods, devices=("eth1", "eth2"))) == {}


@pytest.mark.parametrize("limit", ["DRAINS", "DEVICES", "DECISIONS"])
def test_drain_search_is_marked_incomplete_when_it_stops_at_a_limit(monkeypatch, limit):
    world = cluster(*(raw for n in "abcd" for raw in holder(n, "A" if n < "c" else "B", f"{n}/eth1")))
    whole = DrainSearch(world.engine.handle, world.now, repacking=False).run()
    monkeypatch.setattr(drains, limit, 1)
    part = DrainSearch(world.engine.handle, world.now, repacking=False).run()
    assert (len(whole.drains), whole.complete, len(part.drains), part.complete) == (2, True, 1, False)


def test_drain_simulation_places_higher_priority_replacements_first():
    pods = [*holder("a1", "A", "a/eth1", "4"), *holder("a2", "A", "a/eth1", "4", priority=10)]
    world = cluster(*BIG, *pods, nodes="ab")
    (drain,) = DrainSearch(world.engine.handle, world.now, repacking=False).run().drains
    assert [move.pod[1] for move in drain.moves] == ["a2", "a1"]
