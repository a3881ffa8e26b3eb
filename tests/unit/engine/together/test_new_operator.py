"""The only operator is replaced in the middle of a restart. The new process knows only the objects."""

from unittest.mock import patch

import pytest
from harness.builders import objects as o
from harness.builders.apps import workload
from harness.engine.rollouts import Rolling, nodes

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.engine.reports.reservations import reserved_devices
from sharing_affinity.engine.workloads.objects import Answers

REPLICAS = 8
OLD, NEW = ([f"web-{prefix}{number}" for number in range(REPLICAS)] for prefix in ("", "new-"))
REVISION = "deployment.kubernetes.io/revision"


def controllers(*replicas):
    """A Deployment with Recreate, and the ReplicaSets of its revisions a and b with these replicas."""
    owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "controller": True}
    for number, (subnet, count) in enumerate(zip("ab", replicas, strict=False), 1):
        common = {"annotations": {REVISION: str(number)}}
        made = workload("ReplicaSet", "web", subnet, replicas=count)
        made["spec"]["template"]["metadata"]["labels"]["pod-template-hash"] = subnet
        yield made | {"metadata": o.meta(f"web-{subnet}", "default", ownerReferences=[owner], **common)}
    top = workload("Deployment", "web", subnet, replicas=REPLICAS, strategy={"type": "Recreate"})
    yield top | {"metadata": o.meta("web", "default", generation=number, **common)}


def recreating(priority=0):
    """The Deployment fills two devices, and a rival waits. All old pods have begun to end."""
    world = Rolling(*nodes("n1", "n2"))
    world.declare("Deployment", replicas=REPLICAS)
    world.show(*controllers(REPLICAS))
    world.fill("a", n1=4, n2=4)
    assert not world.start("rival", "r", priority)
    world.wait(20)
    world.show(*controllers(0, 0))
    for name in OLD:
        world.terminate(name)
    return world


def replace_pods(world):
    for name in OLD:
        world.end(name)
    world.show(*controllers(0, REPLICAS))
    for name in NEW:
        world.replica(name, "b")


def running(world):
    world.wait(12)
    return [name for name in (*NEW, "rival") if world.devices(name)]


def test_recreated_deployment_keeps_its_devices_when_the_operator_does_not_change():
    world = recreating()
    replace_pods(world)
    assert running(world) == NEW


def test_new_operator_reserves_the_devices_of_terminating_pods_for_their_replacements():
    world = recreating()
    world.fail_over()
    world.wait(10)
    replace_pods(world)
    assert running(world) == NEW


@pytest.mark.parametrize(
    ("priority", "replicas"), [(-1, 8), (0, 8), (1, 4)], ids=["lower", "equal", "higher"]
)
def test_after_an_operator_outage_only_a_higher_priority_pod_goes_before_replacements(priority, replicas):
    world = recreating(priority)
    with patch.object(world, "run"):  # no operator runs
        replace_pods(world)
    world.fail_over()
    assert running(world) == NEW[:replicas] + ["rival"] * (replicas < REPLICAS)


def test_new_operator_reserves_devices_if_it_lists_terminating_pods_before_their_claims():
    world = Rolling(*nodes("n1"))
    world.declare("Deployment", replicas=1)
    world.fill("a", n1=1)
    world.terminate("web-0")
    world.fail_over()
    assert [one.owner.name for one in reserved_devices(world.engine.state, world.now)] == ["web"]
    assert not world.start("joiner", "a")


def test_workload_created_during_an_operator_outage_does_not_overtake_an_older_pod():
    world = Rolling(*nodes("n1"))
    assert world.start("job", "j")
    assert not world.start("rival", "r")
    with patch.object(world, "run"):
        world.end("job")
        world.now += 10
        world.declare("Deployment", replicas=1)
        raw = world.objects["Deployment", "default", "web"]
        world.show(raw | {"metadata": o.meta("web", "default", created=format_time(world.now))})
        world.replica("web-0", "a")
    world.fail_over()
    world.wait(12)
    assert (world.devices("rival"), world.devices("web-0")) == (["eth1"], [])


@pytest.mark.parametrize(("answers", "first"), [(True, NEW[0]), (False, "rival")])
def test_new_operator_waits_at_most_two_seconds_for_controller_reads(answers, first):
    world = recreating()
    with patch.object(world, "run"):
        replace_pods(world)
    web = Ref("Deployment", "default", "web")
    stored = world.objects.pop(web)
    world.engine = world.restarted().engine
    objects = world.engine.state.workload_objects
    objects.on_demand = True
    world.engine.resume_plans(world.now)
    assert (world.engine.work(world.now, world.new_uuid), [*objects.wanted]) == ((), [web])
    assert world.engine.state.pending.next_at() == world.now + 2
    if answers:
        objects.note(Answers({web: stored}, {}), world.now)
    else:
        world.now += 2
    world.engine.plan(world.now)
    assert world.engine.work(world.now, world.new_uuid)[0].pod == ("default", first)
