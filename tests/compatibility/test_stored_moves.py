"""What moves and locks store on a pod is read whole, and can be undone."""

import json
from pathlib import Path
from typing import Any

from sharing_affinity.api import parse_pod
from sharing_affinity.api.stored import moves, scale_down

NODE, DEVICES = "node-b", (("gpu.example.com", "rack/node-b", "gpu-1"),)
START, DEADLINE = 1799143200, 1799143800
REPLICA_SET = "7d1f0c52-3a9e-4b6b-8c44-1e5a2b9d0f63"
SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"
DO_NOT_DISRUPT = "karpenter.sh/do-not-disrupt"
KEEPS_NODE = "sharingaffinity.dev/keeps-node"


def load(name: str) -> Any:
    return json.loads((Path(__file__).parent / "stored" / name).read_bytes())


def test_an_open_move_with_a_destination_and_a_deadline() -> None:
    raw = load("e2401c83/released-pod.json")
    move = parse_pod(raw).move
    assert move is not None
    assert (move.deployment, move.destination, move.deadline) == ("chat", (NODE, DEVICES), DEADLINE)
    assert (move.is_new(raw["metadata"]["uid"]), move.is_new("11111111-2222")) == (False, True)
    restored = moves.restoring(raw, move)["metadata"]
    (owner,) = restored["ownerReferences"]
    assert (owner["uid"], restored["labels"]["pod-template-hash"]) == (REPLICA_SET, "5c8d9f7b66")


def test_the_destination_of_an_evicted_pod() -> None:
    assert [parse_pod(raw).replica.eviction for raw in load("e2401c83/evicted-pods.json")] == [
        ((NODE, DEVICES), DEADLINE, False),
        ((NODE, ()), DEADLINE, True),
    ]


def test_a_plan_names_the_controllers_that_were_in_one_zone() -> None:
    plan = parse_pod(load("e2401c83/waiting-pod.json")).plan
    assert plan is not None
    assert (plan.since, plan.node, plan.devices, plan.reason) == (START, NODE, DEVICES, "MovingHolders")
    assert (plan.replicas, plan.together, plan.one_zone) == (((REPLICA_SET, 2),), (), (REPLICA_SET,))


def test_a_pod_that_keeps_its_node_gets_its_earlier_annotations_back() -> None:
    kept = [parse_pod(raw).keeps_node for raw in load("0c691ee8/kept-pods.json")]
    assert [(one.ours, one.keep_node(one.ours)) for one in kept] == [
        (SAFE_TO_EVICT, True),
        (SAFE_TO_EVICT, True),
        (DO_NOT_DISRUPT, True),
    ]
    assert [scale_down.patch(one, "", "8")["metadata"]["annotations"] for one in kept] == [
        {SAFE_TO_EVICT: None, KEEPS_NODE: None},
        {SAFE_TO_EVICT: "true", KEEPS_NODE: None},
        {DO_NOT_DISRUPT: None, KEEPS_NODE: None},
    ]
