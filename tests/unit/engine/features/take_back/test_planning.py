"""When the engine plans moves to take devices back, and what it does for other pods meanwhile."""

from copy import deepcopy

import pytest
from harness.builders import objects as o
from harness.builders.running import find, release
from harness.engine.lent_gpus import Spread
from harness.engine.spreading import JOB, Gpus
from harness.engine.worlds import devices

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves.setbacks import Setback
from sharing_affinity.engine.features.take_back.limits import IN_VAIN
from sharing_affinity.engine.types import LockPreemption
from sharing_affinity.engine.workloads.objects import Answers


def test_nothing_moves_while_no_pod_waits():
    assert Spread("A", "A", "A").moves() == []


@pytest.mark.parametrize(("kind", "device"), [(None, "gpu1"), ("StatefulSet", "gpu0"), ("Job", "gpu0")])
def test_only_a_pod_that_can_move_takes_the_last_idle_device(kind, device):
    assert Spread("A", "", kinds={"A": kind}).scale_up("online-a-0") == [device]


def test_job_takes_the_last_idle_device_if_another_device_can_be_taken_back():
    assert Spread("J", "A", "A", "", kinds={"J": "Job"}).scale_up("online-j-0") == ["gpu3"]


def test_pod_leaves_the_last_idle_device_if_moves_are_off():
    assert Spread("A", "", move_pods=False).scale_up("online-a-0") == ["gpu0"]


def test_device_stays_closed_and_counts_as_freed_while_its_moved_pod_ends():
    world = Spread("A", "BBBB", "CCC")
    world.add("late")
    ((move, _),) = world.moves()
    release(world.dump, move.pod.meta.name, move.destination.node, "gpu2")
    old = find(world.dump, "Pod", move.pod.meta.name)
    world.show(old)
    assert world.engine.take_back.take_freed() == 0
    ending = {"deletionTimestamp": format_time(world.now + 60), "deletionGracePeriodSeconds": 60}
    world.show({**old, "metadata": old["metadata"] | ending})
    assert world.moves() == []
    assert world.engine.take_back.take_freed() == 1
    assert world.scale_up("online-c-0") == ["gpu2"]
    assert world.engine.take_back.help_for(("default", "late"))


def begin_two_moves(world):
    """Release both pods of gpu0 for a waiting pod."""
    world.add("late")
    moves = [move for move, _ in world.moves()]
    assert [move.pod.meta.name for move in moves] == ["online-a-0", "online-b-0"]
    release(world.dump, "online-b-0", "n0", moves[1].destination.devices[0][2])
    world.show(find(world.dump, "Pod", "online-b-0"))


def test_another_device_is_emptied_at_once_when_one_of_two_moves_fails():
    world = Spread("AB", "CDE", "J", "K", kinds={"J": "Job", "K": "Job"})
    begin_two_moves(world)
    failed = Ref("Deployment", "default", "online-a")
    world.engine.take_back.limits.note_failed(failed, world.now, is_overdue=True)
    assert {move.source[0][2] for move, _ in world.moves()} == {"gpu1"}


def test_important_replica_does_not_wait_for_the_move_of_its_former_neighbour():
    world = Spread("AB", "JJ", kinds={"J": "Job"}, pods={"A": {"priority": 100}})
    begin_two_moves(world)
    for kind in ("Pod", "ResourceClaim"):
        world.gone(kind, "online-a-0", "default")
    for name in ("first", "second"):
        world.add(name, tier="online")
        world.assume_for(name)
    assert world.scale_up("online-a-0") == []
    world.now += durations.TAKE_BACK_RETRY
    decisions = world.engine.run_until_settled(world.now, world.new_uuid)
    placed = [one.decision for one in decisions if one.pod == ("default", "further")][-1]
    assert devices(placed) == ["gpu0"]


def test_device_stays_closed_until_the_claim_of_its_moved_pod_is_deallocated():
    world = Spread("A", "BBBB", "CCC")
    world.add("late")
    ((move, _),) = world.moves()
    world.gone("Pod", move.pod.meta.name, "default")
    assert world.moves() == []
    assert world.scale_up("online-c-0") == ["gpu2"]
    assert world.engine.take_back.help_for(("default", "late"))


@pytest.mark.parametrize("others", ["J", "JJJ"], ids=["much-room", "one-free-share"])
@pytest.mark.parametrize("is_gone", [False, True], ids=["terminating", "only-its-claim-is-left"])
def test_next_pod_moves_while_the_moved_pod_of_its_device_ends(is_gone, others):
    world = Spread("AB", others, kinds={"J": "Job"})
    release(world.dump, "online-a-0", "n0", "gpu1")
    old = find(world.dump, "Pod", "online-a-0")
    world.show(old)
    ending = {"deletionTimestamp": format_time(world.now + 60), "deletionGracePeriodSeconds": 60}
    world.show({**old, "metadata": old["metadata"] | ending})
    if is_gone:
        world.gone("Pod", "online-a-0", "default")
    world.add("late")
    assert [move.pod.meta.name for move, _ in world.moves()] == ["online-b-0"]


