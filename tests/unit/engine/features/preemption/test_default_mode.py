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


def test_later_pods_of_lower_priority_wait_however_long_the_job_takes():
    world = with_a_waiting_pod()
    world.wait(1000)
    assert not world.start("later", "a", **JOB)
    world.end("holder")
    world.wait(12)
    assert (world.devices("important"), world.devices("later"), world.evicted) == (["eth1"], [], [])


def test_later_pods_of_equal_priority_join():
    world = with_a_waiting_pod()
    world.wait(120)
    assert world.start("later", "a", 10, **JOB)


def test_the_device_opens_when_a_pod_has_joined_that_never_ends():
    world = with_a_waiting_pod()
    assert world.start("server", "a", 10)
    world.wait(12)
    assert world.start("later", "a", **JOB)


@pytest.mark.parametrize("case", [{"mode": "off"}, {"priority": 0}, {"holder": {}}], ids=str)
def test_no_device_is_closed_in_vain_or_against_the_flag(case):
    world = with_a_waiting_pod(**case)
    assert (world.closed(), world.start("later", "a", **JOB)) == ({}, ["eth1"])
