"""An administrator applies the guides' objects to a busy cluster, in any order and without `preflight`."""

import os
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from itertools import batched
from threading import BrokenBarrierError

import pytest
from harness.careless.histories import draw
from harness.careless.outages import Outages
from harness.careless.player import player
from harness.control_plane.priorities import cluster_with_priorities
from harness.real_controllers.steps import seeds_in

pytestmark = pytest.mark.integration
AT_ONCE = 5


def test_some_careless_administrators():
    chosen = os.environ.get("CARELESS_SEEDS")
    # Seed 5 adds a key without a default while a pod lacks its label.
    counts = played(seeds_in(chosen) if chosen else (0, 1, 2, 3, 5))
    assert chosen or all(
        counts[one] for one in ("starting", "still mixed", "trained", "added without a default")
    )


@pytest.mark.long
def test_40_careless_administrators():
    counts = played(range(40))
    assert (counts["held back"], counts["starting"], counts["absent"], counts["trained"]) == (10, 4, 3, 10)
    assert counts["added without a default"] >= 10
    assert counts["still mixed"] >= 40


@pytest.mark.long
def test_40_controls_of_careless_administrators():
    """With kube-scheduler alone, each deleted replica returns too."""
    assert played(range(40), adopts=False)["deleted"] >= 400


def played(seeds, *, adopts=True):
    def play(seed):
        try:
            with player(cluster, draw(seed), outages) as one:
                return one.play(adopts=adopts)
        except BrokenBarrierError:
            return Counter()  # the history that has failed says why
        except BaseException:
            outages.give_up()
            raise

    counts = Counter()
    with (
        cluster_with_priorities("job") as (cluster, kubeconfig),
        Outages(kubeconfig, "--fence-settle=2", "--cool-down=2") as outages,
        ThreadPoolExecutor(AT_ONCE) as pool,
    ):
        for batch in batched(seeds, AT_ONCE, strict=False):
            outages.begin_batch(len(batch))
            counts += sum(pool.map(play, batch), Counter())
    print(dict(counts))
    return counts
