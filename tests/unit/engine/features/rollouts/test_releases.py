"""Several workloads of a namespace change their setting together."""

import pytest
from harness.builders import objects as o
from harness.builders.rollout_dumps import rolling
from harness.engine.rollouts import Rolling, annotate, down, nodes, recreate, release, remedies, unavailable

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine.workloads.objects import Answers


def test_equal_values_need_one_device_and_the_message_names_the_others():
    world = release(["web", "api", "db"])
    names = ("Deployment web", "Deployment api", "Deployment db")
    assert remedies(world) == [
        "add 1 clean device(s)",
        down(" and ".join(f"set maxUnavailable of {name} to 2" for name in names), 6),
        down(" and ".join(f"use the strategy Recreate for {name}" for name in names), 6),
    ]
    assert (
        "; old pods of Deployment api and Deployment db are in the way too; "
        in world.answers["web-new"].message
    )
    assert remedies(world, "db-new")[0] == "add 1 clean device(s)"


def test_a_sharer_is_judged_again_if_the_numbers_of_another_have_changed():
    world = release(["web", "api"], slots="4")
    assert remedies(world)[0] == "add 1 clean device(s)"
    world.declare("Deployment", "api", replicas=3, strategy=rolling(1, 1))
    assert not world.replica("api-next", "b")
    assert remedies(world)[0] == "add 2 clean device(s)"


def test_an_event_has_only_whole_remedies():
    names = [f"{letter * 36}" for letter in "abcde"]
    world = release(names, each=1)
    _, numbers, recreating = remedies(world, f"{names[0]}-new")
    message = world.answers[f"{names[0]}-new"].message
    assert f"{numbers}. 0/1 nodes" in message[:1010]
    assert "Recreate" in recreating
    assert "Recreate" not in message


def test_different_values_need_a_device_each():
    assert remedies(release(["web", "api"], api="c")) == ["add 2 clean device(s)"]


def test_all_of_them_get_the_annotation():
    found = remedies(release(["web", "api"], ("n1", "n2", "n3", "n4"), slots="4"))
    numbers = "set maxUnavailable of Deployment web to 2 and set maxUnavailable of Deployment api to 2"
    assert found[:2] == [f"{annotate('web', 'api')}add 3 clean device(s)", down(numbers, 4)]


def test_without_costs_each_replica_set_may_leave_another_device():
    names = ("Deployment api", "Deployment web")
    found = remedies(release(["api", "web"], ("n1", "n2"), each=1, slots="2"), "api-new")
    assert down(" and ".join(f"set maxUnavailable of {name} to 1" for name in names), 2) in found
    assert any(annotate("api", "web") in remedy for remedy in found)


def test_a_pending_pod_with_equal_values_needs_no_device_of_its_own():
    world = release(["web"])
    assert not world.start("equal", "b")
    assert remedies(world)[0] == "add 1 clean device(s)"


@pytest.mark.parametrize(("subnet", "ends_pods"), [("b", False), ("c", True)])
def test_a_pending_pod_with_equal_values_takes_the_share_that_has_expired(subnet, ends_pods):
    world = Rolling(*nodes("n1"))
    world.declare("Deployment", replicas=4, strategy=rolling(0, 1))
    world.fill("a", n1=3)
    assert not world.start("rival", subnet)
    assert not world.replica("web-new", "b")
    assert remedies(world)[1:] == [unavailable(4), recreate(4)] * ends_pods


def test_the_shares_that_are_still_kept_change_no_remedy():
    world = release(["api", "web"], ("n1", "n2"), each=1, slots="2")
    for name, pod in (("api", "api-0"), ("web", "web-1")):
        world.declare("Deployment", name, replicas=2, strategy=rolling(0, 1))
        world.terminate(pod)
        world.end(pod)
    first = remedies(world)
    world.wait(60)
    assert len(first) == 3
    assert remedies(world) == first


@pytest.mark.parametrize("is_local", [True, False], ids=["local pools", "a pool without a node"])
@pytest.mark.parametrize(("subnet", "devices"), [("b", 2), ("c", 1)])
def test_a_rollout_on_other_devices_is_not_named_but_competes(is_local, subnet, devices):
    world = Rolling(*nodes("n1", "n2"), *[o.metadata_slice(pool="absent")] * (not is_local))
    for name, node in (("web", "n1"), ("api", "n2")):
        world.declare("Deployment", name, replicas=3, strategy=rolling(1, 0))
        assert all(world.replica(f"{name}-{number}", "a", node=node) for number in range(3))
    assert not world.replica("web-new", "b")
    assert not world.replica("api-new", subnet)
    assert remedies(world) == [f"add {devices} clean device(s)", unavailable(3), recreate(3)]
    assert "api" not in world.answers["web-new"].message


@pytest.mark.parametrize("first", [True, False], ids=["it came first", "it came later"])
def test_a_workload_without_old_pods_is_told_which_rollout_is_in_the_way(first):
    world = Rolling(*nodes("n1", slots="16"))
    world.declare("Deployment", replicas=2, strategy=rolling(1, 0))
    world.fill("a", n1=2)
    for name in ("db-new", "web-new") if first else ("web-new", "db-new"):
        assert not world.replica(name, "b")
        world.wait(30)
    assert remedies(world, "db-new")
    assert world.answers["db-new"].message.startswith(
        "old pods of Deployment web are in the way, and its rollout cannot"
    )
    world.end("web-new")
    world.wait(6)
    assert world.answers["db-new"].stall is None


