"""The rules of pools: joining, completeness, validity, the fence."""

import copy
import itertools
from typing import Any

import pytest
from harness.builders import objects as o
from harness.engine import memory
from harness.engine.worlds import World, nics

from sharing_affinity.engine import (
    Applied,
    DeviceState,
    Engine,
    Gone,
    NotServed,
    Options,
    Placed,
    PoolLocks,
    Unplaced,
)
from sharing_affinity.engine.reports.lock_table import lock_table, slice_status

JSON = dict[str, Any]


def pool(w: World, name: str = "node-a") -> PoolLocks:
    return next(p for p in lock_table(w.engine.state) if p.pool == name)


# https://github.com/kubernetes/kubernetes/pull/134466
def test_a_pool_is_complete_only_with_the_slices_of_all_nodes() -> None:
    w = World(
        o.device_class(),
        o.node("node-a"),
        o.node("node-b"),
        o.metadata_slice(pool="fabric", count=3),
        o.device_slice([o.device("a")], "fabric-a", "fabric", count=2, nodeName="node-a"),
        o.device_slice([o.device("b")], "fabric-b", "fabric", count=2, nodeName="node-b"),
    )
    decision = w.try_place("pod", "A")
    assert isinstance(decision, Placed)
    assert decision.node == "node-a"
    assert w.locks() == {"a": "subnet=A"}
    w.gone("ResourceSlice", "fabric-b")
    refused = w.refuse("other", "A")
    assert pool(w, "fabric").reason == "Incomplete"
    assert "Incomplete: 2 of 3 slices of generation 1 are there" in refused.message


# https://github.com/kubernetes-sigs/kueue/issues/14573
def test_no_generation_is_used_while_the_new_one_is_incomplete() -> None:
    w = nics()
    w.place("holder", "A")
    w.show(o.device_slice(generation=2))
    assert pool(w).reason == "Incomplete"
    w.refuse("pod", "A")
    assert w.lock("eth1").state is DeviceState.UNKNOWN
    renamed = {**o.SUBNET, "name": "net"}
    w.show(o.metadata_slice([renamed], generation=2))
    assert pool(w).reason == "Joined"
    # The holder was recorded under the old key name.
    assert w.lock("eth1").state is DeviceState.UNRECONSTRUCTABLE
    assert isinstance(w.decide("pod"), Placed)


def test_state_does_not_depend_on_the_order_of_events() -> None:
    raws = [
        o.metadata_slice(name="old-meta"),
        o.device_slice([o.device("eth1")], name="old-dev"),
        o.metadata_slice([{**o.SUBNET, "name": "net"}], name="new-meta", generation=2),
        o.device_slice(name="new-dev", generation=2),
    ]
    holder = o.allocated(o.claim("holder", "A"), "eth1")
    seen = set()
    for order in itertools.permutations(raws):
        engine = Engine(Options())
        for raw in [o.node(), o.device_class(), holder, *order]:
            engine.observe(Applied(raw), 0.0)
        while engine.extract(10):
            pass
        seen.add(str(memory.fingerprint(engine)))
    assert len(seen) == 1
    assert "net" in seen.pop()


# https://github.com/kubernetes/kubernetes/issues/141829
def test_invalid_pool_disqualifies_its_own_node_only() -> None:
    w = World(
        o.device_class(),
        o.node("node-a"),
        o.metadata_slice(name="meta-1", count=3),
        o.metadata_slice(name="meta-2", count=3),
        o.device_slice(),
    )
    refused = w.refuse("pod", "A")
    assert (
        "pool node-a is not usable (Invalid: sharing affinity key subnet is declared twice" in refused.message
    )
    w.show(*o.equipped("node-b", "b1"))
    decision = w.decide("pod")
    assert isinstance(decision, Placed)
    assert decision.node == "node-b"
    w.show(o.metadata_slice([o.PKEY], name="meta-2", count=3))
    assert w.place("both", configs=[o.config(o.nic("A", ibPKey="1"))]) == ["eth1"]


def unfenced(name: str = "eth1") -> JSON:
    return o.device(name, fence=False)


def slices(*raws: JSON) -> PoolLocks:
    return pool(World(o.node(), o.device_class(), *raws))


