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
def test_it_joins_a_lock_with_its_values_and_takes_no_clean_device(scoring):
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
def test_it_takes_no_clean_device_when_the_locked_ones_are_not_enough(asked):
    w = nics()
    w.place("holder", "A")
    w.refuse("joiner", "A", requests=[o.request(**asked)], **JOINS)
    w.place("control", "A", requests=[o.request(**asked)])


@pytest.mark.parametrize("scoring", [False, True])
def test_nodes_with_clean_devices_are_not_searched(scoring, monkeypatch):
    nodes = [raw for n in range(120) for raw in o.equipped(f"node-{n:03}", "eth1")]
    w = World(o.device_class(), *nodes, scoring=scoring)
    w.show(o.allocated(o.claim("holder", "A"), pool="node-077"))
    searched, search = [], attempt.Attempt.search
    monkeypatch.setattr(attempt.Attempt, "search", lambda a, node: searched.append(node) or search(a, node))
    assert w.try_place("joiner", "A", **JOINS).node == "node-077"
    assert len(searched) == 1
    assert causes(w.refuse("other", "B", **JOINS)) == {Cause.NO_LOCK, Cause.NOTHING_TO_JOIN}
    assert len(searched) == 1 + 32, "only for the diagnosis"


def test_a_pool_of_several_nodes():
    pool = o.device_slice(allNodes=True)
    w = World(o.device_class(), o.node(), o.node("node-b"), o.metadata_slice(), pool, scoring=True)
    assert w.refuse("joiner", "A", **JOINS).diagnosis.counts() == {
        Cause.NO_LOCK(keys="subnet", values="claim has subnet=A"): 2
    }
    w.place("holder", "A")
    assert devices(w.decide("joiner")) == ["eth1"]


@pytest.mark.parametrize("assumed", [False, True])
def test_only_a_lock_with_its_values_wakes_the_pod(assumed):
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


def test_a_refused_pod_does_not_answer_for_one_without_the_label():
    w = nics()
    w.add("joiner", "A", **JOINS)
    assert not placed(w)
    w.add("setter", "A")
    assert placed(w) == {"setter": ["eth1"], "joiner": ["eth1"]}


@pytest.mark.parametrize("changed", ["first", "second"])
@pytest.mark.parametrize("value", ["NeverSetLock", "typo"])
def test_removing_the_label_helps_any_of_several_equal_pods(changed, value):
    w = nics()
    for name in ("first", "second"):
        w.add(name, "A", labels={LABEL: value})
    assert not placed(w)
    relabel(w, changed)
    assert changed in placed(w)


def test_a_label_that_is_added_while_the_pod_waits_counts():
    w = nics(devices=[o.device()])
    w.place("holder", "B")
    w.add("joiner", "A")
    assert not placed(w)
    relabel(w, "joiner", **JOINS)
    assert w.turns() == {"joiner"}
    w.release("holder")
    assert not placed(w)


def test_a_label_that_is_added_opens_the_device_that_the_pod_has_closed():
    w = Preempting("close")
    w.start("holder", "A")
    w.start("pending", "B", 10)
    assert w.closed() == {"eth1": "pending"}
    relabel(w, "pending", **JOINS)
    w.wait(20)
    assert not w.closed()


def test_a_pod_that_was_kept_out_joins_when_the_device_opens():
    w = Preempting("close")
    w.start("holder", "A")
    w.start("pending", "B", 10)
    assert w.start("joiner", "A", claim=JOINS) == []
    w.end("pending")
    w.wait(2)
    assert w.devices("joiner") == ["eth1"]


@pytest.mark.parametrize("value", ["neversetlock", "NeverSetLocks", ""])
def test_an_unknown_strategy_is_refused_by_name(value):
    refusal = nics().refuse("pod", "A", labels={LABEL: value})
    assert (refusal.reason, refusal.claim) == (Reason.UNSUPPORTED, "pod")
    assert f'unknown value "{value}" in its label {LABEL}' in refusal.message


@pytest.mark.parametrize("scoring", [False, True])
@pytest.mark.parametrize("order", [["joiner", "setter"], ["setter", "joiner"]])
def test_another_claim_of_the_pod_can_set_the_lock(order, scoring):
    w = nics(o.claim("joiner", "A", **JOINS), o.claim("setter", "A"), o.pod("pod", order), scoring=scoring)
    assert devices(w.decide("pod")) == ["eth1", "eth1"]
    w.show(o.claim("setter", "B"))
    assert causes(w.decide("pod")) == {Cause.NO_LOCK}
    w.show(o.claim("setter", "A", **JOINS))
    assert causes(w.decide("pod")) == {Cause.NO_LOCK}


def test_a_younger_member_of_the_gang_can_set_the_lock():
    policy = {"schedulingPolicy": {"gang": {"minCount": 2}}}
    w = nics({"kind": "PodGroup", "metadata": o.meta("gang", "default"), "spec": policy})
    w.show(o.claim("a", "A", **JOINS), o.claim("b", "A"))
    w.show(*(o.pod(name, schedulingGroup={"podGroupName": "gang"}) for name in "ab"))
    assert placed(w) == {"a": ["eth1"], "b": ["eth1"]}


def test_the_trial_of_a_gang_wakes_nobody():
    w = nics()
    w.add("joiner", "A", **JOINS)
    w.turns()
    w.add("member", "A")
    trial = w.decide("member")
    with WhatIf(w.engine._state) as world:
        world.assume(trial)
        assert w.locks() == {"eth1": "subnet=A"}
    assert w.engine._state.pending.answer(("default", "joiner")) is not None


def test_the_claim_of_a_bound_pod_is_repaired_only_by_joining():
    w = nics(o.claim("pod", "A", **JOINS))
    bound = {"conditions": [{"type": "PodScheduled", "status": "True"}]}
    w.show(o.pod("pod", nodeName="node-a", status=bound))
    w.now += durations.BOUND_POD_REPAIR_DELAY
    assert not placed(w)
    assert w.decide("pod").finding.cause is Cause.LOST_ALLOCATION
    w.show(o.allocated(o.claim("holder", "A"), "eth2"))
    assert placed(w) == {"pod": ["eth2"]}


def test_devices_without_keys_and_admin_access_need_no_lock():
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
