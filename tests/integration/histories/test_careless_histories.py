"""An administrator applies the guides' objects to a busy cluster, in any order and without `preflight`."""

import os
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.careless.histories import draw
from harness.careless.player import player
from harness.control_plane.operator import running
from harness.control_plane.priorities import cluster_with_priorities
from harness.real_controllers.steps import seeds_in

pytestmark = pytest.mark.integration


def test_some_careless_administrators():
    chosen = os.environ.get("CARELESS_SEEDS")
    counts = played(seeds_in(chosen) if chosen else range(4))
    assert chosen or (counts["held back"] and counts["still mixed"])


@pytest.mark.long
def test_40_careless_administrators():
    counts = played(range(40))
    assert counts["held back"] == 10
    assert counts["still mixed"] >= 40


@pytest.mark.long
def test_40_controls_of_careless_administrators():
    """With kube-scheduler alone, each deleted replica returns too."""
    assert played(range(40), adopts=False)["deleted"] >= 400


def played(seeds, *, adopts=True):
    def play(seed):
        with player(cluster, draw(seed)) as one:
            return one.play(adopts=adopts)

    with (
        cluster_with_priorities() as (cluster, kubeconfig),
        running(kubeconfig, "--fence-settle=2", "--cool-down=2"),
        ThreadPoolExecutor(5) as pool,
    ):
        counts = sum(pool.map(play, seeds), Counter())
    print(dict(counts))
    return counts
