"""A feature that is off is never called."""

import sys
from pathlib import Path

import pytest
from harness.engine.node_groups import node_group
from harness.engine.rollouts import Rolling

ALWAYS = {"rollouts", "giving way"}


def features_called(world, holder="holder", pending="waiter"):
    """Simulate a pod that runs, one that waits, and the end of both."""
    called = set()

    def note(frame, event, _):
        parts = Path(frame.f_code.co_filename).parts
        if event == "call" and parts[-3:-2] == ("features",):
            called.add("giving way" if parts[-1] in ("giving_way.py", "cool_downs.py") else parts[-2])

    sys.setprofile(note)
    try:
        assert world.start(holder, "a")
        assert not world.start(pending, "w")
        world.end(holder)
        world.end(pending)
    finally:
        sys.setprofile(None)
    return called


@pytest.mark.parametrize(
    ("options", "features"),
    [
        ({}, set()),
        ({"mode": "evict"}, {"preemption", "plans"}),
        ({"move_pods": True}, {"take_back"}),
        ({"repack": True}, {"preemption", "plans", "room_planner", "moves", "take_back"}),
    ],
)
def test_only_the_features_that_flags_enable_are_called(options, features):
    assert features_called(Rolling(**options)) == {*ALWAYS, *features}


def test_the_node_group_feature_is_called_only_while_a_node_group_exists():
    world, group = Rolling(), node_group()
    world.show(group)
    assert features_called(world) == {*ALWAYS, "node_groups"}
    world.gone(group["kind"], group["metadata"]["name"])
    assert features_called(world, "first", "second") == ALWAYS
