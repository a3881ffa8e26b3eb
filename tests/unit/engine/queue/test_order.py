"""Equal pods get devices by age, wherever the operator's time slices end."""

import random

import pytest
from harness.builders import objects as o
from harness.engine.worlds import nics

from sharing_affinity.engine import Placed


@pytest.mark.parametrize("seed", range(20))
def test_no_pod_overtakes_one_that_waits_for_the_same_selector(seed):
    chance = random.Random(seed)
    w = nics()
    for name in "abc":
        w.show(o.claim(name, "A"), o.pod(name))
    placed = []
    for _ in range(100):
        w.engine.extract(chance.randrange(4))
        decided = w.engine.work(w.now, w.new_uuid, iter((True, False)).__next__)
        placed += [one.pod[1] for one in decided if isinstance(one.decision, Placed)]
    assert placed == ["a", "b", "c"]
