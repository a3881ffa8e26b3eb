"""Moves whose new pod starts first, in the model. Each node has one device with four slots."""

import pytest
from harness.closed_loop.cluster import TICK
from harness.closed_loop.situations import WAITER, WEB, done, outcome, pair, spread, start
from harness.closed_loop.workloads import Ask, Want

SURGING = {"controller": "Deployment", "surges": True}


@pytest.mark.parametrize("priority", [-5, 0, 5])
@pytest.mark.parametrize("traits", [{}, {"grace": 45}, {"warmup": 20, "min_ready": 30}, {"spare": 1}])
def test_a_device_is_emptied_without_an_eviction_for_a_pod_of_any_priority(priority, traits):
    cluster = spread(WEB._replace(**SURGING, **traits))
    cluster.wait(6 * TICK)
    start(cluster, WAITER._replace(priority=priority))
    assert (outcome(cluster), done(cluster, "evict"), done(cluster, "undo")) == ((2, []), [], [])


@pytest.mark.parametrize("ticks", range(4))
def test_a_new_leader_finishes_the_moves_and_repeats_none(ticks):
    cluster = spread(WEB._replace(**SURGING, warmup=20))
    cluster.wait(3 * TICK)
    start(cluster, WAITER)
    cluster.wait(ticks * TICK)
    cluster.fail_over()
    assert (outcome(cluster), len(done(cluster, "begin"))) == ((2, []), 2)


def test_the_old_pod_keeps_running_if_its_new_device_is_lost():
    cluster = pair(**SURGING)
    (old,) = cluster.pods_of(web := WEB._replace(**SURGING))
    cluster.deploy(WAITER)
    while not cluster.released:
        cluster.turn()
    cluster.cordon("node-03")
    assert (outcome(cluster), done(cluster, "undo")) == ((0, ["waiter"]), [old])
    assert cluster.pods_of(web) == [old]


@pytest.mark.parametrize(("priority", "result"), [(0, (2, [])), (-5, (0, ["waiter"]))])
def test_a_pod_that_can_start_first_moves_before_its_neighbour_is_evicted_or_neither_moves(priority, result):
    cluster = pair(**SURGING)
    cluster.cordon("node-03")
    start(cluster, Ask("store", (Want("a"),), controller="StatefulSet"))
    cluster.show({**cluster.objects["Node", "", "node-03"], "spec": {}})
    start(cluster, WAITER._replace(priority=priority))
    assert outcome(cluster) == result
    assert [name.partition("-")[0] for name in done(cluster, "move")] == ["web", "store"][: result[0]]
