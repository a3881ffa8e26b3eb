"""Some drivers, such as dranet, take a device out of its slice while a pod has it."""

import pytest
from harness import objects as o
from harness.worlds import World

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import Placed, Reason
from sharing_affinity.engine.reports.waiting import Category

OLD, GPU = "2025-01-01T00:00:00Z", "gpu.example.com"


def published(*names):
    return o.device_slice([o.device(name, fence=False) for name in names])


def withdrawn():
    w = World(o.node(), o.device_class(), o.affinity_driver(), o.fence_rule(added=OLD), published("eth1"))
    w.place("holder", "A")
    w.show(published())
    return w


def test_the_waiting_pod_is_told_and_gets_the_device_that_returns():
    w = withdrawn()
    refusal = w.refuse("waiter", "B")
    assert (refusal.reason, refusal.finding.cause) == (Reason.NO_NODE, Cause.WITHDRAWN)
    assert f"driver {o.DRIVER} has withdrawn 1 device(s) that are in use" in refusal.message
    w.turns()
    assert [(one.driver, one.category) for one in w.engine.waiting_pods()] == [(o.DRIVER, Category.SHORTAGE)]
    w.release("holder")
    w.show(published("eth1"))
    assert "waiter" in w.turns()
    assert w.locks() == {"eth1": "subnet=B"}


def test_the_pool_stays_usable_and_lists_its_holders():
    (pool,) = withdrawn().restarted().engine.lock_table()
    assert (pool.status, [holder.name for device in pool.devices for holder in device.holders]) == (
        True,
        ["holder"],
    )


@pytest.mark.parametrize("adopted", [True, False])
def test_a_claim_for_a_gpu_and_a_nic_is_told_the_same(adopted):
    w = withdrawn()
    w.show(o.device_class("gpu", selectors=[o.cel(f'device.driver == "{GPU}"')]))
    w.show(o.device_slice([{"name": "gpu-0"}], "gpus", driver=GPU))
    w.show(*([o.affinity_driver((), GPU), o.fence_rule(GPU, OLD)] if adopted else []))
    assert (
        w.refuse("both", "A", requests=[o.request("gpu", "gpu"), o.request()]).finding.cause
        is Cause.WITHDRAWN
    )


def test_a_node_without_devices_does_not_hide_a_wrong_selector():
    w = withdrawn()
    w.show(published("eth1"), o.node("node-b"), o.device_slice([], pool="node-b"))
    typo = w.try_place("typo", "A", requests=[o.request(selectors=[o.cel("false")])])
    assert typo.finding.cause is Cause.NOTHING_PUBLISHED
    assert isinstance(w.try_place("right", "A"), Placed)


def test_an_empty_pool_without_the_rule_is_kube_schedulers():
    w = World(o.node(), o.device_class(), o.affinity_driver(), published())
    assert (w.try_place("pod", "A").reason, w.engine.affinity_pools()) == (Reason.NOT_OURS, ())
