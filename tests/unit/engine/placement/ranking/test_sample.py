"""In a large cluster few nodes are scored, and those that matter are among them."""

from collections import Counter

import pytest
from harness.builders import objects as o
from harness.engine.placements import SHUNNED, ZONE, Zones, prefers_node, prefers_pod, requires_pod, spreads

from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.types import ScoringStrategy


@pytest.fixture
def w():
    return Zones(300)


@pytest.mark.parametrize("spec", [{}, {"replica": True}, spreads("web"), prefers_node(ZONE, "z2")])
def test_decision_in_a_large_cluster_filters_only_a_few_nodes(w, monkeypatch, spec):
    w.land("web", 4, **spec)
    checked, fits = [], Attempt.fits
    monkeypatch.setattr(Attempt, "fits", lambda self, node: checked.append(node) or fits(self, node))
    w.land("web", **spec)
    assert 0 < len(checked) < 30


@pytest.mark.parametrize("spec", [prefers_node("ssd"), prefers_pod("cache"), requires_pod("cache")])
def test_sample_of_a_large_cluster_finds_the_only_preferred_node(w, spec):
    w.land("lock")
    w.show(o.node("n177", {"ssd": "", ZONE: "z1"}))
    w.pod("cache", nodeName="n177")
    assert w.land("web", 3, **spec) == ["n177"] * 3


def test_sample_of_a_large_cluster_finds_the_only_untainted_node(w):
    w.show(*(o.node(name, taints=SHUNNED) for name in w.names if name != "n177"))
    assert w.land("web") == ["n177"]


def test_sample_of_a_large_cluster_finds_the_only_node_without_a_replica(w):
    for name in set(w.names) - {"n177"}:
        w.pod("web", nodeName=name)
    assert w.land("web", **prefers_pod("web", "podAntiAffinity")) == ["n177"]


def test_sample_of_a_large_cluster_finds_the_only_node_for_the_first_alternative(w):
    w.land("lock")
    w.show(o.device_slice([o.device(slots="64")], pool="n177"))
    ways = [{"name": f"s{slots}", **o.request(slots=slots)["exactly"]} for slots in ("32", "1")]
    assert w.land("web", claim={"requests": [{"name": "nic", "firstAvailable": ways}]}) == ["n177"]


def test_only_node_that_fits_is_found_in_a_large_cluster(w):
    w.show(o.node("n177", allocatable={"cpu": "64"}))
    assert w.land("web", replica=True, **o.cpu("32")) == ["n177"]


@pytest.mark.parametrize("spec", [{"replica": True}, spreads("web"), spreads("web", when="ScheduleAnyway")])
def test_replicas_spread_evenly_over_all_zones_of_a_large_cluster(w, spec):
    assert Counter(w.zones[node] for node in w.land("web", 9, **spec)) == {"z0": 3, "z1": 3, "z2": 3}


def test_most_allocated_fills_one_node_of_a_large_cluster():
    assert (
        len(
            set(
                Zones(300, packing=False, scoring_strategy=ScoringStrategy.MOST_ALLOCATED).land(
                    "web", 7, **o.cpu("1")
                )
            )
        )
        == 1
    )


def test_restarted_engine_samples_a_large_cluster_alike_and_picks_the_same_node(w):
    w.land("web", 5, replica=True)
    name = w.pod("web", replica=True, **prefers_pod("web", key=ZONE))
    assert w.decide(name).node == w.restarted().decide(name).node
