"""By default, a device whose pods end by themselves is closed to pods of lower priority."""

import json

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


def test_lower_priority_pods_stay_off_a_closed_device_for_longer_than_reopen_after():
    world = with_a_waiting_pod()
    world.wait(1000)
    assert not world.start("later", "a", **JOB)
    world.end("holder")
    world.wait(12)
    assert (world.devices("important"), world.devices("later"), world.evicted) == (["eth1"], [], [])


def skip(world, hours):
    world.now += hours * 3600
    world.wait(12)


@pytest.mark.parametrize(("owner", "hours"), [("", 1), ("Job/hangs", 24), ("RayCluster/idle", 24)])
def test_device_opens_for_good_if_its_pod_only_seems_to_end_by_itself(owner, hours):
    world = with_a_waiting_pod(holder=JOB | {"owner": owner})
    skip(world, hours - 0.1)
    assert not world.start("later", "a", **JOB)
    skip(world, 0.1)
    assert (world.closed(), world.devices("later")) == ({}, ["eth1"])
    world.end("later")
    world.fail_over()
    skip(world, 2)
    assert world.closed() == {}


def test_closing_ends_after_a_day_although_ever_new_pods_of_equal_priority_join():
    world = with_a_waiting_pod(holder=JOB | {"owner": "Job/first"})
    assert not world.start("later", "a", **JOB)
    skip(world, 13)
    assert world.start("equal", "a", 10, owner="Job/equal", **JOB)
    world.end("holder")
    world.fail_over()
    skip(world, 10.9)
    assert world.devices("later") == []
    skip(world, 0.1)
    assert world.devices("later") == ["eth1"]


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


@pytest.mark.parametrize(("hours", "is_closed"), [(0.5, True), (1.5, False)])
def test_explain_on_a_dump_shows_the_closing_until_the_pod_has_run_too_long(cli, hours, is_closed):
    world = with_a_waiting_pod()
    world.wait(4)
    world.now += hours * 3600
    world.start("youngest", "c")
    dump = json.loads(json.dumps([*world.objects.values()]))
    out = cli.run("explain", "important", "-f", cli.file(*dump))[1]
    assert ("the operator has closed device node-a/eth1" in " ".join(out.split())) == is_closed
