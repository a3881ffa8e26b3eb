"""Drivers that publish nothing for sharing affinity: a SharingAffinityDriver declares it, a DeviceTaintRule
fences them."""

from typing import Any

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World

from sharing_affinity.engine import PoolLocks, Unplaced
from sharing_affinity.engine.reports.lock_table import driver_statuses, lock_table
from sharing_affinity.runtime.reporting.driver_conditions import driver_view

JSON = dict[str, Any]
GPU = "gpu.example.com"
LATER = "2026-01-01T01:00:00Z"


def plain(*names: str, **spec: Any) -> JSON:
    """A slice as any driver publishes it."""
    return o.device_slice([o.device(name, fence=False) for name in names or ("eth1", "eth2")], **spec)


def world(*more: JSON, **options: Any) -> World:
    """A declared and fenced driver, an hour after it was fenced."""
    w = World(o.node(), o.device_class(), o.affinity_driver(), o.fence_rule(), plain(), **options)
    w.now += 3600.0
    w.show(*more)
    return w


def pools(w: World) -> dict[str, PoolLocks]:
    return {table.pool: table for table in lock_table(w.engine.state)}


def test_pods_share_and_separate_on_devices_of_a_driver_that_publishes_no_metadata() -> None:
    w = world()
    assert (w.place("a1", "A"), w.place("b1", "B"), w.place("a2", "A")) == (["eth1"], ["eth2"], ["eth1"])
    assert w.locks() == {"eth1": "subnet=A", "eth2": "subnet=B"}
    assert w.restarted().locks() == w.locks()
    assert "sharing affinity key subnet" in w.refuse("without configuration").message


@pytest.mark.parametrize("order", [slice(None), slice(None, None, -1)], ids=["object first", "devices first"])
def test_a_pool_is_usable_in_either_order_of_driver_rule_and_slice_events(order: slice) -> None:
    objects = [o.affinity_driver(), o.fence_rule(), plain()]
    w = World(o.node(), o.device_class(), *objects[order])
    w.now += 3600.0
    assert pools(w)["node-a"].reason == "Joined"
    assert w.place("a", "A") == ["eth1"]


def test_devices_without_a_fence_are_left_to_kube_scheduler() -> None:
    """Before the rule is there, and after the object and its rule were deleted."""
    w = World(o.node(), o.device_class(), o.affinity_driver(), plain())
    assert pools(w) == {}
    assert not isinstance(w.try_place("pod", "A"), Unplaced)
    w.show(o.fence_rule())
    assert pools(w)["node-a"].reason == "Joined"
    w.gone("SharingAffinityDriver", o.DRIVER)
    assert pools(w)["node-a"].reason == "FencedWithoutMetadata"
    w.gone("DeviceTaintRule", f"sharing-affinity-{o.DRIVER}")
    assert pools(w) == {}


def test_newly_fenced_devices_are_used_only_after_the_cool_down() -> None:
    w = World(o.node(), o.device_class(), o.affinity_driver(), o.fence_rule(), plain(), fence_settle=10.0)
    assert w.refuse("pod", "A").retry_at == w.now + 30.0
    w.now += 30.0
    w.show(plain("eth1", "eth2", "eth3"))
    assert w.place("next", "A") == ["eth1"]
    assert w.place("b", "B") == ["eth2"]
    assert w.place("c", "C") == ["eth3"], "published under the rule, and fenced from its first moment"


def test_only_the_complete_pools_of_a_declared_driver_are_used() -> None:
    w = world(plain(name="half", pool="node-b", count=2), plain("eth1", pool="node-c"))
    assert {name: table.reason for name, table in pools(w).items()} == {
        "node-a": "Joined",
        "node-b": "Incomplete",
        "node-c": "Joined",
    }
    w.show(plain("eth3", name="other-half", pool="node-b", count=2))
    assert pools(w)["node-b"].reason == "Joined"


def test_an_empty_pool_is_not_reported_as_withheld() -> None:
    """Drivers publish one on each node without devices."""
    w = world(o.device_slice([], name="empty", pool="node-b"))
    (status,) = driver_statuses(w.engine.state, w.now)
    assert (status.pools, status.withheld) == (2, ())


