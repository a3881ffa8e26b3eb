"""The operator allocates a generated claim before the pod's status names it."""

from itertools import permutations

import pytest
from harness.builders import objects as o
from harness.engine.worlds import nics

from sharing_affinity.api.findings import Cause
from sharing_affinity.cli._cluster._live import of_objects
from sharing_affinity.simulator import offline


def pod(*entries, uid="uid-web", **named):
    claims = [{"name": entry, "resourceClaimTemplateName": entry} for entry in entries or ["nic"]]
    statuses = [{"name": entry, "resourceClaimName": name} for entry, name in named.items()]
    return o.pod("web", uid=uid, resourceClaims=claims, status={"resourceClaimStatuses": statuses})


def claim(name, entry="nic", owner="uid-web", **options):
    owners = [{"apiVersion": "v1", "kind": "Pod", "name": "web", "uid": owner, "controller": True}]
    annotations = {"resource.kubernetes.io/pod-claim-name": entry}
    return o.claim(name, "A", ownerReferences=owners, annotations=annotations, **options)


def chosen(world):
    return [write.name for write in world.decide("web").writes]


@pytest.mark.parametrize("order", list(permutations(range(3))))
def test_a_pod_is_placed_as_soon_as_its_last_generated_claim_exists(order):
    world, objects = nics(), [pod("nic", "other"), claim("one"), claim("two", "other")]
    for index in order:
        assert not world.engine.state.is_decided(("default", "web"), "uid-web")
        world.show(objects[index])
        world.turns()
    assert len(tuple(world.engine.state.assumed)) == 2
    assert world.engine.state.is_decided(("default", "web"), "uid-web")
    assert not world.engine.state.is_decided(("default", "web"), "uid-of-its-successor")


@pytest.mark.parametrize("step", [1, -1])
def test_commands_find_a_generated_claim_before_the_pod_status_names_it(step):
    world = nics(*[pod(), claim("one")][::step])
    simulation = of_objects(list(world.objects.values()), world.options, world.now)
    offline.settle(simulation)
    assert simulation.users == {("default", "one"): [("default", "web")]}
    assert simulation.node_of(("default", "web")) == "node-a"


def test_naming_the_generated_claim_in_the_pod_status_causes_no_second_decision():
    world = nics(pod(), claim("one"))
    assert world.turns() == {"web"}
    for later in (pod(), pod(nic="one")):
        world.show(later)
        assert world.turns() == set()


@pytest.mark.parametrize(
    "claims",
    [
        [claim("one", owner="uid-of-its-predecessor")],
        [claim("one", "other")],
        [claim("one", namespace="other")],
        [claim("one"), claim("two")],
    ],
)
def test_a_pod_waits_for_its_status_unless_exactly_one_generated_claim_matches(claims):
    assert nics(pod(), *claims).decide("web").finding.cause is Cause.NOT_GENERATED


def test_a_pod_uses_a_new_generated_claim_if_the_first_is_deleted_before_it_is_named():
    world = nics(pod(), claim("one"))
    world.gone("ResourceClaim", "one", "default")
    assert world.decide("web").finding.cause is Cause.NOT_GENERATED
    world.show(claim("two"))
    assert chosen(world) == ["two"]


@pytest.mark.parametrize("restart", [False, True])
def test_a_generated_claim_is_deallocated_if_the_pod_status_names_another_claim(restart):
    world = nics(pod(), claim("one"))
    world.write(world.assume_for("web"))
    world.show(claim("two"))
    assert world.engine.deallocations(world.now) == ()
    world.show(pod(nic="two"))
    world = world.restarted() if restart else world
    assert chosen(world) == ["two"]
    (release,) = world.engine.deallocations(world.now)
    assert (release.name, release.pods) == ("one", {"uid-web": "web"})

    early = world.objects["ResourceClaim", "default", "one"]
    world.show(early | {"status": {"allocation": early["status"]["allocation"]}})
    assert world.engine.deallocations(world.now) == ()
    assert [step.name for step in world.engine.deallocations(world.now + world.options.cool_down)] == ["one"]


@pytest.mark.parametrize("order", list(permutations([("Pod", "web"), ("ResourceClaim", "one")])))
def test_no_state_remains_of_a_pod_deleted_before_its_status_named_its_claim(order):
    world = nics(pod(), claim("one"))
    for kind, name in order:
        world.gone(kind, name, "default")
    assert not world.engine.state.pending.in_order()
    assert not any(vars(world.engine.state._generated).values())