def test_new_leader_goes_on_emptying_a_device_although_its_workload_is_on_two_nodes_half_way():
    world = Spread("AA", "BB", per_node=1, kinds={"B": "Job"})
    release(world.dump, "online-a-0", "n1")
    world.show(find(world.dump, "Pod", "online-a-0"))
    replacement = deepcopy(find(world.dump, "Pod", "online-a-1"))
    replacement["metadata"] |= {"name": "new", "uid": "new"}
    replacement["spec"]["nodeName"] = "n1"
    replacement["status"]["resourceClaimStatuses"][0]["resourceClaimName"] = "new"
    owner = {"apiVersion": "v1", "kind": "Pod", "name": "new", "uid": "new", "controller": True}
    world.show(o.allocated(o.claim("new", ownerReferences=[owner]), "gpu0", pool="n1"), replacement)
    world.add("late")
    assert world.moves() == []
    assert "default/online-a-0, default/online-a-1" in str(world.engine.take_back.advice(("default", "late")))
    world.gone("Pod", "online-a-0", "default")
    world.gone("ResourceClaim", "online-a-0", "default")
    assert [(move.pod.meta.name, move.destination.node) for move, _ in world.moves()] == [
        ("online-a-1", "n1")
    ]


def test_pods_move_although_their_deployment_is_not_cached():
    world = Spread("A", "BBB")
    objects = world.engine.state.workload_objects
    stored = {Ref(raw["kind"], "default", raw["metadata"]["name"]): raw for raw in world.dump}
    world.engine.take_back.lent.devices()
    objects.on_demand = True
    objects.views.clear()
    world.add("late")
    moves = []
    for _ in range(3):
        world.turns()
        world.engine.take_back.spare_time(world.now, lambda: True)
        objects.note(Answers({ref: stored[ref] for ref in objects.wanted}, {}), world.now)
        moves += world.engine.take_back.take_moves()
    assert [move.pod.meta.name for move, _ in moves] == ["online-a-0"]


@pytest.mark.parametrize("gpu", ["AAAB", "BCCC"])
def test_pod_that_can_use_any_node_leaves_a_full_device_to_a_pod_of_its_tier_that_cannot(gpu):
    tied = {"nodeSelector": {"kubernetes.io/hostname": "n0"}}
    world = Spread(gpu, "DDD", per_node=1, pods={"A": tied, "C": tied})
    world.add("late", "online", **tied)
    assert [(move.pod.meta.name, move.destination.node) for move, _ in world.moves()] == [
        ("online-b-0", "n1")
    ]


def test_moved_pod_with_a_long_grace_period_causes_no_further_move():
    world = Spread("A", "B", "CCC")
    release(world.dump, "online-a-0", "n0", "gpu2")
    old = find(world.dump, "Pod", "online-a-0")
    world.show(old)
    ending = {"deletionTimestamp": format_time(world.now + 3600), "deletionGracePeriodSeconds": 3600}
    world.show({**old, "metadata": old["metadata"] | ending})
    world.add("late")
    assert world.moves() == []


@pytest.mark.parametrize("is_gone", [False, True], ids=["terminating", "gone"])
def test_scale_up_does_not_mix_the_device_that_a_moved_pod_has_left(is_gone):
    world = Spread("Ajj", "AAAA", kinds={"j": "Job"})
    release(world.dump, "online-a-0", "n0", "gpu1")
    old = find(world.dump, "Pod", "online-a-0")
    world.show(old)
    ending = {"deletionTimestamp": format_time(world.now + 60), "deletionGracePeriodSeconds": 60}
    world.show({**old, "metadata": old["metadata"] | ending})
    if is_gone:
        world.gone("Pod", "online-a-0", "default")
        world.gone("ResourceClaim", "online-a-0", "default")
    assert world.scale_up("online-a-1") == []


def test_device_that_is_being_emptied_takes_no_further_pod():
    world = Spread("A", "BBB")
    world.add("late")
    ((move, _),) = world.moves()
    assert move.pod.meta.name == "online-a-0"
    world.show(find(world.dump, "Node", "n0"))
    assert world.scale_up("online-b-0") == ["gpu1"]
    assert [one[2] for one in world.engine.state.reservations.by_device] == ["gpu0"]


def test_device_opens_again_when_the_waiting_pod_is_deleted():
    world = Spread("A", "BB")
    world.add("late")
    assert world.moves()
    world.gone("Pod", "late", "default")
    assert (world.moves(), world.engine.state.reservations.by_device) == ([], {})


