"""Repacking harms no workload in seeded histories with the real controllers and kube-scheduler.

`HISTORY_SEEDS=7,20-29` plays these seeds in the short test, and prints all their timelines (pytest -s). From
seed 1000 on, two teams share the devices under lock limits and accepted values.
"""

import os

import pytest
from harness.priorities import cluster_with_priorities
from harness.real_controllers.batch import play
from harness.real_controllers.steps import WITH_BOUNDS, seeds_in

pytestmark = pytest.mark.integration


def test_some_histories():
    if chosen := os.environ.get("HISTORY_SEEDS"):
        seeds = seeds_in(chosen)
        judged(seeds, at_once=min(len(seeds), 30), verbose=True)
    else:
        # Timing decides what a batch covers. If that is too little, play another. A fault fails at once.
        served, bounds = 0, set()
        for batch in range(3):
            seeds = [WITH_BOUNDS + 6 * batch + n for n in range(6)] + [17 * batch + n for n in range(17)]
            outcome = judged(seeds, at_once=23)
            served, bounds = served + outcome.served, bounds | outcome.bounds.keys()
            if served >= 2 and len(bounds) == 2:
                return
        pytest.fail(f"the histories exercise too little: {served} waiters served, bounds met: {bounds}")


@pytest.mark.long
def test_300_histories():
    assert judged(range(300), at_once=30).served >= 50


@pytest.mark.long
def test_60_histories_with_bounds():
    assert len(judged(range(WITH_BOUNDS, WITH_BOUNDS + 60), at_once=30).bounds) == 2


def judged(seeds, **options):
    with cluster_with_priorities("daemonset", "job", "pod-garbage-collector") as (cluster, kubeconfig):
        outcome = play(cluster, kubeconfig, seeds, **options)
    print(outcome)
    if outcome.faults:
        pytest.fail("\n".join([*outcome.faults, "To play a seed again, set HISTORY_SEEDS."]), pytrace=False)
    return outcome
