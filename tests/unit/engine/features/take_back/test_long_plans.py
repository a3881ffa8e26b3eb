"""A plan has a limit of work. Further plans go on with the remaining devices and pods."""

from functools import partial

import pytest
from harness.builders.objects import cpu
from harness.builders.running import TIER, dump, find, pending
from harness.engine.worlds import World

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.engine.features.moves.movers import Movers
from sharing_affinity.engine.features.take_back import feature, planner
from sharing_affinity.engine.workloads.objects import Answers

UNREADY = [{"type": "Ready", "status": "False"}]


def on(node):
    return {"nodeSelector": {"kubernetes.io/hostname": node}}


def world_of(objects):
    return World(*objects, scoring=True, move_pods=True)


def moved(world):
    list(world.engine.run_until_settled(world.now, world.new_uuid))
    return [move.pod.meta.name for move, _ in world.engine.take_back.take_moves()]


def unready_then_ready(unready):
    """The GPUs of the unready pods are the cheapest to empty. The GPU of the workload Y comes after them."""
    objects = dump(
        *([f"A{number}"] for number in range(unready)), "Y", per_node=64, policy="Spread", keys=[TIER]
    )
    for number in range(unready):
        find(objects, "Pod", f"online-a{number}-0")["status"]["conditions"] = UNREADY
    return objects


def test_scheduling_goes_on_between_the_parts_of_a_long_search(monkeypatch):
    monkeypatch.setattr(planner, "_WORK", 2)
    judged, objection = [], Movers.objection
    monkeypatch.setattr(Movers, "objection", lambda *given: judged.append(1) or objection(*given))
    world = world_of([*unready_then_ready(9), *pending()])
    world.turns()
    steps = []
    while world.engine.take_back.is_busy():
        world.engine.take_back.spare_time(world.now, partial(next, iter([True]), False))
        steps.append(len(judged))
        judged.clear()
    assert (max(steps), [move.pod.meta.name for move, _ in world.engine.take_back.take_moves()]) == (
        2,
        ["online-y-0"],
    )


def test_a_device_that_cannot_be_emptied_is_not_examined_again_for_each_pod(monkeypatch):
    objects = unready_then_ready(20)
    find(objects, "Pod", "online-y-0")["status"]["conditions"] = UNREADY
    examined, may_leave = [], feature.OperatorPolicy.may_leave
    monkeypatch.setattr(
        feature.OperatorPolicy, "may_leave", lambda *given: examined.append(1) or may_leave(*given)
    )
    assert moved(world_of([*objects, *(*pending(f"late-{n}", f"tier-{n}") for n in range(10))])) == []
    assert len(examined) <= 21 + 10


def test_pods_move_for_a_group_behind_more_hopeless_groups_than_one_plan_has(monkeypatch):
    monkeypatch.setattr(feature, "_GROUPS", 2)
    hopeless = [*pending(f"a-{n}", f"tier-{n}", count=3) for n in range(5)]
    objects = dump("A", "BB", policy="Spread", keys=[TIER])
    assert moved(world_of([*objects, *hopeless, *pending("z")])) == ["online-a-0"]


def test_a_chain_is_found_although_its_workloads_are_read_only_after_the_first_option_has_failed():
    objects = dump("A", "CCCC", "d", "ee", per_node=2, policy="Spread", keys=[TIER], kinds={"C": "Job"})
    stored = {Ref(raw["kind"], "default", raw["metadata"]["name"]): raw for raw in objects}
    world = world_of(objects)
    known = world.engine.workload_objects
    known.on_demand = True
    known.views.clear()
    world.show(*pending(**on("n0")))
    moves = []
    world.turns()
    for _ in range(6):
        world.engine.take_back.spare_time(world.now, lambda: True)
        known.note(Answers({ref: stored[ref] for ref in known.wanted}, {}), world.now)
        moves += world.engine.take_back.take_moves()
    assert [move.pod.meta.name for move, _ in moves] == ["offline-d-0"]


@pytest.mark.parametrize(("small_nodes", "needs_clean_device"), [(0, True), (8, True), (9, False)])
def test_a_brief_refusal_still_says_that_a_clean_device_would_help(small_nodes, needs_clean_device):
    objects = [*dump(*["AAAA"] * 9, per_node=1, policy="Spread", keys=[TIER]), *pending(**cpu("8"))]
    for number in range(small_nodes):
        find(objects, "Node", f"n{number}")["status"]["allocatable"]["cpu"] = "4"
    for explains in (True, False):
        world = world_of(objects)
        *_, last = world.engine.run_until_settled(world.now, world.new_uuid, explains=explains)
        assert last.decision.needs_clean_device == needs_clean_device
