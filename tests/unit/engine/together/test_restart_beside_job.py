"""A workload that changes its setting gets its device back when a Job with the old setting has ended."""

import pytest
from harness.engine.rollouts import Rolling

from sharing_affinity.engine import durations
from sharing_affinity.engine.reports.reservations import reserved_devices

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
def test_replicas_with_a_new_setting_get_their_device_back_when_the_job_on_it_ends(seconds, order, options):
    w = recreated(**options)
    w.now += seconds
    for kind in order:
        w.wait(2)
        w.gone(kind, "neighbour", "default")
    assert running(w) == NEW


def test_standby_that_saw_the_old_pods_keeps_the_device_reserved_for_their_replacements():
    w = recreated(mode="close")
    w.wait(70)
    w.engine.state.pending.renew()
    w.engine.resume_plans(w.now)
    w.end("neighbour")
    assert running(w) == NEW


def test_lost_replicas_still_go_first_if_a_job_outlasts_the_restart_reservation():
    w = recreated()
    assert reserved_devices(w.engine.state, w.now)
    w.now += durations.MAX_RESTART_RESERVATION
    assert not reserved_devices(w.engine.state, w.now)
    w.end("neighbour")
    assert running(w) == NEW


@pytest.mark.parametrize(
    "case", [{"neighbour": "ReplicaSet/db"}, {"new": []}], ids=["beside a server", "no replica waits"]
)
def test_restart_reservation_ends_if_no_replica_is_pending_or_a_long_running_pod_keeps_the_lock(case):
    w = recreated(**case)
    assert not w.start("joiner", "a")
    w.wait(45)
    assert w.devices("joiner")
