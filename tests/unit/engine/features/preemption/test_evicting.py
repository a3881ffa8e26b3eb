"""Evicting: who is evicted, who never is, and what happens if it fails or the leader changes."""

import pytest
from harness.builders import objects as o
from harness.engine.preempting import Preempting, budget

from sharing_affinity.api.findings import Cause
from sharing_affinity.api.parsing.unseen import marker
from sharing_affinity.api.stored.plans import StoredPlan, storing
from sharing_affinity.engine.types import Evict, StorePlan

GUARDED = {"labels": {"guard": "pdb"}}
WAITER = ("default", "waiter")


def held(*priorities, objects=(), **spec):
    w = Preempting("evict")
    w.show(*objects)
    for number, priority in enumerate(priorities):
        w.start(f"pod-{number}", "A", priority, **spec)
    return w


def test_preemptor_evicts_all_holders_and_gets_the_device_before_their_replacements():
    w = held(1, 2, owner="ReplicaSet/web")
    w.start("waiter", "B", 10, namespace="other")
    assert sorted(w.evicted) == ["pod-0", "pod-1"]
    assert w.start("replacement", "A", 1, owner="ReplicaSet/web") == []
    assert w.start("equal", "A", 10) == []
    w.end("pod-0")
    assert w.devices("waiter", "other") == [], "a pod that ends may still use the device"
    w.end("pod-1")
    assert w.locks() == {"eth1": "subnet=B"}
    message = "evicted to free device node-a/eth1 for a pod of another namespace, which has a higher priority"
    assert w.events == [("EvictedFromDevice", name, message) for name in ("pod-0", "pod-1")]


def test_victims_are_chosen_by_lowest_priority_and_then_by_fewest_pods():
    w = Preempting("evict", *o.equipped("node-a", "eth1", "eth2", "eth3"))
    for name, priority in (("a", 5), ("b1", 1), ("b2", 1), ("b3", 1), ("c1", 1), ("c2", 1)):
        w.start(name, name[0], priority)
    w.start("waiter", "W", 10)
    assert sorted(w.evicted) == ["c1", "c2"]


def test_preemptor_that_lacks_only_capacity_evicts_as_few_pods_as_needed():
    w = held(20)
    for name, slots in (("large", "4"), *((f"small-{n}", "1") for n in range(11))):
        w.start(name, "A", slots=slots)
    w.start("waiter", "A", 10, slots="4")
    assert w.evicted == ["large"]


def test_preemptor_that_needs_two_devices_also_reserves_the_free_one():
    w = Preempting("evict", *o.equipped("node-a"))
    w.start("holder", "A")
    w.start("waiter", "B", 10, claim={"requests": [o.request(count=2)]})
    assert w.start("thief", "C") == []
    w.end("holder")
    assert (w.evicted, w.devices("waiter")) == (["holder"], ["eth1", "eth2"])


def test_no_pod_is_evicted_when_a_terminating_pod_will_free_a_device():
    w = Preempting("evict", *o.equipped("node-a"))
    w.start("low", "A")
    w.start("ending", "C", 20)
    w.change(("default", "ending"), "metadata", deletionTimestamp=o.EPOCH)
    w.start("waiter", "B", 10)
    assert (w.evicted, w.closed()) == ([], {"eth2": "waiter"})


@pytest.mark.parametrize(
    ("world", "waiter"),
    [
        (lambda: held(1, 10), {}),
        (lambda: held(1), {"preemptionPolicy": "Never"}),
        (lambda: held(1, 1, objects=[budget("pdb", 1)], **GUARDED), {}),
        (lambda: held(1, objects=[budget("all", 0, selector={})]), {}),
        (lambda: held(1, objects=[budget("pdb", 9), budget("all", 9, selector={})], **GUARDED), {}),
        (lambda: held(1, objects=[marker("PodDisruptionBudget")]), {}),
        (lambda: held(1, objects=[marker("PodGroup")], schedulingGroup={"podGroupName": "g"}), {}),
    ],
    ids=[
        "equal priority",
        "Never",
        "short budget",
        "empty selector",
        "two budgets",
        "unseen budgets",
        "group",
    ],
)
def test_device_is_only_closed_when_its_pods_may_not_be_evicted(world, waiter):
    w = world()
    w.start("waiter", "B", 10, **waiter)
    w.wait(30)
    assert (w.evicted, w.closed()) == ([], {"eth1": "waiter"})


def test_replica_is_not_evicted_if_its_replacement_would_reuse_the_named_claim():
    w = Preempting("evict")
    pod = o.pod("web")
    pod["metadata"]["ownerReferences"] = [{"kind": "ReplicaSet", "name": "web", "controller": True}]
    w.show(o.claim("web", "A"), pod)
    w.run()
    w.start("waiter", "B", 10)
    assert (w.devices("web"), w.evicted) == (["eth1"], [])


def test_pods_on_a_closed_device_are_evicted_once_their_budget_allows_it():
    w = held(1, 1, objects=[budget("pdb", 1)], **GUARDED)
    w.start("waiter", "B", 10)
    w.show(budget("pdb", 2))
    w.wait(14)
    assert sorted(w.evicted) == ["pod-0", "pod-1"]


def test_only_one_of_two_preemptors_evicts_when_the_budget_allows_one_eviction():
    w = Preempting("evict", *o.equipped("node-a"), budget("pdb", 1), closed_share=1.0)
    w.start("a", "A", **GUARDED)
    w.start("b", "B", **GUARDED)
    w.refusing = {"a", "b"}
    w.start("first", "C", 10)
    w.start("second", "D", 10)
    assert sorted(plan.evicts for plan in w.engine.preemption.described()) == [False, True]


