"""Claims with the strategy NeverSetLock join locks, and set none."""

import pytest
from harness.builders import objects as o
from harness.engine.preempting import Preempting
from harness.engine.worlds import World, devices, nics

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import Placed, Reason, durations
from sharing_affinity.engine.placement.filters import attempt
from sharing_affinity.engine.state.what_if import WhatIf

LABEL = "sharingaffinity.dev/strategy"
JOINS = {"labels": {LABEL: "NeverSetLock"}}


def causes(refusal):
    return {finding.cause for finding in refusal.diagnosis.counts()}


def placed(w):
    decided = w.engine.run_until_settled(w.now, w.new_uuid)
    return {one.pod[1]: devices(one.decision) for one in decided if isinstance(one.decision, Placed)}


def relabel(w, name, **labels):
    raw = w.objects["ResourceClaim", "default", name]
    w.show({**raw, "metadata": {**raw["metadata"], "labels": labels.get("labels", {})}})


@pytest.mark.parametrize("scoring", [False, True])
def test_never_set_lock_claim_joins_a_matching_lock_and_takes_no_clean_device(scoring):
    w = nics(scoring=scoring)
    w.show(o.allocated(o.claim("holder", "A"), "eth2"))
    assert w.place("joiner", "A", **JOINS) == ["eth2"]
    refusal = w.refuse("other", "secret", **JOINS)
    assert causes(refusal) == {Cause.NO_LOCK}
    assert "key subnet" in refusal.message
    assert "NeverSetLock" in refusal.message
    assert "secret" not in refusal.message
    assert w.place("setter", "secret", labels={LABEL: "CanSetLock"}) == ["eth1"]


@pytest.mark.parametrize("asked", [{"slots": "16"}, {"count": 2}, {"allocationMode": "All"}])
def test_never_set_lock_claim_is_refused_when_the_locked_devices_are_not_enough(asked):
    w = nics()
    w.place("holder", "A")
    w.refuse("joiner", "A", requests=[o.request(**asked)], **JOINS)
    w.place("control", "A", requests=[o.request(**asked)])


@pytest.mark.parametrize("scoring", [False, True])
def test_never_set_lock_claim_does_not_search_nodes_that_have_only_clean_devices(scoring, monkeypatch):
    nodes = [raw for n in range(120) for raw in o.equipped(f"node-{n:03}", "eth1")]
    w = World(o.device_class(), *nodes, scoring=scoring)
    w.show(o.allocated(o.claim("holder", "A"), pool="node-077"))
    searched, search = [], attempt.Attempt.search
    monkeypatch.setattr(attempt.Attempt, "search", lambda a, node: searched.append(node) or search(a, node))
    assert w.try_place("joiner", "A", **JOINS).node == "node-077"
    assert len(searched) == 1
    assert causes(w.refuse("other", "B", **JOINS)) == {Cause.NO_LOCK, Cause.NOTHING_TO_JOIN}
    assert len(searched) == 1 + 32, "only for the diagnosis"


def test_never_set_lock_claim_waits_for_a_lock_in_a_multi_node_pool_and_then_joins_it():
    pool = o.device_slice(allNodes=True)
    w = World(o.device_class(), o.node(), o.node("node-b"), o.metadata_slice(), pool, scoring=True)
    assert w.refuse("joiner", "A", **JOINS).diagnosis.counts() == {
        Cause.NO_LOCK(keys="subnet", values="claim has subnet=A"): 2
    }
    w.place("holder", "A")
    assert devices(w.decide("joiner")) == ["eth1"]


@pytest.mark.parametrize("assumed", [False, True])
def test_never_set_lock_pod_is_requeued_only_by_a_lock_with_its_values(assumed):
    w = nics()
    w.add("joiner", "A", **JOINS)
    assert w.turns() == {"joiner"}
    w.show(o.allocated(o.claim("other", "B"), "eth1"))
    w.release("other")
    assert w.turns() == set()
    if assumed:
        w.add("holder", "A")
    else:
        w.show(o.allocated(o.claim("holder", "A")))
    assert placed(w)["joiner"] == ["eth1"]


def test_refusal_of_a_never_set_lock_pod_is_not_reused_for_a_pod_without_the_label():
    w = nics()
    w.add("joiner", "A", **JOINS)
    assert not placed(w)
    w.add("setter", "A")
    assert placed(w) == {"setter": ["eth1"], "joiner": ["eth1"]}


@pytest.mark.parametrize("changed", ["first", "second"])
@pytest.mark.parametrize("value", ["NeverSetLock", "typo"])
def test_removing_the_strategy_label_lets_any_of_several_equal_pods_be_placed(changed, value):
    w = nics()
    for name in ("first", "second"):
        w.add(name, "A", labels={LABEL: value})
    assert not placed(w)
    relabel(w, changed)
    assert changed in placed(w)


