"""Capacity, shares, locks and assumptions, and the state after failures."""

from typing import Any

import pytest
from harness.builders import objects as o
from harness.engine import memory
from harness.engine.worlds import World, devices, nics

from sharing_affinity.api.dra.cordons import DeviceName, cordon_of
from sharing_affinity.engine import Applied, DeviceState, Gone, Placed

JSON = dict[str, Any]


def used(w: World, device: str) -> str:
    return w.lock(device).capacity[0][1]


# https://github.com/kubernetes/kubernetes/pull/139040
def test_allocated_shares_still_use_capacity_after_a_restart() -> None:
    w = nics(o.allocated(o.claim("c1", "A"), "eth1", slots="10")).restarted()
    assert w.locks() == {"eth1": "subnet=A"}
    assert used(w, "eth1") == "10"
    assert w.place("c2", "B") == ["eth2"]
    w.refuse("c3", "A", requests=[o.request(slots="7")])
    assert w.place("c4", "A", requests=[o.request(slots="6")]) == ["eth1"]


def zoned(name: str, zone: str) -> JSON:
    return o.device(name, "1", attributes={f"{o.DRIVER}/zone": {"string": zone}})


# https://github.com/kubernetes/kubernetes/issues/140436
@pytest.mark.parametrize("scoring", [False, True])
def test_backtracking_leaves_no_tentative_state(scoring: bool) -> None:
    w = nics(devices=[zoned("eth1", "z1"), zoned("eth2", "z2"), zoned("eth3", "z2")], scoring=scoring)
    got = w.place(
        "c1",
        "A",
        requests=[o.request("r0"), o.request("r1")],
        constraints=[{"matchAttribute": f"{o.DRIVER}/zone"}],
    )
    assert got == ["eth2", "eth3"]
    assert w.lock("eth1").state is DeviceState.CLEAN
    assert w.place("c2", "B") == ["eth1"]


def test_a_device_rejected_for_its_taint_keeps_no_tentative_lock() -> None:
    """Taints are checked after affinity. The tentative lock of the first request must not block the
    second."""
    taint = {"key": "odd", "effect": "NoSchedule"}
    w = nics(devices=[o.device("eth1", taints=[taint]), o.device("eth2")])
    tolerant = o.request("r1", tolerations=[{"key": "odd", "operator": "Exists"}])
    configs = [o.config(o.nic("A"), ["r0"]), o.config(o.nic("B"), ["r1"])]
    assert w.place("pod", requests=[o.request("r0"), tolerant], configs=configs) == ["eth2", "eth1"]


# https://github.com/kubernetes-sigs/dra-driver-nvidia-gpu/tree/main/demo/specs/consumable-shares
@pytest.mark.parametrize(
    ("slots", "default", "second", "left"),
    [("16", None, "eth2", "16"), ("16", "1", "eth1", "2"), ("16", "0", "eth1", "0")],
)
def test_the_default_request_decides_how_many_claims_share_a_device(
    slots: str, default: str | None, second: str, left: str
) -> None:
    w = nics(devices=[o.device("eth1", slots, default), o.device("eth2", slots, default)])
    assert w.place("c1", "A") == ["eth1"]
    assert w.place("c2", "A") == [second]
    assert used(w, "eth1") == left
    consumed = w.objects[("ResourceClaim", "default", "c1")]["status"]["allocation"]["devices"]["results"][0]
    assert consumed["consumedCapacity"] == {o.SLOTS: default or "16"}


def test_a_share_without_capacity_still_locks_the_device() -> None:
    w = nics(devices=[o.device("eth1", default="0")])
    for index in range(50):
        assert w.place(f"c{index}", "A") == ["eth1"]
    w.refuse("other", "B")


def test_a_request_for_an_unknown_capacity_is_refused() -> None:
    w = nics()
    refused = w.refuse("c1", "A", requests=[o.request(capacity={"requests": {"speed": "1"}})])
    assert "device has no capacity speed" in refused.message


# https://github.com/kubernetes/kubernetes/issues/133705
def test_a_full_device_is_skipped() -> None:
    w = nics(o.allocated(o.claim("full", "A"), "eth1", slots="16"))
    assert w.place("c1", "A") == ["eth2"]


def test_a_request_with_count_two_gets_shares_on_two_different_devices() -> None:
    w = nics(o.allocated(o.claim("most", "A"), "eth1", slots="15"))
    w.refuse("three", "A", requests=[o.request(count=3)])
    assert w.place("two", "A", requests=[o.request(count=2)]) == ["eth1", "eth2"]
    raw = w.objects[("ResourceClaim", "default", "two")]
    shares = {r["shareID"] for r in raw["status"]["allocation"]["devices"]["results"]}
    assert len(shares) == 2
    assert w.locks() == {"eth1": "subnet=A", "eth2": "subnet=A"}


def test_the_requests_of_one_claim_add_up_against_a_devices_capacity() -> None:
    w = nics(devices=[o.device("eth1", "3")])
    w.refuse("four", "A", requests=[o.request(f"r{i}") for i in range(4)])
    assert w.place("three", "A", requests=[o.request(f"r{i}") for i in range(3)]) == ["eth1"] * 3


