"""The node on which kube-scheduler has to preempt."""

import pytest
from harness.builders import objects as o
from harness.engine.placements import HOST, ZONE, Zones, requires_pod, spreads

from sharing_affinity.engine import Unplaced

URGENT = {"priority": 100, **o.cpu("8")}


def budget(app, allowed, **status):
    return {
        "kind": "PodDisruptionBudget",
        "metadata": o.meta(app, "default"),
        "spec": {"selector": {"matchLabels": {"app": app}}},
        "status": {"disruptionsAllowed": allowed, **status},
    }


def full(*priorities):
    """A node for each list of priorities. The pods of a node have its name as their app."""
    w = Zones(len(priorities))
    for node, here in zip(w.names, priorities, strict=True):
        for priority in here:
            w.pod(node, nodeName=node, priority=priority, **o.cpu("2"))
    return w


@pytest.mark.parametrize(("worse", "better"), [([5], [4, 4]), ([5, 2], [5, 1]), ([5, -9], [5])])
def test_preemption_picks_the_node_with_the_lowest_priority_victims(worse, better):
    assert full(worse, better).ask("web", **URGENT).node == "n001"


def test_preemption_picks_the_node_whose_victim_started_last():
    w = Zones(3)
    for node, day in zip(w.names, "132", strict=True):
        w.pod("old", nodeName=node, status={"startTime": f"2026-01-0{day}T00:00:00Z"}, **o.cpu("1"))
    assert w.ask("web", **URGENT).node == "n001"


@pytest.mark.parametrize(
    ("protection", "node"),
    [
        (budget("n000", 1), "n001"),
        (budget("n000", 2), "n000"),
        (budget("n000", 1, disruptedPods={"n000-0": o.EPOCH}), "n000"),
    ],
)
def test_preemption_avoids_violating_a_disruption_budget_before_comparing_priorities(protection, node):
    w = full([1, 1], [9])
    w.show(protection)
    assert w.ask("web", **URGENT).node == node


def test_preemption_searches_beyond_100_nodes_to_avoid_violating_a_disruption_budget():
    w = Zones(120)
    for node in w.names:
        w.pod("batch" if node == "n117" else "database", nodeName=node, **o.cpu("1"))
    w.show(budget("database", 0))
    assert w.ask("web", **URGENT).node == "n117"


def test_preemption_spares_the_pods_that_still_fit_beside_the_preemptor():
    assert full([3, 1, 2]).ask("web", priority=100, **o.cpu("4")).victims == (("default", "n000-1"),)


def test_preemptor_keeps_its_nominated_node_although_another_has_cheaper_victims():
    assert full([1], [9]).ask("web", status={"nominatedNodeName": "n001"}, **URGENT).node == "n001"


@pytest.mark.parametrize(
    ("old", "new"),
    [({}, requires_pod("old", "podAntiAffinity")), (requires_pod("web", "podAntiAffinity"), {})],
)
def test_pod_is_preempted_when_its_or_the_preemptors_anti_affinity_conflicts(old, new):
    w = full([0])
    victim = w.pod("old", nodeName="n000", **old)
    assert w.ask("web", priority=1, **new).victims == (("default", victim),)
    assert isinstance(w.ask("web", priority=1, preemptionPolicy="Never", **new), Unplaced)
    assert isinstance(w.ask("web", **new), Unplaced)


def test_pod_is_preempted_to_satisfy_a_required_topology_spread():
    w = Zones(1)
    w.show(o.node("without-nics"))
    victim = w.pod("web", nodeName="n000")
    assert w.ask("web", priority=1, **spreads("web", HOST)).victims == (("default", victim),)


def test_preemption_does_not_evict_pods_of_other_nodes_to_satisfy_zone_anti_affinity():
    w = full([0])
    w.show(o.node("without-nics", {ZONE: "z0"}))
    w.pod("old", nodeName="without-nics")
    assert isinstance(w.ask("web", priority=1, **requires_pod("old", "podAntiAffinity", key=ZONE)), Unplaced)


def test_preemptor_does_not_evict_the_pod_that_its_affinity_requires():
    assert isinstance(full([0]).ask("web", **URGENT, **requires_pod("n000")), Unplaced)
