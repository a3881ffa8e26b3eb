"""The plan of the week and its checks (`harness.week`), without a cluster."""

import json
from typing import Any

import pytest
from harness.control_plane.operator import FINALIZER
from harness.week.allocations import Allocations
from harness.week.evictions import PLAN, Evictions
from harness.week.judge import Judge
from harness.week.manifests import APP, DRIVER, FITTING
from harness.week.plan import COMPONENTS, PRIORITIES, SLOTS, End, Restart, Size, Start, Update, draw

SIZE = Size(nodes=100, seconds=600, pods=10_000)


def test_a_plan_depends_only_on_its_seed() -> None:
    assert draw(7, SIZE) == draw(7, SIZE) != draw(8, SIZE)


@pytest.mark.parametrize("seed", range(5))
def test_a_plan_has_everything_in_it(seed: int) -> None:
    plan = draw(seed, SIZE)
    apps = [action.app for _, action in plan if isinstance(action, Start | Update)]
    started: set[str] = set()
    for moment, action in plan:
        assert 0 <= moment <= SIZE.seconds
        if isinstance(action, Start):
            started.add(action.app.name)
        elif isinstance(action, Update | End):
            assert action.app.name in started

    assert sum(app.pods for app in apps) >= SIZE.pods
    assert {action.component for _, action in plan if isinstance(action, Restart)} == set(COMPONENTS)
    assert {app.hopeless for app in apps} == {"", "too much", "nowhere"}
    assert {app.priority for app in apps} == {0, *PRIORITIES}


def claim(name: str, device: str = "eth1", subnet: str = "a", slots: int | None = 1, **metadata: Any) -> Any:
    result: dict[str, Any] = {"request": "nic", "driver": DRIVER, "pool": "n", "device": device}
    if slots is not None:
        result |= {"shareID": name, "consumedCapacity": {"slots": str(slots)}}
    config = {"opaque": {"driver": DRIVER, "parameters": {"subnet": subnet}}}
    return {
        "metadata": {"namespace": "t", "name": name, "uid": name, "resourceVersion": "1", **metadata},
        "status": {"allocation": {"devices": {"results": [result], "config": [config]}}},
    }


@pytest.mark.parametrize(
    ("second", "problem"),
    [
        ({}, ""),
        ({"device": "eth2", "subnet": "b"}, ""),
        ({"subnet": "b"}, "holds"),
        ({"slots": SLOTS}, f"has {SLOTS + 1} of {SLOTS} slots used"),
        ({"slots": None}, "is dedicated"),
    ],
)
def test_a_device_with_two_subnets_is_found(second: dict[str, Any], problem: str) -> None:
    judge = Judge(keyed=True)
    judge.see_claims([(claim("one"), True)])
    judge.see_claims([(claim("two", **second), True)])
    judge.see_claims([(claim("two", **second), False)])

    assert [problem in found for found in judge.double] == ([True] if problem else [])


def test_a_device_may_have_another_subnet_when_its_holder_is_gone() -> None:
    judge = Judge(keyed=True)
    judge.see_claims([(claim("one"), True)])
    judge.see_claims([(claim("one"), False)])
    judge.see_claims([(claim("two", subnet="b"), True)])

    assert judge.double == []


def test_changes_of_unknown_order_are_judged_together() -> None:
    judge = Judge(keyed=True)
    judge.see_claims([(claim("one"), True)])
    judge.see_claims([(claim("two", subnet="b"), True), (claim("one", device="eth2"), True)])

    assert judge.double == []


def pod(name: str, fitting: str = "all", node: str = "", phase: str = "Pending") -> Any:
    return {
        "metadata": {"namespace": "t", "name": name, "uid": name, "labels": {APP: "app", FITTING: fitting}},
        "spec": {"nodeName": node} if node else {},
        "status": {"phase": phase},
    }


def test_waiting_times_are_measured_and_no_pod_is_left_pending() -> None:
    judge = Judge(keyed=True)
    judge.see_pod(pod("bound"), True, 10.0)
    judge.see_pod(pod("bound", node="n"), True, 12.5)
    judge.see_pod(pod("waits"), True, 10.0)
    judge.see_pod(pod("hopeless", "none"), True, 10.0)
    judge.see_pod(pod("other-replica", "one"), True, 10.0)

    assert judge.waits == {"t/bound": 2.5}
    assert judge.left_behind() == ["t/bound is bound and cannot start", "t/waits fits and is not bound"]


def test_one_of_several_competing_pods_has_to_be_bound() -> None:
    judge = Judge(keyed=True)
    for name in ("one", "two"):
        judge.see_pod(pod(name, "one"), True, 0.0)
    assert len(judge.left_behind()) == 2
    judge.see_pod(pod("one", "one", node="n", phase="Running"), True, 1.0)

    assert judge.left_behind() == []


