"""The metrics of each namespace's use follow the cluster, and their series are bounded."""

from harness.builders import objects as o
from harness.engine.capacity import samples
from harness.engine.worlds import nics

from sharing_affinity.engine.reports.capacity import device_uses
from sharing_affinity.runtime.reporting import capacity_metrics, namespace_metrics
from sharing_affinity.runtime.reporting.metrics import Metrics

POOL = (o.DRIVER, "node-a")


def claim(name, namespace, device="eth1", **allocation):
    return o.allocated(o.claim(name, "secret", namespace=namespace), device, **allocation)


def update(metrics, *claims):
    metrics.capacity.note_pool(POOL, list(device_uses(nics(*claims).engine.state, [POOL])))
    metrics.capacity.show()


def series(metrics, name):
    return {labels[1:]: value for labels, value in samples(metrics, f"namespace_{name}").items()}


def test_namespace_series_follow_the_claims_and_end_with_the_leadership():
    metrics, whole = Metrics(), claim("c", "shop", "eth2", share=None)
    update(metrics, claim("a", "ads", slots="3"), claim("a2", "ads"), claim("b", "shop"), whole)
    assert series(metrics, "capacity") == {("ads", "slots"): 4, ("shop", "slots"): 17}
    assert series(metrics, "devices") == {("ads",): 1, ("shop",): 2}
    update(metrics, whole)
    assert (series(metrics, "capacity"), series(metrics, "devices")) == (
        {("shop", "slots"): 16},
        {("shop",): 1},
    )
    metrics.capacity.clear()
    assert series(metrics, "capacity") == series(metrics, "devices") == {}


def test_namespaces_beyond_the_limit_share_one_label_until_a_namespace_leaves(monkeypatch):
    monkeypatch.setattr(namespace_metrics, "NAMESPACES", 1)
    metrics, (a, b, c) = Metrics(), (claim(name, name) for name in "abc")
    update(metrics, a)
    update(metrics, a, b, c)
    assert series(metrics, "capacity") == {("a", "slots"): 1, ("(other)", "slots"): 2}
    update(metrics, c)
    assert series(metrics, "capacity") == {("c", "slots"): 1}


def test_capacity_beyond_the_limit_of_its_driver_gets_no_namespace_series(monkeypatch):
    monkeypatch.setattr(capacity_metrics, "CAPACITIES", 0)
    update(metrics := Metrics(), claim("a", "ads"))
    assert (series(metrics, "capacity"), series(metrics, "devices")) == ({}, {("ads",): 1})
