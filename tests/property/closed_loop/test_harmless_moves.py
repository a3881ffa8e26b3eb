"""What happens before and during a move costs no workload a replica."""

from functools import partial
from random import Random

import pytest
from harness.builders import objects as o
from harness.closed_loop import workloads
from harness.closed_loop.cluster import TICK
from harness.closed_loop.situations import ANCHOR, WAITER, WEB, done, outcome, pair, reopened, spread, start
from harness.closed_loop.workloads import Ask, Want

from sharing_affinity.engine import Applied, Engine
from sharing_affinity.engine.features.plans.phases import Phase
from sharing_affinity.engine.features.plans.repack_execution import RepackExecution
from sharing_affinity.engine.features.room_planner.planner import RoomPlanner
from sharing_affinity.engine.features.take_back import feature as take_back
from sharing_affinity.engine.features.take_back.lent_devices import LentDevices
from sharing_affinity.engine.reports.lock_table import lock_table
from sharing_affinity.engine.types import Evict
from sharing_affinity.runtime.plan_turns import PlanTurns

HOME, TARGET = "node-01", "node-03"
"""The nodes of `pair` with one replica."""
controllers = pytest.mark.parametrize("controller", ["ReplicaSet", "StatefulSet"])


def ask_of(cluster, app="web"):
    return next(ask for ask in cluster.replicas if ask.app == app)


def refuse_all(cluster):
    """Decide on the new pods, but make no plan yet. The owners of their ReplicaSets are read."""
    cluster.read()
    for _ in range(3):
        cluster.engine.work(cluster.now, cluster.new_uuid)
        cluster.extract()


def plan_one_step(cluster):
    cluster.engine.plan(cluster.now, partial(next, iter([True]), False))


def phases(engine, now):
    return [phase for one in engine.preemption.plans.repacking if (phase := one.phase(now)) is not Phase.DONE]


@controllers
@pytest.mark.parametrize("traits", [{"gpu": True}, {"grace": 45}, {"warmup": 20, "min_ready": 90}])
def test_moves_finish_despite_ordinary_claims_and_slow_pods(controller, traits):
    cluster = spread(WEB._replace(controller=controller, **traits))
    cluster.wait(12 * TICK)
    start(cluster, WAITER)
    start(cluster, Ask("rival", (Want("a", 2),)), 2)
    cluster.wait(20 * TICK)
    moves, waiting = outcome(cluster)
    assert (moves, {*waiting}, reopened(cluster)) == (2, {"rival"}, [])


def test_replicas_on_one_node_move_to_one_other_node_also_under_a_new_leader():
    cluster = pair(2, warmup=20)
    cluster.wait(2 * TICK)
    start(cluster, WAITER)
    cluster.wait(TICK)
    cluster.fail_over()
    assert (outcome(cluster), reopened(cluster)) == ((2, []), [])


def test_no_replica_moves_while_another_replica_is_terminating():
    cluster = spread(WEB._replace(grace=300))
    cluster.scale(ask_of(cluster), 5)
    start(cluster, WAITER)
    cluster.wait(20 * TICK)
    assert done(cluster, "move") == []
    assert outcome(cluster) == (1, [])


@pytest.mark.parametrize("mode", ["close", "evict"])
def test_a_move_finishes_although_a_pod_of_higher_priority_wants_its_new_device(mode):
    cluster = pair(mode=mode, controller="StatefulSet", grace=35, wants=(Want("a", 3),))
    start(cluster, WAITER)
    start(cluster, Ask("urgent", (Want("a"),), priority=1000, zone="b"))
    cluster.wait(6 * TICK)
    assert (cluster.nodes_of(ask_of(cluster)), cluster.nodes_of(WAITER)) == ([TARGET], [HOME])
    assert done(cluster, "close")[-1].startswith("urgent")


# A move that fails.


@controllers
@pytest.mark.parametrize("restart", [None, 0, 1, 2, 3, 4])
def test_after_a_failed_move_the_replacement_gets_its_old_device_before_any_pending_pod(controller, restart):
    cluster = pair(controller=controller, grace=35)
    start(cluster, WAITER._replace(priority=100), 2)
    cluster.cordon(TARGET)
    start(cluster, Ask("urgent", (Want("u"),), priority=1000))
    for tick in range(5):
        if tick == restart:
            cluster.fail_over()
        cluster.wait(TICK)
    assert outcome(cluster) == (1, ["urgent", "waiter", "waiter"])
    assert cluster.nodes_of(ask_of(cluster)) == [HOME]
    assert not any(row.closed_for for table in lock_table(cluster.engine.state) for row in table.devices)


