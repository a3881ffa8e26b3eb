"""By default, a device whose pods end by themselves is closed to pods of lower priority."""

import pytest
from harness.builders import objects as o
from harness.engine.preempting import Preempting

from sharing_affinity.engine import Options

DEFAULT = Options().lock_preemption
JOB = {"restartPolicy": "Never"}


def with_a_waiting_pod(mode=DEFAULT, priority=10, holder=JOB):
    world = Preempting(mode)
    world.show({"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": o.meta("high")})
    assert world.start("holder", "a", **holder)
    assert not world.start("important", "b", priority)
    return world


def test_lower_priority_pods_stay_off_a_closed_device_however_long_its_job_runs():
    world = with_a_waiting_pod()
    world.wait(1000)
    assert not world.start("later", "a", **JOB)
    world.end("holder")
    world.wait(12)
    assert (world.devices("important"), world.devices("later"), world.evicted) == (["eth1"], [], [])


def test_equal_priority_pods_may_join_a_closed_device_in_the_default_mode():
    world = with_a_waiting_pod()
    world.wait(120)
    assert world.start("later", "a", 10, **JOB)


def test_closed_device_reopens_when_a_long_running_pod_joins_it():
    world = with_a_waiting_pod()
    assert world.start("server", "a", 10)
    world.wait(12)
    assert world.start("later", "a", **JOB)


@pytest.mark.parametrize("case", [{"mode": "off"}, {"priority": 0}, {"holder": {}}], ids=str)
def test_no_device_is_closed_with_mode_off_equal_priority_or_a_long_running_holder(case):
    world = with_a_waiting_pod(**case)
    assert (world.closed(), world.start("later", "a", **JOB)) == ({}, ["eth1"])
