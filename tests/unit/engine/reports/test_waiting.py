"""A shortage is told apart from the problems of users, drivers and administrators."""

import pytest
from harness.builders import objects as o
from harness.builders.placeholders import node_group
from harness.engine.capacity import holder
from harness.engine.worlds import World, nics

from sharing_affinity.engine.reports.waiting import waiting_pods

FULL = [*holder("a", "A"), *holder("b", "B", "node-a/eth2")]
BUSY = holder("busy", "A", **o.cpu("8"))
BROKEN = [{"key": "broken", "effect": "NoSchedule"}]


def causes(world):
    world.turns()
    world.turns()
    return [(w.driver, w.category, w.finding.cause.name, w.pods) for w in waiting_pods(world.engine.state)]


def claim(subnet="C", **request):
    return o.claim("web", subnet, requests=[o.request(**request)])


@pytest.mark.parametrize(
    ("cluster", "wanted", "spec", "category", "cause"),
    [
        (FULL, claim(), {}, "shortage", "LOCKED"),
        ([*holder("a", "C", slots="16"), *FULL[2:]], claim(), {}, "shortage", "NO_CAPACITY"),
        (BUSY, claim(), o.cpu("1"), "shortage", "INSUFFICIENT"),
        # Nodes that are not meant for the pod do not outvote the one that is.
        (
            [*FULL, *o.equipped("b", taints=BROKEN), *o.equipped("c", taints=BROKEN)],
            claim(),
            {},
            "shortage",
            "LOCKED",
        ),
        (FULL, claim(None), {}, "user", "NO_KEYS"),
        (BUSY, claim(None), o.cpu("1"), "user", "NO_KEYS"),
        (FULL, claim(slots="17"), {}, "user", "TOO_LARGE"),
        (FULL, claim(count=3), {}, "user", "TOO_FEW"),
        (FULL, claim(), o.cpu("9"), "user", "INSUFFICIENT"),
        (FULL, claim(), {"nodeSelector": {"zone": "none"}}, "user", "NODE_AFFINITY"),
        ([], claim(selectors=[o.cel("false")]), {}, "user", "NOTHING_PUBLISHED"),
        ([o.metadata_slice(count=3)], claim(), {}, "driver", "NO_POOL"),
        (
            [o.metadata_slice([{"name": "k", "expression": "object.x"}])],
            claim(),
            {},
            "driver",
            "FAILED_EXTRACTOR",
        ),
        ([o.node(unschedulable=True)], claim(), {}, "administrator", "UNSCHEDULABLE"),
        ([o.device_slice([o.device("eth1", taints=BROKEN)])], claim(), {}, "administrator", "DEVICE_TAINT"),
    ],
)
def test_wait_cause_comes_from_the_node_that_is_closest_to_serving_the_pod(
    cluster, wanted, spec, category, cause
):
    assert causes(nics(*cluster, wanted, o.pod("web", **spec))) == [(o.DRIVER, category, cause, 1)]


def test_missing_key_is_reported_as_a_user_error_and_not_a_shortage_in_a_large_cluster():
    world = nics(*(raw for n in range(40) for raw in o.equipped(f"n{n}")), claim(None), o.pod("web"))
    assert causes(world) == [(o.DRIVER, "user", "NO_KEYS", 1)]


def test_pod_with_two_drivers_is_counted_for_the_driver_that_lacks_a_device():
    other = "other.example.com"
    devices = [o.device(f"vf{n}", allowMultipleAllocations=False) for n in range(4)]
    pool = o.device_slice(devices, name="other", driver=other)
    used = [o.allocated(o.claim(f"vf{n}"), f"vf{n}", share=None, driver=other) for n in range(3)]
    device_class = o.device_class("other", selectors=[o.cel(f'device.driver == "{other}"')])
    both = o.claim("web", "C", requests=[o.request("vf", "other"), o.request()])
    world = nics(*FULL, o.affinity_driver([], driver=other), pool, device_class, *used, both, o.pod("web"))
    assert causes(world) == [(o.DRIVER, "shortage", "LOCKED", 1)]


def test_waiting_for_a_new_fence_to_settle_is_reported_as_transient():
    world = nics(claim(), o.pod("web"), fence_settle=100.0)
    assert causes(world) == [(o.DRIVER, "transient", "TAINTED_LATELY", 1)]


def test_waiting_for_a_node_group_without_nodes_is_reported_as_a_shortage():
    group = node_group("nics", deviceClassNames=[o.device_class()["metadata"]["name"]])
    world = World(o.device_class(), {**group, "metadata": o.meta("nics")}, claim(), o.pod("web"))
    assert causes(world) == [("", "shortage", "NO_GROUP_DEVICE", 1)]


def test_a_node_group_does_not_make_a_wrong_selector_a_shortage():
    group = node_group("nics", deviceClassNames=[o.CLASS]) | {"metadata": o.meta("nics")}
    world = nics(group, claim(selectors=[o.cel("false")]), o.pod("web"))
    assert causes(world) == [(o.DRIVER, "user", "NO_GROUP_DEVICE", 1)]


def test_pod_with_a_missing_claim_is_reported_as_a_user_error_without_a_driver():
    assert causes(nics(o.pod("web"))) == [("", "user", "MISSING_CLAIM", 1)]


def test_equal_pending_pods_are_counted_as_one_group_without_the_placed_pods():
    world = nics(*FULL)
    for name, subnet in (("c1", "C"), ("c2", "C"), ("fits", "A")):
        world.add(name, subnet)
    assert causes(world) == [(o.DRIVER, "shortage", "LOCKED", 2)]


def test_pods_may_be_deleted_while_the_waiting_pods_are_being_listed():
    world = nics(*FULL)
    for name in "cd":
        world.show(o.claim(name, name), o.pod(name, nodeSelector={"zone": "none"}))
    world.turns()
    steps = waiting_pods(world.engine.state)
    first = next(steps)
    for name in "cd":
        world.release(name)
    assert [first.pods, *(group.pods for group in steps)] == [1, 1]
    assert causes(world) == []
