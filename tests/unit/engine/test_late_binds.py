"""A claim stays with its node while kube-scheduler may be binding one of its pods there."""

import pytest
from harness.builders import objects as o
from harness.engine.lagging import Behind
from harness.engine.rollouts import nodes

UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}
UNALLOCATED = "0/1 nodes are available: 1 cannot allocate all claims."
CLEARED = "0/1 nodes are available: 1 no. deallocation of ResourceClaim completed, preemption: no"
NOT_THERE = "0/2 nodes are available: 1 resourceclaim not available on the node, 1 no."
TAINTED = "0/2 nodes are available: 2 node(s) had untolerated taint(s)."

LOSSES = {
    "down": lambda world: world.show(o.node("n1", taints=[UNREACHABLE])),
    "drained": lambda world: world.show(o.node("n1", taints=[{"key": "repair", "effect": "NoExecute"}])),
    "gone": lambda world: world.gone("Node", "n1"),
}


def plain(world):
    assert world.start("pod", "a")


def without_priority_classes(world):
    world.gone("PriorityClass", "high")
    plain(world)


def shared(world):
    world.show(o.claim("claim", "a"), o.pod("first", ["claim"]), o.pod("pod", ["claim"]))
    world.run()


def gang(world):
    head = {"apiVersion": "scheduling.k8s.io/v1beta1", "kind": "PodGroup", "metadata": o.meta("g", "default")}
    world.show({**head, "spec": {"schedulingPolicy": {"gang": {"minCount": 2}}}})
    for name in ("pod", "first"):
        world.start(name, "a", schedulingGroup={"podGroupName": "g"})
    world.wait(2)


def cleared_before(world):
    plain(world)
    world.show({**world.claims_of("pod")[0], "status": {}})
    world.refuse_with("pod", CLEARED)
    world.wait(80)


def refused_until_its_victims_had_gone(world):
    plain(world)
    world.refuse_with("pod", "0/1 nodes are available: 1 Insufficient cpu.")


def refused_just_before_the_allocation(world):
    plain(world)
    world.refuse_with("pod", UNALLOCATED)


CASES = [
    plain,
    without_priority_classes,
    shared,
    gang,
    cleared_before,
    refused_until_its_victims_had_gone,
    refused_just_before_the_allocation,
]


def on_a_lost_node(case, loss="down"):
    world = Behind(*nodes("n1"))
    case(world)
    assert world.node_of("pod") == "n1"
    LOSSES[loss](world)
    world.show(*nodes("n2"))
    return world


@pytest.mark.parametrize("loss", LOSSES)
@pytest.mark.parametrize("case", CASES)
def test_without_a_refusal_the_claim_leaves_a_lost_node_after_ten_cool_downs(case, loss):
    world = on_a_lost_node(case, loss)
    world.wait(296)
    assert world.node_of("pod") == "n1"
    world.wait(50)
    assert world.node_of("pod") == "n2"


@pytest.mark.parametrize("case", CASES)
def test_after_a_refusal_the_claim_leaves_a_lost_node_after_one_cool_down(case):
    world = on_a_lost_node(case)
    for name in [name for kind, _, name in world.objects if kind == "Pod"]:
        world.refuse_with(name, TAINTED)
    world.wait(50)
    assert world.node_of("pod") == "n2"


@pytest.mark.parametrize("case", CASES)
def test_a_claim_stays_on_a_lost_node_across_a_leader_change_while_a_bind_is_possible(case):
    world = on_a_lost_node(case)
    world.wait(40)
    world.fail_over()
    world.wait(256)
    assert world.node_of("pod") == "n1"


def test_the_refusal_of_one_pod_does_not_free_a_shared_claim():
    world = on_a_lost_node(shared)
    world.refuse_with("first", TAINTED)
    world.wait(290)
    assert world.node_of("pod") == "n1"


def test_a_pod_with_a_scheduling_gate_does_not_keep_a_shared_claim_on_a_lost_node():
    world = on_a_lost_node(shared)
    world.show(o.pod("gated", ["claim"], schedulingGates=[{"name": "example.com/wait"}]))
    for name in ("first", "pod"):
        world.refuse_with(name, TAINTED)
    world.wait(50)
    assert world.node_of("pod") == "n2"


@pytest.mark.parametrize(("ending", "seconds"), [("refusal", 4), ("deletion", 4), ("silence", 110)])
def test_kube_scheduler_cannot_clear_a_claim_for_one_pod_while_it_binds_another(ending, seconds):
    world = Behind(*nodes("n1"))
    world.gone("PriorityClass", "high")
    shared(world)
    world.refuse_with("first", NOT_THERE)
    world.wait(200)
    assert consumers(world) == ["guards"]
    if ending == "refusal":
        world.refuse_with("pod", NOT_THERE)
    elif ending == "deletion":
        world.gone("Pod", "pod", "default")
    world.wait(seconds)
    assert consumers(world) == ["pods"]


def consumers(world):
    return [one["resource"] for one in world.claims_of("first")[0]["status"]["reservedFor"]]


def test_a_claim_of_one_pod_leaves_a_lost_node_as_soon_as_kube_scheduler_clears_it():
    world = on_a_lost_node(plain)
    world.show({**world.claims_of("pod")[0], "status": {}})
    world.wait(2)
    assert world.node_of("pod") == "n2"


def misplaced(world):
    return [name for reason, name, _ in world.events if reason == "Misplaced"]


def test_a_pod_bound_to_another_node_than_its_claim_is_reported_once_within_seconds():
    world = on_a_lost_node(plain)
    world.wait(350)
    world.change(("default", "pod"), "spec", nodeName="n1")
    world.wait(8)
    assert misplaced(world) == ["pod"]
    world.wait(60)
    assert misplaced(world) == ["pod"]


def test_a_pod_is_not_reported_as_misplaced_while_the_watch_of_claims_lags():
    world = Behind(*nodes("n1", "n2"))
    world.show(o.allocated(o.claim("pod", "a"), "eth1", pool="n1"), o.pod("pod", nodeName="n2"))
    world.wait(2)
    world.show(o.allocated(o.claim("pod", "a"), "eth1", pool="n2"))
    world.wait(60)
    assert misplaced(world) == []


@pytest.mark.parametrize(
    ("reason", "message"),
    [("Unschedulable", "0/1 nodes are available: 1 Insufficient cpu."), ("SchedulerError", "504 Timeout")],
)
def test_a_temporary_refusal_does_not_speed_up_the_deallocation_of_a_lost_device(reason, message):
    world = Behind(*nodes("n1"))
    plain(world)
    condition = {"type": "PodScheduled", "status": "False", "reason": reason, "message": message}
    world.change(("default", "pod"), "status", conditions=[condition])
    world.show(o.device_slice([], pool="n1"), *nodes("n2"))
    world.wait(296)
    assert world.node_of("pod") == "n1"
    world.wait(360)
    assert world.node_of("pod") == "n2"


def test_after_a_failover_a_refused_pod_still_loses_its_device_to_a_pod_that_needs_it():
    world = Behind(*nodes("n1"))
    plain(world)
    world.refuse_with("pod", NOT_THERE)
    world.wait(10)
    world.fail_over()
    assert not world.start("waiter", "b")
    world.wait(170)
    assert world.devices("waiter")