def test_requests_of_one_claim_use_the_next_device_when_the_first_is_full():
    w = nics(devices=[o.device("eth1", "3"), o.device("eth2", "3")])
    assert w.place("four", "A", requests=[o.request(f"r{i}") for i in range(4)]) == ["eth1"] * 3 + ["eth2"]


def test_the_lock_table_shows_a_device_as_cordoned_while_its_taint_rule_exists():
    w, rule = nics(), cordon_of(DeviceName(o.DRIVER, "node-a", "eth1"), "resource.k8s.io/v1")
    rule["metadata"]["uid"] = "rule"
    assert w.show(rule).pools == {(o.DRIVER, "node-a")}
    assert (w.lock("eth1").reason, w.lock("eth2").reason) == ("cordoned", "")
    w.gone("DeviceTaintRule", rule["metadata"]["name"])
    assert w.lock("eth1").reason == ""


def assumed(w: World, name: str, subnet: str) -> str:
    return w.assume(name, subnet).writes[0].uid


# https://github.com/kubernetes/kubernetes/pull/139418
def test_forgetting_a_failed_write_twice_keeps_the_locks_of_others() -> None:
    w = nics(devices=[o.device("eth1")])
    first, second = assumed(w, "c1", "A"), assumed(w, "c2", "A")
    w.engine.forget(first)
    w.engine.forget(first)
    assert w.locks() == {"eth1": "subnet=A"}
    w.refuse("b", "B")
    w.engine.forget(second)
    assert w.locks() == {}
    assert isinstance(w.decide("b"), Placed)


# https://github.com/kubernetes/kubernetes/issues/140441
@pytest.mark.parametrize("amount", ["9223372036854775807", "9223372036854775808", "1E", "99999999999Ei"])
def test_amounts_beyond_int64_are_refused(amount: str) -> None:
    policy = {"default": "1", "validRange": {"min": "1", "step": "1"}}
    eth1 = o.device("eth1", None, capacity={o.SLOTS: {"value": "16", "requestPolicy": policy}})
    w = nics(devices=[eth1])
    w.refuse("c1", "A", requests=[o.request(slots=amount)])
    assert w.locks() == {}


def test_negative_consumption_adds_no_capacity() -> None:
    w = nics(o.allocated(o.claim("odd", "A"), "eth1", slots="-5"))
    w.refuse("c1", "A", requests=[o.request(slots="17")])
    assert w.place("c2", "A", requests=[o.request(slots="16")]) == ["eth1"]


def test_a_recreated_claim_holds_no_devices_of_its_predecessor() -> None:
    """The name is the same, the UID differs, and the deletion is observed late or not at all."""
    w = nics(o.allocated(o.claim("nic", "A", uid="u1"), "eth1"))
    assert w.locks() == {"eth1": "subnet=A"}
    w.show(o.claim("nic", "B", uid="u2"), o.pod("pod", ["nic"]))
    assert w.locks() == {}
    decision = w.assume_for("pod")
    w.write(decision)
    assert devices(decision) == ["eth1"]
    w.engine.observe(Gone("ResourceClaim", "default", "nic", "u1"), w.now)
    assert w.locks() == {"eth1": "subnet=B"}


@pytest.mark.parametrize("where", ["spec", "allocation", "both"])
def test_a_claim_that_becomes_invalid_keeps_its_devices(where: str) -> None:
    """A held device is never free, also after a restart."""
    held = o.allocated(o.claim("odd", "A"), "eth1")
    if where != "allocation":
        held["spec"]["devices"]["config"] = [{"opaque": "not an object"}]
    if where != "spec":
        held["status"]["allocation"]["devices"]["config"] = [{"opaque": "not an object"}]
    w = nics(held)
    assert w.locks() == {"eth1": "subnet=A" if where == "spec" else "Unreconstructable"}
    assert memory.differences(w.engine, [held]) == ()
    assert w.place("other", "B") == ["eth2"]
    assert w.restarted().locks() == w.locks()


def test_late_events_have_no_effect() -> None:
    w = nics()
    w.add("c1", "A")
    before = w.objects[("ResourceClaim", "default", "c1")]
    w.write(w.assume_for("c1"))
    state = memory.fingerprint(w.engine)
    assert w.engine.observe(Applied(before), w.now).pools == frozenset()
    assert memory.fingerprint(w.engine) == state
    w.gone("ResourceClaim", "c1", "default")
    w.engine.observe(Applied(before), w.now)
    assert w.locks() == {}


def test_a_confirmed_allocation_stays_when_forget_is_called() -> None:
    w = nics()
    uid = assumed(w, "c1", "A")
    w.engine.confirm(uid)
    w.engine.confirm(uid)
    w.engine.forget(uid)
    assert w.locks() == {"eth1": "subnet=A"}