def test_extractors_that_a_driver_publishes_override_the_sharing_affinity_driver() -> None:
    w = world(o.metadata_slice([o.PKEY]), plain("eth1", pool="node-b"))
    assert {name: [key for key, _ in table.extractors] for name, table in pools(w).items()} == {
        "node-a": ["pkey"],
        "node-b": ["subnet"],
    }


def test_a_driver_declared_without_keys_can_share_a_claim_with_affinity_devices() -> None:
    card = {"name": "gpu0"}
    w = world(
        o.device_slice([card], pool="node-a-gpu", driver=GPU, nodeName="node-a"),
        o.device_class("gpu", selectors=[o.cel(f'device.driver == "{GPU}"')]),
    )
    both = [o.request("nic"), o.request("gpu", "gpu")]
    assert "split it into two claims" in w.refuse("before", "A", requests=both).message
    w.show(o.affinity_driver([], GPU), o.fence_rule(GPU))
    assert w.place("both", "A", requests=both) == ["eth1", "gpu0"]
    assert w.lock("gpu0", "node-a-gpu").keys == ()
    assert isinstance(w.try_place("second", "A", requests=both), Unplaced), "a card that is not shareable"
    w.release("both")
    assert w.place("third", "B", requests=both) == ["eth1", "gpu0"]
    assert w.restarted().locks() == w.locks()


@pytest.mark.parametrize(
    ("tied", "advice"),
    [
        ([], f"create a SharingAffinityDriver named {GPU} with an empty list"),
        (["nic", "gpu/any"], f"create a SharingAffinityDriver named {GPU} with an empty list"),
        (["gpu"], "split it into two claims"),
    ],
)
def test_the_advice_to_split_a_claim_is_not_given_across_a_constraint(tied: list[str], advice: str) -> None:
    root = {"attributes": {"resource.kubernetes.io/pcieRoot": {"string": "pci0"}}}
    w = world(
        o.device_slice([o.device(fence=False, **root)]),
        o.device_slice([{"name": "gpu0", **root}], pool="node-a-gpu", driver=GPU, nodeName="node-a"),
        o.device_class("gpu", selectors=[o.cel(f'device.driver == "{GPU}"')]),
    )
    both = [o.request("nic"), {"name": "gpu", "firstAvailable": [{"name": "any", "deviceClassName": "gpu"}]}]
    aligned = [{"requests": tied, "matchAttribute": "resource.kubernetes.io/pcieRoot"}]
    assert advice in w.refuse("job", "A", requests=both, constraints=aligned).message
    assert w.turns() == {"job"}
    w.show(o.affinity_driver([], GPU), o.fence_rule(GPU))
    assert w.turns() == {"job"}
    assert w.locks() == {"eth1": "subnet=A", "gpu0": "Locked"}


def test_the_pools_of_a_driver_with_invalid_or_unsupported_extractors_are_not_used() -> None:
    w = world(o.affinity_driver([{"name": "k", "expression": f"object.{x}"} for x in "ab"]))
    (table,) = pools(w).values()
    assert (table.reason, "declared twice" in table.message) == ("Invalid", True)
    newer = o.affinity_driver()
    newer["spec"]["sharingAffinity"][0] = {**o.SUBNET, "scope": "of tomorrow"}
    w.show(newer)
    assert pools(w)["node-a"].reason == "Unsupported"
    assert "sharingAffinity[0].scope" in pools(w)["node-a"].message


def foreign(name: str = "foreign", when: str = LATER, **request: Any) -> JSON:
    """A claim that kube-scheduler has allocated."""
    claim = o.allocated(o.claim(name, "A", requests=[o.request(**request)]), "eth1")
    claim["status"]["allocation"]["allocationTimestamp"] = when
    return claim


def test_a_drivers_pools_are_not_used_after_a_scheduler_has_ignored_its_taint_rule() -> None:
    w = world(foreign(), plain("eth1", pool="node-b"))
    for seen in (w, w.restarted()):
        for table in pools(seen).values():
            assert (table.status, table.reason) == (False, "FenceBreached")
            assert "claim default/foreign was allocated device node-a/eth1" in table.message
            assert "upgrade every kube-scheduler" in table.message
        assert isinstance(seen.try_place("pod", "A"), Unplaced)
        assert seen.locks()["eth1"] == "subnet=A", "a holder like any other"
    w.gone("ResourceClaim", "foreign", "default")
    assert pools(w)["node-a"].reason == "Joined"


