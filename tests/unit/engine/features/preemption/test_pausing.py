"""A plan waits for things that are away for a while, but not for ever."""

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
def test_a_plan_outlasts_its_node(mode):
    w = planned(mode)
    (plan,) = w.engine.plans()
    without_the_node(w, 100)
    assert w.start("late", "A") == []
    w.wait(30)
    assert w.engine.plans() == (plan,)


def test_after_the_deadline_the_waiter_is_told_why():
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


def test_a_paused_plan_evicts_nobody_and_its_deadline_stands_still():
    w = planned(refusing="b")
    w.wait(60)
    w.show(o.node(taints=[{"key": "not-ready", "effect": "NoSchedule"}]))
    w.refusing = set()
    w.wait(100)
    assert w.evicted == ["a"]
    w.show(o.node())
    w.wait(4)
    assert (w.evicted, w.closed()) == (["a", "b"], {"eth1": "waiter"})


def test_a_plan_that_has_cost_nothing_ends_at_once_and_without_a_rest():
    w = planned(refusing="ab")
    w.show(*o.equipped("node-b", "eth2"), o.allocated(o.claim("c", "C"), "eth2", pool="node-b"))
    w.show(o.pod("c", nodeName="node-b", priority=5))
    w.gone("Node", "node-a")
    w.wait(4)
    assert (w.evicted, [event[0] for event in w.events]) == (["c"], ["EvictedFromDevice"])


def test_a_victim_that_its_owner_deletes_is_not_told_that_it_was_evicted():
    w = planned(refusing="ab")
    w.change(("default", "a"), "metadata", deletionTimestamp=o.EPOCH)
    w.end("b")
    assert w.events == []


def test_a_waiter_gets_its_settled_device_although_an_older_equal_pod_is_tried_for_both():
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
