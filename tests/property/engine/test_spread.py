"""`allocationPolicy: Spread` keeps the promises of its page on small and unequal clusters."""

import pytest
from harness.odd_clusters.clusters import draw
from harness.odd_clusters.judge import broken_promises
from harness.plugins.sizes import long

FEW, MANY, STEP = 25, 2000, 100
SEEDS = [range(FEW), *(long(range(max(first, FEW), first + STEP)) for first in range(0, MANY, STEP))]


@pytest.mark.parametrize("seeds", SEEDS, ids=lambda seeds: f"{seeds[0]}-{seeds[-1]}")
def test_spread_is_no_worse_than_pack_and_idle_gpus_have_reasons(seeds):
    assert {seed: broken for seed in seeds if (broken := [*broken_promises(draw(seed))])} == {}