def test_nothing_is_evicted_before_the_plan_is_stored():
    w = held(1)
    w.show(o.claim("waiter", "B"), o.pod("waiter", priority=10))
    orders = []
    for _ in range(10):
        w.now += 1.0
        orders += found if isinstance(found := w.turn(obey=False), tuple) else ()
    assert {type(order) for order in orders if isinstance(order, StorePlan | Evict)} == {StorePlan}


def test_refused_eviction_is_retried_until_the_deadline_and_then_reported():
    w = held(1, 1, objects=[budget("pdb", 2)], **GUARDED)
    w.refusing = {"pod-0"}
    w.start("waiter", "B", 10)
    w.start("late", "A")
    w.wait(110)
    assert (w.evicted, w.devices("late")) == ([], [])
    w.wait(20)
    assert (w.closed(), w.devices("late")) == ({}, ["eth1"])
    assert [event[:2] for event in w.events] == [("EvictionRefused", "waiter")]
    w.refusing = set()
    w.wait(310)
    assert sorted(w.evicted) == ["late", "pod-0", "pod-1"], "the first plan had evicted nobody"


def test_refused_eviction_succeeds_when_it_is_allowed_before_the_deadline():
    w = held(1, 1)
    w.refusing = {"pod-1"}
    w.start("waiter", "B", 10)
    w.wait(60)
    w.refusing = set()
    w.wait(2)
    assert w.evicted == ["pod-0", "pod-1"]


@pytest.mark.parametrize("turns", range(8))
def test_new_leader_finishes_the_evictions_and_picks_no_further_victims(turns):
    w = Preempting("evict", *o.equipped("node-a"))
    for name in ("a1", "a2", "b1", "b2", "b3"):
        w.start(name, name[0])
    w.show(o.claim("waiter", "W"), o.pod("waiter", priority=10))
    w.refusing = {"a2"}
    for _ in range(turns):
        w.turn()
    w.refusing = set()
    w.fail_over()
    w.wait(4)
    assert w.evicted == ["a1", "a2"]
    w.end("a1")
    w.fail_over()
    w.end("a2")
    assert w.devices("waiter") == ["eth1"]


@pytest.mark.parametrize("restart", [False, True])
def test_preemptor_displaced_by_a_higher_priority_gets_an_event_and_evicts_after_a_back_off(restart):
    w = Preempting("evict", *o.equipped("node-a"))
    for name in ("a", "b1", "b2"):
        w.start(name, name[0])
    w.start("waiter", "W", 10)
    assert w.start("vip", "a", 20) == ["eth1"]
    why = "a pod of higher priority has taken the place; the pod may evict again in 60 s"
    assert w.events[-1] == ("DeviceReopened", "waiter", f"device node-a/eth1 opened again: {why}")
    w.wait(2)
    if restart:
        w.fail_over()
    w.wait(56)
    assert w.evicted == ["a"]
    assert w.engine.explain(WAITER, w.now).advice.cause is Cause.EVICTED_IN_VAIN
    w.wait(16)
    assert w.evicted == ["a", "b1", "b2"]


def test_eviction_back_off_doubles_each_time_the_preemptor_loses_its_device():
    w = Preempting("evict", *o.equipped("node-a", "eth1", "eth2", "eth3"))
    for priority, name in enumerate("abc"):
        w.start(name, name, priority)
    w.start("waiter", "W", 10)
    for name, rest in (("a", 60), ("b", 120)):
        w.start(f"vip-{name}", name, 20)
        w.wait(rest - 2)
        assert w.evicted[-1] == name
        w.wait(14)
    assert w.evicted == ["a", "b", "c"]


def test_plan_stored_by_the_previous_leader_replaces_the_new_leaders_plan_when_seen_late():
    w = Preempting("evict", *o.equipped("node-a"))
    for name in ("a", "b1", "b2"):
        w.start(name, name[0])
    w.show(o.claim("waiter", "W"), o.pod("waiter", priority=10))
    while not w.engine.preemption.described():
        w.turn(obey=False)
    victims = ("uid-default-b1", "uid-default-b2")
    earlier = StoredPlan(w.now - 20, "node-a", ((o.DRIVER, "node-a", "eth2"),), victims)
    w.change(WAITER, "status", **storing(earlier, "")["status"])
    w.wait(4)
    assert w.evicted == ["b1", "b2"]


@pytest.mark.parametrize(
    ("priority", "spec", "devices", "needed"),
    [
        (0, {}, ["eth1"], []),
        (10, {"nodeSelector": {"no": "node"}}, ["eth1"], []),
        (10, {}, ["eth1", "eth2"], ["eth2"]),
    ],
    ids=["equal priority", "no node", "more than it needs"],
)
def test_forged_plan_evicts_only_pods_that_a_real_plan_would_evict(priority, spec, devices, needed):
    w = Preempting("evict", *o.equipped("node-a"))
    w.start("eth1", "A")
    w.start("eth2", "B")
    named = tuple((o.DRIVER, "node-a", name) for name in devices)
    forged = StoredPlan(w.now, "node-a", named, tuple(f"uid-default-{name}" for name in devices))
    status = storing(forged, "")["status"]
    w.show(o.claim("waiter", "W"), o.pod("waiter", priority=priority, status=status, **spec))
    w.wait(30)
    assert w.evicted == needed


@pytest.mark.parametrize("message", ["", "[]", "{", '{"version":2}', '{"version":1,"devices":[1]}'])
def test_pod_with_an_unreadable_preemption_condition_closes_a_device_but_does_not_evict(message):
    w = held(1)
    condition = {"type": "sharingaffinity.dev/Preemption", "status": "True", "message": message}
    w.show(o.claim("waiter", "B"), o.pod("waiter", priority=10, status={"conditions": [condition]}))
    w.wait(30)
    assert (w.evicted, w.closed()) == ([], {"eth1": "waiter"})
