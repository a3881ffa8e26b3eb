"""What wins over packing, and what packing wins over."""

import pytest
from harness import objects as o
from harness.placements import HOST, SHUNNED, Zones, prefers_node, prefers_pod, spreads


def locked_on_first(**options):
    w = Zones(3, **options)
    assert w.land("web", **o.cpu("6")) == ["n000"]
    return w


@pytest.mark.parametrize(
    ("options", "node"),
    [({}, "n000"), ({"packing": False}, "n001"), ({"packing": False, "most_allocated": True}, "n000")],
)
def test_packing_wins_over_free_cpu(options, node):
    assert locked_on_first(**options).land("web") == [node]


def test_packing_wins_among_nodes_that_the_pod_likes_equally():
    assert locked_on_first().land("web", **prefers_node(HOST, "n000", "n001")) == ["n000"]


def test_free_cpu_decides_among_nodes_with_the_lock():
    w = locked_on_first()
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
def test_what_a_pod_states_wins_over_packing_and_the_reserve(stated, scoring, node):
    assert locked_on_first(clean_reserve=1.0, scoring=scoring).land("web", **stated) == [node]


def test_a_running_pod_draws_the_pods_that_it_prefers():
    w = locked_on_first()
    w.pod("cache", nodeName="n002", **prefers_pod("web"))
    assert w.land("web") == ["n002"]


@pytest.mark.parametrize(("tolerations", "node"), [([], "n001"), ([{"operator": "Exists"}], "n000")])
def test_a_soft_taint_wins_over_packing(tolerations, node):
    w = locked_on_first()
    w.show(o.node("n000", taints=SHUNNED))
    assert w.land("web", tolerations=tolerations) == [node]


@pytest.mark.parametrize(("reserve", "nodes"), [(0.5, 6), (0.75, 3), (1.0, 1)])
def test_replicas_spread_while_the_reserve_stays_clean(reserve, nodes):
    landed = Zones(6, clean_reserve=reserve).land("web", 6, replica=True)
    assert [landed.count(node) for node in set(landed)] == [6 // nodes] * nodes


def test_the_reserve_leaves_a_device_for_every_subnet():
    w = Zones(6)
    assert [len(set(w.land(app, 6, subnet=app, replica=True))) for app in "abcdef"] == [6, 1, 1, 1, 1, 1]


def test_a_device_with_an_unknown_lock_is_no_reserve():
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