def test_a_recreated_taint_rule_ends_a_fence_breach() -> None:
    w = world(foreign())
    w.gone("DeviceTaintRule", f"sharing-affinity-{o.DRIVER}")
    another = o.fence_rule(added="2026-01-01T01:30:00Z")
    another["metadata"]["uid"] = "another"
    w.show(another)
    assert pools(w)["node-a"].reason == "Joined"


@pytest.mark.parametrize(
    "claim",
    [
        foreign(when="2026-01-01T00:00:20Z"),
        foreign(tolerations=[{"operator": "Exists"}]),
        foreign(adminAccess=True),
    ],
    ids=["on its way when the fence came", "tolerates every taint", "admin access"],
)
def test_early_tolerating_and_admin_allocations_are_no_fence_breach(claim: JSON) -> None:
    if claim["spec"]["devices"]["requests"][0]["exactly"].get("adminAccess"):
        claim["status"]["allocation"]["devices"]["results"][0]["adminAccess"] = True
    assert pools(world(claim))["node-a"].reason == "Joined"


def test_the_operators_own_allocations_are_no_fence_breach() -> None:
    w = world()
    w.place("own", "A")
    w.now += 3600.0
    w.place("later", "A")
    assert pools(w.restarted())["node-a"].reason == "Joined"


def test_devices_wait_for_the_cool_down_again_after_their_taint_rule_is_recreated():
    restored = o.fence_rule()
    restored["metadata"] |= {"uid": "restored", "creationTimestamp": LATER}
    # Without a deletion between the two rules, as after an interrupted watch.
    w = world(restored, fence_settle=10.0)
    for seen in (w.restarted(), w):
        assert seen.refuse("pod", "A").retry_at == w.now + 30.0
        assert driver_statuses(seen.engine.state, w.now)[0].settling


def test_a_renewed_taint_ends_a_fence_breach_and_restarts_the_cool_down():
    w = world(foreign(), o.fence_rule(added=LATER), fence_settle=10.0)
    assert w.refuse("pod", "A").retry_at == w.now + 30.0
    w.now += 30.0
    w.show(plain("eth1", "eth3"))
    assert (w.place("a", "A"), w.place("b", "B")) == (["eth1"], ["eth3"])


def ready(w, condition="Ready"):
    (status,) = driver_statuses(w.engine.state, w.now)
    (found,) = (c for c in driver_view(status, rules_served=True)["conditions"] if c["type"] == condition)
    return found["status"], found["reason"]


@pytest.mark.parametrize(
    ("typo", "condition", "reason"),
    [
        ("parameters.(", "Ready", "DoesNotCompile"),
        ("parameters.subnetId", "ExtractorsHealthy", "EvaluationFailed"),
    ],
)
def test_a_typo_in_an_extractor_is_reported(typo, condition, reason):
    w = world()
    w.place("a", "A")
    w.show(o.affinity_driver([{"name": "subnet", "expression": typo}]))
    assert ready(w, condition) == ready(w.restarted(), condition) == ("False", reason)
    w.show(o.affinity_driver())
    assert ready(w) == ("True", "PoolsReady")
    assert ready(w, "ExtractorsHealthy") == ("True", "Healthy")


def test_a_driver_stays_ready_when_its_only_claim_has_a_typo():
    w = world(o.affinity_driver([{"name": "subnet", "expression": "parameters.subnetID"}]))
    w.refuse("typo", configs=[o.config(o.nic(subnett="A"))])
    assert ready(w, "ExtractorsHealthy") == ("False", "EvaluationFailed")
    assert ready(w) == ("True", "PoolsReady")


def test_a_pool_whose_extractor_does_not_compile_is_not_shown_as_usable():
    (pool,) = pools(world(o.affinity_driver([{"name": "subnet", "expression": "parameters.("}]))).values()
    assert (pool.status, pool.reason) == (False, "DoesNotCompile")


def test_a_driver_stays_ready_despite_a_device_shortage_or_one_invalid_claim():
    w = world()
    w.place("a", "A")
    w.place("b", "B")
    for seen in (w.restarted(), w):
        seen.refuse("number", configs=[o.config(o.nic(subnetID=7))])
        assert ready(seen) == ("True", "PoolsReady")
        seen.refuse("c", "C")
        assert ready(seen) == ("True", "PoolsReady")
