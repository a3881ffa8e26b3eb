"""A rollout finishes or names a remedy that works, and `simulate` foresees which, with the real controllers.

`ROLLOUT_SEEDS=7,20-29,agents` plays these seeds and examples in the short test, and prints all their
timelines (pytest -s). From seed 1000 on, the namespace is at its lock limit.
"""

import os

import pytest
from harness.priorities import cluster_with_priorities
from harness.real_controllers.rollouts.batch import play
from harness.real_controllers.rollouts.examples import EXAMPLES
from harness.real_controllers.rollouts.situations import draw
from harness.real_controllers.steps import WITH_BOUNDS, seeds_in

pytestmark = pytest.mark.integration

SHORT_REST = 48
"""Beats without a change after which a rollout has stopped. A condition can be 10 seconds behind."""
LONG_REST = 170
"""These also outlast the time for which a device is kept: the grace period and 30 seconds."""
APART = 15
"""Beats between the starts of large rollouts. Together, their pods' Events would queue past the deadline."""


def test_some_rollouts():
    if chosen := os.environ.get("ROLLOUT_SEEDS"):
        examples = {one.seed: one for one in EXAMPLES}
        situations = [examples.get(seed) or draw(int(seed)) for seed in seeds_in(chosen)]
        judged(situations, at_once=min(len(situations), 20), rest=LONG_REST, apart=APART, verbose=True)
    else:
        judged(EXAMPLES, at_once=len(EXAMPLES), rest=SHORT_REST)


@pytest.mark.long
def test_100_rollouts():
    assert len(judged(map(draw, range(100)), at_once=20, rest=LONG_REST, apart=APART).in_vain) <= 10


@pytest.mark.long
def test_20_rollouts_at_the_lock_limit():
    judged(map(draw, range(WITH_BOUNDS, WITH_BOUNDS + 20)), at_once=20, rest=LONG_REST, apart=APART)


def judged(situations, **options):
    with cluster_with_priorities("daemonset") as (cluster, kubeconfig):
        figures = play(cluster, kubeconfig, situations, **options)
    print(figures)
    if figures.faults:
        pytest.fail("\n".join([*figures.faults, "To play a seed again, set ROLLOUT_SEEDS."]), pytrace=False)
    return figures
