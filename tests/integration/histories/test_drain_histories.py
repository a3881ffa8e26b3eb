"""No Job fails by the drains that `capacity` suggests, with Kubernetes' own controller of Jobs.

`DRAIN_SEEDS=7,20-29` plays these seeds in the short test.
"""

import os

import pytest
from harness.control_plane.priorities import cluster_with_priorities
from harness.real_controllers.drains.batch import play
from harness.real_controllers.drains.situations import PATIENT
from harness.real_controllers.steps import seeds_in

pytestmark = pytest.mark.integration


def test_some_drains():
    if chosen := os.environ.get("DRAIN_SEEDS"):
        judged(seeds_in(chosen), at_once=6)
    else:
        # These seeds have fatal rules, an index without a retry, and two pods with one retry.
        counts = judged(range(9, 15), at_once=6)
        assert 2 <= counts["drained Jobs"] < counts["Jobs"]


@pytest.mark.long
def test_60_histories_with_drains():
    counts = judged(range(PATIENT - 36, PATIENT + 24), at_once=10)
    assert counts["drains"] >= 40
    assert 20 <= counts["drained Jobs"] < counts["Jobs"]


def judged(seeds, at_once):
    with cluster_with_priorities("job") as (cluster, kubeconfig):
        outcome = play(cluster, kubeconfig, seeds, at_once)
        print(dict(outcome.counts))
        if outcome.faults:
            pytest.fail("\n".join([*outcome.faults, "To play a seed again, set DRAIN_SEEDS."]), pytrace=False)
    return outcome.counts
