"""No pod is told to wait for holders that do not end by themselves, and a cordon that would help is named."""

import json

import pytest
from harness.builders import objects as o
from harness.engine.preempting import budget
from harness.engine.rollouts import Rolling, nodes

from sharing_affinity.api.dra.cordons import DeviceName, cordon_of
from sharing_affinity.api.findings import Cause
from sharing_affinity.engine.placement.placer import DETAIL

STAY = "-running pods"  # "long" can begin a sentence
SERVICE = {"owner": "ReplicaSet/web-1", "labels": {"pod-template-hash": "1", "guard": "web"}}
JOB = {"owner": "Job/batch", "restartPolicy": "Never", "labels": {"guard": "web"}}
HOLDERS = {
    "Deployment": (SERVICE, True),
    "bare pod": ({}, True),
    "CloneSet": ({"owner": "CloneSet/web"}, True),
    "Job": (JOB, False),
    "deadline": ({"activeDeadlineSeconds": 60}, False),
}
service_or_job = pytest.mark.parametrize(
    ("holder", "stays"), [(SERVICE, True), (JOB, False)], ids=["web", "job"]
)


def on(node):
    return {"nodeSelector": {"kubernetes.io/hostname": node}}


def explained(cli, world, *flags, pod="waiter"):
    """The advice that `explain` prints, as one line."""
    file = cli.file(*json.loads(json.dumps(list(world.objects.values()))))
    cli.answer("explain", "pod", pod, "-f", file, *flags, code=1)
    return " ".join(cli.run("explain", "pod", pod, "-f", file, *flags)[1].partition("What to do:")[2].split())


def check(cli, world, stays, *flags):
    for text in (world.answers["waiter"].message, explained(cli, world, *flags)):
        assert (STAY in text, "wait until" in text.lower()) == (stays, not stays), text


@pytest.mark.parametrize("mode", ["off", "close"])
@pytest.mark.parametrize("kind", HOLDERS)
def test_advice_for_a_locked_device_is_to_wait_only_if_its_holder_will_end(cli, kind, mode):
    (holder, stays), world = HOLDERS[kind], Rolling(mode=mode)
    world.start("holder", "a", **holder)
    world.start("waiter", "b")
    world.wait(4)
    assert ("1 holder(s) remain" in world.answers["waiter"].message) == (mode == "close")
    check(cli, world, stays, f"--lock-preemption={mode}")


@pytest.mark.parametrize("mode", ["off", "close"])
@pytest.mark.parametrize(("subnet", "stays"), [("a", False), ("b", True)], ids=["room", "lock"])
def test_advice_is_to_wait_for_a_job_to_free_capacity_but_not_a_lock_that_a_service_keeps(
    cli, subnet, stays, mode
):
    world = Rolling(*nodes("n1", slots="2"), mode=mode)
    world.start("web", "a", **SERVICE)
    world.start("job", "a", **JOB)
    world.start("waiter", subnet)
    world.wait(4)
    check(cli, world, stays, f"--lock-preemption={mode}")


@service_or_job
def test_advice_for_a_full_device_is_to_wait_only_if_its_holder_will_end(cli, holder, stays):
    world = Rolling(*nodes("n1", slots="1"))
    world.start("holder", "a", **holder)
    world.start("waiter", "a")
    check(cli, world, stays)


@service_or_job
def test_advice_for_a_full_node_is_to_wait_only_if_the_pod_on_it_will_end(cli, holder, stays):
    world, large = Rolling(), o.cpu("5")
    world.start("holder", "a", **holder, **large)
    world.start("waiter", "a", **large)
    assert "Insufficient cpu" in world.answers["waiter"].message
    check(cli, world, stays)


@service_or_job
def test_advice_for_a_holder_with_a_disruption_budget_is_to_wait_only_if_it_will_end(cli, holder, stays):
    world = Rolling(*nodes("n1"), budget("web", 0), mode="evict")
    world.start("holder", "a", **holder)
    world.start("waiter", "b", 10)
    world.wait(4)
    assert "does not allow their eviction" in world.answers["waiter"].message
    check(cli, world, stays, "--lock-preemption=evict")


