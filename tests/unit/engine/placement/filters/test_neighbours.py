"""Required affinity and spread: namespace labels, minDomains, and the order of binds."""

import pytest
from harness.builders import objects as o
from harness.engine.placements import Zones, namespace, requires_pod, spreads

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import Placed, Unplaced

OF_TEAM = {"namespaceSelector": {"matchLabels": {"team": "red"}}}


def test_labelling_a_namespace_requeues_the_pod_whose_affinity_selects_it():
    w = Zones(3)
    w.show(namespace("other"))
    w.pod("cache", namespace="other", nodeName="n002")
    name = w.pod("web", **requires_pod("cache", **OF_TEAM))
    assert w.turns() == {name}
    assert not tuple(w.engine.state.assumed)
    w.show(namespace("other", team="red"))
    assert w.turns() == {name}
    assert w.engine.state.pinned_if_whole(("default", name)) == "n002"


def test_namespace_selector_in_pod_affinity_excludes_no_node_if_no_namespace_is_known():
    assert isinstance(Zones(1).ask("web", **requires_pod("cache", **OF_TEAM)), Placed)


@pytest.mark.parametrize(("domains", "answer"), [(3, Placed), (4, Unplaced)])
def test_topology_spread_counts_domains_missing_for_min_domains_as_empty(domains, answer):
    w = Zones(3)
    w.land("web", 3, **spreads("web"))
    assert isinstance(w.ask("web", **spreads("web", minDomains=domains)), answer)


def test_topology_spread_applies_match_label_keys_without_an_api_server():
    spread = spreads("web", labelSelector={}, matchLabelKeys=["app"])
    assert Zones(3).land("web", 3, **spread) == ["n000", "n001", "n002"]


def test_spread_pod_waits_until_earlier_pods_in_the_other_zones_are_bound():
    w = Zones(3, bind_wait=100.0)
    first = [w.allocate("web", **spreads("web")) for _ in range(3)]
    name = w.pod("web", **spreads("web"))
    for placed in first[1:]:
        assert name in w.turns()
        assert w.decide(name).finding == Cause.EARLIER_BINDS()
        w.bind(placed)
    w.turns()
    assert w.engine.state.pinned_if_whole(("default", name)) == "n000"


def test_pod_waiting_for_earlier_binds_is_retried_at_once_after_each_bind():
    w = Zones(3, bind_wait=100.0)
    first = [w.allocate("web", **spreads("web")) for _ in range(3)]
    name = w.pod("web", **spreads("web"))
    w.turns()
    for placed in first:
        w.bind(placed)
        w.now += 0.02
        assert name in [decided.pod[1] for decided in w.engine.work(w.now, w.new_uuid)]
    assert w.engine.state.pinned_if_whole(("default", name)) == "n000"


def test_pod_waits_for_the_bind_of_its_affinity_target_only_until_a_timeout():
    w = Zones(3, bind_wait=10.0)
    cache = w.allocate("cache")
    name = w.pod("web", **requires_pod("cache"))
    assert w.decide(name).retry_at == w.now + 10
    w.now += 10
    assert w.decide(name).node == cache.node


def test_a_pod_that_must_preempt_waits_for_earlier_binds_too():
    w = Zones(3, bind_wait=100.0)
    for node in w.names:
        w.pod("batch", nodeName=node, **o.cpu("8"))
    first = [w.allocate("web", priority=10, **spreads("web")) for _ in range(3)]
    name = w.pod("web", priority=10, **o.cpu("1"), **spreads("web"))
    assert w.decide(name).finding == Cause.EARLIER_BINDS()
    for placed in first:
        w.bind(placed)
    assert w.decide(name).victims
