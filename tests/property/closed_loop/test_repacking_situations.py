"""Repacking on a busy cluster, simulated in the model. Each node has one device with four slots."""

import pytest
from harness.closed_loop.cluster import TICK, Cluster
from harness.closed_loop.repackings import of_simulate
from harness.closed_loop.restarting import Restarting
from harness.closed_loop.situations import (
    ANCHOR,
    ONE_DEVICE,
    WAITER,
    WEB,
    done,
    outcome,
    pair,
    reopened,
    spread,
    start,
)
from harness.closed_loop.workloads import Ask, Want

from sharing_affinity.api.findings import Cause
from sharing_affinity.api.stored.plans import storing
from sharing_affinity.engine import Placed


@pytest.mark.parametrize("controller", ["ReplicaSet", "StatefulSet"])
@pytest.mark.parametrize("priority", [0, 5])
def test_a_device_is_emptied_one_replica_at_a_time_for_a_pod_of_equal_or_higher_priority(
    controller, priority
):
    cluster = spread(WEB._replace(controller=controller, grace=25))
    start(cluster, WAITER._replace(priority=priority, preempts=False))
    assert len(cluster.ends_at) == 1
    assert outcome(cluster) == (2, [])
    assert cluster.engine.preemption.described() == ()


@pytest.mark.parametrize("controller", ["ReplicaSet", "StatefulSet"])
def test_no_replica_is_taken_down_for_a_pod_of_lower_priority(controller):
    cluster = spread(WEB._replace(controller=controller))
    start(cluster, WAITER._replace(priority=-5))
    assert outcome(cluster) == (0, ["waiter"])


def test_a_share_from_an_earlier_restart_does_not_stop_a_move():
    cluster, web = Restarting(ONE_DEVICE), WEB._replace(controller="StatefulSet", grace=25)
    cluster.add_node("a")
    start(cluster, web, 3)
    cluster.restart({web: web}, lambda _: 10)
    cluster.run()
    cluster.scale(web, 1)
    cluster.wait(TICK)
    cluster.add_node("b")
    start(cluster, ANCHOR)
    start(cluster, WAITER)
    cluster.wait(4 * TICK)
    assert (len(done(cluster, "move")), cluster.waiting(), reopened(cluster)) == (1, [], [])


def test_nothing_moves_while_no_pod_waits_for_a_lock():
    cluster = spread()
    start(cluster, WAITER._replace(cpu=100))
    assert outcome(cluster) == (0, ["waiter"])


@pytest.mark.parametrize(
    "trait", [{}, {"controller": "Job"}, {"controller": ""}, {"stays": True}, {"spare": 0}, {"crashes": True}]
)
def test_repacking_does_not_move_job_bare_opted_out_budgeted_or_crashing_pods(trait):
    cluster = pair(**trait)
    start(cluster, WAITER)
    assert outcome(cluster) == ((0, ["waiter"]) if trait else (1, []))


def test_repacking_keeps_a_workload_on_at_least_two_nodes():
    cluster = spread(replicas=3)
    start(cluster, WAITER)
    start(cluster, Ask("second", (Want("x"),)))
    assert outcome(cluster) == (1, ["second"])


def test_repacking_does_not_violate_a_required_topology_spread():
    cluster = spread(replicas=0)
    start(cluster, WEB._replace(spreads=True), 3)
    start(cluster, WAITER._replace(zone="b"))
    assert outcome(cluster) == (0, ["waiter"])


@pytest.mark.parametrize("rival", [Ask("rival", (Want("a", 2),)), Ask("rival", (Want("a"),), cpu=6)])
def test_other_pods_cannot_take_the_room_reserved_for_a_moved_replica(rival):
    cluster = spread(WEB._replace(controller="StatefulSet", grace=25))
    start(cluster, WAITER)
    start(cluster, rival, 2)
    moves, waiting = outcome(cluster)
    assert (moves, {*waiting}, reopened(cluster)) == (2, {"rival"}, [])


def test_a_replacement_whose_cpu_is_taken_returns_to_its_device():
    cluster = spread(WEB._replace(controller="StatefulSet", grace=25))
    start(cluster, WAITER._replace(cpu=0))
    (plan,) = cluster.engine.preemption.described()
    for node in cluster.named("Node").keys() - {plan.node}:
        cluster.put(cluster.create(Ask("batch", cpu=6, controller="")), node)
    cluster.wait(5 * TICK)
    assert len(done(cluster, "move")) == 1
    assert "a replacement has no room on other devices" in reopened(cluster)[0]
    assert cluster.nodes_of(WEB._replace(controller="StatefulSet", grace=25)).count(plan.node) == 2


def test_a_replacement_that_does_not_become_ready_stops_the_plan():
    cluster = spread()
    put = cluster.put

    def unready(pod, node):
        put(pod, node)
        cluster.set_ready(pod, False)

    cluster.put = unready
    start(cluster, WAITER)
    assert outcome(cluster) == (1, ["waiter"])
    assert "a replacement has not become ready" in reopened(cluster)[0]
    assert cluster.engine.preemption.described() == ()


def test_a_controller_that_creates_no_replacement_loses_only_one_pod_to_repacking():
    cluster = spread()
    start(cluster, WAITER)
    cluster.stall(WEB)
    cluster.wait(3000)
    assert len(done(cluster, "move")) == 1


