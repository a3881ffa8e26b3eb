"""Closing a device: the preemptor gets it after its present pods, and no workload loses a replica."""

import pytest
from harness.builders import objects as o
from harness.engine.preempting import Preempting, budget

JOB = {"restartPolicy": "Never"}
WEB = {"owner": "ReplicaSet/web-1", "labels": {"pod-template-hash": "1"}}


def contended(mode="close", priority=10, **options):
    w = Preempting(mode, **options)
    w.start("holder", "A")
    assert w.start("waiter", "B", priority) == []
    return w


@pytest.mark.parametrize(("mode", "joins"), [("off", True), ("close", False)])
def test_lower_priority_pod_cannot_join_a_device_closed_for_a_preemptor(mode, joins):
    w = contended(mode)
    assert bool(w.start("late", "A")) is joins
    w.end("holder")
    assert bool(w.devices("waiter")) is not joins
    assert (w.closed(), w.evicted) == ({} if joins else {"eth1": "late"}, [])


def test_messages_explain_the_closed_device_without_naming_the_preemptor_to_others():
    w = contended()
    w.start("late", "A")
    assert "closed device node-a/eth1 for this pod, and 1 holder(s) remain" in w.answers["waiter"].message
    assert "closed for a pod that has a higher priority" in w.answers["late"].message
    assert "waiter" not in w.answers["late"].message


def test_younger_pods_of_equal_priority_join_a_closed_device_only_in_the_first_minute():
    w = contended(priority=0)
    assert w.start("early", "A")
    w.wait(60)
    assert w.start("late", "A") == []


def test_emptied_device_goes_to_the_preemptor_despite_its_back_off():
    w = contended(priority=0)
    w.release("holder")
    assert w.start("newcomer", "C") == []
    assert w.devices("waiter") == ["eth1"]


def test_preemptor_closes_another_device_when_a_higher_priority_pod_joins_the_first():
    w = Preempting("close", *o.equipped("node-a"))
    w.start("a", "A", **JOB)
    w.start("c1", "C", **JOB)
    w.start("c2", "C", **JOB)
    w.start("waiter", "B", 10)
    assert w.closed() == {"eth1": "waiter"}
    assert w.start("server", "A", 20) == ["eth1"]
    assert w.closed() == {"eth2": "waiter"}


def test_device_with_three_jobs_is_closed_rather_than_one_with_a_long_running_pod():
    w = Preempting("close", *o.equipped("node-a"))
    w.start("server", "A")
    for name in ("job-1", "job-2", "job-3"):
        w.start(name, "C", **JOB)
    w.start("waiter", "B", 10)
    assert w.closed() == {"eth2": "waiter"}


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (WEB, WEB),
        (WEB, {"owner": "ReplicaSet/web-2", "labels": {"pod-template-hash": "2"}}),
        ({"owner": "StatefulSet/db"},) * 2,
        ({"owner": "DaemonSet/agent"},) * 2,
    ],
)
@pytest.mark.parametrize("restart", [False, True])
def test_replacement_of_a_running_replica_may_join_a_closed_device(old, new, restart):
    w = contended()
    w.start("old", "A", 20, **old)
    w.wait(2)
    w.end("old")
    if restart:
        w.fail_over()
    assert w.start("new", "A", age=2.0, **new) == ["eth1"]
    assert w.start("other", "A", owner="ReplicaSet/other") == []
    assert w.start("job", "A", owner="Job/batch") == []


def test_closed_device_reopens_if_its_pods_stay_and_its_back_off_doubles():
    w = contended()
    w.start("late", "A")
    seen = []
    for _ in range(7):
        w.wait(150)
        seen.append(bool(w.closed()))
        w.wait(152)
    assert seen == [True, False, True, False, False, True, False]
    assert w.devices("late") == ["eth1"]
    assert w.events[0][:2] == ("DeviceReopened", "waiter")


def test_device_stays_closed_longer_when_a_pod_leaves_but_not_when_one_is_replaced():
    w = Preempting("close")
    for name, spec in (("job", JOB), ("web-1", WEB)):
        w.start(name, "A", **spec)
    w.start("waiter", "B", 10)
    w.wait(200)
    w.end("job")
    w.wait(200)
    w.start("web-2", "A", **WEB)
    w.end("web-1")
    assert w.closed()
    w.wait(110)
    assert not w.closed()


@pytest.mark.parametrize(
    "spec",
    [
        {"nodeSelector": {"no": "node"}},
        o.cpu("99"),
        {"slots": "17"},
        {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "missing"}}]},
        {"claim": {"requests": [o.request(count=2)]}},
        {"claim": {"labels": {"sharingaffinity.dev/strategy": "NeverSetLock"}}},
    ],
)
@pytest.mark.parametrize("mode", ["close", "evict"])
def test_pod_that_could_not_run_on_the_node_closes_no_device(mode, spec):
    w = Preempting(mode)
    w.start("holder", "A")
    w.start("waiter", "B", 10, **spec)
    assert (w.closed(), w.evicted) == ({}, [])


def test_pod_that_lacks_only_cpu_closes_no_device():
    w = Preempting("close")
    w.start("holder", "A", **o.cpu("8"))
    assert w.start("waiter", "A", **o.cpu("1")) == []
    assert w.closed() == {}


