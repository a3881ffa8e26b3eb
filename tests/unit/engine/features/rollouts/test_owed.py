"""Which verdicts on rollouts are computed even without spare time, and that none is computed twice."""

from itertools import chain, repeat
from math import inf

import pytest
from harness.builders.rollout_dumps import rolling
from harness.engine.rollouts import Rolling, full, nodes, remedies, unjudged

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine.features.rollouts import stalls
from sharing_affinity.engine.features.rollouts.remedies import Remedies
from sharing_affinity.engine.features.rollouts.verdict import Verdict


def without_spare_time(world, seconds):
    """Run the engine for some seconds, with decisions and only the urgent (owed) judgements of rollouts."""
    for _ in range(2 * seconds):
        world.now += 0.5
        if world.engine.rollouts.stalls.owed_at() <= world.now:
            world.engine.rollouts.stalls.review(world.now, lambda: True, only_owed=True)
        for one in world.engine.work(world.now, world.new_uuid):
            world.answers |= dict.fromkeys((key[1] for key in one.pods), one.decision)


def beside_a_job():
    """Return a cluster in which a rollout has long waited for the pod of a Job to free a device."""
    world = Rolling(*nodes("n1", "n2"))
    world.declare("Deployment", replicas=3, strategy=rolling(1, 0))
    world.fill("a", n1=3)
    assert world.start("job", "j", owner="Job/job")
    assert not world.replica("web-new", "b")
    world.wait(24)
    assert world.answers["web-new"].stall is None
    assert world.engine.rollouts.stalls.owed_at() == inf
    return world


@pytest.mark.parametrize("steps", [1, 1000], ids=["side by side", "one after the other"])
def test_remedies_are_searched_once_for_each_rollout_that_shares_a_device(monkeypatch, steps):
    names, searches, find = ["web", "api", "db"], [], Remedies.find
    world = unjudged(monkeypatch, names)
    monkeypatch.setattr(Remedies, "find", lambda self: searches.append(self) or find(self))
    for _ in range(200):
        world.now += 0.05
        world.engine.plan(world.now, chain([True] * steps, repeat(False)).__next__)
        world.engine.work(world.now, world.new_uuid)
    assert len(searches) == len(names)
    world.engine.state.pending.renew()
    assert remedies(world, "db-new")[0] == "add 1 clean device(s)"


def test_first_verdict_on_a_rollout_is_computed_without_spare_time_but_its_refresh_is_not(monkeypatch):
    world = full(each=3)
    without_spare_time(world, 3)
    assert world.answers["web-new"].stall.cause is Cause.STALLED
    assert world.engine.rollouts.stalls.owed_at() == inf
    monkeypatch.delattr(Verdict, "find")
    world.engine.rollouts.stalls.review(world.now + 100, lambda: True, only_owed=True)


def test_rollout_verdict_is_updated_without_spare_time_after_an_old_pod_is_gone():
    world = full(each=3)
    assert remedies(world)
    world.declare("Deployment", replicas=2, strategy=rolling(1, 0))
    world.release("web-0")
    without_spare_time(world, 5)
    assert "set maxUnavailable to 2 " in world.answers["web-new"].message


def test_remedies_are_updated_without_spare_time_when_another_workload_becomes_pending(monkeypatch):
    world = full(each=3)
    assert remedies(world)[0] == "add 1 clean device(s)"
    monkeypatch.setattr(world.engine, "plan", lambda _: None)
    assert not world.replica("db-0", "c")
    without_spare_time(world, 5)
    assert "add 2 clean device(s)" in world.answers["web-new"].message
    assert world.engine.rollouts.stalls.owed_at() == inf


@pytest.mark.parametrize("end", ["deleted", "succeeded"])
def test_stall_is_reported_without_spare_time_when_the_awaited_job_ends_but_frees_no_device(end):
    world = beside_a_job()
    assert world.start("stays", "j")
    if end == "deleted":
        world.release("job")
    else:
        world.change(("default", "job"), "status", phase="Succeeded")
    without_spare_time(world, 7)
    assert world.answers["web-new"].stall.cause is Cause.STALLED


def test_rollout_verdicts_are_postponed_while_many_pods_are_in_the_queue(monkeypatch):
    world = unjudged(monkeypatch, ["web", "api", "db"])
    monkeypatch.setattr(stalls, "CROWD", 2)
    assert world.engine.rollouts.stalls.owed_at() <= world.now
    world.engine.state.pending.renew()
    assert world.engine.rollouts.stalls.owed_at() == inf
    world.engine.work(world.now, world.new_uuid)
    assert world.engine.rollouts.stalls.owed_at() <= world.now


def test_remedies_are_updated_without_spare_time_when_another_rollouts_reservation_expires():
    world = Rolling(*nodes("n1", "n2", slots="3"))
    for name, node, replicas in (("web", "n1", 3), ("api", "n2", 1), ("db", "n2", 2)):
        world.declare("Deployment", name, replicas=replicas, strategy=rolling(1, 0))
        assert all(world.replica(f"{name}-{number}", "a", node=node) for number in range(replicas))
    world.end("db-0")
    world.end("db-1")
    assert not any(world.replica(f"{name}-new", name) for name in ("api", "web", "db"))
    assert remedies(world)[0] == "add 3 clean device(s)"
    for _ in range(32):
        world.engine.plan(world.now, lambda: False)
        without_spare_time(world, 1)
    assert world.answers["web-new"].stall.advice.startswith("add 2 clean device(s)")
