"""A workload keeps its devices across its own restart."""

import pytest
from harness.engine.rollouts import Rolling, nodes

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.engine.workloads.objects import Answers


def contested(kind="Deployment", replicas=2, priority=0, **options):
    """The workload has the only device, and a pod with another subnet waits."""
    world = Rolling(**options)
    world.declare(kind, **({} if kind == "DaemonSet" else {"replicas": replicas}))
    world.fill("a", n1=replicas)
    assert not world.start("waiter", "w", priority)
    return world


def emptied(world, replicas=2):
    for number in range(replicas):
        world.terminate(f"web-{number}")
        world.end(f"web-{number}")
    world.wait(12)
    return world


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "ReplicaSet", "DaemonSet"])
@pytest.mark.parametrize("subnet", ["a", "b"])
def test_the_successor_gets_the_device_whatever_its_setting(kind, subnet):
    world = emptied(contested(kind, 1), 1)
    assert "kept for the next pods of a workload" in world.answers["waiter"].message
    assert world.replica("web-9", subnet) == ["eth1"]
    assert not world.devices("waiter")


def test_the_watch_of_claims_may_be_ahead_of_that_of_pods():
    world = contested(replicas=1)
    world.gone("ResourceClaim", "web-0", "default")
    world.wait(12)
    assert not world.devices("waiter")


def test_the_time_is_bounded():
    world = emptied(contested())
    world.wait(16)
    assert not world.devices("waiter")
    world.wait(14)
    assert world.devices("waiter")


def test_a_slow_end_does_not_use_up_the_time():
    world = contested(replicas=1)
    world.terminate("web-0")
    world.wait(200)
    world.end("web-0")
    world.wait(12)
    assert not world.devices("waiter")


def test_higher_priority_wins():
    assert emptied(contested(priority=1)).devices("waiter")


@pytest.mark.parametrize("priority", [0, 1])
def test_a_closed_device_goes_only_to_a_waiter_of_higher_priority(priority):
    world = contested(mode="close", priority=priority)
    assert world.closed() == {"eth1": "waiter"}
    assert bool(emptied(world).devices("waiter")) == bool(priority)
    assert priority or "a workload that is restarting there goes first" in world.answers["waiter"].message


@pytest.mark.parametrize("how", ["deleted", "scaled to 0", "a Job"])
def test_nothing_is_kept_for_pods_that_nobody_wants(how):
    world = contested("Job" if how == "a Job" else "Deployment")
    if how == "deleted":
        world.gone("Deployment", "web", "default")
    elif how == "scaled to 0":
        world.declare("Deployment", replicas=0)
    world.end("web-0")
    world.end("web-1")
    world.wait(2)
    assert world.devices("waiter")


def test_a_scale_down_frees_its_device_at_once():
    world = Rolling(*nodes("n1", "n2"))
    world.declare("Deployment", replicas=1)
    world.fill("a", n1=1, n2=1)
    world.end("web-1")
    assert world.start("waiter", "w")


def test_on_a_shared_device_only_the_share_is_kept():
    world = Rolling()
    world.declare("StatefulSet", replicas=2)
    world.fill("a", n1=2)
    world.end("web-1")
    assert [bool(world.start(f"other-{n}", "a")) for n in range(3)] == [True, True, False]
    assert world.replica("web-9", "a")


def test_a_successor_does_not_wait_behind_an_equal_pod_of_another_workload():
    world = contested(replicas=1)
    assert not world.replica("web-1", "w", revision="a")
    world.end("web-0")
    world.wait(12)
    assert world.devices("web-1")


def test_a_successor_that_has_arrived_needs_no_second_share():
    world = Rolling()
    world.declare("StatefulSet", replicas=9)
    world.fill("a", n1=3)
    world.end("web-2")
    assert world.replica("web-9", "a")
    assert world.start("other", "a")


def test_an_outdated_read_frees_nothing():
    world = contested(replicas=1)
    objects, web = world.engine.workloads.objects, Ref("Deployment", "default", "web")
    objects.on_demand = True
    stopped = {web: {**(raw := world.objects[web]), "spec": {**raw["spec"], "replicas": 0}}}
    objects.note(Answers(stopped, {}), world.now - 1)
    world.end("web-0")
    world.wait(4)
    assert not world.devices("waiter")
    assert web in objects.wanted
    objects.note(Answers(stopped, {}), world.now)
    world.wait(12)
    assert world.devices("waiter")