@service_or_job
def test_advice_for_a_withdrawn_device_is_to_wait_only_if_its_holder_will_end(holder, stays):
    world = Rolling()
    world.start("holder", "a", **holder)
    world.show(o.metadata_slice(pool="n1", generation=2), o.device_slice([], pool="n1", generation=2))
    world.start("waiter", "a")
    finding = world.answers["waiter"].finding
    assert (finding.cause, STAY in finding.advice) == (Cause.WITHDRAWN, stays)


@pytest.mark.parametrize("how", ["terminating", "rolling", "evicted"])
def test_advice_is_to_wait_when_a_service_pod_is_about_to_end(how):
    world = Rolling(*nodes("n1"), mode="evict" if how == "evicted" else "off")
    world.refusing = {"holder"}
    world.start("holder", "a", **SERVICE)
    if how == "terminating":
        world.terminate("holder")
    elif how == "rolling":
        world.start("next", "a", owner="ReplicaSet/web-2", labels={"pod-template-hash": "2"}, **on("none"))
    world.start("waiter", "b", 10)
    world.wait(4)
    assert "Wait until a device is free" in world.answers["waiter"].message


@pytest.mark.parametrize("last", [[SERVICE], [JOB], [JOB, SERVICE]], ids=["web", "job", "both"])
def test_advice_considers_holders_on_nodes_that_the_answer_does_not_list(last):
    names = [f"n{number:02}" for number in range(DETAIL + 4)]
    world = Rolling(*nodes(*names))
    for name in names[:-1]:
        assert world.start(f"web-{name}", "a", **SERVICE, **on(name))
    for number, holder in enumerate(last):
        assert world.start(f"last-{number}", "a", **holder, **on(names[-1]))
    world.start("waiter", "b")
    answer = world.answers["waiter"]
    assert names[-1] not in [verdict.node for verdict in answer.diagnosis.nodes]
    assert (STAY in answer.message) == (SERVICE in last)


def test_advice_is_not_to_wait_for_a_job_that_has_already_ended():
    world, large = Rolling(), o.cpu("5")
    world.start("job", "a", **JOB)
    world.end("job")
    world.start("holder", "a", **SERVICE, **large)
    world.start("waiter", "a", **large)
    assert STAY in world.answers["waiter"].message


def cordoned(what, locked_nodes=1):
    """All nodes but the last one, z, are locked. Returns the world, and the function that ends the cordon."""
    names = [f"n{number:02}" for number in range(locked_nodes)]
    world = Rolling(*nodes(*names, "z"))
    for name in names:
        assert world.start(f"web-{name}", "a", **SERVICE, **on(name))
    if what == "node":
        taint = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
        return world, o.node("z", unschedulable=True, taints=[taint])
    return world, cordon_of(DeviceName(o.DRIVER, "z", "eth1"), "resource.k8s.io/v1") | {
        "metadata": o.meta("z")
    }


COMMANDS = {"node": "`kubectl uncordon z`", "device": "`kubectl sharing-affinity uncordon device z/eth1`"}


@pytest.mark.parametrize("locked_nodes", [1, DETAIL + 4])
@pytest.mark.parametrize("what", COMMANDS)
def test_advice_starts_with_uncordon_when_a_cordon_blocks_the_pod(cli, what, locked_nodes):
    world, cordon = cordoned(what, locked_nodes)
    world.show(cordon)
    assert not world.start("waiter", "b")
    for text in (world.answers["waiter"].message, explained(cli, world)):
        assert text.index(COMMANDS[what]) < text.index(STAY)
    if what == "node":
        world.show(o.node("z"))
    else:
        world.gone(cordon["kind"], cordon["metadata"]["name"])
    world.wait(12)
    assert world.devices("waiter")


@pytest.mark.parametrize("obstacle", ["lock", "cpu", "two devices"])
@pytest.mark.parametrize("what", COMMANDS)
def test_advice_omits_uncordon_when_the_pod_would_still_not_fit(what, obstacle):
    world, cordon = cordoned(what)
    large = o.cpu("5")
    assert world.start("there", "a" if obstacle == "lock" else "b", **on("z"), **large)
    world.show(cordon)
    wish = {"cpu": large, "two devices": {"claim": {"requests": [o.request(count=2)]}}}
    assert not world.start("waiter", "b", **wish.get(obstacle, {}))
    assert "would serve" not in world.answers["waiter"].message