def test_a_replacement_that_can_return_to_its_old_device_causes_no_further_eviction():
    cluster = pair(mode="evict", priority=100, grace=35, wants=(Want("a", 3),))
    cluster.add_node("a")
    start(cluster, Ask("batch", (Want("b"),), priority=10))
    start(cluster, WAITER._replace(priority=100, preempts=False))
    cluster.cordon(TARGET)
    assert (outcome(cluster), len(done(cluster, "evict"))) == ((1, ["waiter"]), 1)


def test_the_old_device_stays_reserved_for_the_replacement_if_the_preemptor_is_deleted():
    cluster = pair(controller="StatefulSet", grace=25)
    start(cluster, WAITER)
    start(cluster, Ask("second", (Want("x"),)))
    cluster.retire(WAITER)
    cluster.cordon(TARGET)
    assert outcome(cluster) == (1, ["second"])


@pytest.mark.parametrize(("end", "ticks"), [("retire", 1), ("stall", 10)])
def test_the_old_device_does_not_stay_reserved_for_a_replacement_that_is_never_created(end, ticks):
    cluster = pair(controller="StatefulSet", grace=35)
    start(cluster, WAITER)
    cluster.cordon(TARGET)
    cluster.wait(3 * TICK)
    assert "opened again, first to the replacement of a moved pod" in reopened(cluster)[0]
    getattr(cluster, end)(ask_of(cluster))
    cluster.wait((ticks + 1) * TICK)
    assert cluster.waiting() == []


@pytest.mark.parametrize("restart", [False, True])
@pytest.mark.parametrize("deleted", [False, True])
def test_the_preemptor_waits_while_the_moved_workload_still_has_to_create_its_replacement(restart, deleted):
    cluster = pair(controller="StatefulSet")
    preemptors = start(cluster, WAITER)
    cluster.end_pod("web-0")
    if deleted:
        cluster.retire(ask_of(cluster))
    if restart:
        cluster.fail_over()
    cluster.now += TICK
    cluster.run()
    assert (cluster.waiting(), phases(cluster.engine, cluster.now)) == (
        ([], []) if deleted else (preemptors, [Phase.OWED])
    )


# One predicate, when planning and before each eviction.


def opt_out(cluster, pod):
    cluster.change(("default", pod), "metadata", annotations={"sharingaffinity.dev/do-not-move": "true"})


def prune(cluster, pod):
    cluster.gone("ResourceClaimTemplate", f"{cluster.asks_of[pod].app}-0", "default")


def recreate(cluster, pod):
    cluster.show(*workloads.templates(cluster.asks_of[pod]._replace(wants=(Want("a", 2),))))


def resize(cluster, pod):
    cluster.change(("default", pod), "spec", **o.cpu("100m"))


def fail_probe(cluster, pod):
    cluster.set_ready(pod, False)


def grow(cluster, pod):
    """Scale a workload up, before its controller has created the new pod."""
    cluster.show(workloads.controller(cluster.asks_of[pod], 2))


@pytest.mark.parametrize("moves", [0, 1])
@pytest.mark.parametrize("change", [opt_out, prune, recreate, resize, fail_probe, grow])
def test_a_change_of_the_second_workload_stops_the_moves(change, moves):
    cluster = pair(1, 1)
    cluster.deploy(WAITER)
    if moves:
        cluster.run()
    ask = next(ask for ask in (ask_of(cluster, name) for name in ("web", "www")) if ask not in cluster.moving)
    change(cluster, *cluster.pods_of(ask))
    cluster.hits.append(ask)
    assert outcome(cluster) == (moves, ["waiter"])


@pytest.mark.parametrize("change", [prune, fail_probe, grow])
def test_a_workload_change_between_the_plan_and_its_first_eviction_stops_the_move(change):
    cluster = pair()
    cluster.deploy(WAITER)
    while not cluster.engine.preemption.described():
        cluster.turn()
    change(cluster, *cluster.pods_of(WEB))
    cluster.now += 0.1
    cluster.run()
    assert outcome(cluster) == (0, ["waiter"])


