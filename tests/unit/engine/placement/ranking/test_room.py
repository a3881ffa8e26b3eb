"""Only a pod that an empty node would serve keeps smaller pods from their warm devices."""

import pytest
from harness.builders import objects as o
from harness.builders import volumes
from harness.engine.placements import HOST, REQUIRED, requires_pod
from harness.engine.warm import Warm

from sharing_affinity.engine.placement.filters.attempt import Attempt

TAINT = {"key": "example.com/reserved", "effect": "NoSchedule"}
NO_NODE = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "typo", "operator": "Exists"}]}]}


def asks(count=4, **request):
    return {"claim": {"requests": [o.request(count=count, **request)]}}


NEVER = {
    "gated": {"schedulingGates": [{"name": "example.com/hold"}]},
    "other scheduler": {"schedulerName": "other"},
    "node selector": {"nodeSelector": {"pool": "typo"}},
    "node affinity": {"affinity": {"nodeAffinity": {REQUIRED: NO_NODE}}},
    "pod affinity": requires_pod("absent"),
    "cpu": o.cpu("1000"),
    "devices": asks(5),
    "capacity": asks(slots="17"),
    "device selector": asks(selectors=[o.cel("false")]),
    "no key": {"subnet": None},
    "missing claim": {"claims": ["absent"]},
    "missing volume": {"volumes": volumes.mounts("absent")},
}


@pytest.fixture
def w():
    """n000 is in use. n001 is the last whole node, and has a warm device."""
    w = Warm(2, each=4)
    w.start("service", on="n000")
    w.use("warm", on="n001")
    return w


def add_large(w, **spec):
    w.decide(name := w.pod("large", **asks() | spec))
    return name


def is_room_short(w):
    return w.ask("small", subnet="warm").node == "n000"


def is_last_node_kept(w):
    """More settings take turns than n000 can keep."""
    return {w.use(subnet)[:4] for subnet in "BCDE"} == {"n000"}


@pytest.mark.parametrize("spec", [{}, *NEVER.values()], ids=["control", *NEVER])
def test_no_node_is_kept_free_for_a_large_pod_that_can_never_run(w, spec):
    large = add_large(w, **spec)
    assert is_room_short(w) == (not spec)
    w.gone("Pod", large, "default")
    assert not is_room_short(w)
    assert is_last_node_kept(w) == (not spec)


def test_node_is_kept_free_for_a_large_pod_that_only_other_pods_block(w):
    w.start("service", on="n000", **o.cpu("6"))
    add_large(w, nodeSelector={HOST: "n000"}, **o.cpu("6"), **requires_pod("job", "podAntiAffinity"))
    assert is_room_short(w)


def test_node_is_kept_free_for_a_large_pod_only_while_no_taint_excludes_the_pod(w):
    add_large(w, nodeSelector={HOST: "n002"})
    w.publish("n002")
    for taints in ([TAINT], [], [TAINT], []):
        w.show(o.node("n002", taints=taints))
        assert is_room_short(w) == (not taints)
    w.publish("n002", generation=2, taints={"d0": [TAINT]})
    assert not is_room_short(w)


def test_node_is_kept_free_for_a_large_pod_once_its_scheduling_gate_is_removed(w):
    raw = w.objects["Pod", "default", add_large(w, **NEVER["gated"])]
    assert not is_room_short(w)
    w.show({**raw, "spec": {**raw["spec"], "schedulingGates": []}})
    assert is_room_short(w)


def test_node_is_kept_free_for_a_large_pod_once_its_volume_exists(w):
    large = add_large(w, volumes=volumes.mounts("data"))
    assert not is_room_short(w)
    w.show(volumes.storage_class(), volumes.volume("disk"), volumes.claim("data"))
    w.decide(large)
    assert is_room_short(w)


@pytest.mark.parametrize("limit", [3, 4])
def test_no_node_is_kept_free_for_a_large_pod_above_its_lock_limit(w, limit):
    w.show(o.affinity_driver((), lockLimits={"default": limit}))
    add_large(w)
    assert is_room_short(w) == (limit == 4)


def test_equal_large_pods_are_checked_against_empty_nodes_only_once(w, monkeypatch):
    for _ in range(5):
        add_large(w, **NEVER["cpu"])
    nodes, fits = [], Attempt.fits_if_empty
    monkeypatch.setattr(Attempt, "fits_if_empty", lambda a, n, **k: nodes.append(n.name) or fits(a, n, **k))
    assert not any(is_room_short(w) for _ in range(3))
    assert nodes == ["n000", "n001"]
