"""The reserve of clean devices counts only the devices that a pod could get."""

import pytest
from harness.builders import objects as o
from harness.builders.outages import TOLERANT, taints
from harness.engine.placements import Zones

from sharing_affinity.engine.types import ScoringStrategy

TAINT = {"key": "team", "value": "other", "effect": "NoSchedule"}
OURS = {"team": "ours"}
# What keeps the pods off the further nodes: their spec, their device, and the spec of the pods.
APART = {
    "taint": ({"taints": [TAINT]}, {}, {}),
    "down, and tolerated": ({"taints": taints()}, {}, TOLERANT),
    "cordon": ({"unschedulable": True}, {}, {}),
    "selector": ({}, {}, {"nodeSelector": OURS}),
    "small node": ({"allocatable": {"cpu": "500m"}}, {}, o.cpu("1")),
    "device taint": ({}, {"taints": [TAINT]}, {}),
    "small device": ({}, {"slots": "1"}, {}),
}


def cluster(ours, theirs, node, device, **options):
    w = Zones(0, **options)
    for number in range(ours):
        w.show(*o.equipped(f"ours-{number}", "eth1", labels=OURS))
    for name in (f"theirs-{number}" for number in range(theirs)):
        w.show(o.node(name, **node), o.metadata_slice(pool=name))
        w.show(o.device_slice([o.device("eth1", **device)], pool=name))
    return w


def nodes_of_each(w, workloads, request=None, **spec):
    claim = {"requests": [request or o.request(slots="2")]}
    return [
        len(set(w.land(f"w{n}", 3, subnet=f"w{n}", replica=True, claim=claim, **spec)))
        for n in range(workloads)
    ]


@pytest.mark.parametrize("strategy", [ScoringStrategy.LEAST_STRANDED, ScoringStrategy.LEAST_ALLOCATED])
@pytest.mark.parametrize("why", APART)
def test_idle_devices_that_the_pod_cannot_use_do_not_count_for_the_clean_reserve(why, strategy):
    node, device, spec = APART[why]
    assert nodes_of_each(cluster(6, 6, node, device, scoring_strategy=strategy), 4, **spec) == [
        3,
        1,
        1,
        1,
    ]


def test_unselected_nodes_do_not_count_for_the_clean_reserve_when_the_pod_selects_many_nodes():
    w = cluster(102, 102, {}, {}, clean_reserve=0.97)
    assert nodes_of_each(w, 2, nodeSelector=OURS) == [3, 1]


def test_full_devices_of_another_team_do_not_stop_spreading():
    w = cluster(6, 6, {"taints": [TAINT]}, {})
    for number in range(6):
        w.show(o.allocated(o.claim(f"old-{number}", "old"), "eth1", pool=f"theirs-{number}"))
    assert nodes_of_each(w, 1) == [3]


def test_tolerated_tainted_nodes_and_devices_count_for_the_clean_reserve():
    tolerations = [{"key": "team", "operator": "Exists"}]
    w = cluster(6, 6, {"taints": [TAINT]}, {"taints": [TAINT]})
    assert nodes_of_each(w, 3, o.request(tolerations=tolerations), tolerations=tolerations) == [3, 3, 1]


def test_nodes_count_for_the_clean_reserve_once_their_taint_is_removed():
    w = cluster(2, 6, {"taints": [TAINT]}, {})
    assert nodes_of_each(w, 1) == [1]
    w.show(*(o.node(f"theirs-{number}") for number in range(6)))
    assert len(set(w.land("later", 3, subnet="later", replica=True))) == 3
