"""Without a node group, one pod of each node with a lock tells the autoscaler to keep the node."""

import pytest
from harness.builders import objects as o
from harness.builders.running import PREFERRED
from harness.engine.preempting import Preempting

from sharing_affinity.api import parse_pod
from sharing_affinity.api.stored import scale_down
from sharing_affinity.engine.features.node_groups.kept_nodes import KeptNodes

SAFE, DISRUPT = "cluster-autoscaler.kubernetes.io/safe-to-evict", "karpenter.sh/do-not-disrupt"


def review(world):
    return KeptNodes(world.engine.node_groups).review()


def running(*raws, **annotations):
    world = Preempting("off", *raws)
    for name in ("first", "second"):
        assert world.start(name, "a", owner="StatefulSet/web", volumes=[{"name": "tmp", "emptyDir": {}}])
        world.change(("default", name), "metadata", annotations=annotations.get(name, {}))
    return world


def annotated(world):
    """Make the writes that are due. Returns the autoscalers' annotations by pod."""
    for _ in range(3):
        for pod, key in [write for step in review(world) for write in step]:
            merged = world.objects["Pod", *pod.key]["metadata"]["annotations"]
            merged = merged | scale_down.patch(pod.keeps_node, key, "")["metadata"]["annotations"]
            world.change(pod.key, "metadata", annotations={k: v for k, v in merged.items() if v is not None})
    assert not any(review(world))
    pods = {key[2]: raw["metadata"]["annotations"] for key, raw in world.objects.items() if key[0] == "Pod"}
    return {
        name: {k: v for k, v in found.items() if k in (SAFE, DISRUPT)}
        for name, found in pods.items()
        if found
    }


def test_safe_to_evict_annotation_moves_to_another_holder_when_its_pod_ends():
    world = running()
    assert annotated(world) == {"first": {SAFE: "false"}}
    world.end("first")
    assert annotated(world) == {"second": {SAFE: "false"}}


@pytest.mark.parametrize(
    "spec",
    [
        {"unschedulable": True},
        {"taints": [{"key": "karpenter.sh/disrupted", "effect": "NoSchedule"}]},
        {"taints": [{"key": "karpenter.sh/rebooting", "effect": "NoSchedule"}]},
    ],
)
def test_a_node_of_karpenter_is_kept_until_it_is_drained(spec):
    world = running()
    world.show(node := o.node(labels={"karpenter.sh/nodepool": "gpus"}))
    assert annotated(world) == {"first": {DISRUPT: "true"}}
    world.show(node | {"spec": spec})
    assert annotated(world) == {}


@pytest.mark.parametrize("keys", [[], [PREFERRED]])
def test_node_is_not_protected_from_scale_down_when_its_driver_has_no_required_keys(keys):
    adopted = o.node(), o.device_slice([o.device("eth1", fence=False)]), o.fence_rule()
    world = running(*adopted, o.affinity_driver([o.SUBNET]))
    assert annotated(world)
    world.show(o.affinity_driver(keys))
    assert annotated(world) == {}


def test_users_safe_to_evict_annotation_is_unchanged_if_another_pod_can_keep_the_node():
    assert annotated(running(first={SAFE: "true"})) == {"first": {SAFE: "true"}, "second": {SAFE: "false"}}
    assert annotated(running(second={SAFE: "false"})) == {"second": {SAFE: "false"}}


def test_overwritten_safe_to_evict_annotation_still_counts_for_moves_and_is_restored():
    world = running(first={SAFE: "true"}, second={SAFE: "true"})
    assert annotated(world)["first"] == {SAFE: "false"}
    pod = parse_pod(world.objects["Pod", "default", "first"])
    assert (pod.stays, any(pod.replica.local_data)) == (False, False)
    world.show(o.node() | {"spec": {"unschedulable": True}})
    assert annotated(world) == {"first": {SAFE: "true"}, "second": {SAFE: "true"}}


@pytest.mark.parametrize("text", ["", "[]", '{"version": 1, "annotation": "other"}', '{"version": 2}'])
def test_invalid_marker_does_not_make_safe_to_evict_count_as_written_by_the_operator(text):
    assert not scale_down.read({scale_down.ANNOTATION: text, SAFE: "false"}).ours
