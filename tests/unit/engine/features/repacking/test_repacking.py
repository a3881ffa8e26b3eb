"""Repacking costs no workload a replica, beside a restart or a lock limit."""

import pytest
from harness.builders import objects as o
from harness.builders.volumes import ZONE
from harness.closed_loop.cluster import Cluster
from harness.closed_loop.situations import ONE_DEVICE, WAITER, WEB, done, start
from harness.closed_loop.watched import WatchedCluster
from harness.closed_loop.workloads import Ask, Want
from harness.engine.bounds import OTHER, bounded

from sharing_affinity.engine import Placed


def pending(cluster):
    return sorted(cluster.asks_of[pod].app for pod in cluster.waiting())


@pytest.mark.parametrize("waited", [10, 20, 30])
@pytest.mark.parametrize("repack", [False, True], ids=["repacking off", "repacking on"])
def test_no_pod_is_moved_to_capacity_reserved_for_a_restarting_workload(repack, waited):
    """Repacking is tried every 30 seconds. The wait decides when in the restart that is."""
    cluster = Cluster(ONE_DEVICE, repack=repack)
    cluster.add_node("a")
    start(cluster, WEB._replace(grace=0))
    cluster.add_node("b")
    start(cluster, WEB._replace(app="cache", zone="b", stays=True), 2)
    db = WEB._replace(app="db", zone="b", priority=1000, grace=20, stays=True)
    fast, slow = start(cluster, db, 2)
    start(cluster, WAITER._replace(priority=-5, preempts=False))
    cluster.wait(waited)
    assert (pending(cluster), cluster.engine.preemption.described()) == (["waiter"], ())

    # As with Recreate, the controller makes no pod until all old ones have gone.
    del cluster.replicas[db]
    cluster.delete(fast)
    cluster.delete(slow)
    cluster.end_pod(fast)
    cluster.run()
    cluster.wait(db.grace)
    cluster.replicas[db] = 2
    cluster.wait(60)
    assert (done(cluster, "evict"), pending(cluster)) == ([], ["waiter"])


def take_turns(cluster):
    """Run the operator and kube-scheduler. `Cluster.run` would also judge them, but only in one namespace."""
    for _ in range(6):
        cluster.extract()
        for one in cluster.engine.work(cluster.now, cluster.new_uuid):
            if isinstance(one.decision, Placed):
                cluster.write(one.decision)
        cluster.schedule()
        cluster.engine.plan(cluster.now)
        for order in cluster.engine.review_plans(cluster.now).orders:
            cluster.obey(order)


@pytest.mark.parametrize("rivals", [[], ["rival"]], ids=["alone", "another pod waits at the limit"])
def test_moved_pod_can_return_to_its_device_although_another_pod_waits_at_the_lock_limit(rivals):
    """The targets of the move are cordoned, so the replacement has to lock its old device again."""
    cluster = Cluster(ONE_DEVICE, repack=True, clean_reserve=0.0)
    cluster.show(bounded(3, (), [o.SUBNET]))
    homes = {cluster.add_node("a") for _ in range(3)}
    members = start(cluster, WEB._replace(zone="a", priority=1000, grace=20, controller="StatefulSet"), 3)
    assert set(map(cluster.node_of, members)) == homes
    cluster.add_node("b")
    for app in rivals:
        start(cluster, Ask(app, (Want("r"),), zone="b"))
    cluster.wait(60)
    assert pending(cluster) == rivals

    waiter = o.pod("waiter", namespace=OTHER, priority=1000, nodeSelector={ZONE: "a"})
    cluster.show(o.claim("waiter", "w", namespace=OTHER), waiter)
    take_turns(cluster)
    (plan,), (victim,) = cluster.engine.preemption.described(), cluster.ends_at
    for name in sorted(homes - {plan.node}):
        node = cluster.objects["Node", "", name]
        cluster.show({**node, "spec": {**node["spec"], "unschedulable": True}})
    cluster.now += 20
    cluster.end_pod(victim)
    take_turns(cluster)
    cluster.replace_pods()
    for _ in range(24):
        cluster.now += 5
        take_turns(cluster)
    assert pending(cluster) == rivals


@pytest.mark.parametrize(("limit", "moves"), [(3, True), (2, False)], ids=["at the limit", "above the limit"])
def test_no_pod_is_moved_while_its_namespace_is_above_the_lock_limit(limit, moves):
    cluster = Cluster(ONE_DEVICE, repack=True, clean_reserve=0.0)
    for _ in range(3):
        cluster.add_node()
    assert len(set(map(cluster.node_of, start(cluster, WEB, 3)))) == 3
    cluster.show(bounded(limit, (), [o.SUBNET]))
    cluster.wait(20)
    cluster.show(o.claim("waiter", "w", namespace=OTHER), o.pod("waiter", namespace=OTHER))
    take_turns(cluster)
    assert bool(done(cluster, "evict")) is moves


@pytest.mark.parametrize("mode", ["close", "evict"])
@pytest.mark.parametrize(("closer", "waiters"), [("waiter", 1), ("waiter", 2), ("other", 1)])
def test_a_replica_moves_to_a_closed_device_only_for_the_pod_that_has_closed_it(mode, closer, waiters):
    cluster = WatchedCluster(ONE_DEVICE, mode, reopen_after=600.0)
    cluster.add_node("b")
    start(cluster, WEB._replace(app="bare", controller=""))
    (filler,) = start(cluster, WEB._replace(app="filler", wants=(Want("a", 3),), controller=""))
    cluster.add_node("a")
    start(cluster, WEB, 3)
    if closer == "other":
        start(cluster, Ask("other", (Want("o"),), zone="b"))
    start(cluster, WAITER, waiters)
    (plan,) = (one for one in cluster.engine.preemption.described() if one.node == cluster.node_of(filler))
    assert cluster.asks_of[plan.pod[1]].app == closer
    cluster.delete(filler)
    cluster.wait(90)
    expected = (3, []) if closer == "waiter" else (0, ["other", "waiter"])
    assert (len(done(cluster, "move")), pending(cluster)) == expected


def test_only_the_needed_pods_move_for_a_pod_with_their_keys():
    cluster = Cluster(ONE_DEVICE, repack=True)
    cluster.add_node("a")
    start(cluster, WEB, 3)
    cluster.add_node("b")
    start(cluster, WEB._replace(app="cache", zone="b", stays=True))
    start(cluster, WEB._replace(app="large", zone="a", wants=(WEB.wants[0]._replace(slots=2),)))
    cluster.wait(120)
    assert (len(done(cluster, "evict")), pending(cluster)) == (1, [])