@pytest.mark.parametrize(
    ("raws", "reason", "message"),
    [
        ([o.metadata_slice(), o.device_slice()], "Joined", ""),
        ([o.metadata_slice(), o.device_slice(count=2)], "Joined", ""),
        ([o.metadata_slice(count=3), o.device_slice()], "Incomplete", "2 of 3 slices"),
        ([o.metadata_slice()], "Incomplete", "no ResourceSlice, only SharingAffinitySlice node-a-meta"),
        ([o.metadata_slice(), o.device_slice(generation=2)], "Incomplete", "no SharingAffinitySlice"),
        ([o.metadata_slice(generation=2), o.device_slice()], "Incomplete", "no ResourceSlice of gen"),
        ([o.metadata_slice(count=1), o.device_slice()], "Invalid", "2 slices are there, but"),
        ([o.metadata_slice(), o.device_slice(count=5)], "Invalid", "resourceSliceCount 5; right is 1"),
        (
            [o.metadata_slice(count=3), o.metadata_slice([o.PKEY], "m2", count=2), o.device_slice()],
            "Invalid",
            "declare resourceSliceCount 2, 3",
        ),
        (
            [o.metadata_slice(count=3), o.metadata_slice(name="m2", count=3), o.device_slice()],
            "Invalid",
            "key subnet is declared twice (slices m2 and node-a-meta)",
        ),
        (
            [
                o.metadata_slice(count=3),
                o.device_slice([o.device("x")], "d1", count=2),
                o.device_slice([o.device("x")], "d2", count=2),
            ],
            "Invalid",
            "device name x is used twice",
        ),
        ([o.device_slice()], "FencedWithoutMetadata", "sharingaffinity.dev/managed"),
        ([o.metadata_slice(), o.device_slice([unfenced()])], "Unfenced", "device eth1 lacks the taint"),
        (
            [o.metadata_slice(), o.device_slice([o.device("eth2"), unfenced()])],
            "Unfenced",
            "device eth1 lacks the taint",
        ),
        ([o.metadata_slice(), o.device_slice([unfenced()], count=2)], "Joined", ""),
        ([o.metadata_slice(), o.device_slice([o.device(future={"a": 1})])], "Unsupported", "[0].future"),
        (
            [o.metadata_slice(), o.device_slice([o.device(attributes={"a": {"floats": [0.5]}})])],
            "Unsupported",
            "attributes.a.floats",
        ),
        (
            [o.device_slice([unfenced()]), {**o.device_slice(sharingAffinity=[o.SUBNET], devices=None)}],
            "Invalid",
            "both devices and sharingAffinity",
        ),
        (
            [
                o.metadata_slice(
                    [{"name": k, "expression": 'object.a.contains(object.b) ? "" : ""'} for k in "abcd"]
                ),
                o.device_slice(),
            ],
            "Invalid",
            "over the shared budget of 1000000",
        ),
    ],
)  # fmt: skip
def test_pool_states(raws: list[JSON], reason: str, message: str) -> None:
    found = slices(*raws)
    assert found.reason == reason
    assert message in found.message
    assert found.status == (reason == "Joined")


@pytest.mark.parametrize("whole", [False, True], ids=["one slice", "a whole pool"])
def test_an_obsolete_pool_names_the_slice_that_replaced_it(whole: bool) -> None:
    """Another node's driver can write it, and the pool's own driver sees nothing wrong."""
    w = nics()
    w.show(o.device_slice(name="intruder", generation=9, nodeName="node-b"))
    if whole:
        w.show(o.metadata_slice(name="its-metadata", generation=9))
    named = "slice intruder of generation 9 replaced the slices of generation 1"
    assert pool(w).reason == ("Joined" if whole else "Incomplete")
    assert named in pool(w).message
    status = slice_status(w.engine.state, "node-a-meta")
    assert status is not None
    assert status.joined_reason == "Obsolete"
    assert named in status.joined_message
    w.gone("ResourceSlice", "intruder")
    if whole:
        w.gone("SharingAffinitySlice", "its-metadata")
    assert (pool(w).reason, pool(w).message) == ("Joined", "")


def native_slice(**spec: Any) -> JSON:
    """Metadata in the field that no released API server has."""
    made = o.device_slice(None, "native", count=2, sharingAffinity=[o.PKEY], **spec)
    del made["spec"]["devices"]
    return made


def test_native_extractors_replace_ours() -> None:
    fenced = slices(native_slice(), o.device_slice(count=2))
    assert (fenced.reason, [name for name, _ in fenced.extractors]) == ("Joined", ["pkey"])


