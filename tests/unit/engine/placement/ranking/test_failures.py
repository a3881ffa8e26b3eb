"""A namespace avoids a device on which its pods keep failing."""

import pytest
from harness.builders import objects as o
from harness.engine.preempting import Preempting

CRASHING = {
    "conditions": [{"type": "Ready", "status": "False"}],
    "containerStatuses": [{"name": "main", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}],
}


def after(*phases, devices=("eth1", "eth2")):
    """Pods end one after the other. The watch drops each, and the operator then reads how it has ended."""
    world = Preempting("off", *o.equipped("node-a", *devices), scoring=True)
    for number, phase in enumerate(phases):
        assert world.start(f"try-{number}", "a", restartPolicy="Never") == ["eth1"]
        world.end(f"try-{number}")
        ended = world.engine.state.failures.next_to_read()
        world.engine.state.failures.note(ended.key[0], ended.devices, world.now, has_failed=phase == "Failed")
        assert world.engine.state.failures.next_to_read() is None
    return world


@pytest.mark.parametrize(
    ("phases", "device"),
    [
        (["Failed"], "eth1"),
        (["Failed", "Failed"], "eth2"),
        (["Succeeded"] * 3, "eth1"),
        (["Failed", "Succeeded", "Failed"], "eth1"),
    ],
)
def test_two_failures_in_a_row_send_the_next_pod_to_another_device(phases, device):
    assert after(*phases).start("next", "a") == [device]


def test_device_with_failed_pods_of_one_namespace_is_still_used_by_another():
    assert after("Failed", "Failed").start("next", "a", namespace="other") == ["eth1"]


def test_pod_gets_a_device_with_repeated_failures_if_no_other_fits():
    assert after("Failed", "Failed", devices=["eth1"]).start("next", "a") == ["eth1"]


def test_device_with_repeated_failures_is_used_again_after_15_minutes():
    world = after("Failed", "Failed")
    world.now += 901
    assert world.start("next", "a") == ["eth1"]


def test_two_crash_looping_pods_send_the_next_pod_to_another_device():
    world = after()
    for name in ("first", "second"):
        assert world.start(name, "a") == ["eth1"]
        world.change(("default", name), "status", **CRASHING)
    assert world.start("next", "a") == ["eth2"]


def test_deleted_pod_is_not_checked_for_a_failure():
    world = after()
    world.start("deleted", "a", restartPolicy="Never")
    world.change(("default", "deleted"), "metadata", deletionTimestamp="2026-01-01T00:01:00Z")
    world.end("deleted")
    assert world.engine.state.failures.next_to_read() is None