def test_moves_start_only_after_a_terminating_replica_has_ended():
    cluster = spread(web := WEB._replace(grace=55), 7)
    cluster.scale(web, 6)
    start(cluster, WAITER)
    assert (done(cluster, "move"), outcome(cluster)) == ([], (2, []))


@pytest.mark.parametrize(("template", "moves"), [("waiter-0", 0), ("misspelt", 1)])
def test_nothing_moves_while_a_quota_refuses_the_claim_of_another_pod(template, moves):
    cluster = pair()
    cluster.show(o.pod("unclaimed", resourceClaims=[{"name": "nic", "resourceClaimTemplateName": template}]))
    start(cluster, WAITER)
    assert outcome(cluster)[0] == moves


def test_two_repacking_plans_never_move_pods_of_the_same_workload():
    cluster = spread(spread_devices=0, replicas=0)
    cluster.add_node("b")
    start(cluster, WEB, 4)
    cluster.obey = lambda order: None
    cluster.deploy(WAITER._replace(zone="a"))
    start(cluster, Ask("second", (Want("x"),), zone="b"))
    assert len(cluster.engine.preemption.described()) == 1


@pytest.mark.parametrize("replicas", [5, 7])
def test_scaling_a_workload_does_not_stall_its_move(replicas):
    cluster = spread()
    start(cluster, WAITER)
    cluster.scale(WEB, replicas)
    cluster.wait(5 * TICK)
    assert (cluster.waiting(), reopened(cluster)) == ([], [])


def test_moved_replica_runs_again_if_its_stateful_set_grows_before_that_is_read(monkeypatch):
    cluster = pair(controller="StatefulSet", grace=2 * TICK, wants=(Want("a", 3),))
    start(cluster, WAITER)
    assert done(cluster, "move") == ["web-0"]
    monkeypatch.setattr(cluster, "read", list)
    cluster.scale(ask_of(cluster), 2)
    cluster.wait(5 * TICK)
    assert (cluster.node_of("web-0"), cluster.node_of("web-1")) == (HOME, TARGET)


@pytest.mark.parametrize("mode", ["off", "evict"])
@pytest.mark.parametrize(("grace", "moves"), [(45, 0), (float("inf"), 1)])
def test_nothing_moves_while_a_terminating_pod_is_freeing_a_device_unless_it_is_stuck(mode, grace, moves):
    cluster = pair(mode=mode)
    cluster.add_node("a")
    (leaving,) = start(cluster, other := Ask("other", (Want("o"),), grace=45))
    cluster.retire(other)
    cluster.ends_at[leaving] = cluster.now + grace
    start(cluster, WAITER._replace(priority=100))
    assert done(cluster, "evict") == []
    cluster.wait(20 * TICK)
    assert (len(done(cluster, "evict")), cluster.waiting()) == (moves, [])


def test_all_victims_get_a_dry_run_before_the_first_eviction():
    cluster, orders = spread(), []
    obey, cluster.obey = cluster.obey, lambda order: orders.append(order) or obey(order)
    start(cluster, WAITER)
    cluster.come_to_rest()
    first, second = (order for order in orders if isinstance(order, Evict))
    assert ({*first.dry_run}, second.dry_run) == ({*first.victims, *second.victims}, ())


# Reading.


def test_only_the_workloads_that_may_move_are_read_and_only_while_a_pod_waits():
    cluster = pair()
    cluster.add_node("a")
    start(cluster, Ask("other", (Want("o"),)))
    cluster.wait(6 * TICK)
    # A ReplicaSet that no Deployment has named is read once, for its owner.
    assert [ref.name for ref in cluster.reads] == ["web", "other"]
    cluster.reads.clear()
    start(cluster, WAITER._replace(controller="Deployment"))
    assert (outcome(cluster), {ref.name for ref in cluster.reads}) == ((1, []), {"web", "web-0"})
    cluster.reads.clear()
    cluster.wait(6 * TICK)
    assert cluster.reads == []


def test_a_pod_keeps_its_place_in_the_queue_while_workloads_are_read():
    cluster = pair()
    cluster.deploy(WAITER._replace(priority=100))
    cluster.deploy(Ask("second", (Want("x"),)))
    refuse_all(cluster)
    cluster.engine.take_back.spare_time(cluster.now, lambda: True)
    plan_one_step(cluster)
    assert cluster.read()
    cluster.run()
    assert outcome(cluster) == (1, ["second"])


