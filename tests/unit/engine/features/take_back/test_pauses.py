"""The operator tells a pending pod if its limits keep pods from moving, and does not punish finished work."""

from copy import deepcopy

import pytest
from harness.engine.lent_gpus import Spread

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves.setbacks import Setback
from sharing_affinity.engine.features.take_back import pauses
from sharing_affinity.engine.features.take_back.limits import IN_VAIN

ONLINE_A = Ref("Deployment", "default", "online-a")


def message(world, name="late", namespace="default"):
    return world.engine.decide((namespace, name), world.now, world.new_uuid).message


def come_and_go(world, end=lambda pod: None, **spec):
    """Let a tenant's pods get moves, one after the other. Returns the number of moves."""
    begun = 0
    for number in range(IN_VAIN + 1):
        world.add(name := f"late-{number}", f"value-{number}", "tenant", **spec)
        for move, waiting in world.moves():
            world.engine.take_back.note_begun(move, waiting, world.now)
            begun += 1
        if changed := end(deepcopy(world.objects["Pod", "tenant", name])):
            world.show(changed)
        world.gone("Pod", name, "tenant")
    return begun


def bound(pod):
    pod["spec"]["nodeName"] = "n0"
    return pod


def succeeded(pod):
    return bound(pod) | {"status": {"phase": "Succeeded"}}


def deleted(pod):
    pod["metadata"]["deletionTimestamp"] = "2030-01-01T00:00:00Z"
    return bound(pod)


@pytest.mark.parametrize(
    ("policy", "end", "moves"),
    [
        ("Never", bound, IN_VAIN + 1),
        ("Never", succeeded, IN_VAIN + 1),
        ("Never", deleted, IN_VAIN),
        ("Never", lambda pod: None, IN_VAIN),
        ("Always", bound, IN_VAIN),
    ],
    ids=["dropped by the watch", "succeeded", "deleted", "never bound", "service"],
)
def test_move_is_not_in_vain_if_its_pod_has_done_its_work(policy, end, moves):
    assert come_and_go(Spread("A", "B", "C"), end, restartPolicy=policy) == moves


def test_pod_is_told_when_the_limit_of_its_namespace_ends():
    world = Spread("A", "B", "C")
    end = world.now + durations.TAKE_BACK_RETRY + durations.REPACK_MOVES_WINDOW
    come_and_go(world)
    world.add("next", namespace="tenant")
    world.add(
        "huge", namespace="tenant", containers=[{"name": "c", "resources": {"requests": {"cpu": "99"}}}]
    )
    assert world.moves() == []
    told = message(world, "next", "tenant")
    assert told.startswith(f"no pod moves for this namespace until {format_time(end)}, because")
    assert "no pod moves" not in message(world, "huge", "tenant")
    assert str(pauses.read(told, world.now)) == told.partition(". ")[0]
    assert pauses.read(told, end + 60) is None
    assert world.moves(after=end - world.now)


@pytest.mark.parametrize(
    ("failure", "text", "pause"),
    [
        ({"is_overdue": True, "setback": Setback.OVERDUE}, "the new pod was not ready in time", 300),
        ({"is_overdue": False, "setback": Setback.QUOTA}, "a quota allows no further pod", 10),
    ],
)
def test_pod_is_told_of_a_failed_move_at_once_and_without_names(failure, text, pause):
    world = Spread("A", "A")
    world.add("late", namespace="tenant")
    assert world.moves()
    world.now += 0.25
    world.engine.take_back.limits.note_failed(ONLINE_A, world.now, **failure)
    until = format_time(world.now + pause + 0.75)
    assert world.moves(after=0) == []
    told = message(world, namespace="tenant")
    assert f"has failed ({text}), and pauses until {until}. " in told
    assert "online-a" not in told
    assert world.moves(after=pause)
    assert "has failed" not in message(world, namespace="tenant")


def test_pod_that_could_not_use_the_device_is_not_told_of_a_failed_move():
    world = Spread("A", "A", "JJJJ", per_node=2, kinds={"J": "Job"})
    world.add("late", nodeSelector={"kubernetes.io/hostname": "n1"})
    world.engine.take_back.limits.note_failed(ONLINE_A, world.now, is_overdue=True)
    assert world.moves() == []
    assert "has failed" not in message(world)


def test_next_option_is_planned_as_soon_as_a_move_has_failed():
    world = Spread("A", "BB")
    world.add("late")
    assert [move.pod.meta.name for move, _ in world.moves()] == ["online-a-0"]
    world.now += 0.25
    world.engine.take_back.limits.note_failed(ONLINE_A, world.now, is_overdue=False)
    assert world.moves(after=0)[0][0].pod.meta.name.startswith("online-b")
