"""Several workloads of a namespace change their setting together."""

import pytest
from harness.builders import objects as o
from harness.builders.rollout_dumps import rolling
from harness.engine.rollouts import Rolling, annotate, down, nodes, recreate, release, remedies, unavailable

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine.workloads.objects import Answers


def test_rollouts_to_the_same_subnet_need_one_device_and_the_message_names_the_others():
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


def test_remedy_is_updated_when_another_rollout_on_the_device_changes_its_replicas():
    world = release(["web", "api"], slots="4")
    assert remedies(world)[0] == "add 1 clean device(s)"
    world.declare("Deployment", "api", replicas=3, strategy=rolling(1, 1))
    assert not world.replica("api-next", "b")
    assert remedies(world)[0] == "add 2 clean device(s)"


def test_long_message_omits_the_remedies_that_do_not_fit_whole_into_an_event():
    names = [f"{letter * 36}" for letter in "abcde"]
    world = release(names, each=1)
    _, numbers, recreating = remedies(world, f"{names[0]}-new")
    message = world.answers[f"{names[0]}-new"].message
    assert f"{numbers}. 0/1 nodes" in message[:1010]
    assert "Recreate" in recreating
    assert "Recreate" not in message


def test_rollouts_to_different_subnets_need_one_clean_device_each():
    assert remedies(release(["web", "api"], api="c")) == ["add 2 clean device(s)"]


def test_remedy_advises_the_deletion_cost_annotation_for_all_rollouts_that_share_devices():
    found = remedies(release(["web", "api"], ("n1", "n2", "n3", "n4"), slots="4"))
    numbers = "set maxUnavailable of Deployment web to 2 and set maxUnavailable of Deployment api to 2"
    assert found[:2] == [f"{annotate('web', 'api')}add 3 clean device(s)", down(numbers, 4)]


def test_remedies_assume_that_replica_sets_without_deletion_costs_leave_different_devices():
    names = ("Deployment api", "Deployment web")
    found = remedies(release(["api", "web"], ("n1", "n2"), each=1, slots="2"), "api-new")
    assert down(" and ".join(f"set maxUnavailable of {name} to 1" for name in names), 2) in found
    assert any(annotate("api", "web") in remedy for remedy in found)


def test_remedy_adds_no_device_for_a_pending_pod_with_the_rollouts_new_subnet():
    world = release(["web"])
    assert not world.start("equal", "b")
    assert remedies(world)[0] == "add 1 clean device(s)"


@pytest.mark.parametrize(("subnet", "ends_pods"), [("b", False), ("c", True)])
def test_no_remedy_ends_pods_when_a_pending_pod_with_the_new_subnet_would_take_a_share(subnet, ends_pods):
    world = Rolling(*nodes("n1"))
    world.declare("Deployment", replicas=4, strategy=rolling(0, 1))
    world.fill("a", n1=3)
    assert not world.start("rival", subnet)
    assert not world.replica("web-new", "b")
    assert remedies(world)[1:] == [unavailable(4), recreate(4)] * ends_pods


def test_remedies_are_the_same_before_and_after_the_reserved_shares_expire():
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
def test_rollout_on_other_devices_counts_in_the_remedy_but_is_not_named(is_local, subnet, devices):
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


def test_pending_pod_blames_no_rollout_if_it_would_not_fit_after_that_rollout():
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


def test_rollout_is_advised_to_wait_while_another_rollout_may_free_a_device():
    world = under_way()
    assert remedies(world) == ["wait until it has finished"]
    assert world.answers["web-new"].message.startswith("old pods of Deployment api are in the way")
    world.end("api-0")
    world.wait(40)
    assert world.devices("web-new")


def test_advice_to_wait_for_another_rollout_changes_when_its_new_pod_stays_unready():
    world = under_way()
    world.change(("default", "api-new"), "status", conditions=[{"type": "Ready", "status": "False"}])
    assert remedies(world) == ["wait until it has finished"]
    world.wait(world.engine.state.options.grace + 20)
    assert remedies(world) == ["if that takes too long, see `kubectl describe pod api-new`"]
    assert world.answers["web-new"].message.startswith(
        "old pods of Deployment api are in the way; its rollout waits for 1 unready pod(s)"
    )


@pytest.mark.parametrize(("subnet", "is_named"), [("d", True), ("x", False)])
def test_new_workload_is_advised_to_wait_only_for_a_rollout_to_the_same_subnet(subnet, is_named):
    world = Rolling(*nodes("n1", "n2", slots="1"))
    world.declare("Deployment", "api", replicas=1, strategy=rolling(1, 0))
    assert world.replica("api-0", "c")
    assert world.replica("api-new", "d")
    assert not world.replica("db-new", subnet)
    assert remedies(world, "db-new") == (["wait until it has finished"] if is_named else None)


def test_rollout_in_another_namespace_prevents_a_stall_report_but_is_not_named():
    world = under_way("elsewhere")
    assert remedies(world) is None
    assert "api" not in world.answers["web-new"].message


def test_statefulset_rollout_counts_as_progressing_once_its_first_old_pod_terminates():
    world = Rolling(*nodes("n1", "n2"))
    world.declare("StatefulSet", "db", replicas=2)
    world.show({**world.objects["StatefulSet", "default", "db"], "status": {"updateRevision": "d"}})
    assert all(world.replica(f"db-{number}", "c", node="n2") for number in range(2))
    world.terminate("db-1")
    world.declare("Deployment", replicas=3, strategy=rolling(1, 0))
    world.fill("a", n1=3)
    assert not world.replica("web-new", "b")
    assert remedies(world) == ["wait until it has finished"]


def test_pod_is_not_advised_to_wait_for_a_rollout_whose_controller_is_unreadable():
    world = Rolling(*nodes("n1"))
    world.kind = "StatefulSet"
    world.fill("a", n1=2)
    assert not world.replica("web-2", "b")
    assert not world.replica("db-0", "c")
    assert remedies(world, "db-0") is None


def test_rollout_is_stalled_when_the_rollout_that_could_free_a_device_is_paused():
    world = under_way(paused=True)
    assert remedies(world)
    assert world.answers["web-new"].stall.cause is Cause.STALLED


def test_rollout_is_advised_to_wait_for_another_rollout_that_waits_for_a_job():
    world = Rolling(*nodes("n1", "n2", "n3"))
    for name, node in (("web", "n1"), ("api", "n2")):
        world.declare("Deployment", name, replicas=1, strategy=rolling(1, 0))
        assert world.replica(f"{name}-0", name, node=node)
    assert world.start("job", "j", owner="Job/job")
    assert not world.replica("web-new", "b", node="n2")
    assert not world.replica("api-new", "c", node="n3")
    assert remedies(world) == ["wait until it has finished"]


@pytest.mark.parametrize(("starting", "is_kept"), [(120, True), (400, False)])
def test_quick_rollout_keeps_its_reserved_shares_while_a_slow_rollout_starts_a_pod(starting, is_kept):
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


def test_controllers_of_all_rollouts_in_a_namespace_are_read_in_one_round():
    world = release(["web", "api", "db"])
    objects = world.engine.state.workload_objects
    objects.views.clear()
    objects.on_demand = True
    world.wait(4)
    objects.note(Answers({}, dict.fromkeys(objects.wanted, 403)), world.now)
    world.wait(2)
    assert world.answers["web-new"].stall
