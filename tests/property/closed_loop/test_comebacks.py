"""The model's check of restarts excuses a missing replica only for the documented reasons."""

from dataclasses import replace

import pytest
from harness.closed_loop.comebacks import Comeback
from harness.closed_loop.judge import Held, Scene
from harness.closed_loop.workloads import PLAIN, SPLIT, Ask, Tenancy, Want

WEB = Ask("web", (Want("a", 2),), priority=10, controller="Deployment")
SAME = WEB._replace(revision=1)
CHANGED = SAME._replace(wants=(Want("b", 2),))


def other(priority, subnet="x", slots=2, **traits):
    return Ask("other", (Want(subnet, slots),), priority=priority, **traits)


def scene(machine=PLAIN, ending=(), **pods):
    """One node. Each pod is an `Ask` with its device."""
    asks = {pod: ask for pod, (ask, _) in pods.items()}
    held = {f"{pod}-0": Held("n", (on,), ask.wants[0], ask.namespace) for pod, (ask, on) in pods.items()}
    return Scene(machine, asks, {"n": "a"}, dict.fromkeys(pods, "n"), held, frozenset(ending))


def restart(successor=SAME, machine=PLAIN, device="eth0", ending=(), **others):
    before = scene(machine, ["old", *ending], old=(WEB, device), **others)
    return Comeback.begun(successor, ["old"], before, [])


@pytest.mark.parametrize(("priority", "obstacle"), [(0, ""), (10, ""), (11, "a device is taken")])
def test_a_missing_replica_is_excused_only_if_a_higher_priority_took_its_device_or_counters(
    priority, obstacle
):
    assert restart().obstacle(scene(new=(other(priority), "eth0"))) == obstacle
    assert restart(SAME, SPLIT, "whole").obstacle(scene(SPLIT, new=(other(priority), "half-0"))) == obstacle


@pytest.mark.parametrize(("priority", "obstacle"), [(10, ""), (11, "the lock limit is too low")])
def test_a_missing_replica_is_excused_only_if_a_higher_priority_used_up_the_lock_limit(priority, obstacle):
    after = replace(scene(new=(other(priority), "eth1")), tenancy=Tenancy(limit=1))
    assert restart().obstacle(after) == obstacle


@pytest.mark.parametrize(("successor", "obstacle"), [(SAME, ""), (CHANGED, "a device is taken")])
def test_a_replica_with_a_new_setting_is_excused_while_another_pod_runs_on_its_device(successor, obstacle):
    stays = other(0, "a"), "eth0"
    assert restart(successor, stays=stays).obstacle(scene(stays=stays)) == obstacle


@pytest.mark.parametrize(
    ("returning", "obstacle"),
    [
        (other(10, "x"), "a device is taken"),
        (other(0, "a"), "a device is taken"),
        (other(0, "x"), ""),
        (other(10, "b", slots=4), ""),
    ],
    ids=["equal priority", "old setting", "new setting of a lower priority", "more than its share"],
)
def test_a_missing_replica_is_excused_if_another_workload_rightly_returned_to_its_share(returning, obstacle):
    comeback = restart(CHANGED, ending=["former"], former=(other(returning.priority, "a"), "eth0"))
    assert comeback.obstacle(scene(new=(returning, "eth0"))) == obstacle


def test_a_missing_replica_is_excused_if_any_pod_took_the_cpu_of_its_node():
    assert restart().obstacle(scene(new=(other(0, cpu=8), "eth1"))) == "a node is full"


def test_a_replica_counts_as_restored_when_its_replacement_runs_on_any_device():
    assert restart().missing(scene(ending=["old"], old=(WEB, "eth0"))) == 1
    assert restart().missing(scene(new=(SAME, "eth1"))) == 0