def test_pods_move_before_any_pod_is_evicted():
    world = Spread("A", "A", lock_preemption=LockPreemption.EVICT)
    world.add("late", priority=100)
    assert world.moves()
    assert world.engine.preemption.described() == ()


def test_pods_are_evicted_by_priority_if_they_cannot_move():
    world = Spread("A", "A", kinds={"A": "StatefulSet"}, lock_preemption=LockPreemption.EVICT)
    world.add("late", priority=100)
    assert world.moves() == []
    assert [plan.evicts for plan in world.engine.preemption.described()] == [True]


def test_further_replica_does_not_wait_for_its_own_workload_to_become_steady():
    tied = {"nodeSelector": {"kubernetes.io/hostname": "n0"}}
    world = Spread("AAAB", "AAAA", "", per_node=2, pods={"A": tied, "B": tied})
    world.engine.state.workload_objects.on_demand = True
    assert world.scale_up("online-a-0") == []
    assert world.moves() == []
    assert not world.engine.take_back.help_for(("default", "further"))


def starting_holders():
    world = Spread("A", "A", lock_preemption=LockPreemption.EVICT)
    world.engine.state.workload_objects.on_demand = True
    ready = find(world.dump, "Pod", "online-a-0")
    for name in ("online-a-0", "online-a-1"):
        starting = deepcopy(find(world.dump, "Pod", name))
        starting["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
        world.show(starting)
    world.add("late", priority=100)
    assert (world.moves(), world.engine.preemption.described()) == ([], ())
    return world, ready


def test_no_pod_is_evicted_while_the_pods_that_could_move_are_starting():
    world, ready = starting_holders()
    world.show(ready)
    assert world.moves()
    assert world.engine.preemption.described() == ()


def test_pods_are_evicted_by_priority_if_their_workload_does_not_become_steady():
    world, _ = starting_holders()
    assert world.moves(after=durations.TAKE_BACK_PATIENCE) == []
    assert [plan.evicts for plan in world.engine.preemption.described()] == [True]


@pytest.mark.parametrize(("is_overdue", "pause"), [(True, 300), (False, 10)])
def test_workload_is_left_alone_for_a_while_after_a_failed_move(is_overdue, pause):
    world = Spread("A", "A")
    world.add("late")
    assert world.moves()
    workload = Ref("Deployment", "default", "online-a")
    world.engine.take_back.limits.note_failed(workload, world.now, is_overdue=is_overdue)
    assert not world.moves(after=pause - 1)
    assert world.moves()


@pytest.mark.parametrize(("repack", "lacks_quota"), [(True, True), (True, False), (False, True)])
def test_repacking_evicts_a_pod_whose_quota_allows_no_further_one(repack, lacks_quota):
    world = Spread("A", "A", repack=repack)
    world.add("late")
    assert world.moves()
    workload = Ref("Deployment", "default", "online-a")
    setback = Setback.QUOTA if lacks_quota else Setback.OTHER
    world.engine.take_back.limits.note_failed(workload, world.now, is_overdue=False, setback=setback)
    assert not world.moves(after=1)
    assert [plan.repacks for plan in world.engine.preemption.described()] == [True] * (repack and lacks_quota)


def test_tenant_who_keeps_deleting_its_pods_gets_only_a_few_moves_in_an_hour():
    world, begun = Spread("A", "B", "C"), 0
    for number in range(3 * IN_VAIN):
        world.add(f"late-{number}", f"value-{number}", "tenant")
        for move, waiting in world.moves():
            world.engine.take_back.note_begun(move, waiting, world.now)
            begun += 1
        world.gone("Pod", f"late-{number}", "tenant")
    assert begun == IN_VAIN
    world.add("other")
    assert world.moves()


def test_no_pod_moves_to_a_device_that_its_workload_was_moved_off():
    world = Spread("A", "BB", "CCC")
    world.add("late")
    ((first, waiting),) = world.moves()
    assert first.destination.devices[0][2] == "gpu2"
    world.engine.take_back.note_begun(first._replace(source=first.destination.devices), waiting, world.now)
    ((second, _),) = world.moves()
    assert second.destination.devices[0][2] == "gpu1"


@pytest.mark.parametrize(("wish", "crowds"), [({}, [4, 1]), ({"nodeSelector": {"gpu": "other"}}, [3, 2])])
def test_jobs_pack_while_a_pod_waits_that_a_clean_device_would_serve(wish, crowds):
    world = Gpus(1, 2, [o.SUBNET])
    world.start(5, **JOB)
    for ended in ("job-0", "job-1"):
        world.release(ended)
    world.claims["n000/d0"] -= 2
    assert world.waiting_after_all_turns(world.queue(subnet="B", **wish))
    world.start(2, **JOB)
    assert world.crowds() == crowds
