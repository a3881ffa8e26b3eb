"""Unused allocations of the operator are freed, and others are kept."""

from typing import Any
from unittest import mock

import pytest
from harness.builders import objects as o
from harness.engine import memory
from harness.engine.worlds import START, World, nics

from sharing_affinity.api import Allocation, Claim
from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import Unplaced, audit, deallocations
from sharing_affinity.engine.reports.inventory import inventory

JSON = dict[str, Any]


def reasons(w: World) -> list[str]:
    return [release.reason for release in w.engine.deallocations(w.now)]


def placed(**options: Any) -> World:
    w = nics(**options)
    w.place("pod", "A")
    assert reasons(w) == []  # every test changes something after a first search
    return w


def change(w: World, kind: str, name: str, **edits: JSON) -> None:
    raw = w.objects[(kind, "default" if kind in ("Pod", "ResourceClaim") else "", name)]
    w.show({**raw, **{k: {**raw.get(k, {}), **v} for k, v in edits.items()}})


def unreserve(w: World, claim: str = "pod") -> None:
    change(w, "ResourceClaim", claim, status={"reservedFor": []})


def tried(w: World, pod: str = "pod", message: str = "no node will do") -> None:
    """Mark a pod as refused by kube-scheduler."""
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    change(w, "Pod", pod, status={"conditions": [condition]})


WANTED = "its pod stayed unscheduled while another pod needs the device or the node"


def test_allocation_of_a_waiting_pod_is_kept_and_examined_only_after_a_change() -> None:
    w = placed()
    with mock.patch.object(deallocations, "_reason", wraps=deallocations._reason) as examine:
        w.place("second", "A")
        for _ in range(3):
            assert reasons(w) == []
        assert [call.args[1].meta.name for call in examine.call_args_list] == ["second"]


def test_allocation_of_a_deleted_pod_is_freed() -> None:
    w = placed()
    unreserve(w)
    w.gone("Pod", "pod", "default")
    assert reasons(w) == ["no live pod references the claim"]


@pytest.mark.parametrize(
    "edit", [{"status": {"phase": "Failed"}}, {"metadata": {"deletionTimestamp": o.EPOCH}}]
)
def test_allocation_of_a_finished_pod_is_freed(edit: JSON) -> None:
    w = placed()
    unreserve(w)
    change(w, "Pod", "pod", **edit)
    assert reasons(w) == ["no live pod references the claim"]


def test_the_claim_reserved_for_a_deleted_pod_is_left_to_kube_controller_manager() -> None:
    w = placed()
    w.gone("Pod", "pod", "default")
    assert reasons(w) == []


def test_claims_that_another_allocator_allocated_are_not_deallocated() -> None:
    w = nics(o.allocated(o.claim("foreign", "A"), "eth1"))
    assert reasons(w) == []


def test_a_foreign_allocation_is_kept_although_the_claim_has_an_old_operator_record() -> None:
    """Another allocator allocated the claim after the operator's allocation was cleared. The record is still
    there."""
    w = placed()
    unreserve(w)
    w.gone("Pod", "pod", "default")
    allocation = w.objects[("ResourceClaim", "default", "pod")]["status"]["allocation"]
    later = {**allocation, "allocationTimestamp": "2026-02-01T00:00:00Z"}
    change(w, "ResourceClaim", "pod", status={"allocation": later})
    assert reasons(w) == []


def test_a_claim_whose_record_nearly_fills_the_annotation_limit_is_still_deallocated() -> None:
    """Thirty-two devices with eight keys of 850 characters each: the API server takes that."""
    keys = [{"name": f"key{number}", "expression": "object.subnetID"} for number in range(8)]
    devices = [o.device(f"eth{number}") for number in range(32)]
    w = nics(extractors=keys, devices=devices)
    w.place("pod", "x" * 850, requests=[o.request(count=32)])
    [record] = w.objects[("ResourceClaim", "default", "pod")]["metadata"]["annotations"].values()
    assert 200 * 1024 < len(record) < 256 * 1024
    unreserve(w)
    w.gone("Pod", "pod", "default")
    assert reasons(w) == ["no live pod references the claim"]


