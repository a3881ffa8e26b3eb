"""The remedy for a stopped rollout is enough in the order in which Kubernetes removes old pods."""

import pytest
from harness.builders.rollout_dumps import rolling
from harness.engine.rollouts import BY_DEVICE, Rolling, nodes, unavailable

from sharing_affinity.api.core.replicas import DELETION_COST

COSTS = {"n1": -2, "n2": -1}


@pytest.mark.parametrize(
    ("revisions", "needed"), [("11111111", 4), ("11112222", 6)], ids=["one ReplicaSet", "two ReplicaSets"]
)
def test_advised_max_unavailable_is_just_enough_to_free_a_device_for_the_rollout(revisions, needed):
    """The Deployment controller empties the oldest ReplicaSet first. Costs count only within each."""
    world = Rolling(*nodes(*COSTS))
    world.declare("Deployment", replicas=8, strategy=rolling(1, 0))
    old = []
    for number, (revision, node) in enumerate(zip(revisions, [*COSTS] * 4, strict=True)):
        annotations = BY_DEVICE | {DELETION_COST: str(COSTS[node])}
        assert world.replica(f"web-{number}", "a", node=node, revision=revision, annotations=annotations)
        old.append((revision, COSTS[node], f"web-{number}"))
    assert not world.replica("web-new", "b", revision="3")
    world.wait(6)
    assert unavailable(needed) in world.answers["web-new"].stall.advice

    for *_, name in sorted(old)[:needed]:
        assert not world.devices("web-new")
        world.end(name)
    world.wait(12)
    assert world.devices("web-new")
