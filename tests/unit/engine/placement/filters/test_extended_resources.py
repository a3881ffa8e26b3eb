"""A pod with ``nvidia.com/gpu`` and a shared NIC needs a node with a free GPU, whoever offers it."""

import pytest
from harness.builders import objects as o
from harness.engine.node_groups import Scaling, node_group
from harness.engine.worlds import World

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import Placed, Reason

GPU, DRIVER = "nvidia.com/gpu", "gpu.nvidia.com"
CLASS = o.device_class("gpu", selectors=[o.cel(f'device.driver == "{DRIVER}"')], extendedResourceName=GPU)
ADOPTED = (o.affinity_driver((), DRIVER), o.fence_rule(DRIVER, "2025-01-01T00:00:00Z"))


def gpus(node, number=1):
    return o.device_slice([{"name": f"gpu-{i}"} for i in range(number)], f"{node}-gpus", node, driver=DRIVER)


def wanting(number=1, resource=GPU):
    return {"containers": [{"name": "main", "resources": {"requests": {resource: str(number)}}}]}


def cluster(*more):
    """Node a has no GPU, b has one of a device plugin, and c has one of a DRA driver."""
    nodes = (*o.equipped("a"), *o.equipped("b", allocatable={GPU: "1"}), *o.equipped("c"))
    return World(o.device_class(), CLASS, *nodes, gpus("c"), *more)


def place(w, name, **spec):
    w.show(o.claim(name, "A"), o.pod(name, **spec or wanting()))
    if isinstance(decision := w.decide(name), Placed):
        w.engine.assume(decision)
        return decision.node
    return decision


def in_use(pod, node):
    """The claim that kube-scheduler makes for a pod."""
    owner = {"apiVersion": "v1", "kind": "Pod", "name": pod, "uid": f"uid-default-{pod}", "controller": True}
    claim = o.claim(f"{pod}-gpu", requests=[o.request("gpu", "gpu")], ownerReferences=[owner])
    return o.allocated(claim, "gpu-0", pool=node, share=None, requests=["gpu"], driver=DRIVER)


def test_each_gpu_gets_one_pod_also_before_the_pods_are_bound():
    w = cluster()
    assert [place(w, "first"), place(w, "second")] == ["b", "c"]
    assert place(w, "third").diagnosis.counts() == {Cause.INSUFFICIENT(resource=GPU): 3}


def test_pod_can_request_a_device_by_the_implicit_resource_name_of_its_device_class():
    assert place(cluster(), "pod", **wanting(resource="deviceclass.resource.kubernetes.io/gpu")) == "c"


def test_dra_gpus_are_ignored_on_a_node_where_a_device_plugin_offers_the_resource():
    w = cluster(gpus("b", 4))
    assert place(w, "pod", **wanting(2)).reason is Reason.NO_NODE


def test_a_gpu_that_kube_scheduler_has_allocated_before_the_bind_counts_once():
    w = World(o.device_class(), CLASS, *o.equipped("c"), gpus("c", 2))
    assert place(w, "first") == "c"
    w.show(in_use("first", "c"))
    assert place(w, "second") == "c"


def test_pod_is_tried_again_when_a_gpu_is_deallocated():
    w = World(o.device_class(), CLASS, *o.equipped("c"), gpus("c"), in_use("old", "c"))
    w.show(o.claim("pod", "A"), o.pod("pod", **wanting()))
    assert (w.turns(), tuple(w.engine.state.assumed)) == ({"pod"}, ())
    w.gone("ResourceClaim", "old-gpu", "default")
    assert (w.turns(), w.engine.state.pinned_if_whole(("default", "pod"))) == ({"pod"}, "c")


def test_newest_device_class_wins_when_two_map_the_same_extended_resource():
    nothing = o.device_class("a-newer", selectors=[o.cel("false")], extendedResourceName=GPU)
    nothing["metadata"]["creationTimestamp"] = "2026-01-02T00:00:00Z"
    w = World(o.device_class(), nothing, CLASS, *o.equipped("c"), gpus("c"))
    assert place(w, "pod").reason is Reason.NO_NODE


@pytest.mark.parametrize("scheduler", ["default-scheduler", "volcano"])
def test_a_pod_without_claims_is_left_alone_while_a_device_plugin_can_serve_it(scheduler):
    w = cluster(*ADOPTED, o.pod("pod", resourceClaims=[], schedulerName=scheduler, **wanting()))
    assert w.turns() == {"pod"}
    assert w.decide("pod").reason is Reason.NOT_OURS
    w.gone("Node", "b")
    assert w.turns() == {"pod"}
    assert w.decide("pod").reason is Reason.UNSUPPORTED


def test_pod_that_can_get_no_gpu_is_not_allocated_a_nic():
    w = cluster(*ADOPTED)
    assert (
        place(w, "elsewhere", nodeSelector={"kubernetes.io/hostname": "c"}, **wanting()).reason
        is Reason.UNSUPPORTED
    )
    assert place(w, "pod") == "b"


@pytest.mark.parametrize("source", ["plugin", "driver"])
def test_planned_new_nodes_have_as_many_gpus_as_the_sampled_node_of_their_group(source):
    w = Scaling(node_group(), CLASS, *([gpus("former", 2)] if source == "driver" else []))
    w.remember(allocatable={GPU: "2"} if source == "plugin" else {})
    w.want(*"aaaaa", **wanting())
    asked = [wish.requests.get(GPU) for wish in w.wishes()]
    assert asked == ([2, 2, 1] if source == "plugin" else [None] * 3)