def test_a_pool_with_the_native_field_and_no_fence_is_kube_schedulers_like_any_other() -> None:
    """Its claims are none of the operator's business, also where a pod has one beside one of ours."""
    scheduled = {"pool": "scheduled", "driver": "ib.example.com", "nodeName": "node-a"}
    w = nics(
        native_slice(**scheduled),
        o.device_slice([unfenced("ib0")], count=2, **scheduled),
        o.device_class("ib", selectors=[o.cel('device.driver == "ib.example.com"')]),
    )
    assert [table.pool for table in lock_table(w.engine.state)] == ["node-a"]
    w.show(o.claim("ours", "A"), o.claim("theirs", requests=[o.request(device_class="ib")]))
    w.show(o.pod("both", ["ours", "theirs"]), o.pod("other", ["theirs"]))
    placed = w.assume_for("both")
    assert [write.name for write in placed.writes] == ["ours"]
    assert isinstance(w.decide("other"), NotServed)
    together = [o.request("nic"), o.request("ib", "ib")]
    assert "split it into two claims" in w.refuse("one claim", "A", requests=together).message


def rule(name: str = "fence", **selector: str) -> JSON:
    return {
        "apiVersion": "resource.k8s.io/v1",
        "kind": "DeviceTaintRule",
        "metadata": o.meta(name),
        "spec": {"deviceSelector": selector, "taint": o.FENCE},
    }


@pytest.mark.parametrize(
    ("version", "flag", "reason"),
    [("v1", False, "Joined"), ("v1beta2", False, "Unfenced"), ("v1beta2", True, "Joined")],
)
def test_taint_rule_of_a_beta_version_is_a_fence_only_with_the_flag(
    version: str, flag: bool, reason: str
) -> None:
    w = nics(
        {**rule(driver=o.DRIVER), "apiVersion": f"resource.k8s.io/{version}"},
        devices=[unfenced()],
        rule_fences=flag,
    )
    assert pool(w).reason == reason
    if reason == "Joined":
        assert w.place("pod", "A") == ["eth1"]
        w.gone("DeviceTaintRule", "fence")
        assert pool(w).reason == "Unfenced"


@pytest.mark.parametrize("part", ["deviceSelector", "taint"])
def test_a_taint_rule_with_unknown_fields_fences_no_pool(part: str) -> None:
    """The rule may select fewer devices than this version knows, and kube-scheduler could allocate the
    others."""
    odd = rule(driver=o.DRIVER)
    odd["spec"][part] = {**odd["spec"][part], "onlyOn": "tuesdays"}
    w = nics(odd, devices=[unfenced()], rule_fences=True)
    assert pool(w).reason == "Unfenced"
    odd["spec"][part] = {k: v for k, v in odd["spec"][part].items() if k != "onlyOn"}
    w.show(odd)
    assert pool(w).reason == "Joined"


def test_other_taint_rules_exclude_devices() -> None:
    broken = rule("broken", driver=o.DRIVER, device="eth1")
    broken["spec"]["taint"] = {"key": "broken", "effect": "NoExecute"}
    w = nics(broken)
    assert w.place("pod", "A") == ["eth2"]
    tolerant = o.request(tolerations=[{"key": "broken", "operator": "Exists"}])
    assert w.place("brave", "B", requests=[tolerant]) == ["eth1"]


def test_the_taint_with_another_effect_is_an_ordinary_taint() -> None:
    odd = o.device("eth1", fence=False, taints=[{**o.FENCE, "effect": "NoExecute"}])
    assert slices(o.metadata_slice(), o.device_slice([odd])).reason == "Unfenced"


def test_gate_off_withholds_every_affinity_pool() -> None:
    w = nics(o.allocated(o.claim("holder", "A"), "eth1"), sharing_affinity=False)
    assert pool(w).reason == "GateOff"
    refused = w.refuse("pod", "A")
    assert "DRASharingAffinity is off" in refused.message


def test_a_recently_tainted_device_is_not_used() -> None:
    w = nics(fence_settle=10.0)
    refused = w.refuse("pod", "A")
    assert refused.retry_at == w.now + 10.0
    w.now += 10.0
    assert isinstance(w.decide("pod"), Placed)


