"""Which ends of pods reserve a device, and whose lock limit counts it."""

import pytest
from harness.builders import objects as o
from harness.builders.rollout_dumps import rolling
from harness.engine.bounds import OTHER, Bounded, bounded
from harness.engine.rollouts import Rolling, nodes

from sharing_affinity.engine.reports.reservations import reserved_devices


@pytest.mark.parametrize("shared", [False, True], ids=["own claim", "shared claim"])
def test_restart_reserves_no_device_for_a_claim_that_another_pod_still_uses(shared):
    world = Rolling()
    world.declare("Deployment", replicas=1)
    world.fill("a", n1=1)
    claim = world.objects["ResourceClaim", "default", "web-0"]
    world.show({**claim, "metadata": {**claim["metadata"], "ownerReferences": []}})
    if shared:
        world.show(o.pod("sidekick", ["web-0"], nodeName="n1"))
    assert not world.start("waiter", "w")
    world.gone("Pod", "web-0", "default")
    world.release("sidekick")
    world.gone("ResourceClaim", "web-0", "default")
    world.wait(12)
    assert bool(world.devices("waiter")) is shared


def test_a_rolling_update_keeps_a_device_for_its_next_surge_pod():
    """Between two steps, the Deployment has all its replicas and no pending pod."""
    world = Rolling(*nodes("n1", "n2", "n3"))
    world.declare("Deployment", replicas=2, strategy=rolling(1, 0))
    for name, subnet in (("web-0", "a"), ("web-1", "a"), ("web-2", "b")):
        assert world.replica(name, subnet, slots="4")
    assert not world.start("waiter", "w")
    world.terminate("web-0")
    world.end("web-0")
    world.wait(12)
    assert not world.devices("waiter")
    assert world.replica("web-3", "b", slots="4")


def test_restart_does_not_use_the_lock_limit_of_another_namespace():
    world = Bounded(bounded(1, **{OTHER: 1}), 2)
    world.declare("Deployment", replicas=1)
    world.fill("a", n0=1)
    world.end("web-0")
    assert world.start("tenant", "t", namespace=OTHER)
    assert world.held(OTHER) == {("n1", "eth0")}


def test_restart_reservation_ends_when_the_pods_are_back_even_if_no_controller_was_read():
    world = Rolling(*nodes("n1", "n2"))
    world.kind, world.engine.state.workload_objects.on_demand = "Deployment", True
    assert world.replica("web-0", "a", node="n1")
    world.end("web-0")
    assert not world.start("waiter", "w", nodeSelector={"kubernetes.io/hostname": "n1"})
    assert world.replica("web-1", "a", node="n2")
    assert reserved_devices(world.engine.state, world.now) == ()