def test_a_claim_that_the_api_server_refuses_does_not_block_others() -> None:
    w = nics(devices=[o.device("eth1")])
    w.show(o.claim("refused", "A"), o.pod("refused", priority=5), o.claim("other", "B"), o.pod("other"))
    placed = []
    for _ in range(100):
        w.now += 0.1
        w.extract()
        for decided in w.engine.work(w.now, w.new_uuid):
            if isinstance(decided.decision, Placed):
                placed.append(decided.pod[1])
                if placed[-1] == "refused":
                    w.engine.reject(decided.decision.writes[0].uid, "attempt")
    assert placed == ["refused", "other"]


def test_the_lock_table_changes_when_the_watch_shows_an_assumed_allocation() -> None:
    """The holders are the same, but nothing is assumed any more, and people look at that."""
    w = nics()
    decision = w.assume("c1", "A")
    assert [h.assumed for h in w.lock("eth1").holders] == [True]
    changes = w.write(decision)
    assert changes.pools == {(o.DRIVER, decision.writes[0].record.results[0].pool)}
    assert [h.assumed for h in w.lock("eth1").holders] == [False]


def test_an_assumed_allocation_is_dropped_when_the_watch_shows_a_newer_unallocated_claim() -> None:
    """The watch may show only the last of several states: the claim was deallocated after the write."""
    w = nics()
    uid = assumed(w, "c1", "A")
    w.engine.confirm(uid, "50000000")
    raw = w.objects[("ResourceClaim", "default", "c1")]
    older = {**raw, "metadata": {**raw["metadata"], "resourceVersion": "49999999"}}
    w.engine.observe(Applied(older), w.now)
    assert w.locks() == {"eth1": "subnet=A"}
    newer = {**raw, "metadata": {**raw["metadata"], "resourceVersion": "50000001"}}
    w.engine.observe(Applied(newer), w.now)
    assert w.locks() == {}


def test_a_confirmation_that_arrives_after_the_deallocation_frees_the_device() -> None:
    """The watch was faster than the answer to the write. The freed device gives a hint."""
    w = nics()
    uid = assumed(w, "c1", "A")
    raw = w.objects[("ResourceClaim", "default", "c1")]
    newer = {**raw, "metadata": {**raw["metadata"], "resourceVersion": "50000001"}}
    w.engine.observe(Applied(newer), w.now)
    assert w.locks() == {"eth1": "subnet=A"}
    changes = w.engine.confirm(uid, "50000000")
    assert w.locks() == {}
    assert changes.pools == {(o.DRIVER, "node-a")}


def test_changed_extractors_make_a_device_in_use_unreconstructable_until_it_is_drained() -> None:
    """By the record, before and after a restart alike, until drained."""
    w = nics()
    w.place("c1", "A")
    other = {"name": "subnet", "expression": 'has(object.subnetID) ? object.subnetID + "!" : ""'}
    w.show(o.metadata_slice([other], generation=2), o.device_slice(generation=2))
    for world in (w, w.restarted()):
        assert world.lock("eth1").state is DeviceState.UNRECONSTRUCTABLE
        assert "extractors changed" in world.lock("eth1").reason
    w.gone("ResourceClaim", "c1", "default")
    assert w.lock("eth1").state is DeviceState.CLEAN


def test_a_stale_or_invalid_record_annotation_does_not_affect_the_lock() -> None:
    w = nics()
    w.place("c1", "A")
    raw = w.objects[("ResourceClaim", "default", "c1")]
    annotation = raw["metadata"]["annotations"]["sharingaffinity.dev/allocation"]
    stale = annotation.replace('"subnet":"A"', '"subnet":"Z"')
    w.show({**raw, "metadata": {**raw["metadata"], "annotations": {"sharingaffinity.dev/allocation": stale}}})
    assert w.lock("eth1").state is DeviceState.UNRECONSTRUCTABLE
    moved = stale.replace("2026-01-01T00:00:00Z", "2025-01-01T00:00:00Z")
    for text in (moved, "not json", '{"results": 5}'):
        w.show(
            {**raw, "metadata": {**raw["metadata"], "annotations": {"sharingaffinity.dev/allocation": text}}}
        )
        assert w.locks() == {"eth1": "subnet=A"}


def test_admin_access_needs_no_lock() -> None:
    w = nics(o.allocated(o.claim("full", "A"), "eth1", slots="16"), o.allocated(o.claim("odd"), "eth2"))
    got = w.place("watch", requests=[o.request(allocationMode="All", adminAccess=True)])
    assert got == ["eth1", "eth2"]
    assert w.locks() == {"eth1": "subnet=A", "eth2": "Unreconstructable"}
    assert len(w.lock("eth1").holders) == 1


def test_a_dedicated_device_of_an_affinity_pool_needs_keys_as_well() -> None:
    eth1 = o.device("eth1", None, allowMultipleAllocations=False)
    w = nics(devices=[eth1])
    w.refuse("none")
    assert w.place("one", "A") == ["eth1"]
    assert w.locks() == {"eth1": "subnet=A"}
    w.refuse("two", "A")
