"""An administrator keeps the tiers of a busy cluster apart, and loses no replica.

`adoption/judge.py` has the promises. `ADOPTION_SEEDS=7,20-29` plays these seeds in the short test.
"""

import os

import pytest
from harness.control_plane.priorities import cluster_with_priorities
from harness.real_controllers.adoption.batch import play
from harness.real_controllers.adoption.situations import FURTHER_TROUBLES, TROUBLES, WITH_TRAITS
from harness.real_controllers.steps import seeds_in

pytestmark = pytest.mark.integration


def test_some_adoptions():
    if chosen := os.environ.get("ADOPTION_SEEDS"):
        judged(seeds_in(chosen))
    else:
        # These clusters have three devices to spare. One renames the label, and one has a failover. In both,
        # the first run of `rebalance` is killed.
        assert judged([9, 16])["fit"] == 2


@pytest.mark.long
def test_50_adoptions():
    counts = judged(range(50))
    assert counts["fit"] >= 40
    assert counts["kept on two nodes"] <= 4
    assert min(counts["failovers"], counts["renamed"]) >= 10
    assert min(counts[trouble] for trouble in TROUBLES[2:]) >= 3
    assert counts["separating"] <= 1.2 * counts["least"]


@pytest.mark.long
def test_40_runs_of_rebalance_with_traits():
    counts = judged(range(WITH_TRAITS, WITH_TRAITS + 40))
    assert min(counts[trouble] for trouble in FURTHER_TROUBLES if trouble) >= 2
    assert counts["evicted first"] >= 5


def judged(seeds):
    with cluster_with_priorities("job", "horizontal-pod-autoscaler") as (cluster, kubeconfig):
        outcome = play(cluster, kubeconfig, seeds, at_once=10)
        print(dict(outcome.counts))
        if outcome.faults:
            hint = "To play a seed again, set ADOPTION_SEEDS."
            pytest.fail("\n".join([*outcome.faults, hint]), pytrace=False)
    return outcome.counts