def test_allocation_is_freed_if_its_node_is_deleted_or_drained() -> None:
    w = placed()
    w.show(o.node(taints=[{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]))
    tried(w)
    assert reasons(w) == ["node node-a is tainted NoExecute"]
    w.gone("Node", "node-a")
    assert reasons(w) == ["node node-a is gone"]


def test_a_shared_claim_is_kept_if_one_pod_tolerates_the_taint_of_the_node() -> None:
    taint = {"key": "maintenance", "effect": "NoExecute"}
    w = World(o.node(taints=[taint]), o.device_class(), o.metadata_slice(), o.device_slice())
    w.show(o.claim("shared", "A"))
    w.show(o.pod("brave", ["shared"], tolerations=[{"key": "maintenance", "operator": "Exists"}]))
    w.write(w.assume_for("brave"))
    w.show(o.pod("other", ["shared"]))
    assert reasons(w) == []
    unreserve(w, "shared")
    w.now += 30.0
    assert reasons(w) == []
    tried(w, "other")
    w.gone("Pod", "brave", "default")
    assert reasons(w) == ["node node-a is tainted NoExecute"]


def test_bound_pods_keep_their_allocations() -> None:
    w = placed()
    change(w, "Pod", "pod", spec={"nodeName": "node-a"})
    w.gone("Node", "node-a")
    assert reasons(w) == []


def test_allocation_is_freed_if_its_device_is_deleted_or_drained() -> None:
    w = placed()
    broken = o.device("eth1", taints=[{"key": "broken", "effect": "NoExecute"}])
    w.show(o.device_slice([broken, o.device("eth2")]))
    tried(w)
    assert reasons(w) == ["device node-a/eth1 is tainted NoExecute"]
    w.show(o.device_slice([o.device("eth2")]))
    assert reasons(w) == ["device node-a/eth1 is gone"]


def test_allocation_is_kept_if_the_device_taint_is_tolerated() -> None:
    """The request was allowed to have the device in spite of it."""
    broken = o.device("eth1", taints=[{"key": "broken", "effect": "NoExecute"}])
    w = nics(devices=[broken])
    tolerant = o.request(tolerations=[{"key": "broken", "operator": "Exists", "effect": "NoExecute"}])
    assert w.place("brave", "A", requests=[tolerant]) == ["eth1"]
    tried(w, "brave")
    assert reasons(w) == []
    burning = o.device("eth1", taints=[{"key": "burning", "effect": "NoExecute"}])
    w.show(o.device_slice([burning]))
    assert reasons(w) == ["device node-a/eth1 is tainted NoExecute"]


def test_allocation_is_kept_while_its_pool_is_incomplete() -> None:
    w = placed()
    w.gone("ResourceSlice", "node-a-dev")
    assert reasons(w) == []


def one_device(**options: Any) -> World:
    """The only device is given to a pod that waits; another pod wants it with another value."""
    w = nics(devices=[o.device("eth1")], **options)
    w.place("pod", "A")
    w.show(o.claim("other", "B"), o.pod("other"))
    w.turns()
    assert reasons(w) == []
    return w


def test_a_device_is_freed_if_the_scheduler_refused_its_pod_and_another_pod_needs_it() -> None:
    w = one_device(grace=120.0)
    w.now += 121.0
    assert reasons(w) == []
    tried(w)
    assert reasons(w) == [WANTED]
    w.gone("Pod", "other", "default")
    assert reasons(w) == []


def test_no_allocation_is_freed_before_the_grace_time() -> None:
    w = one_device(grace=120.0)
    tried(w)
    w.now += 100.0
    assert reasons(w) == []
    w.now += 20.0
    assert reasons(w) == [WANTED]


def test_a_pod_refused_before_its_allocation_keeps_its_device_while_a_bind_is_possible() -> None:
    """Refused for its affinity, say: then kube-scheduler doesn't look at it again when its claims change."""
    w = nics(devices=[o.device("eth1")], grace=120.0)
    w.show(o.claim("pod", "A"), o.pod("pod"))
    tried(w)
    w.write(w.assume_for("pod"))
    w.show(o.claim("other", "B"), o.pod("other"))
    w.turns()
    w.now += 121.0
    assert reasons(w) == [], "kube-scheduler may be away"
    tried(w, "other")
    assert reasons(w) == [], "its affinity may hold by now, and its bind be under way"
    w.now += 300.0
    assert reasons(w) == [WANTED]


def test_no_device_is_freed_for_a_pod_that_cannot_be_placed() -> None:
    w = placed(grace=120.0)
    w.show(o.claim("hopeless", "B", requests=[o.request(slots="1000")]), o.pod("hopeless"))
    w.turns()
    tried(w)
    w.now += 121.0
    assert reasons(w) == []


def test_no_device_is_freed_for_a_pod_that_cannot_use_the_node() -> None:
    w = one_device(grace=120.0)
    selector = {"kubernetes.io/hostname": "node-b"}
    w.show(o.node("node-b"), o.pod("other", nodeSelector=selector))
    w.turns()
    tried(w)
    w.now += 121.0
    assert reasons(w) == []


@pytest.mark.parametrize(
    "message",
    [
        "0/2 nodes are available: 1 node(s) had untolerated taint(s), 1 cannot allocate all claims.",
        "0/2 nodes are available: 2 resourceclaim not available on the node.",
    ],
)
def test_a_pod_refused_for_unallocated_claims_keeps_its_new_device_until_refused_again(
    message: str,
) -> None:
    """It may be waiting to be bound. With thousands of pods, this takes kube-scheduler minutes."""
    w = nics(devices=[o.device("eth1")], grace=120.0)
    w.show(o.claim("pod", "A"), o.pod("pod"))
    tried(w, message=message)
    w.write(w.assume_for("pod"))
    w.show(o.claim("other", "B"), o.pod("other"))
    w.turns()
    w.now += 121.0
    tried(w, "other")
    assert reasons(w) == []
    tried(w)
    assert reasons(w) == [WANTED]


def test_one_allocation_is_freed_for_each_waiting_pod() -> None:
    devices = [o.device(f"eth{number}", "1") for number in range(4)]
    w = nics(devices=devices, grace=120.0)
    for number in range(4):
        w.place(f"pod-{number}", "A")
        tried(w, f"pod-{number}")
    w.show(*(raw for name in ("x", "y") for raw in (o.claim(name, "B"), o.pod(name))))
    w.turns()
    w.now += 121.0
    begun = w.engine.deallocations(w.now)
    assert len(begun) == 2

    for release in begun:
        unreserve(w, release.name)
    assert reasons(w) == []
    w.now += 30.0
    assert [release.name for release in w.engine.deallocations(w.now)] == [release.name for release in begun]


def test_the_allocation_is_cleared_one_cool_down_after_reserved_for() -> None:
    w = placed(cool_down=30.0)
    w.gone("Node", "node-a")
    tried(w)
    (first,) = w.engine.deallocations(w.now)
    assert first.pods == {"uid-pod": "pod"} or list(first.pods.values()) == ["pod"]
    unreserve(w)
    assert reasons(w) == []
    w.now += 30.0
    assert reasons(w) == ["node node-a is gone"]


def test_a_nominated_pod_keeps_its_allocation() -> None:
    """It may be in the middle of being bound, for as long as 25 minutes."""
    w = placed()
    change(w, "Pod", "pod", status={"nominatedNodeName": "node-a"})
    w.gone("Node", "node-a")
    assert reasons(w) == []
    change(w, "Pod", "pod", status={"nominatedNodeName": ""})
    tried(w)
    assert reasons(w) == ["node node-a is gone"]


def test_a_pod_avoids_the_node_on_which_the_operator_deallocated_its_claim() -> None:
    w = one_device()
    unreserve(w)
    freed = {k: v for k, v in w.objects["ResourceClaim", "default", "pod"].items() if k != "status"}
    w.show(freed)
    refused = w.decide("pod")
    assert isinstance(refused, Unplaced)
    assert [verdict.reason.cause for verdict in refused.diagnosis.nodes] == [Cause.REFUSED_BEFORE]


def test_allocation_is_freed_if_the_other_claims_of_the_pod_do_not_fit() -> None:
    """One of two writes was lost, and the node no longer has room for the second claim."""
    w = nics(o.claim("one", "A"), o.claim("two", "A"), devices=[o.device("eth1", "1")])
    w.show(o.pod("pod", ["one"]))
    w.write(w.assume_for("pod"))
    w.show(o.pod("pod", ["one", "two"]))
    w.turns()
    assert reasons(w) == ["the pod's other claims cannot be allocated on that node"]


def test_a_shared_claim_stays_allocated_while_one_of_its_pods_can_use_it() -> None:
    """Another pod that shares it lacks a claim that cannot follow; the first is about to be bound."""
    w = nics(o.claim("shared", "A"), o.claim("more", "A"), devices=[o.device("eth1", "1")])
    w.show(o.pod("first", ["shared"]))
    w.write(w.assume_for("first"))
    w.show(o.pod("second", ["shared", "more"]))
    unreserve(w, "shared")
    w.turns()
    w.now += 30.0
    assert reasons(w) == []
    w.gone("Pod", "first", "default")
    w.turns()
    assert reasons(w) == ["the pod's other claims cannot be allocated on that node"]


def test_an_allocation_is_freed_if_another_pod_needs_the_room_on_its_node() -> None:
    w = nics(o.node(allocatable={"cpu": "2"}), grace=120.0)
    w.show(o.claim("pod", "A"), o.pod("pod", **o.cpu("2")))
    w.write(w.assume_for("pod"))
    w.show(o.claim("other", "B"), o.pod("other", **o.cpu("2")))
    w.turns()
    w.now += 121.0
    assert reasons(w) == []
    tried(w)
    assert reasons(w) == [WANTED]


def test_a_device_is_freed_for_the_only_pod_that_fits_among_many_pending_pods() -> None:
    """Only some can be examined in one search, and most of them do not fit whatever is freed."""
    w = nics(devices=[o.device("eth1")], grace=120.0)
    w.show(o.pod("busy", ["none"], nodeName="node-a", **o.cpu("4")))
    w.show(o.claim("pod", "A"), o.pod("pod"))
    w.write(w.assume_for("pod"))
    tried(w)
    for number in range(40):
        w.show(o.claim(f"large-{number}", "B"), o.pod(f"large-{number}", **o.cpu(f"{5000 + number}m")))
    w.show(o.claim("other", "B"), o.pod("other"))
    w.turns()
    w.now += 121.0
    tried(w, "other")
    found = []
    while not found and w.now < START + 300.0:
        w.now += 1.0
        found = reasons(w)
    assert found == [WANTED]


def test_deallocating_a_claim_that_many_pods_share_needs_no_scheduling_attempt(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    w = nics(o.claim("shared", "A"), o.claim("too-much", "A", requests=[o.request(slots="1000")]))
    w.show(o.pod("first", ["shared"]))
    w.write(w.assume_for("first"))
    w.show(*(o.pod(f"pod-{number}", ["shared", "too-much"]) for number in range(100)))
    w.gone("Pod", "first", "default")
    unreserve(w, "shared")
    w.turns()
    w.now += 30.0
    decisions = []
    monkeypatch.setattr(w.engine.placer, "decide", lambda *asked: decisions.append(asked))

    assert reasons(w) == ["the pod's other claims cannot be allocated on that node"]
    assert not decisions


def test_a_pod_bound_to_another_node_than_its_claim_is_reported_as_misplaced() -> None:
    w = placed()
    w.show(o.node("node-b"))
    change(w, "Pod", "pod", spec={"nodeName": "node-b"})
    assert [(n.reason, n.name) for n in memory.misplaced(w.engine)] == [("Misplaced", "pod")]


def test_the_search_for_misplaced_pods_tolerates_a_deletion_between_its_steps(monkeypatch) -> None:
    w = placed()
    w.show(o.node("node-b"), o.pod("other", nodeName="node-b"))
    change(w, "Pod", "pod", spec={"nodeName": "node-b"})
    monkeypatch.setattr(audit, "_GLANCES", 1)
    known = inventory(w.engine.state)
    steps = audit.misplaced_steps(dict(known.setting)["Node"], known.claims, known.pods)
    assert next(steps) == []
    w.gone("Pod", "other", "default")
    assert [[notice.name for notice in step] for step in steps] == [["pod"], []]


def test_audit_reports_each_claim_that_differs_between_memory_and_the_list() -> None:
    w = placed()
    claims = [raw for (kind, _, _), raw in w.objects.items() if kind == "ResourceClaim"]
    assert memory.differences(w.engine, claims) == ()
    assert len(memory.differences(w.engine, [])) == 1
    foreign = o.allocated(o.claim("unseen", "A"), "eth2")
    assert len(memory.differences(w.engine, [*claims, foreign])) == 1
    for raw in claims:
        w.gone("ResourceClaim", raw["metadata"]["name"], "default")
    w.show(foreign)
    memory.rebuild(w.engine)
    assert memory.differences(w.engine, [foreign]) == ()
    assert w.locks() == {"eth2": "subnet=A"}


def test_audit_ignores_assumed_allocations_and_rebuild_keeps_them() -> None:
    w = nics()
    w.assume("pod", "A")
    claims = [raw for (kind, _, _), raw in w.objects.items() if kind == "ResourceClaim"]
    assert memory.differences(w.engine, claims) == ()
    memory.rebuild(w.engine)
    assert w.locks() == {"eth1": "subnet=A"}
    assert len(tuple(w.engine.state.assumed)) == 1


def test_the_search_for_unused_allocations_is_linear_in_the_number_of_unbound_pods(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The scheduler is away: pods are allocated, and none is bound."""
    pods = 100
    w = World(
        o.node(allocatable={"pods": str(pods)}),
        o.device_class(),
        o.metadata_slice(),
        o.device_slice([o.device("eth1", slots=str(pods))]),
        grace=120.0,
    )
    for number in range(pods):
        w.place(f"pod-{number}", "A")
    w.now += 121.0
    world, looks = w.engine.state, 0
    look = world.allocation_of

    def counted(claim: Claim) -> Allocation | None:
        nonlocal looks
        looks += 1
        return look(claim)

    monkeypatch.setattr(world, "allocation_of", counted)
    monkeypatch.setattr(world._assumptions, "allocation_of", counted)
    assert reasons(w) == []
    assert looks <= 4 * pods


def test_the_claim_of_a_pod_that_is_bound_to_its_nominated_node_is_not_examined_any_more() -> None:
    w = placed()
    node = w.engine.state.pinned_if_whole(("default", "pod"))
    change(w, "Pod", "pod", status={"nominatedNodeName": node})
    change(w, "Pod", "pod", spec={"nodeName": node})
    with mock.patch.object(deallocations, "is_own", wraps=deallocations.is_own) as examine:
        assert reasons(w) == []
    assert examine.call_count == 0
