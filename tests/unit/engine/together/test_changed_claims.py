"""A workload that ends its old pod first gets room for a changed claim before pods that only wait."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload
from harness.builders.rollout_dumps import rolling
from harness.engine.rollouts import Rolling, nodes

from sharing_affinity.engine import durations

ENDS_FIRST = {
    "Recreate": ("Deployment", {"strategy": {"type": "Recreate"}}),
    "maxSurge 0": ("Deployment", {"strategy": rolling(0, 1)}),
    "StatefulSet": ("StatefulSet", {}),
}


def declare(world, kind, name, claim_template, slots, **spec):
    """Apply a workload, and the template of its claim unless ``slots`` is None."""
    world.kind = kind
    world.show({**workload(kind, name, claim_template, **spec), "metadata": o.meta(name, "default")})
    if slots:
        claim = o.claim("x", "a", requests=[o.request(slots=slots)])["spec"]
        world.show({**template("", claim), "metadata": o.meta(claim_template, "default")})


def changed(how="Recreate", claim_template="half", slots="2", neighbour="1"):
    """`chat` shares a device with a neighbour, and is then changed. `web` rolls, and fills another node."""
    world, (kind, spec) = Rolling(*nodes("n1", "n2")), ENDS_FIRST[how]
    declare(world, "Deployment", "web", "nic", None, replicas=1, strategy=rolling(1, 0))
    assert world.replica("web-0", "a", node="n2", slots="2")
    assert world.start("filler", "a", slots="2", nodeSelector={"kubernetes.io/hostname": "n2"})
    assert world.start("neighbour", "a", slots=neighbour)
    world.kind = kind
    assert world.replica("chat-0", "a")
    declare(world, kind, "chat", claim_template, slots, replicas=1, **spec)
    return world


def new_pod(world, name, kind="Deployment", **fields):
    world.kind = kind
    return world.replica(name, "a", revision="2", **{"slots": "2", **fields})


@pytest.mark.parametrize("how", ENDS_FIRST)
@pytest.mark.parametrize("is_gone", [False, True], ids=["old pod ends", "old pod is gone"])
@pytest.mark.parametrize(
    "change",
    [("half", "2"), ("nic", "2"), ("half", None)],
    ids=["new template", "recreated template", "unknown template"],
)
def test_larger_replacement_keeps_the_free_room_beside_its_old_pod(how, is_gone, change):
    world = changed(how, *change)
    world.terminate("chat-0")
    if is_gone:
        world.end("chat-0")
    assert not new_pod(world, "web-1")
    world.end("chat-0")
    assert new_pod(world, "chat-1", ENDS_FIRST[how][0])
    world.wait(2)
    assert world.start("small", "a")


def test_unchanged_request_reserves_only_its_share():
    world = changed(claim_template="renamed", slots="1")
    world.terminate("chat-0")
    assert new_pod(world, "web-1")


def test_free_room_is_released_if_the_replacement_does_not_fit():
    world = changed(slots="4")
    world.end("chat-0")
    assert not new_pod(world, "chat-1", slots="4")
    world.wait(durations.RESTART_RESERVATION + 12)
    assert new_pod(world, "web-1")


def down(seconds, priority=0):
    """The replacement of `chat` fits nowhere. The extra pod of `web` has waited longer."""
    world = changed(neighbour="3")
    assert not new_pod(world, "web-1", priority=priority)
    world.end("chat-0")
    assert not new_pod(world, "chat-1")
    world.wait(seconds)
    return world


@pytest.mark.parametrize("seconds", [2, 2 * durations.MAX_RESTART_RESERVATION])
@pytest.mark.parametrize(("priority", "winner"), [(0, "chat-1"), (1, "web-1")])
def test_later_room_goes_to_the_lost_replica_unless_the_extra_pod_outranks_it(seconds, priority, winner):
    world = down(seconds, priority)
    world.end("filler")
    world.wait(12)
    assert [name for name in ("chat-1", "web-1") if world.devices(name)] == [winner]


def test_new_pod_does_not_overtake_the_lost_replica_during_its_back_off():
    world = down(60)
    state = world.engine.state
    for _ in range(8):  # each refusal doubles the back-off
        state.pending.happened(state.freed(state.devices_of(state.pods["default", "filler"])))
        world.wait(2)
    world.release("filler")
    assert not world.start("newcomer", "a", slots="2")
    assert world.devices("chat-1")


def test_lost_replica_takes_the_room_that_a_surging_rollout_keeps_for_its_next_extra_pod():
    world = Rolling(*nodes("n1", "n2", "n3"))
    declare(world, "Deployment", "web", "nic", None, replicas=2, strategy=rolling(1, 0))
    for name in ("web-0", "web-1"):
        assert world.replica(name, "a", node="n2", slots="2")
    assert new_pod(world, "web-2", node="n3", slots="4")
    assert world.start("neighbour", "a", slots="3")
    assert world.replica("chat-0", "a")
    declare(world, "Deployment", "chat", "half", "2", replicas=1, strategy={"type": "Recreate"})
    world.terminate("web-0")
    assert not new_pod(world, "web-3")
    world.end("chat-0")
    assert not new_pod(world, "chat-1")
    world.wait(2)
    world.end("web-0")
    world.wait(12)
    assert (world.devices("chat-1"), world.devices("web-3")) == (["eth1"], [])


def test_scale_up_beside_a_restart_does_not_go_to_the_front():
    world = down(2)
    declare(world, "Deployment", "chat", "half", "2", replicas=2, strategy={"type": "Recreate"})
    assert not new_pod(world, "chat-2")
    world.wait(60)
    world.end("filler")
    world.wait(12)
    assert world.devices("chat-1")
    assert world.start("small", "a")
    world.end("neighbour")
    world.wait(12)
    assert (world.devices("web-1"), world.devices("chat-2")) == (["eth1"], [])


def test_the_older_of_two_lost_replicas_goes_first():
    world = down(60)
    assert world.replica("api-0", "a")
    declare(world, "Deployment", "api", "half", "2", replicas=1, strategy={"type": "Recreate"})
    world.end("api-0")
    assert not new_pod(world, "api-1")
    world.wait(60)
    world.end("filler")
    world.wait(12)
    assert [name for name in ("api-1", "chat-1", "web-1") if world.devices(name)] == ["chat-1"]


@pytest.mark.parametrize("shares_the_device", [False, True], ids=["later room", "room that both have left"])
def test_a_workload_without_replicas_goes_before_an_older_replacement(shares_the_device):
    """`api` loses one of two replicas, and then `chat` loses its only one. Both need more than before."""
    world = Rolling(*nodes("n1", "n2"))
    declare(world, "Deployment", "api", "half", "2", replicas=2, strategy=rolling(0, 1))
    declare(world, "Deployment", "chat", "half", "2", replicas=1, strategy={"type": "Recreate"})
    assert world.replica("api-0", "a", node="n1" if shares_the_device else "n2")
    assert world.replica("api-1", "a", node="n2" if shares_the_device else "n1")
    assert world.replica("chat-0", "a", node="n1")
    for name, node, slots in ("neighbour", "n1", "2"), ("filler", "n2", "3"):
        assert world.start(name, "a", slots=slots, nodeSelector={"kubernetes.io/hostname": node})
    world.end("api-0")
    assert not new_pod(world, "api-2")
    world.wait(2)
    world.end("chat-0")
    assert not new_pod(world, "chat-1")
    world.wait(durations.RESTART_RESERVATION + 12)
    if not shares_the_device:
        assert world.start("small", "a", nodeSelector={"kubernetes.io/hostname": "n2"})
        world.end("filler")
        world.wait(12)
    assert [name for name in ("api-2", "chat-1") if world.devices(name)] == ["chat-1"]
