"""A preemption plan pauses while its node or pool is missing, but only until a deadline."""

import pytest
from harness.builders import objects as o
from harness.engine.preempting import Preempting

NODE = ("Node", "", "node-a")


def planned(mode="evict", refusing=()):
    w = Preempting(mode)
    w.refusing = set(refusing)
    for name in "ab":
        w.start(name, "A")
    w.start("waiter", "B", 10)
    w.wait(2)
    return w


def without_the_node(w, seconds):
    node = w.objects[NODE]
    w.gone("Node", "node-a")
    w.wait(seconds)
    w.show({**node, "metadata": {**node["metadata"], "uid": "again"}})
    w.run()


@pytest.mark.parametrize("mode", ["close", "evict"])
def test_preemption_plan_survives_a_short_absence_of_its_node(mode):
    w = planned(mode)
    (plan,) = w.engine.preemption.described()
    without_the_node(w, 100)
    assert w.start("late", "A") == []
    w.wait(30)
    assert w.engine.preemption.described() == (plan,)


def test_preemptor_gets_an_event_when_its_node_is_still_missing_at_the_deadline():
    w = planned()
    w.gone("Node", "node-a")
    w.wait(20)
    assert (
        "keeps device node-a/eth1 for this pod, although node node-a is missing"
        in w.answers["waiter"].message
    )
    w.wait(120)
    why = "node node-a is missing; the pod may evict again in 60 s"
    assert w.events[-1] == ("DeviceReopened", "waiter", f"device node-a/eth1 opened again: {why}")


def test_paused_plan_evicts_no_pod_and_its_deadline_does_not_advance():
    w = planned(refusing="b")
    w.wait(60)
    w.show(o.node(taints=[{"key": "not-ready", "effect": "NoSchedule"}]))
    w.refusing = set()
    w.wait(100)
    assert w.evicted == ["a"]
    w.show(o.node())
    w.wait(4)
    assert (w.evicted, w.closed()) == (["a", "b"], {"eth1": "waiter"})


def test_preemptor_replans_without_back_off_if_its_node_goes_before_any_eviction():
    w = planned(refusing="ab")
    w.show(*o.equipped("node-b", "eth2"), o.allocated(o.claim("c", "C"), "eth2", pool="node-b"))
    w.show(o.pod("c", nodeName="node-b", priority=5))
    w.gone("Node", "node-a")
    w.wait(4)
    assert (w.evicted, [event[0] for event in w.events]) == (["c"], ["EvictedFromDevice"])


def test_victim_deleted_by_its_owner_gets_no_eviction_event():
    w = planned(refusing="ab")
    w.change(("default", "a"), "metadata", deletionTimestamp=o.EPOCH)
    w.end("b")
    assert w.events == []


def test_preemptor_and_an_older_equal_pod_both_get_the_device_after_its_fence_settles():
    w = Preempting("evict", fence_settle=10.0)
    w.wait(12)
    w.start("holder", "A")
    w.start("waiter", "B", 10)
    w.start("older", "B", 10, age=60.0)
    (key,) = (key for key in w.objects if key[0] == "ResourceSlice")
    devices = w.objects[key]
    w.gone("ResourceSlice", key[2])
    w.end("holder")
    w.show({**devices, "metadata": {**devices["metadata"], "uid": "again"}})
    w.wait(2)
    assert w.devices("waiter") == []
    w.wait(20)
    assert (w.devices("waiter"), w.devices("older")) == (["eth1"], ["eth1"])