@pytest.mark.parametrize("before", [{"pool": "node-b"}, {"driver": "other.example.com"}, {"device": "eth2"}])
def test_a_rule_that_selects_a_new_pool_counts_as_a_recent_taint(before: JSON) -> None:
    """A rule keeps the time at which it was made when its selector is changed."""
    old = {**o.FENCE, "timeAdded": "2026-01-01T00:00:00Z"}
    moving, moved = rule(**before), rule(driver=o.DRIVER)
    for raw in (moving, moved):
        raw["spec"]["taint"] = old
    pool_of_one = (o.metadata_slice(), o.device_slice([unfenced()]))
    w = World(o.node(), o.device_class(), *pool_of_one, moving, rule_fences=True, fence_settle=10.0)
    w.now += 3600.0
    w.show(moved)
    refused = w.refuse("pod", "A")
    assert refused.retry_at == w.now + 10.0

    w.show({**moved, "metadata": {**moved["metadata"], "annotations": {"seen": "yes"}}})
    assert w.refuse("second", "A").retry_at == w.now + 10.0
    w.now += 10.0
    assert isinstance(w.decide("pod"), Placed)
    # A process that starts later knows only this time.
    assert isinstance(w.restarted().decide("pod"), Placed)


@pytest.mark.parametrize("at_once", [0, 32])
@pytest.mark.parametrize("gap", ["deleted", "moved"])
def test_a_recreated_rule_counts_as_a_recent_taint(
    monkeypatch: pytest.MonkeyPatch, at_once: int, gap: str
) -> None:
    """Also if the rule selects so many pools that they are validated later, when the rule is back."""
    monkeypatch.setattr("sharing_affinity.engine.state.devices.pools._AT_ONCE", at_once)
    there = rule(driver=o.DRIVER)
    there["spec"]["taint"] = {**o.FENCE, "timeAdded": "2026-01-01T00:00:00Z"}
    pool_of_one = (o.metadata_slice(), o.device_slice([unfenced()]))
    w = World(o.node(), o.device_class(), *pool_of_one, there, rule_fences=True, fence_settle=10.0)
    w.now += 3600.0
    again = copy.deepcopy(there)
    if gap == "deleted":
        w.engine.observe(Gone("DeviceTaintRule", "", "fence", there["metadata"]["uid"]), w.now)
        again["metadata"]["uid"] = "another"
        again["spec"]["taint"]["timeAdded"] = "2026-01-01T01:00:00Z"
    else:
        away = copy.deepcopy(there)
        away["metadata"]["resourceVersion"] = str(next(o._versions))
        away["spec"]["deviceSelector"] = {"driver": "other.example.com"}
        w.engine.observe(Applied(away), w.now)
    again["metadata"]["resourceVersion"] = str(next(o._versions))
    w.engine.observe(Applied(again), w.now)
    w.extract()
    assert w.refuse("pod", "A").retry_at == w.now + 10.0


@pytest.mark.parametrize("at_once", [0, 32])
@pytest.mark.parametrize("kept_by", ["own taint", "another rule", "the same rule"])
def test_deleting_one_of_two_rules_keeps_the_age_of_the_taint(
    monkeypatch: pytest.MonkeyPatch, at_once: int, kept_by: str
) -> None:
    monkeypatch.setattr("sharing_affinity.engine.state.devices.pools._AT_ONCE", at_once)
    device = o.device("eth1") if kept_by == "own taint" else unfenced()
    rules = [rule("first", driver=o.DRIVER, pool="node-a")]
    if kept_by == "another rule":
        rules.append(rule("second", driver=o.DRIVER))
    pool_of_one = (o.metadata_slice(), o.device_slice([device]))
    w = World(o.node(), o.device_class(), *pool_of_one, *rules, rule_fences=True, fence_settle=10.0)
    w.now += 3600.0
    if kept_by == "the same rule":  # widened
        w.show(rule("first", driver=o.DRIVER))
    else:
        w.engine.observe(Gone("DeviceTaintRule", "", "first", rules[0]["metadata"]["uid"]), w.now)
        w.extract()
    assert isinstance(w.try_place("pod", "A"), Placed)


def test_an_invalid_slice_resets_the_age_of_the_taint() -> None:
    other = o.device_slice([o.device("eth2")], "other", count=2)
    w = World(
        o.node(),
        o.device_class(),
        o.metadata_slice(count=3),
        o.device_slice([o.device("eth1")], count=2),
        other,
        fence_settle=10.0,
    )
    w.show({**other, "spec": {**other["spec"], "devices": "none"}})
    w.show(other)
    assert pool(w).reason == "Joined"
    assert w.refuse("pod", "A").retry_at == w.now + 10.0


def test_republishing_keeps_the_age_of_the_taint() -> None:
    w = nics(fence_settle=10.0)
    w.now += 30.0
    stamped = [o.device(n, taints=[]) for n in ("eth1", "eth2")]
    for d in stamped:
        d["taints"] = [{**o.FENCE, "timeAdded": "2026-01-01T00:00:29Z"}]
    w.show(o.metadata_slice(generation=2), o.device_slice(stamped, name="second", generation=2))
    assert isinstance(w.try_place("pod", "A"), Placed)