def test_never_set_lock_label_added_to_a_pending_claim_takes_effect():
    w = nics(devices=[o.device()])
    w.place("holder", "B")
    w.add("joiner", "A")
    assert not placed(w)
    relabel(w, "joiner", **JOINS)
    assert w.turns() == {"joiner"}
    w.release("holder")
    assert not placed(w)


def test_adding_never_set_lock_reopens_the_device_that_was_closed_for_the_preemptor():
    w = Preempting("close")
    w.start("holder", "A")
    w.start("pending", "B", 10)
    assert w.closed() == {"eth1": "pending"}
    relabel(w, "pending", **JOINS)
    w.wait(20)
    assert not w.closed()


def test_never_set_lock_pod_joins_a_device_once_it_is_no_longer_closed_for_a_preemptor():
    w = Preempting("close")
    w.start("holder", "A")
    w.start("pending", "B", 10)
    assert w.start("joiner", "A", claim=JOINS) == []
    w.end("pending")
    w.wait(2)
    assert w.devices("joiner") == ["eth1"]


@pytest.mark.parametrize("value", ["neversetlock", "NeverSetLocks", ""])
def test_claim_with_an_unknown_strategy_label_is_refused_and_the_value_is_named(value):
    refusal = nics().refuse("pod", "A", labels={LABEL: value})
    assert (refusal.reason, refusal.claim) == (Reason.UNSUPPORTED, "pod")
    assert f'unknown value "{value}" in its label {LABEL}' in refusal.message


@pytest.mark.parametrize("scoring", [False, True])
@pytest.mark.parametrize("order", [["joiner", "setter"], ["setter", "joiner"]])
def test_never_set_lock_claim_joins_the_lock_set_by_another_claim_of_its_pod(order, scoring):
    w = nics(o.claim("joiner", "A", **JOINS), o.claim("setter", "A"), o.pod("pod", order), scoring=scoring)
    assert devices(w.decide("pod")) == ["eth1", "eth1"]
    w.show(o.claim("setter", "B"))
    assert causes(w.decide("pod")) == {Cause.NO_LOCK}
    w.show(o.claim("setter", "A", **JOINS))
    assert causes(w.decide("pod")) == {Cause.NO_LOCK}


def test_never_set_lock_pod_joins_the_lock_set_by_a_later_member_of_its_gang():
    policy = {"schedulingPolicy": {"gang": {"minCount": 2}}}
    w = nics({"kind": "PodGroup", "metadata": o.meta("gang", "default"), "spec": policy})
    w.show(o.claim("a", "A", **JOINS), o.claim("b", "A"))
    w.show(*(o.pod(name, schedulingGroup={"podGroupName": "gang"}) for name in "ab"))
    assert placed(w) == {"a": ["eth1"], "b": ["eth1"]}


def test_simulated_allocation_does_not_requeue_a_never_set_lock_pod():
    w = nics()
    w.add("joiner", "A", **JOINS)
    w.turns()
    w.add("member", "A")
    trial = w.decide("member")
    with WhatIf(w.engine.state) as world:
        world.assume(trial)
        assert w.locks() == {"eth1": "subnet=A"}
    assert w.engine.state.pending.answer(("default", "joiner")) is not None


def test_never_set_lock_claim_of_a_bound_pod_is_reallocated_only_on_a_matching_lock():
    w = nics(o.claim("pod", "A", **JOINS))
    bound = {"conditions": [{"type": "PodScheduled", "status": "True"}]}
    w.show(o.pod("pod", nodeName="node-a", status=bound))
    w.now += durations.BOUND_POD_REPAIR_DELAY
    assert not placed(w)
    assert w.decide("pod").finding.cause is Cause.LOST_ALLOCATION
    w.show(o.allocated(o.claim("holder", "A"), "eth2"))
    assert placed(w) == {"pod": ["eth2"]}


def test_never_set_lock_does_not_restrict_admin_access_or_devices_without_keys():
    gpu = "gpu.example.com"
    w = nics(
        o.device_class("gpu", selectors=[o.cel(f'device.driver == "{gpu}"')]),
        o.affinity_driver([], gpu),
        o.device_slice([{"name": "gpu0", "taints": [o.FENCE]}], pool="gpus", driver=gpu, nodeName="node-a"),
    )
    assert w.place("admin", requests=[o.request(adminAccess=True)], **JOINS) == ["eth1"]
    both = [o.request("gpu", "gpu"), o.request()]
    assert causes(w.refuse("both", "A", requests=both, **JOINS)) == {Cause.NO_LOCK}
    w.place("holder", "A")
    assert devices(w.decide("both")) == ["gpu0", "eth1"]
    assert w.place("alone", requests=both[:1], **JOINS) == ["gpu0"]