def test_it_is_not_told_so_if_the_rollout_would_leave_it_no_room():
    world = release(["web"])
    assert not world.replica("db-new", "c")
    assert remedies(world, "db-new") is None


def under_way(namespace="default", **spec):
    """The new pod of api has a device, and its old pod the one that web needs."""
    world = Rolling(*nodes("n1", "n2", "n3"))
    world.declare("Deployment", replicas=3, strategy=rolling(1, 0))
    world.fill("a", n1=3)
    world.declare("Deployment", "api", **{"replicas": 1, "strategy": rolling(1, 0), **spec})
    assert world.replica("api-0", "c", node="n2", namespace=namespace)
    assert world.replica("api-new", "d", node="n3", namespace=namespace)
    assert not world.replica("web-new", "b")
    return world


def test_another_rollout_that_is_under_way_may_free_a_device():
    world = under_way()
    assert remedies(world) == ["wait until it has finished"]
    assert world.answers["web-new"].message.startswith("old pods of Deployment api are in the way")
    world.end("api-0")
    world.wait(40)
    assert world.devices("web-new")


def test_nobody_is_told_to_just_wait_for_a_rollout_whose_pods_stay_unready():
    world = under_way()
    world.change(("default", "api-new"), "status", conditions=[{"type": "Ready", "status": "False"}])
    assert remedies(world) == ["wait until it has finished"]
    world.wait(world.engine.options.grace + 20)
    assert remedies(world) == ["if that takes too long, see `kubectl describe pod api-new`"]
    assert world.answers["web-new"].message.startswith(
        "old pods of Deployment api are in the way, and its rollout waits for 1 unready pod(s)"
    )


@pytest.mark.parametrize(("subnet", "is_named"), [("d", True), ("x", False)])
def test_a_workload_without_old_pods_waits_for_a_rollout_to_its_own_values(subnet, is_named):
    world = Rolling(*nodes("n1", "n2", slots="1"))
    world.declare("Deployment", "api", replicas=1, strategy=rolling(1, 0))
    assert world.replica("api-0", "c")
    assert world.replica("api-new", "d")
    assert not world.replica("db-new", subnet)
    assert remedies(world, "db-new") == (["wait until it has finished"] if is_named else None)


def test_a_rollout_of_another_namespace_counts_but_is_not_named():
    world = under_way("elsewhere")
    assert remedies(world) is None
    assert "api" not in world.answers["web-new"].message


def test_a_statefulset_is_under_way_from_the_end_of_its_first_old_pod():
    world = Rolling(*nodes("n1", "n2"))
    world.declare("StatefulSet", "db", replicas=2)
    world.show({**world.objects["StatefulSet", "default", "db"], "status": {"updateRevision": "d"}})
    assert all(world.replica(f"db-{number}", "c", node="n2") for number in range(2))
    world.terminate("db-1")
    world.declare("Deployment", replicas=3, strategy=rolling(1, 0))
    world.fill("a", n1=3)
    assert not world.replica("web-new", "b")
    assert remedies(world) == ["wait until it has finished"]


def test_nobody_is_told_to_wait_for_a_rollout_of_which_the_rules_are_not_known():
    world = Rolling(*nodes("n1"))
    world.kind = "StatefulSet"
    world.fill("a", n1=2)
    assert not world.replica("web-2", "b")
    assert not world.replica("db-0", "c")
    assert remedies(world, "db-0") is None


def test_a_paused_rollout_frees_nothing():
    world = under_way(paused=True)
    assert remedies(world)
    assert world.answers["web-new"].stall.cause is Cause.STALLED


def test_a_rollout_that_waits_for_a_job_is_under_way_for_others_too():
    world = Rolling(*nodes("n1", "n2", "n3"))
    for name, node in (("web", "n1"), ("api", "n2")):
        world.declare("Deployment", name, replicas=1, strategy=rolling(1, 0))
        assert world.replica(f"{name}-0", name, node=node)
    assert world.start("job", "j", owner="Job/job")
    assert not world.replica("web-new", "b", node="n2")
    assert not world.replica("api-new", "c", node="n3")
    assert remedies(world) == ["wait until it has finished"]


@pytest.mark.parametrize(("starting", "is_kept"), [(120, True), (400, False)])
def test_a_quick_workload_keeps_its_shares_while_a_slow_one_starts(starting, is_kept):
    world = Rolling(*nodes("n1", "n2", slots="2"))
    for name in ("api", "web"):
        world.declare("Deployment", name, replicas=2, strategy=rolling(1, 1))
        assert world.replica(f"{name}-0", "a", node="n2")
        assert world.replica(f"{name}-1", "b", node="n1")
    world.change(("default", "api-1"), "status", conditions=[{"type": "Ready", "status": "False"}])
    world.terminate("web-0")
    world.end("web-0")
    world.wait(starting)
    world.terminate("api-0")
    world.end("api-0")
    assert world.replica("api-2", "b")
    assert bool(world.replica("api-3", "b")) != is_kept


def test_all_controllers_are_asked_for_at_once():
    world = release(["web", "api", "db"])
    objects = world.engine.workloads.objects
    objects.views.clear()
    objects.on_demand = True
    world.wait(4)
    objects.note(Answers({}, dict.fromkeys(objects.wanted, 403)), world.now)
    world.wait(2)
    assert world.answers["web-new"].stall
