"""Pods that have a node or are about to get one, and other pods that share their claims."""

from typing import Any

from harness.builders import objects as o
from harness.engine.worlds import World

from sharing_affinity.engine import NotServed, Placed, Unplaced

JSON = dict[str, Any]
BOUND = {"conditions": [{"type": "PodScheduled", "status": "True"}]}


def two() -> World:
    """Two nodes with a device each."""
    return World(o.device_class(), *o.equipped("node-a", "nic"), *o.equipped("node-b", "nic"))


def deallocate(w: World, claim: str) -> None:
    raw = w.objects["ResourceClaim", "default", claim]
    w.show({key: value for key, value in raw.items() if key != "status"})


def bind(w: World, name: str, claims: list[str], node: str = "node-a") -> None:
    w.show(o.pod(name, claims, nodeName=node, status=BOUND))


def node_of(w: World, pod: str) -> str:
    decision = w.decide(pod)
    assert isinstance(decision, Placed), decision
    return decision.node


def test_the_next_pod_of_a_shared_claim_is_placed_at_once() -> None:
    """A drained node: the claim is deallocated when the old pod has ended. No pod was refused."""
    for late in (False, True):
        w = two()
        w.show(o.claim("shared", "A"), o.pod("old", ["shared"]))
        w.write(w.assume_for("old"))
        bind(w, "old", ["shared"])
        w.show(o.pod("new", ["shared"]), o.node("node-a", unschedulable=True))
        if late:
            # The end of the claim's allocation is seen before that of the pod.
            deallocate(w, "shared")
            w.gone("Pod", "old", "default")
        else:
            w.gone("Pod", "old", "default")
            deallocate(w, "shared")
        assert node_of(w, "new") == "node-b"


def test_a_shared_claim_can_change_node_when_its_first_pod_is_deleted_before_the_bind() -> None:
    w = two()
    w.show(o.claim("shared", "A"), o.pod("first", ["shared"]), o.pod("second", ["shared"]))
    w.write(w.assume_for("first"))
    w.show(o.node("node-a", unschedulable=True))
    deallocate(w, "shared")
    w.gone("Pod", "first", "default")
    assert node_of(w, "second") == "node-b"


def test_a_deallocation_by_the_scheduler_excludes_the_node_only_for_that_pod() -> None:
    w = two()
    w.show(o.claim("shared", "A"), o.pod("first", ["shared"]), o.pod("second", ["shared"]))
    w.write(w.assume_for("first"))
    deallocate(w, "shared")
    assert isinstance(w.decide("first"), Unplaced)
    assert node_of(w, "second") == "node-a"


def test_a_bound_pod_whose_claim_was_deallocated_gets_a_new_allocation_on_its_node() -> None:
    w = two()
    w.show(o.claim("claim", "A"))
    bind(w, "pod", ["claim"], "node-b")
    assert isinstance(w.decide("pod"), Unplaced)
    w.now += 5.0
    decided = w.engine.work(w.now, w.new_uuid)
    assert [(d.pod[1], getattr(d.decision, "node", "")) for d in decided] == [("pod", "node-b")]


def test_a_bound_pod_that_cannot_get_its_device_back_gets_a_reason() -> None:
    w = two()
    w.place("holder", "B")
    w.show(o.claim("claim", "A"))
    bind(w, "pod", ["claim"])
    w.now += 5.0
    refused = w.decide("pod")
    assert isinstance(refused, Unplaced)
    assert refused.message.startswith(
        "a claim of the pod is not allocated, and cannot be allocated on node node-a"
    )


def test_a_pod_created_with_a_node_name_gets_no_device_at_first() -> None:
    w = two()
    w.show(o.claim("claim", "A"), o.pod("pod", ["claim"], nodeName="node-a"))
    assert w.engine.state.pending.in_order() == (("default", "pod"),)
    assert isinstance(w.decide("pod"), NotServed)


def test_a_pod_with_a_node_name_gets_a_device_once_its_kubelet_reports_it() -> None:
    w = two()
    w.show(o.claim("claim", "A"), o.pod("pod", ["claim"], nodeName="node-b"))
    assert [type(d.decision) for d in w.engine.run_until_settled(w.now, w.new_uuid)][-1] is NotServed
    w.now += 60.0
    bind(w, "pod", ["claim"], "node-b")
    decisions = [d.decision for d in w.engine.run_until_settled(w.now, w.new_uuid)]
    assert [d.node for d in decisions if isinstance(d, Placed)] == ["node-b"]


def test_a_shared_claim_is_allocated_on_the_node_for_which_one_of_its_pods_is_nominated() -> None:
    """That pod may be in the middle of being bound."""
    w = two()
    w.show(o.claim("shared", "A"), o.pod("first", ["shared"], status={"nominatedNodeName": "node-b"}))
    w.show(o.pod("second", ["shared"]))
    assert node_of(w, "second") == "node-b"
    w.show(o.node("node-b", unschedulable=True))
    assert isinstance(w.decide("second"), Unplaced)
    w.show(o.pod("first", ["shared"], status={"nominatedNodeName": ""}))
    assert node_of(w, "second") == "node-a"


def test_pods_that_share_a_claim_need_no_room_until_they_are_bound() -> None:
    """Anti-affinity may keep them off the node for ever."""
    w = World(o.device_class(), *o.equipped("node-a", "nic"), o.node("node-a", allocatable={"cpu": "4"}))
    w.show(o.claim("shared", "A"), o.pod("first", ["shared"], **o.cpu("2")))
    w.write(w.assume_for("first"))
    w.show(o.pod("first", ["shared"], nodeName="node-a", status=BOUND, **o.cpu("2")))
    w.show(*(o.pod(f"next-{number}", ["shared"], **o.cpu("2")) for number in range(3)))

    w.show(o.claim("other", "A"), o.pod("other", ["other"], **o.cpu("2")))
    assert node_of(w, "other") == "node-a"


def test_a_pod_that_waits_for_cpu_is_retried_when_another_pod_leaves_reserved_for() -> None:
    w = World(o.device_class(), *o.equipped("node-a", "nic"), o.node("node-a", allocatable={"cpu": "2"}))
    w.show(o.claim("claim", "A"), o.pod("pod", ["claim"], **o.cpu("2")))
    w.write(w.assume_for("pod"))
    w.show(o.claim("other", "A"), o.pod("other", ["other"], **o.cpu("2")))
    w.turns()
    assert w.turns() == set()

    raw = w.objects["ResourceClaim", "default", "claim"]
    w.show({**raw, "status": {"allocation": raw["status"]["allocation"]}})
    assert w.turns() == {"other"}