def test_closed_device_reopens_when_the_preemptor_is_deleted_or_no_longer_fits():
    w = contended()
    w.show(o.node(unschedulable=True))
    w.wait(12)
    assert w.closed() == {}
    w.show(o.node())
    w.wait(12)
    w.start("late", "A")
    w.end("waiter")
    w.wait(2)
    assert (w.closed(), w.devices("late")) == ({}, ["eth1"])


def eight_locked_devices(mode="close", **options):
    names = [f"eth{i}" for i in range(8)]
    w = Preempting(mode, *o.equipped("node-a", *names), **options)
    for name in names:
        w.start(name, name)
    return w


def test_namespace_closes_only_its_share_of_devices_for_its_highest_priority_pods():
    w = eight_locked_devices()
    for number in range(4):
        w.start(f"low-{number}", f"S{number}", 1)
    assert set(w.closed().values()) == {"low-0", "low-1"}
    assert "has reached --closed-share" in str(w.engine.explain(("default", "low-3"), w.now).advice)
    w.start("neighbour", "N", 1, namespace="other")
    w.start("high", "H", 5)
    assert set(w.closed().values()) == {"low-0", "high", "neighbour"}


@pytest.mark.parametrize("mode", ["close", "evict"])
def test_pending_pods_that_can_share_a_device_close_only_one(mode):
    w = eight_locked_devices(mode, closed_share=1.0)
    w.show(budget("all", 0, selector={}))
    for name, spec in (("first", {}), ("equal", {}), ("larger", {"slots": "2"})):
        w.start(name, "B", 1, **spec)
    ((device, waiter),) = w.closed().items()
    w.end(device)
    w.wait(2)
    assert (waiter, w.closed()) == ("first", {})
    assert w.devices("first") == w.devices("equal") == w.devices("larger") == [device]


def test_new_leader_keeps_the_device_closed_and_removes_the_condition_after_the_bind():
    w = contended()
    w.wait(2)
    w.fail_over()
    w.add("late", "A")
    assert "closed for a pod" in w.decide("late").message
    w.end("holder")
    w.wait(2)
    assert w.objects["Pod", "default", "waiter"]["status"]["conditions"] == []


def test_explain_names_the_preemption_mode_that_would_help_a_pending_pod():
    def advice(mode, priority):
        w = contended(mode, priority)
        found = w.engine.explain(("default", "waiter"), w.now).advice
        return found and found.sentence

    assert "--lock-preemption=evict" in advice("off", 10)
    assert "--lock-preemption=close" in advice("off", 0)
    assert "--lock-preemption=evict" in advice("close", 10)
    assert advice("close", 0) is advice("evict", 10) is None


def test_replica_refused_by_a_closed_device_stays_pending_after_a_failover():
    w = contended()
    w.start("web", "A", **WEB)
    told = {"type": "sharingaffinity.dev/ClaimsAllocated", "status": "False"}
    w.change(("default", "web"), "status", conditions=[told])
    w.wait(2)
    w.fail_over()
    w.wait(2)
    assert (w.closed(), w.devices("web")) == ({"eth1": "waiter"}, [])


def test_pod_does_not_close_a_device_that_its_own_claim_holds():
    w = Preempting("close")
    w.place("shared", "A")
    w.show(o.claim("second", "B"), o.pod("waiter", ["shared", "second"], priority=10))
    w.wait(2)
    assert w.closed() == {}


def test_deleting_the_preemptor_requeues_only_matching_pods_and_the_next_pod_closes_the_device():
    w = contended()
    w.start("same", "A")
    w.start("other", "C", 5)
    w.release("waiter")
    w.now += 10.0
    assert [one.pod[1] for one in w.engine.work(w.now, w.new_uuid)] == ["same"]
    w.run()
    assert w.closed() == {"eth1": "other"}


def test_replica_joins_a_closed_device_while_the_previous_replica_is_still_unbound():
    w = Preempting("close", *o.equipped("node-a", "eth1"), *o.equipped("node-b", "eth2"))
    w.start("holder", "A")
    w.start("waiter", "B", 10, nodeSelector={"kubernetes.io/hostname": "node-a"})
    w.bind = lambda placed: None
    assert [w.start(name, "A", slots="9", owner="ReplicaSet/web") for name in ("first", "second")] == [
        ["eth2"],
        ["eth1"],
    ]


def test_device_is_closed_for_an_equal_pod_when_the_preemptor_is_deleted():
    w = Preempting("close")
    for name, subnet in (("holder", "A"), ("waiter", "B"), ("twin", "B")):
        w.start(name, subnet)
    assert ["has closed" in w.answers[name].message for name in ("waiter", "twin")] == [True, False]
    w.end("waiter")
    w.wait(2)
    assert w.closed() == {"eth1": "twin"}


def test_replacement_of_a_victim_closes_the_best_device_only_after_the_preemptor_is_bound(monkeypatch):
    w, unbound = Preempting("evict", *o.equipped("node-a", "eth1", "eth2")), []
    for name in ("web-1", "web-2", "web-3", "db-1", "db-2"):
        w.start(name, name[0])
    w.start("alarm", "C", 1000)
    w.start("db-3", "d")
    with monkeypatch.context() as patch:
        patch.setattr(w, "bind", unbound.append)
        for name in w.evicted:
            w.end(name)
        w.wait(2)
        assert (w.devices("alarm"), w.closed()) == (["eth2"], {"eth2": "alarm"})
    w.bind(*unbound)
    w.wait(2)
    assert w.closed() == {"eth2": "db-3"}
