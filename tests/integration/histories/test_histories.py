"""The features keep their promises together, in seeded histories with Kubernetes' own controllers.

`HISTORY_SEEDS=7,20-29` plays these seeds in the short test, and prints all their timelines (pytest -s). From
seed 1000 on, an administrator also changes lock limits and accepted values. From seed 2000 on, the cluster is
sick: nodes are lost, pods do not end, and kube-scheduler is behind. From seed 3000 on, it is healthy
again, and the settings come from pod labels. From seed 4000 on, repacking meets zones, constraints and
volumes.
"""

import os
from itertools import count, islice

import pytest
from harness.control_plane.priorities import cluster_with_priorities
from harness.real_controllers.batch import play
from harness.real_controllers.features import Features, features_of
from harness.real_controllers.sick.judge import RECOVERIES
from harness.real_controllers.sick.steps import CONTEST, LOSS, STUCK, scene_of
from harness.real_controllers.steps import SICK, WITH_BOUNDS, WITH_LABELS, WITH_TRAITS, seeds_in

from tools.run_tests import TEST_TIMEOUT

pytestmark = pytest.mark.integration


@pytest.mark.timeout(2 * TEST_TIMEOUT)  # it needs minutes of CPU time, also when the cores are busy
def test_some_histories():
    if chosen := os.environ.get("HISTORY_SEEDS"):
        seeds = seeds_in(chosen)
        judged(seeds, at_once=min(len(seeds), 30), verbose=True)
    else:
        # Seed 1004 starts pods with a value that is never accepted, and 1014 gets a lock limit of 0.
        seeds = [*islice(with_all_flags(WITH_BOUNDS), 6), *islice(with_all_flags(0), 17)]
        assert len(judged(seeds, at_once=len(seeds)).bounds) == 2


def test_histories_with_a_pod_that_only_a_move_can_serve(monkeypatch):
    # No step changes the workloads of these moves. They play apart, because repacking waits for the plan of
    # moves without downtime. Beside many other tenants, that plan can take longer than the next step waits.
    # With so few histories, beats are quick, and two moves in a row outlast the usual rest.
    monkeypatch.setattr("harness.real_controllers.player.LINGER", 240)
    assert judged([145, 845], at_once=2).served >= 2


def test_sick_histories():
    # Seeds 2020, 2022 and 2030 hold kube-scheduler back until the important pods have their devices.
    # In seed 2066, the node stays lost until its pods are replaced.
    contests, losses, stuck = map(with_scene, (CONTEST, LOSS, STUCK))
    outcome = judged([next(stuck), *islice(losses, 2), *islice(contests, 3)], at_once=6)
    assert outcome.recoveries.keys() == set(RECOVERIES)


@pytest.mark.long
@pytest.mark.parametrize("preemption", ["off", "close", "evict"])
def test_300_histories(preemption):
    seeds = [seed for seed in range(300) if features_of(seed).preemption == preemption]
    assert judged(seeds, at_once=40).served >= 17


@pytest.mark.long
def test_60_histories_with_bounds():
    assert len(judged(range(WITH_BOUNDS, WITH_BOUNDS + 60), at_once=30).bounds) == 2


@pytest.mark.long
def test_60_sick_histories():
    recoveries = judged(range(SICK, SICK + 60), at_once=20).recoveries
    assert min(recoveries[one] for one in RECOVERIES) >= 5


@pytest.mark.long
def test_100_histories_with_labels():
    outcome = judged(range(WITH_LABELS, WITH_LABELS + 100), at_once=30)
    assert min(outcome.inputs[one] for one in ("burst", "relabel_running", "relabel_waiting")) >= 100
    assert outcome.joined >= 30


@pytest.mark.long
def test_60_histories_of_safe_repacking():
    repacking = (seed for seed in count(WITH_TRAITS) if features_of(seed).repack)
    assert judged([*islice(repacking, 60)], at_once=30).moves >= 30


def with_all_flags(first):
    """Yield the seeds that close, evict and repack. One operator can play them side by side."""
    return (seed for seed in count(first) if features_of(seed).flags == Features("evict", repack=True).flags)


def with_scene(scene):
    return (seed for seed in with_all_flags(SICK) if scene_of(seed) == scene)


def judged(seeds, **options):
    controllers = ("daemonset", "job", "pod-garbage-collector", "taint-eviction")
    with cluster_with_priorities(*controllers) as (cluster, kubeconfig):
        outcome = play(cluster, kubeconfig, seeds, **options)
        print(outcome)
        if outcome.faults:
            pytest.fail(
                "\n".join([*outcome.faults, "To play a seed again, set HISTORY_SEEDS."]), pytrace=False
            )
    return outcome
