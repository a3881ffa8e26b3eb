"""A rollout finishes or names a remedy that works, and `simulate` foresees which, with the real controllers.

`ROLLOUT_SEEDS=7,20-29,agents` plays these seeds and examples in the short test, and prints all their
timelines (pytest -s). From seed 1000 on, the namespace is at its lock limit. From seed 2000 on, one apply
changes up to three workloads, beside Jobs, closed devices, slow starts, slow init containers, cordons, and
waiting pods of higher priority.
"""

import os

import pytest
from harness.control_plane.priorities import cluster_with_priorities
from harness.real_controllers.rollouts import releases, situations
from harness.real_controllers.rollouts.batch import play
from harness.real_controllers.rollouts.examples import EXAMPLES, LONG_EXAMPLES
from harness.real_controllers.rollouts.releases import RELEASES
from harness.real_controllers.steps import WITH_BOUNDS, seeds_in

pytestmark = pytest.mark.integration

SHORT_REST = 48
"""Beats without a change after which a rollout has stopped. A condition can be 10 seconds behind."""
LONG_REST = 170
"""These also outlast the time for which a device is kept: the grace period and 30 seconds."""


def test_some_rollouts():
    if chosen := os.environ.get("ROLLOUT_SEEDS"):
        examples = {one.seed: one for one in (*EXAMPLES, *LONG_EXAMPLES)}
        drawn = [examples.get(seed) or draw(int(seed)) for seed in seeds_in(chosen)]
        judged(drawn, at_once=20, rest=LONG_REST, verbose=True)
    else:
        judged(EXAMPLES, at_once=len(EXAMPLES), rest=SHORT_REST)


@pytest.mark.long
def test_100_rollouts():
    assert len(judged(map(draw, range(100)), at_once=20, rest=LONG_REST).in_vain) <= 10


@pytest.mark.long
def test_20_rollouts_at_the_lock_limit():
    judged(map(draw, range(WITH_BOUNDS, WITH_BOUNDS + 20)), at_once=20, rest=LONG_REST)


@pytest.mark.long
@pytest.mark.parametrize("start", [0, 75])
def test_150_releases(start):
    judged(map(draw, range(RELEASES + start, RELEASES + start + 75)), at_once=20, rest=LONG_REST)


@pytest.mark.long
def test_examples_of_rollouts_with_a_long_rest():
    judged((*EXAMPLES, *LONG_EXAMPLES), at_once=30, rest=LONG_REST)


def draw(seed):
    return releases.draw(seed) if seed >= RELEASES else situations.draw(seed)


def judged(drawn, **options):
    with cluster_with_priorities("daemonset", "job") as (cluster, kubeconfig):
        figures = play(cluster, kubeconfig, drawn, **options)
        print(figures)
        if figures.faults:
            pytest.fail(
                "\n".join([*figures.faults, "To play a seed again, set ROLLOUT_SEEDS."]), pytrace=False
            )
    return figures
