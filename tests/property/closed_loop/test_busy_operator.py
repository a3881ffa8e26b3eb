"""Workloads restart while the retries of older pods can take all the time of a slow operator."""

import pytest
from harness.closed_loop.cluster import TICK, Cluster
from harness.closed_loop.pace import Pace
from harness.closed_loop.restarts import Restarts
from harness.closed_loop.workloads import Ask, Want


def test_pods_end_while_a_slow_operator_decides():
    cluster = Cluster()
    cluster.add_node()
    (old,) = cluster.deploy(Ask("old", grace=3, controller=""))
    cluster.run()
    cluster.deploy(Ask("web", (Want("a"),), cpu=0), 8)
    cluster.delete(old)
    cluster.pace, began = Pace(decision=2.0), cluster.now
    cluster.run()
    assert cluster.now == began + TICK
    assert old not in cluster.asks_of
    assert 3 <= len(cluster.waiting()) < 8


@pytest.mark.long
def test_restarts_keep_their_guarantees_beside_many_pending_pods():
    crowded = [seed for seed in range(1000, 1250) if Restarts(seed).is_crowded]
    assert len(crowded) >= 30
    for seed in crowded:
        assert not Restarts(seed).play(), seed