def test_remaining_claims_and_locks_are_reported() -> None:
    judge = Judge(keyed=True)
    judge.see_claims([(claim("allocated", finalizers=[FINALIZER]), True)])
    judge.see_claims([({"metadata": {"namespace": "t", "name": "clean", "uid": "clean"}}, True)])
    view = {"metadata": {"uid": "v"}, "spec": {"pool": "n"}}
    judge.see_view({**view, "status": {"devices": [{"name": "eth1", "holderCount": 1}]}}, True)

    assert judge.leaks() == ["claim t/allocated has allocation, finalizer", "device n/eth1 is locked"]


@pytest.mark.parametrize(
    ("keyed", "deleted", "leaks"),
    [(True, False, True), (True, True, True), (False, True, True), (False, False, False)],
)
def test_only_kubernetes_alone_may_leave_a_finalizer_until_the_deletion(keyed, deleted, leaks):
    metadata = {"namespace": "t", "name": "free", "uid": "free", "finalizers": [FINALIZER]}
    if deleted:
        metadata["deletionTimestamp"] = "2027-01-01T00:00:00Z"
    judge = Judge(keyed=keyed)
    judge.see_claims([({"metadata": metadata}, True)])

    assert judge.leaks() == (["claim t/free has finalizer"] if leaks else [])


@pytest.mark.parametrize(
    ("story", "refused"),
    [
        ("a bound clear", ""),
        ("a a clear b bound clear", "a"),
        ("a clear a bound", "a"),
        ("a clear deleted", "a"),
        ("a deleted clear", ""),
        ("shared: a clear a bound", ""),
        ("shared: a clear b bound", "a"),
        ("a bound clear a", []),
    ],
)
def test_a_node_is_refused_if_its_allocation_ends_while_the_pod_waits(story, refused):
    allocations = Allocations()
    for version, step in enumerate(story.removeprefix("shared:").split()):
        meta = {"namespace": "n", "name": "p", "uid": "u", "resourceVersion": str(version)}
        meta["ownerReferences"] = [] if story.startswith("shared:") else [{"kind": "Pod"}]
        if step in ("bound", "deleted"):
            spec = {"nodeName": "any"} if step == "bound" else {}
            allocations.see_pod({"metadata": meta, "spec": spec}, step == "bound")
        else:
            status = {
                "allocation": {"devices": {"results": [{"pool": step}]}},
                "reservedFor": [{"resource": "pods", "name": "p"}],
            }
            allocations.see_claim({"metadata": meta, "status": {} if step == "clear" else status}, True, 0)
    assert allocations.refused() == [("n/p", node) for node in refused]


def with_condition(name, priority, **condition):
    raw = pod(name)
    raw["spec"]["priority"], raw["status"]["conditions"] = priority, [{"status": "True", **condition}]
    return raw


def waiter(since, *victims):
    message = json.dumps({"victims": victims})
    return with_condition("waiter", 5, type=PLAN, lastTransitionTime=since, message=message)


def victim(name, priority=0, reason="EvictionByEvictionAPI"):
    return with_condition(name, priority, type="DisruptionTarget", reason=reason)


@pytest.mark.parametrize(
    ("story", "mistake"),
    [
        ([waiter("1", "a", "b"), victim("a"), waiter("1", "a", "b"), victim("b", 4)], ""),
        ([victim("a"), waiter("1", "a")], ""),
        ([waiter("1", "a"), waiter("2", "a", "b"), victim("a"), victim("b")], ""),
        ([victim("a", reason="DeletionByTaintManager")], ""),
        ([waiter("1", "b"), victim("a")], "t/a was evicted without a plan"),
        ([waiter("1", "a"), victim("a", 5)], "t/a was evicted for t/waiter, which has no higher priority"),
        ([waiter("1", "a"), victim("a"), waiter("2", "a", "b"), victim("b")], "t/waiter evicted 2 times"),
    ],
)
def test_wrong_evictions_are_found(story, mistake):
    evictions = Evictions()
    for raw in story:
        evictions.see_pod(raw, True)

    assert evictions.mistakes() == ([mistake] if mistake else [])


def test_remaining_plans_and_closed_devices_are_reported():
    evictions, judge = Evictions(), Judge(keyed=True)
    evictions.see_pod(waiter("1"), True)
    rows = [{"name": "eth1", "closed": True}, {"name": "eth2"}]
    judge.see_view({"metadata": {"uid": "v"}, "spec": {"pool": "n"}, "status": {"devices": rows}}, True)

    assert evictions.plans_left() + judge.closed() == ["t/waiter has a plan", "device n/eth1 is closed"]
    evictions.see_pod(pod("waiter", node="n"), True)
    assert evictions.plans_left() == []