@pytest.mark.parametrize("kind", ["ReplicaSet", "ResourceClaimTemplate"])
def test_without_permission_to_read_workloads_nothing_moves_but_preemption_still_evicts(kind):
    cluster = pair(mode="evict")
    cluster.forbidden = {kind}
    start(cluster, WAITER._replace(priority=100, zone="a"))
    assert (outcome(cluster), len(done(cluster, "evict"))) == ((0, []), 1)


# The phase follows from the objects.


@controllers
@pytest.mark.parametrize("fails", [False, True])
def test_a_restarted_engine_computes_the_same_phase_of_a_move_after_every_event(controller, fails):
    cluster, random, seen = pair(2, controller=controller, grace=35, warmup=10), Random(0), set()
    cluster.wait(TICK)
    observe = cluster.engine.observe

    def compare(event, now):
        changes, fresh = observe(event, now), Engine(cluster.options)
        for raw in random.sample([*cluster.objects.values()], len(cluster.objects)):
            fresh.observe(Applied(raw), now)
        fresh.resume_plans(now)
        assert phases(fresh, now) == phases(cluster.engine, now)
        seen.update(phases(fresh, now))
        return changes

    cluster.engine.observe = compare
    start(cluster, WAITER)
    if fails:
        cluster.cordon(*cluster.nodes_of(ANCHOR))
    assert outcome(cluster) == ((1, ["waiter"]) if fails else (2, []))
    assert seen >= {Phase.DUE, Phase.ENDING, *([Phase.RETURNING] if fails else [Phase.OWED, Phase.STARTING])}


# Errors.


def test_the_search_for_devices_to_empty_can_pause_and_still_finds_the_move(monkeypatch):
    cluster, looked, candidates = pair(), [], LentDevices.can_start_first
    monkeypatch.setattr(take_back, "_SURVEY_STEP", 1)
    monkeypatch.setattr(
        LentDevices, "can_start_first", lambda *given, now: looked.append(1) or candidates(*given, now)
    )
    cluster.deploy(WAITER._replace(priority=100))
    refuse_all(cluster)
    while not looked:
        plan_one_step(cluster)
    assert (len(looked), cluster.engine.state.has_busy_feature()) == (1, True)
    cluster.run()
    assert outcome(cluster) == (1, [])


def broken(*_):
    raise KeyError("a fault of the planner")


def test_an_internal_error_ends_the_repacking_plan_and_the_replica_still_returns(monkeypatch):
    cluster = pair(controller="StatefulSet", grace=25)
    start(cluster, WAITER._replace(controller="Deployment"))
    cluster.cordon(TARGET)
    monkeypatch.setattr(RepackExecution, "simulate_moves", broken)
    cluster.fail_over()
    (error,) = PlanTurns(lambda: 0.0).take(cluster.engine, cluster.now).errors
    assert (type(error), cluster.engine.preemption.described()) == (KeyError, ())
    assert "internal error" in cluster.engine.state.pop_notices()[-1].message
    assert outcome(cluster) == (1, ["waiter"])


def test_an_internal_error_in_the_search_for_devices_to_empty_is_raised_only_once(monkeypatch):
    cluster, turns = pair(), PlanTurns(lambda: 0.0)
    cluster.deploy(WAITER)
    refuse_all(cluster)
    monkeypatch.setattr(take_back, "_SURVEY_STEP", 1)
    monkeypatch.setattr(LentDevices, "can_start_first", broken)
    assert [len(turns.take(cluster.engine, cluster.now + n).errors) for n in range(2)] == [1, 0]


def test_an_internal_error_in_planning_skips_the_pod_until_its_next_attempt(monkeypatch):
    cluster, turns = pair(), PlanTurns(lambda: 0.0)
    cluster.deploy(WAITER)
    refuse_all(cluster)
    with monkeypatch.context() as patch:
        patch.setattr(RoomPlanner, "for_pending", broken)
        assert [len(turns.take(cluster.engine, cluster.now + n).errors) for n in range(2)] == [1, 0]
    assert outcome(cluster) == (1, [])
