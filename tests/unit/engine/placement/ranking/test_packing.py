"""What wins over packing, and what packing wins over."""

import itertools

import pytest
from harness.builders import objects as o
from harness.engine.placements import HOST, SHUNNED, Zones, prefers_node, prefers_pod, spreads

from sharing_affinity.engine import Placed
from sharing_affinity.engine.types import ScoringStrategy


def locked_on_first(**options):
    w = Zones(3, **options)
    assert w.land("web", **o.cpu("6")) == ["n000"]
    return w


@pytest.mark.parametrize(
    ("options", "node"),
    [
        ({}, "n000"),
        ({"packing": False}, "n001"),
        ({"packing": False, "scoring_strategy": ScoringStrategy.MOST_ALLOCATED}, "n000"),
    ],
)
def test_packing_wins_over_free_cpu(options, node):
    assert locked_on_first(**options).land("web") == [node]


def test_packing_decides_among_nodes_that_the_pod_prefers_equally():
    assert locked_on_first().land("web", **prefers_node(HOST, "n000", "n001")) == ["n000"]


def test_with_least_allocated_free_cpu_decides_among_nodes_with_the_lock():
    w = locked_on_first(scoring_strategy=ScoringStrategy.LEAST_ALLOCATED)
    w.land("web", nodeSelector={HOST: "n002"})
    assert w.land("web") == ["n002"]


@pytest.mark.parametrize(
    "stated",
    [
        prefers_node(HOST, "n001"),
        prefers_pod("web", "podAntiAffinity"),
        spreads("web", when="ScheduleAnyway"),
    ],
)
@pytest.mark.parametrize(("scoring", "node"), [(True, "n001"), (False, "n000")])
def test_pod_preferences_outrank_packing_and_the_clean_reserve(stated, scoring, node):
    assert locked_on_first(clean_reserve=1.0, scoring=scoring).land("web", **stated) == [node]


def test_preferred_affinity_of_a_running_pod_attracts_a_new_pod_to_its_node():
    w = locked_on_first()
    w.pod("cache", nodeName="n002", **prefers_pod("web"))
    assert w.land("web") == ["n002"]


@pytest.mark.parametrize(("tolerations", "node"), [([], "n001"), ([{"operator": "Exists"}], "n000")])
def test_prefer_no_schedule_taint_outranks_packing_unless_tolerated(tolerations, node):
    w = locked_on_first()
    w.show(o.node("n000", taints=SHUNNED))
    assert w.land("web", tolerations=tolerations) == [node]


@pytest.mark.parametrize(("reserve", "nodes"), [(0.5, 6), (0.75, 3), (1.0, 1)])
def test_replicas_spread_only_while_the_clean_reserve_of_devices_stays_unused(reserve, nodes):
    landed = Zones(6, clean_reserve=reserve, spread_devices=0).land("web", 6, replica=True)
    assert [landed.count(node) for node in set(landed)] == [6 // nodes] * nodes


def test_clean_reserve_stops_spreading_so_that_every_subnet_gets_a_device():
    w = Zones(6)
    assert [len(set(w.land(app, 6, subnet=app, replica=True))) for app in "abcdef"] == [3, 3, 1, 1, 1, 1]


def test_device_with_an_unknown_lock_does_not_count_for_the_clean_reserve():
    w = Zones(2)
    w.show(o.allocated(o.claim("legacy"), "eth2", pool="n000"))
    assert w.land("web", 2, replica=True) == ["n000", "n000"]


def test_a_service_spreads_its_pods_until_it_is_deleted():
    w = Zones(3)
    w.show({"kind": "Service", "metadata": o.meta("web", "default"), "spec": {"selector": {"app": "web"}}})
    assert w.land("web", 2) == ["n000", "n001"]
    w.gone("Service", "web", "default")
    assert w.land("web") == ["n000"]


def test_the_next_best_node_wins_if_the_best_has_too_few_devices():
    w = locked_on_first()
    w.land("other", subnet="B", nodeSelector={HOST: "n001"})
    two = {"requests": [o.request(count=2)]}
    assert w.land("web", claim=two, **prefers_node(HOST, "n001")) == ["n000"]


@pytest.mark.parametrize("size", [12, 120])
@pytest.mark.parametrize(
    ("options", "nodes"), [({}, 3), ({"spread_devices": 2}, 2), ({"spread_devices": 0}, 12)]
)
def test_replicas_spread_over_few_devices_in_different_zones_and_then_pack(size, options, nodes):
    w = Zones(size, **options)
    landed = w.land("web", 12, replica=True)
    assert [landed.count(node) for node in set(landed)] == [12 // nodes] * nodes
    assert len({w.zones[node] for node in landed}) == min(nodes, 3)


def test_spreading_replicas_over_zones_outranks_free_cpu():
    w = Zones(6)
    for node in w.names[2:]:
        w.pod("batch", nodeName=node, **o.cpu("8"))
    assert [w.zones[node] for node in w.land("web", 3, replica=True)] == ["z0", "z1", "z2"]


def test_explicit_topology_spread_is_not_limited_to_a_few_devices():
    assert len(set(Zones(6).land("web", 6, replica=True, **spreads("web", HOST, "ScheduleAnyway")))) == 6


def slots(number):
    return {"requests": [o.request(slots=str(number))]}


@pytest.mark.parametrize(
    ("values", "replicas", "claim", "nodes"),
    [(9, 1, None, 3), (10, 1, None, 2), (11, 1, None, 1), (9, 16, None, 3), (5, 3, slots(8), 2)],
)
def test_spreading_leaves_the_clean_devices_that_pending_pods_need(values, replicas, claim, nodes):
    w = Zones(6)
    for value, _ in itertools.product(range(values), range(replicas)):
        w.pod("later", subnet=f"v{value}", claim=claim)
    assert len(set(w.land("web", 3, replica=True))) == nodes


@pytest.mark.parametrize(
    ("strategy", "nodes"),
    [
        (ScoringStrategy.LEAST_ALLOCATED, ["n000", "n004", "n003"]),
        (ScoringStrategy.LEAST_STRANDED, ["n003", "n000", "n004"]),
    ],
)
def test_spreading_leaves_the_only_device_that_a_pending_pod_can_use(strategy, nodes):
    w = Zones(6, scoring_strategy=strategy)
    w.land("other", subnet="B", nodeSelector={HOST: "n002"})
    pinned = w.pod("pinned", subnet="C", nodeSelector={HOST: "n002"})
    w.land("other", subnet="B", nodeSelector={HOST: "n003"}, **o.cpu("8"))
    assert w.land("web", 3, replica=True) == nodes
    assert w.decide(pinned).node == "n002"


@pytest.mark.parametrize("kind", ["equal", "refused", "of another driver"])
def test_pending_pods_that_need_no_clean_device_do_not_limit_spreading(kind):
    w = Zones(6)
    w.show(o.device_class("gpu", selectors=['device.driver == "gpu.example.com"']))
    for number in range(20):
        if kind == "equal":
            w.pod("twin", claim=slots(16))
        elif kind == "refused":
            w.pod("huge", subnet=f"v{number}", **o.cpu("1000"))
        else:
            w.pod("train", subnet=f"v{number}", claim={"requests": [o.request(device_class="gpu")]})
    if kind == "refused":
        assert not any(
            isinstance(one.decision, Placed) for one in w.engine.run_until_settled(w.now, w.new_uuid)
        )
    assert len(set(w.land("web", 3, replica=True))) == 3
