"""No remedy ends pods whose devices a pending pod of higher priority could take."""

import pytest
from harness.builders import objects as o
from harness.builders.rollout_dumps import rolling
from harness.builders.volumes import HOST
from harness.engine.rollouts import OUTRANKED, Rolling, full, nodes, recreate, remedies, unavailable


def renewed(world):
    world.wait(30)
    return remedies(world)


def ends_no_pod(world):
    found = renewed(world)
    return found[-1].endswith(OUTRANKED) and not any("down" in one for one in found)


@pytest.mark.parametrize("mode", ["off", "close"])
def test_rollout_is_advised_only_to_add_devices_while_a_higher_priority_pod_is_pending(mode):
    w = full(mode=mode)
    assert not w.start("rival", "w", 100)
    assert renewed(w) == ["add 2 clean device(s)" + OUTRANKED]
    w.show(*nodes("x", "y"))
    w.wait(12)
    assert w.devices("rival")
    assert w.devices("web-new")


@pytest.mark.parametrize("subnet", ["a", "b"], ids=["old setting", "new setting"])
def test_no_remedy_ends_pods_when_a_higher_priority_pod_needs_only_a_share(subnet):
    w = full()
    assert not w.start("rival", subnet, 100)
    assert ends_no_pod(w)


def test_no_remedy_ends_pods_when_a_higher_priority_pod_of_another_namespace_needs_one_node():
    w = full(5)
    assert not w.start("rival", "w", 100, namespace="other", nodeSelector={HOST: "n4"})
    assert ends_no_pod(w)


def test_no_remedy_ends_pods_when_a_higher_priority_pod_would_preempt_for_cpu():
    w = full()
    w.show(o.pod("db", resourceClaims=[], nodeName="n0", status={"phase": "Running"}, **o.cpu("7")))
    assert not w.start("rival", "w", 100, **o.cpu("4"))
    assert ends_no_pod(w)


def test_no_remedy_ends_pods_when_a_higher_priority_rollout_could_take_their_device():
    w = Rolling(*nodes("n0", "n1"))
    for name, node, priority in [("web", "n0", 0), ("api", "n1", 100)]:
        w.declare("Deployment", name, replicas=1, strategy=rolling(1, 0))
        assert w.replica(f"{name}-0", name, priority, node=node)
    assert not w.replica("web-new", "b")
    assert not w.replica("api-new", "c", 100)
    assert ends_no_pod(w)
    assert recreate(1) in remedies(w, "api-new")


@pytest.mark.parametrize(("subnet", "is_safe"), [("b", True), ("c", False)])
def test_remedies_end_pods_of_rollouts_with_different_priorities_only_for_equal_subnets(subnet, is_safe):
    w = Rolling()
    for name, priority in [("web", 0), ("api", 90)]:
        w.declare("Deployment", name, replicas=1, strategy=rolling(1, 0))
        assert w.replica(f"{name}-0", "a", priority)
    assert not w.replica("web-new", "b")
    assert not w.replica("api-new", subnet, 90)
    assert ends_no_pod(w) != is_safe
    assert any("maxUnavailable of Deployment api to 1" in one for one in remedies(w)) == is_safe


def test_daemonset_is_not_advised_to_drop_max_surge_while_a_higher_priority_pod_is_pending():
    w = Rolling()
    w.declare("DaemonSet", updateStrategy=rolling(1, 0))
    w.fill("a", n1=1)
    assert not w.replica("web-new", "b", node="n1")
    assert "set maxSurge to 0" in renewed(w)[-1]
    assert not w.start("rival", "w", 100)
    assert ends_no_pod(w)


@pytest.mark.parametrize(
    ("priority", "spec"),
    [(0, {}), (100, {"nodeSelector": {HOST: "typo"}}), (100, {"slots": "5"}), (100, o.cpu("100"))],
    ids=["equal priority", "other node", "too many slots", "too much CPU"],
)
def test_remedies_still_end_pods_when_the_other_pending_pod_cannot_take_the_device(priority, spec):
    w = full()
    assert not w.start("rival", "w", priority, **spec)
    assert renewed(w)[1:] == [unavailable(4), recreate(4)]


def test_remedies_that_end_pods_return_when_the_higher_priority_pod_is_gone():
    w = full()
    assert not w.start("rival", "w", 100)
    assert ends_no_pod(w)
    w.end("rival")
    assert renewed(w) == ["add 1 clean device(s)", unavailable(4), recreate(4)]
