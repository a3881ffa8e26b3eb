"""The operator sends a replacement where its move says, and reports the moves that nobody finishes."""

import json
from copy import deepcopy

import pytest
from harness.builders import objects as o
from harness.builders.running import HASH, dump, find, release
from harness.engine.worlds import START, World, devices

from sharing_affinity.api import parse_pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import Placed, durations
from sharing_affinity.engine.features.moves.steps import replacement_of_each
from sharing_affinity.engine.workloads.reader import Replicas

OLD = "offline-b-0"


def cluster():
    """The ranking would put a pod of `b` beside `c`, on the second node."""
    objects = dump("Ab", "", "c", "", "", "", per_node=2)
    return objects, deepcopy(find(objects, "Pod", OLD))


def create(world, model, name="new"):
    """Create a pending pod like the model, as its controller would."""
    pod = deepcopy(model)
    pod["metadata"] |= {"name": name, "uid": f"{name}-uid", "annotations": {}}
    del pod["spec"]["nodeName"]
    pod["status"] = {
        "phase": "Pending",
        "resourceClaimStatuses": [{"name": "nic", "resourceClaimName": name}],
    }
    owner = {"apiVersion": "v1", "kind": "Pod", "name": name, "uid": f"{name}-uid", "controller": True}
    world.show(o.claim(name, ownerReferences=[owner]), pod)
    return pod


def place_of(world, name="new"):
    decision = world.decide(name)
    return (decision.node, *devices(decision)) if isinstance(decision, Placed) else decision.finding.cause


def test_only_the_first_new_pod_gets_the_destination_of_a_released_pod():
    objects, model = cluster()
    release(objects, OLD, "n2", "gpu1")
    world = World(*objects, scoring=True)
    create(world, model)
    create(world, model, "second")
    assert place_of(world) == ("n2", "gpu1")
    world.assume_for("new")
    world.show(
        find(objects, "Node", "n2") | {"spec": {"taints": [{"key": "x", "effect": "PreferNoSchedule"}]}}
    )
    assert place_of(world, "second") == ("n1", "gpu0")


@pytest.mark.parametrize(("node", "device"), [("gone", "gpu0"), ("n2", "gone")])
def test_replacement_is_placed_elsewhere_at_once_if_its_destination_is_gone(node, device):
    objects, model = cluster()
    release(objects, OLD, node, device)
    world = World(*objects, scoring=True)
    create(world, model)
    assert place_of(world) == ("n1", "gpu0")


def evict(objects, node, device, **fields):
    world = World(*objects, scoring=True)
    stored = {"version": 1, "node": node, "devices": [[o.DRIVER, node, device]], "deadline": int(START) + 90}
    old = deepcopy(find(objects, "Pod", OLD))
    old["metadata"]["annotations"] = {"sharingaffinity.dev/destination": json.dumps(stored | fields)}
    world.show(old)
    world.show({**old, "metadata": old["metadata"] | {"deletionTimestamp": "2026-01-01T00:00:30Z"}})
    return world


def end_old_pod(world):
    world.gone("Pod", OLD, "default")
    world.gone("ResourceClaim", OLD, "default")


def test_replacement_waits_until_the_evicted_pod_is_gone_and_then_gets_the_destination():
    objects, model = cluster()
    world = evict(objects, "n2", "gpu1")
    create(world, model)
    create(world, model, "of-a-scale-up")
    assert (place_of(world), place_of(world, "of-a-scale-up")) == (Cause.ROOM_KEPT, ("n1", "gpu0"))
    end_old_pod(world)
    assert place_of(world) == ("n2", "gpu1")


def test_replacement_waits_for_a_stuck_old_pod_only_until_the_deadline():
    objects, model = cluster()
    world = evict(objects, "n2", "gpu1")
    create(world, model)
    world.now += 91
    assert place_of(world) == ("n1", "gpu0")


@pytest.mark.parametrize(("keeps_node", "place"), [(False, ("n1", "gpu0")), (True, Cause.ROOM_KEPT)])
def test_the_replacement_of_a_pod_with_data_on_its_node_waits_for_that_node(keeps_node, place):
    objects, model = cluster()
    world = evict(objects, "n0", "gpu1", keepsNode=keeps_node)
    end_old_pod(world)
    create(world, model)
    world.show(find(objects, "Node", "n0") | {"spec": {"unschedulable": True}})
    assert place_of(world) == place


def reported(world, seconds):
    world.now += seconds
    world.engine.take_back.unfinished.review(world.now)
    return [(one.kind, one.name, one.reason) for one in world.engine.state.pop_notices()]


def start_replacement(objects, *, ready):
    model = deepcopy(find(objects, "Pod", OLD))
    release(objects, OLD, "n2", "gpu1", deadline=int(START) + 300)
    world = World(*objects)
    pod = create(world, model)
    pod["spec"]["nodeName"] = "n2"
    pod["status"] |= {"phase": "Running", "conditions": [{"type": "Ready", "status": str(ready)}]}
    world.show(pod)
    return world


WARNINGS = [("Pod", OLD, "MoveUnfinished"), ("Deployment", "offline-b", "MoveUnfinished")]


def test_move_is_reported_as_unfinished_when_its_new_pod_has_been_available_for_a_while():
    world = start_replacement(cluster()[0], ready=True)
    assert [reported(world, seconds) for seconds in (0, durations.UNFINISHED_MOVE_DELAY, 5)] == [
        [],
        WARNINGS,
        [],
    ]
    assert reported(world, durations.UNFINISHED_MOVE_REPEAT) == WARNINGS
    world.gone("Pod", OLD, "default")
    assert (reported(world, 3600), world.engine.take_back.unfinished.has_open_moves) == ([], False)


def test_move_whose_new_pod_is_not_ready_is_reported_only_after_the_deadline():
    world = start_replacement(cluster()[0], ready=False)
    assert [reported(world, seconds) for seconds in (0, 290, 20, 30)] == [[], [], [], WARNINGS]


def test_pod_released_from_its_replica_set_does_not_look_like_a_rollout():
    world = start_replacement(cluster()[0], ready=True)
    assert find(world.objects.values(), "Pod", "new")["metadata"]["labels"]["pod-template-hash"] == HASH
    assert not world.engine.state.workload_objects.rolling


@pytest.mark.parametrize("order", [1, -1])
def test_each_move_to_one_node_has_its_own_replacement_although_both_were_created_in_one_second(order):
    objects = dump("bb", "", per_node=2)
    model = deepcopy(find(objects, "Pod", OLD))
    new = []
    for number in range(2):
        release(objects, f"offline-b-{number}", "n0", "gpu1")
        new.append(
            model | {"metadata": model["metadata"] | {"name": f"new-{number}", "uid": f"new-{number}"}}
        )
        objects.append(new[-1])
    olds = [parse_pod(find(objects, "Pod", f"offline-b-{number}")) for number in range(2)]
    replicas = Replicas(Ref("Deployment", "default", "offline-b"), list(map(parse_pod, new[::order])), 2)
    matched = replacement_of_each(olds, replicas)
    assert [matched[old.meta.uid].meta.name for old in olds] == ["new-0", "new-1"]
