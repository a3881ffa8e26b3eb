"""Some drivers, such as dranet, take a device out of its slice while a pod has it."""

import pytest
from harness.builders import objects as o
from harness.engine.preempting import Preempting
from harness.engine.worlds import World

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import Placed, Reason
from sharing_affinity.engine.placement.placer import DETAIL
from sharing_affinity.engine.reports.lock_table import affinity_pools, lock_table
from sharing_affinity.engine.reports.waiting import Category, waiting_pods

OLD, GPU = "2025-01-01T00:00:00Z", "gpu.example.com"


def published(*names):
    return o.device_slice([o.device(name, fence=False) for name in names])


def withdrawn():
    w = World(o.node(), o.device_class(), o.affinity_driver(), o.fence_rule(added=OLD), published("eth1"))
    w.place("holder", "A")
    w.show(published())
    return w


def test_pending_pod_is_told_of_a_withdrawn_device_and_gets_it_when_it_is_republished():
    w = withdrawn()
    refusal = w.refuse("pending", "B")
    assert (refusal.reason, refusal.finding.cause) == (Reason.NO_NODE, Cause.WITHDRAWN)
    assert f"driver {o.DRIVER} no longer publishes 1 device(s) in use" in refusal.message
    w.turns()
    assert [(one.driver, one.category) for one in waiting_pods(w.engine.state)] == [
        (o.DRIVER, Category.SHORTAGE)
    ]
    w.release("holder")
    w.show(published("eth1"))
    assert "pending" in w.turns()
    assert w.locks() == {"eth1": "subnet=B"}


def test_pool_with_a_withdrawn_device_stays_usable_and_lists_its_claims():
    (pool,) = lock_table(withdrawn().restarted().engine.state)
    assert (pool.status, [holder.name for device in pool.devices for holder in device.holders]) == (
        True,
        ["holder"],
    )


@pytest.mark.parametrize("adopted", [True, False])
def test_claim_for_a_gpu_and_a_withdrawn_nic_is_refused_because_of_the_nic(adopted):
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


def test_empty_pool_without_a_taint_rule_is_left_to_kube_scheduler():
    w = World(o.node(), o.device_class(), o.affinity_driver(), published())
    assert (w.try_place("pod", "A").reason, affinity_pools(w.engine.state)) == (Reason.NOT_OURS, ())


def closest(w):
    w.turns()
    return [(one.driver, one.category, one.finding.cause) for one in waiting_pods(w.engine.state)]


SHORTAGE = [(o.DRIVER, Category.SHORTAGE, Cause.WITHDRAWN_DEVICE)]


def test_refusal_lists_a_node_with_only_withdrawn_devices_beside_the_other_nodes():
    w = withdrawn()
    w.show(o.node("node-b"), o.device_slice([o.device("eth1", fence=False)], pool="node-b"), o.node("node-c"))
    w.place("other", "A")
    message = w.refuse("pending", "B").message
    assert f"1 node(s): device is in use, and driver {o.DRIVER} no longer publishes it" in message
    assert "1 node(s) had no matching device" in message


@pytest.mark.parametrize(
    ("count", "expected"), [(2, SHORTAGE), (3, [(o.DRIVER, Category.USER, Cause.TOO_FEW)])]
)
def test_withdrawn_devices_count_when_deciding_if_a_request_is_too_large_or_must_wait(count, expected):
    w = withdrawn()
    w.show(published("eth2"))
    w.refuse("pending", "B", requests=[o.request(count=count)])
    assert closest(w) == expected


def test_withdrawn_devices_do_not_hide_a_missing_key():
    w = withdrawn()
    w.show(published("eth2"))
    w.refuse("pending")
    assert closest(w) == [(o.DRIVER, Category.USER, Cause.NO_KEYS)]


def rooted(name, root):
    return {"name": name, "attributes": {"example.com/root": {"string": root}}}


