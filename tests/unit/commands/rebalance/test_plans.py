"""A run plans again after each round of moves, and still ends as well as its dry run."""

from math import inf

import pytest
from harness.builders.running import dump, finish

from sharing_affinity.commands.rebalance.planning import Plans
from sharing_affinity.engine import Options
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.simulator import offline
from sharing_affinity.simulator.files.documents import Document


def mixed_devices(objects):
    """Returns how many devices stay mixed by the first plan, and how many after all rounds."""
    plans, foreseen = Plans(Scope(allow_downtime=True)), None
    for _ in range(30):
        plan, moves = plans.make(offline.build(map(Document, objects), Options()), inf)
        foreseen = foreseen or plan.after
        if not moves:
            return foreseen.mixed_devices, plan.before.mixed_devices
        for move in moves:
            finish(objects, move)
    pytest.fail("the moves do not end")


def test_run_goes_on_with_its_first_plan_if_a_new_plan_would_leave_a_device_mixed():
    objects = dump("dAAd", "BfAf", "d", "ffde", "ffBf", "fedB", per_node=2, kinds={"f": "StatefulSet"})
    assert mixed_devices(objects) == (0, 0)