def test_locks_survive_a_pool_that_is_missing_for_a_while() -> None:
    """A restarting kubelet deletes all slices of its node."""
    w = nics()
    w.place("holder", "A")
    w.gone("ResourceSlice", "node-a-dev")
    w.gone("SharingAffinitySlice", "node-a-meta")
    gone = pool(w)
    assert (gone.reason, gone.status) == ("Gone", False)
    assert w.lock("eth1").state is DeviceState.UNKNOWN
    assert not isinstance(w.try_place("pod", "A"), Placed)
    again = [o.metadata_slice(), o.device_slice()]
    for raw in again:
        raw["metadata"]["uid"] += "-recreated"
    w.show(*again)
    assert w.locks() == {"eth1": "subnet=A"}
    assert isinstance(w.decide("pod"), Placed)


def test_adding_affinity_to_a_pool_in_use() -> None:
    """By the keys of all holders."""
    holders = [
        o.allocated(o.claim(f"h{i}", s), d) for i, (s, d) in enumerate([("A", "eth1"), (None, "eth2")])
    ]
    w = World(o.node(), o.device_class(), o.device_slice([unfenced(), unfenced("eth2")]), *holders)
    w.show(o.device_slice())
    assert pool(w).reason == "FencedWithoutMetadata"
    w.show(o.metadata_slice())
    assert w.locks() == {"eth1": "subnet=A", "eth2": "Unreconstructable"}


def test_an_allocation_by_another_allocator_counts_and_is_reported() -> None:
    w = nics(o.claim("foreign", "A"))
    w.show(o.allocated(o.claim("foreign", "A"), "eth1"))
    assert w.locks() == {"eth1": "subnet=A"}
    assert [n.reason for n in w.engine.state.pop_notices()] == ["FenceBreached"]
    w.place("own", "A")
    assert w.engine.state.pop_notices() == ()


@pytest.mark.parametrize(
    "broken",
    [
        {"kind": "ResourceSlice", "metadata": {"name": "node-a-dev"}, "spec": 5},
        {"kind": "ResourceSlice", "metadata": {"name": "x"}, "spec": {"driver": "d", "pool": {"name": "p"}}},
        {"kind": "SharingAffinitySlice", "metadata": {"name": "x"}, "spec": {"driver": ["d"]}},
        {"kind": "ResourceClaim", "metadata": {"name": "x"}, "spec": {"devices": {"requests": [7]}}},
        {"kind": "Pod", "metadata": 1},
        {"kind": "Node", "metadata": {"name": "n"}, "status": {"allocatable": {"cpu": "much"}}},
        {"kind": "DeviceClass"},
    ],
)
def test_a_bad_object_is_refused_alone(broken: JSON) -> None:
    w = nics()
    problem = w.engine.observe(Applied(broken), w.now).problem
    assert problem is not None
    assert problem.path
    if broken["metadata" if "metadata" in broken else "kind"] != {"name": "node-a-dev"}:
        assert w.place("pod", "A") == ["eth1"]


def test_slice_status_names_problems_of_expressions() -> None:
    w = World(o.node(), o.metadata_slice([{"name": "k", "expression": "object."}]), o.device_slice())
    status = slice_status(w.engine.state, "node-a-meta")
    assert status is not None
    assert (status.accepted, status.accepted_reason) == (False, "DoesNotCompile")
    assert "does not compile: " in status.accepted_message
    assert "ERROR" in status.accepted_message, "the compiler's own words"
    assert status.estimated_cost is None
    assert status.failures == (("k", "does not compile"),)
    good = slice_status(nics().engine.state, "node-a-meta")
    assert good is not None
    assert (good.accepted, good.joined, good.joined_reason) == (True, True, "Joined")
    assert good.estimated_cost is not None
    assert good.estimated_cost > 0
    assert slice_status(w.engine.state, "none") is None


def test_a_claim_for_both_kinds_of_pools_is_refused_with_advice() -> None:
    gpu = o.device_slice(
        [o.device("gpu0", fence=False)], pool="node-a-gpu", driver="gpu.example.com", nodeName="node-a"
    )
    w = nics(gpu, o.device_class("gpu", selectors=[o.cel('device.driver == "gpu.example.com"')]))
    refused = w.refuse("pod", "A", requests=[o.request("nic"), o.request("gpu", "gpu")])
    assert "split it into two claims" in refused.message
    assert isinstance(refused, Unplaced)
