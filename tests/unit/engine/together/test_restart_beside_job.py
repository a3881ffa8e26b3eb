"""A workload that changes its setting gets its device back when a Job with the old setting has ended."""

import pytest
from harness.engine.rollouts import Rolling

from sharing_affinity.engine import durations

NEW = ["web-new0", "web-new1", "web-new2"]


def recreated(neighbour="Job/migrate", new=NEW, **options):
    """Three replicas are replaced. A pod of ``neighbour`` keeps the old subnet, and an older pod waits."""
    w = Rolling(**options)
    w.declare("Deployment", replicas=3, strategy={"type": "Recreate"})
    w.fill("a", n1=3)
    assert w.start("neighbour", "a", owner=neighbour)
    assert not w.start("rival", "w")
    for step in (w.terminate, w.end):
        for number in range(3):
            step(f"web-{number}")
    assert not any(w.replica(name, "b") for name in new)
    return w


def running(w):
    w.wait(12)
    return [name for name in (*NEW, "rival") if w.devices(name)]


@pytest.mark.parametrize("options", [{}, {"mode": "evict", "repack": True}], ids=["default", "all flags"])
@pytest.mark.parametrize("order", [("Pod", "ResourceClaim"), ("ResourceClaim", "Pod")], ids="-".join)
@pytest.mark.parametrize("seconds", [45, 800])
def test_the_replicas_follow_the_job(seconds, order, options):
    w = recreated(**options)
    w.now += seconds
    for kind in order:
        w.wait(2)
        w.gone(kind, "neighbour", "default")
    assert running(w) == NEW


def test_a_standby_that_has_seen_the_old_pods_keeps_the_device():
    w = recreated(mode="close")
    w.wait(70)
    w.engine.renew()
    w.engine.resume_plans(w.now)
    w.end("neighbour")
    assert running(w) == NEW


def test_a_job_that_outlasts_the_longest_reservation_leaves_the_device_to_the_queue():
    w = recreated()
    w.now += durations.MAX_RESTART_RESERVATION
    w.end("neighbour")
    assert running(w) == ["rival"]


@pytest.mark.parametrize(
    "case", [{"neighbour": "ReplicaSet/db"}, {"new": []}], ids=["beside a server", "no replica waits"]
)
def test_shares_are_not_kept_in_vain(case):
    w = recreated(**case)
    assert not w.start("joiner", "a")
    w.wait(45)
    assert w.devices("joiner")
