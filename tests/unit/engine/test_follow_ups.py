"""When pods are woken, guards are removed, and cool-downs end early."""

import pytest
from harness.builders import objects as o
from harness.engine import memory
from harness.engine.worlds import nics

from sharing_affinity.api.stored.marks import GUARD_ENTRY, WAKING_NODE, guard_for
from sharing_affinity.engine import Placed, durations
from sharing_affinity.engine.follow_ups import MAX_WAKES
from sharing_affinity.engine.types import Step

NONE = "0/2 nodes are available: "
FULL = f"{NONE}2 Insufficient cpu. preemption: {NONE}2 cannot allocate all claims."
UNALLOCATED = f"{NONE}2 cannot allocate all claims."
ELSEWHERE = f"{NONE}1 resourceclaim not available on the node."
CLEARED = f"{ELSEWHERE} deallocation of ResourceClaim completed"


def edit(w, kind, part="status", **fields):
    raw = w.objects[(kind, "default", "pod")]
    w.show({**raw, part: {**raw[part], **fields}})


def refuse(w, *messages):
    for message in messages:
        edit(w, "Pod", conditions=[{"type": "PodScheduled", "status": "False", "message": message}])


def steps(w, seconds=2):
    found = []
    for _ in range(int(seconds)):
        found += w.engine.follow_ups.due(w.now)
        w.now += 1
    for check in found:
        if check.step is Step.CHECK:
            w.engine.follow_ups.checked(check)
    return [follow_up.step for follow_up in found]


def placed(*more, **options):
    w = nics(*o.equipped("node-b", "nic-b"), *more, **options)
    w.place("pod", "A")
    return w


POD = {"resource": "pods", "name": "pod", "uid": "uid-default-pod"}
GUARDS = pytest.mark.parametrize("consumers", [[guard_for(POD)], [POD, GUARD_ENTRY]], ids=["now", "earlier"])


def guarded(consumers):
    w = placed()
    edit(w, "ResourceClaim", reservedFor=consumers)
    return w


def clear(w):
    edit(w, "ResourceClaim", allocation=None, reservedFor=[])


def node(w):
    decision = w.decide("pod")
    return decision.node if isinstance(decision, Placed) else None


@pytest.mark.parametrize(
    ("message", "priority", "wakes"), [(FULL, -1, MAX_WAKES), (FULL, 0, 0), (UNALLOCATED, -1, 0)]
)
def test_an_allocated_pod_is_requeued_only_if_nodes_were_full_and_it_can_preempt(message, priority, wakes):
    w = placed(o.pod("other", nodeName="node-a", priority=priority))
    refuse(w, message)
    assert steps(w.restarted(), 300) == steps(w, 300) == [Step.NOMINATE] * wakes


def test_the_dummy_nomination_that_requeues_a_pod_is_ignored_and_removed():
    w = nics(o.claim("pod", "A"), o.pod("pod"), o.pod("second", ["pod"]))
    before = memory.fingerprint(w.engine)
    edit(w, "Pod", nominatedNodeName=WAKING_NODE)
    assert memory.fingerprint(w.engine) == before
    assert w.decide("second").node == "node-a"
    assert steps(w) == [Step.UNMARK]


@GUARDS
def test_a_pod_whose_claim_has_a_guard_is_requeued_after_a_refusal_for_full_nodes(consumers):
    w = guarded(consumers)
    refuse(w, FULL)
    assert steps(w) == [Step.NOMINATE]


def test_the_guard_is_removed_at_once_when_kube_scheduler_has_reserved_the_claim():
    w = guarded([guard_for(POD), POD])
    edit(w, "Pod", nominatedNodeName="node-a")
    assert steps(w, 1) == [Step.UNGUARD]


@GUARDS
def test_a_guard_stays_while_the_pod_is_nominated(consumers):
    w = guarded(consumers)
    edit(w, "Pod", nominatedNodeName="node-a")
    refuse(w, FULL)
    assert steps(w, 300) == []
    edit(w, "Pod", nominatedNodeName="")
    assert Step.UNGUARD not in steps(w, durations.GUARD_WITHOUT_NOMINATION)
    assert Step.UNGUARD in steps(w)


@pytest.mark.parametrize(
    "event",
    [
        lambda w: edit(w, "Pod", "spec", nodeName="node-a"),
        lambda w: w.gone("Pod", "pod", "default"),
        lambda w: refuse(w, ELSEWHERE),
    ],
)
@GUARDS
def test_the_guard_is_removed_when_the_pod_is_bound_deleted_or_cannot_use_its_claim(consumers, event):
    w = guarded(consumers)
    event(w)
    assert Step.UNGUARD in steps(w)


def test_a_node_on_which_kube_scheduler_preempts_is_not_excluded():
    w = placed()
    clear(w)
    edit(w, "Pod", nominatedNodeName="node-a")
    assert w.decide("pod").writes[0].guarded
    edit(w, "Pod", nominatedNodeName="")
    assert node(w) == "node-a"


def test_a_cool_down_ends_early_once_kube_scheduler_has_seen_the_claim_unallocated():
    w = placed()
    clear(w)
    refuse(w, CLEARED, UNALLOCATED)
    w.turns()
    assert node(w) is None
    assert steps(w, 1) == [Step.CHECK]
    assert node(w) == "node-b"
    assert w.turns() == {"pod"}


@pytest.mark.parametrize(
    ("before", "after"),
    [((), [CLEARED]), ((), [UNALLOCATED]), ((), [CLEARED, FULL]), ([CLEARED], [UNALLOCATED])],
    ids=["stale cache", "cleared by another", "other reason", "earlier clear"],
)
def test_a_cool_down_continues_if_refusals_do_not_prove_that_the_deallocation_was_seen(before, after):
    w = placed()
    refuse(w, *before)
    clear(w)
    refuse(w, *after)
    assert Step.CHECK not in steps(w)
    assert node(w) != "node-b"


@pytest.mark.parametrize(
    "doubt",
    [
        lambda w: w.show(o.pod("second", ["pod"])),
        lambda w: w.show(o.claim("more", "A"), o.pod("pod", ["pod", "more"])),
        lambda w: edit(w, "Pod", nominatedNodeName="node-a"),
    ],
    ids=["second pod", "second claim", "nomination"],
)
def test_a_cool_down_continues_with_a_second_pod_a_second_claim_or_a_nomination(doubt):
    w = placed()
    clear(w)
    doubt(w)
    refuse(w, CLEARED, UNALLOCATED)
    assert steps(w) == []


def test_a_late_check_of_an_earlier_deallocation_does_not_end_the_current_cool_down():
    w = placed(exclusion=0.0)
    clear(w)
    refuse(w, CLEARED, UNALLOCATED)
    [check] = w.engine.follow_ups.due(w.now)
    w.write(w.assume_for("pod"))
    clear(w)
    w.engine.follow_ups.checked(check)
    w.show(o.node(taints=[{"key": "closed", "effect": "NoSchedule"}]))
    assert node(w) is None


def test_a_guard_is_reported_after_three_failed_attempts_to_remove_it():
    w = guarded([guard_for(POD), POD])
    assert steps(w, 7) == [Step.UNGUARD] * 3
    assert not w.engine.state.pop_notices()

    assert steps(w, 1) == [Step.UNGUARD]
    assert [notice.kind for notice in w.engine.state.pop_notices()] == ["ResourceClaim", "Pod"]