def test_the_preemptor_gets_the_device_if_the_moving_workload_is_deleted():
    cluster = spread(WEB._replace(grace=25), replicas=3)
    start(cluster, WAITER._replace(zone="b"))
    cluster.retire(WEB._replace(grace=25))
    cluster.wait(7 * TICK)
    assert (cluster.waiting(), reopened(cluster)) == ([], [])


@pytest.mark.parametrize("ticks", range(4))
def test_a_new_leader_continues_repacking_and_repeats_no_move(ticks):
    cluster = spread(WEB._replace(controller="StatefulSet"))
    start(cluster, WAITER)
    cluster.wait(ticks * TICK)
    cluster.fail_over()
    assert (outcome(cluster), reopened(cluster)) == ((2, []), [])


def test_a_repacking_plan_survives_while_the_destination_pools_are_briefly_missing():
    cluster = spread()
    start(cluster, WAITER)
    for node in cluster.named("Node").keys() - {cluster.engine.preemption.described()[0].node}:
        cluster.hide(node, 2 * TICK)
    assert (outcome(cluster), reopened(cluster)) == ((2, []), [])


def test_repacking_moves_at_most_the_configured_number_of_pods_per_hour():
    cluster = spread(repack_moves=2, spread_devices=0, replicas=0)
    cluster.add_node("b")
    start(cluster, WEB, 8)
    start(cluster, WAITER)
    start(cluster, Ask("second", (Want("x"),)))
    assert outcome(cluster) == (2, ["second"])
    cluster.wait(3600)
    assert outcome(cluster) == (4, [])


def test_repacking_does_not_move_a_pod_back_to_the_device_that_it_left():
    cluster = spread(replicas=0, spread_devices=4)
    cluster.add_node("c")  # so the workload has two zones without the replica in zone b
    start(cluster, WEB, 4)
    start(cluster, WEB._replace(app="full", zone="c", stays=True, wants=(Want("a", 3),)))
    start(cluster, preemptor := WAITER._replace(zone="b"))
    assert outcome(cluster) == (1, [])
    cluster.retire(preemptor)
    cluster.wait(2 * TICK)
    start(cluster, WEB._replace(app="anchor", zone="b", stays=True))
    start(cluster, WEB._replace(app="filler", zone="a", stays=True, wants=(Want("a", 3),)))
    start(cluster, WAITER._replace(app="second", zone="a"))
    assert outcome(cluster) == (1, ["second"])


def test_repacking_comes_before_evictions_and_before_a_new_node():
    cluster = spread(mode="evict", most=6)
    start(cluster, WAITER._replace(priority=100), 2)
    assert outcome(cluster) == (2, [])
    assert (done(cluster, "evict"), done(cluster, "add")) == (done(cluster, "move"), [])


def test_a_node_is_added_for_a_pod_that_repacking_cannot_serve():
    cluster = spread(WEB._replace(stays=True), most=6)
    start(cluster, WAITER)
    assert (outcome(cluster), len(done(cluster, "add"))) == ((0, []), 1)


def test_an_operator_without_repacking_ends_a_stored_plan_that_repacks():
    cluster = spread(WEB._replace(grace=25))
    (preemptor,) = start(cluster, WAITER)
    plain = Cluster(ONE_DEVICE, "evict")
    plain.show(*cluster.objects.values())
    assert [plan.pod[1] for plan in plain.engine.preemption.described()] == [preemptor]
    review = plain.engine.review_plans(cluster.now)
    assert (review.endings, plain.engine.preemption.described()) == (("unfit",), ())
    assert {order.pod[1] for order in review.orders} == {preemptor}
    assert storing(review.orders[0].plan, "")["status"]["conditions"][0]["reason"] == "EvictedBefore"


def test_repacking_is_reported_to_the_preemptor_the_victim_and_its_workload():
    cluster = spread(WEB._replace(grace=25))
    (preemptor,) = start(cluster, WAITER)
    told = cluster.engine.explain(("default", preemptor), cluster.now)
    assert told.advice is None
    assert (told.outlook.cause, dict(told.outlook.names)["victims"]) == (Cause.AWAITS_MOVES, "2")
    (moving, workload, why), (evicted, victim, text) = cluster.events
    assert (moving, workload, evicted) == ("MovingPod", "web", "EvictedFromDevice")
    assert why.startswith(f"pod {victim} is evicted to free device ")
    assert text.endswith("; its replacement has room elsewhere")


def test_a_new_leader_reserves_the_room_of_a_moved_replica_from_its_first_decision():
    cluster = spread(WEB._replace(controller="StatefulSet", grace=25))
    start(cluster, WAITER)
    rivals = cluster.deploy(Ask("rival", (Want("a", 2),)), 2)
    cluster.fail_over()
    decided = cluster.engine.run_until_settled(cluster.now, cluster.new_uuid)
    assert sum(isinstance(one.decision, Placed) for one in decided) == len(rivals) - 1


def test_simulate_finishes_a_move_that_is_under_way():
    cluster = spread(WEB._replace(controller="StatefulSet", grace=25))
    start(cluster, WAITER)
    assert cluster.ends_at
    of_simulate(cluster)
