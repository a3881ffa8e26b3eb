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
def test_replacement_pod_gets_the_reserved_device_with_the_same_or_another_subnet(kind, subnet):
    world = emptied(contested(kind, 1), 1)
    assert "kept for the next pods of a workload" in world.answers["waiter"].message
    assert world.replica("web-9", subnet) == ["eth1"]
    assert not world.devices("waiter")


def test_device_is_reserved_when_the_claim_is_deleted_before_its_pod_is_seen_to_end():
    world = contested(replicas=1)
    world.gone("ResourceClaim", "web-0", "default")
    world.wait(12)
    assert not world.devices("waiter")


def test_reservation_for_a_restart_expires_when_no_replacement_comes():
    world = emptied(contested())
    world.wait(16)
    assert not world.devices("waiter")
    world.wait(14)
    assert world.devices("waiter")


def test_reservation_for_a_restart_does_not_expire_while_the_old_pod_terminates_slowly():
    world = contested(replicas=1)
    world.terminate("web-0")
    world.wait(200)
    world.end("web-0")
    world.wait(12)
    assert not world.devices("waiter")


def test_pod_of_higher_priority_takes_a_device_reserved_for_a_restart():
    assert emptied(contested(priority=1)).devices("waiter")


@pytest.mark.parametrize("priority", [0, 1])
def test_closed_device_goes_to_the_preemptor_during_a_restart_only_with_higher_priority(priority):
    world = contested(mode="close", priority=priority)
    assert world.closed() == {"eth1": "waiter"}
    assert bool(emptied(world).devices("waiter")) == bool(priority)
    assert priority or "a workload that is restarting there goes first" in world.answers["waiter"].message


@pytest.mark.parametrize("how", ["deleted", "scaled to 0", "a Job"])
def test_no_device_is_reserved_for_a_job_or_a_deleted_or_scaled_to_zero_deployment(how):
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


def test_restart_reserves_only_the_old_pods_share_of_a_device_that_is_still_in_use():
    world = Rolling()
    world.declare("StatefulSet", replicas=2)
    world.fill("a", n1=2)
    world.end("web-1")
    assert [bool(world.start(f"other-{n}", "a")) for n in range(3)] == [True, True, False]
    assert world.replica("web-9", "a")


def test_replacement_pod_does_not_wait_behind_an_equal_pod_of_another_workload():
    world = contested(replicas=1)
    assert not world.replica("web-1", "w", revision="a")
    world.end("web-0")
    world.wait(12)
    assert world.devices("web-1")


def test_reserved_share_is_used_up_when_the_replacement_pod_arrives():
    world = Rolling()
    world.declare("StatefulSet", replicas=9)
    world.fill("a", n1=3)
    world.end("web-2")
    assert world.replica("web-9", "a")
    assert world.start("other", "a")


def test_device_stays_reserved_until_a_fresh_read_shows_the_scale_to_zero():
    world = contested(replicas=1)
    objects, web = world.engine.state.workload_objects, Ref("Deployment", "default", "web")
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