@pytest.mark.parametrize("nics", [[], [rooted("eth2", "far")]], ids=["none published", "one on another root"])
def test_aligned_gpu_and_nic_claim_waits_for_the_withdrawn_nic_on_the_same_root(nics):
    w = withdrawn()
    w.show(o.device_class("gpu", selectors=[o.cel(f'device.driver == "{GPU}"')]))
    w.show(o.device_slice([rooted("gpu-0", "near")], "gpus", driver=GPU), o.device_slice(nics))
    w.show(o.affinity_driver((), GPU), o.fence_rule(GPU, OLD))
    w.show(o.node("no-gpu"), o.device_slice([rooted("eth1", "near")], pool="no-gpu"))
    w.show(o.allocated(o.claim("elsewhere", "A"), "eth2", pool="no-gpu"))
    claim = {"requests": [o.request("gpu", "gpu"), o.request()]}
    refusal = w.refuse("both", "A", constraints=[{"matchAttribute": "example.com/root"}], **claim)
    assert {finding.cause for finding in refusal.diagnosis.counts()} == {
        Cause.WITHDRAWN_DEVICE,
        Cause.NO_DEVICE,
    }
    assert closest(w) == SHORTAGE
    w.release("holder")
    w.show(o.device_slice([rooted("eth1", "near")]))
    assert isinstance(w.decide("both"), Placed)


def test_refusal_does_not_call_nodes_with_withdrawn_devices_too_small():
    w = withdrawn()
    for name in map("n{}".format, range(DETAIL + 5)):
        w.show(o.node(name), o.device_slice([o.device("eth2", fence=False)], pool=name))
        w.show(o.allocated(o.claim(name, "A"), "eth1", pool=name))
    counts = w.refuse("pending", "B", requests=[o.request(count=2)]).diagnosis.counts()
    assert Cause.NEVER_ENOUGH() not in counts
    assert closest(w) == SHORTAGE


def test_operator_keeps_serving_an_adopted_driver_whose_slices_are_all_gone():
    w = withdrawn()
    w.gone("ResourceSlice", "node-a-dev")
    assert "its slices are gone, although devices are in use" in w.refuse("pending", "A").message
    assert closest(w) == [(o.DRIVER, Category.DRIVER, Cause.NO_DEVICES)]
    w.show(o.device_slice([o.device("eth1", fence=False)], "again"))
    assert w.locks() == {"eth1": "subnet=A"}
    assert isinstance(w.decide("pending"), Placed)


def test_deallocated_device_no_longer_counts_as_withdrawn():
    w = withdrawn()
    assert w.refuse("pending", "B").finding.cause is Cause.WITHDRAWN
    w.release("holder")
    assert w.decide("pending").finding.cause is Cause.NO_DEVICES


def test_equal_pods_that_wait_for_a_withdrawn_device_are_reported_as_one_group():
    w = withdrawn()
    for name in "abc":
        w.add(name, "B")
    w.turns()
    assert [(one.finding.cause, one.pods) for one in waiting_pods(w.engine.state)] == [(Cause.WITHDRAWN, 3)]


def contested():
    w = Preempting("evict", o.node(), o.affinity_driver(), o.fence_rule(added=OLD), published("eth1"))
    w.start("holder", "A")
    return w


def test_no_pod_is_preempted_from_a_withdrawn_device():
    w = contested()
    w.show(published())
    w.start("pending", "B", 10)
    w.wait(20)
    assert (w.evicted, w.closed(), w.answers["pending"].finding.cause) == ([], {}, Cause.WITHDRAWN)


def test_device_withdrawn_after_an_eviction_goes_to_the_preemptor_when_republished():
    w = contested()
    w.start("pending", "B", 10)
    w.wait(2)
    w.show(published())
    w.wait(20)
    assert (w.evicted, w.closed()) == (["holder"], {"eth1": "pending"})
    w.start("replacement", "A")
    w.end("holder")
    w.show(published("eth1"))
    w.wait(20)
    assert (w.devices("pending"), w.devices("replacement"), w.evicted) == (["eth1"], [], ["holder"])
