"""Extractors that fail on claims: the answers for pods, and the status of slices.

Nodes ``node-a`` and ``node-z`` have the same devices; the extractors of ``node-z`` are the broken canary.
"""

from typing import Any

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World, nics

from sharing_affinity.engine import Reason
from sharing_affinity.engine.reports.lock_table import slice_status

BROKEN = {"name": "subnet", "expression": "object.absent"}
COSTLY = 'object.big.all(n, [1, 2, 3].all(x, x > 0) && [1, 2, 3].all(x, x > 0)) ? "x" : ""'


def canary(*extractors: dict[str, Any], **options: Any) -> World:
    options.setdefault("withhold_failing", True)
    return nics(*o.equipped("node-z", "canary", extractors=extractors or (BROKEN,)), **options)


def failures(w: World, name: str = "node-z-meta") -> tuple[tuple[str, str], ...] | None:
    status = slice_status(w.engine.state, name)
    assert status is not None
    return status.failures


@pytest.mark.parametrize(
    ("expression", "kind"), [("object.absent", "runtime"), ("object.mtu", "non-string"), (COSTLY, "cost")]
)
def test_a_pool_with_a_failing_extractor_is_skipped_and_other_pools_are_used(
    expression: str, kind: str
) -> None:
    configs = [o.config(o.nic("A", mtu=9000, big=[1] * 50_000))]
    w = canary({"name": "subnet", "expression": expression})
    assert w.place("pod", configs=configs) == ["eth1"]
    assert failures(w) == (("subnet", kind),)
    assert failures(w, "node-a-meta") == ()


def test_by_default_a_failing_extractor_refuses_the_pod_and_shows_on_the_slice() -> None:
    w = canary(withhold_failing=False)
    assert w.refuse("pod", "A").reason is Reason.SLICE_ERROR
    assert failures(w) == (("subnet", "runtime"),)


def test_a_pool_is_withheld_only_from_claims_that_its_extractors_fail_on() -> None:
    """An unusual config of one tenant does not affect the pool for others."""
    w = nics(withhold_failing=True)
    odd = w.refuse("odd", configs=[o.config(o.nic(subnetID=7))])
    assert odd.reason is Reason.SLICE_ERROR
    assert w.place("good", "A") == ["eth1"]
    assert w.place("next", "B") == ["eth2"]


def test_the_pod_gets_the_extractor_error_if_every_pool_fails() -> None:
    w = canary()
    w.show(o.metadata_slice([BROKEN]))
    refused = w.refuse("pod", "A")
    assert refused.reason is Reason.SLICE_ERROR
    assert "subnet" in refused.message
    w.show(o.metadata_slice())
    assert w.turns() == {"pod"}


def test_the_refusal_names_the_failing_extractor_if_only_its_pool_has_room() -> None:
    w = canary()
    for index, subnet in enumerate("BC"):
        w.place(f"holder{index}", subnet)
    refused = w.refuse("pod", "secret")
    assert refused.reason is Reason.NO_NODE
    assert (
        "1 node(s): extractor of sharing affinity key subnet fails on the claim (runtime)" in refused.message
    )


def test_a_pool_whose_extractor_yields_conflicting_values_is_skipped() -> None:
    """Without a guard, it reads two kinds of configs as two values; the other pools' extractors do not."""
    two_kinds = [o.config(o.nic("A")), o.config({"kind": "Other", "subnetID": ""})]
    unguarded = {"name": "subnet", "expression": "object.kind"}
    assert canary(unguarded).place("pod", configs=two_kinds) == ["eth1"]
    assert (
        canary(unguarded, withhold_failing=False).refuse("pod", configs=two_kinds).reason
        is Reason.CLAIM_ERROR
    )
    contradiction = [o.config(o.nic("A")), o.config(o.nic("B"))]
    refused = canary().refuse("pod", configs=contradiction)
    assert (refused.reason, refused.claim) == (Reason.CLAIM_ERROR, "pod")


def test_a_refused_pod_is_tried_again_when_it_can_no_longer_use_the_failing_pool() -> None:
    w = canary(withhold_failing=False)
    w.add("pod", "A")
    assert w.turns() == {"pod"}
    assert w.turns() == set()
    w.show(o.node("node-z", unschedulable=True))
    assert w.turns() == {"pod"}
    assert w.lock("eth1").holders


def test_a_change_of_only_the_slice_status_requeues_no_pod() -> None:
    w = canary(withhold_failing=False)
    w.add("pod", "A")
    assert w.turns() == {"pod"}
    w.show({**o.metadata_slice([BROKEN], pool="node-z"), "status": {"estimatedCost": 7}})
    assert w.turns() == set()


def test_extractor_failures_are_reported_until_their_claims_are_deleted() -> None:
    w = canary({"name": "subnet", "expression": 'object.flavour == "x" ? "x" : "y"'})
    assert failures(w) is None
    w.place("one", "A")
    w.place("two", "A")
    w.release("one")
    assert failures(w) == (("subnet", "runtime"),)
    w.place("good", configs=[o.config(o.nic("A", flavour="x"))])
    assert failures(w) == (("subnet", "runtime"),)
    w.release("two")
    assert failures(w) is None
    w.place("better", configs=[o.config(o.nic("A", flavour="x"))])
    assert failures(w) == ()


def test_a_corrected_device_class_ends_the_failure_of_its_claims() -> None:
    w = nics(o.device_class(config=[o.nic(subnetID=7)]), withhold_failing=True)
    assert w.refuse("pod", "A").reason is Reason.SLICE_ERROR
    assert failures(w, "node-a-meta") == (("subnet", "non-string"),)
    w.show(o.device_class())
    w.assume_for("pod")
    assert failures(w, "node-a-meta") == ()


def test_extractor_failures_on_allocated_claims_are_still_reported_after_a_restart() -> None:
    w = nics()
    w.place("pod", "A")
    w.show(o.metadata_slice([BROKEN]))
    assert w.locks() == {"eth1": "Unreconstructable"}
    assert failures(w, "node-a-meta") == failures(w.restarted(), "node-a-meta") == (("subnet", "runtime"),)


def test_a_slice_of_an_outdated_pool_generation_reports_no_extractor_failures() -> None:
    w = canary()
    w.place("pod", "A")
    assert failures(w) == (("subnet", "runtime"),)
    w.show(o.device_slice(name="newer", pool="node-z", generation=2))
    assert failures(w) == ()


def test_each_slice_reports_only_the_failures_of_its_own_extractors() -> None:
    w = World(
        o.node(),
        o.device_class(),
        o.metadata_slice(name="good", count=4),
        o.metadata_slice([{"name": "b", "expression": "object.absent"}], name="one", count=4),
        o.metadata_slice([{"name": "c", "expression": "object.mtu"}], name="two", count=4),
        o.device_slice(),
    )
    w.engine.settle()
    w.add("pod", configs=[o.config(o.nic("A", mtu=9000))])
    w.decide("pod")
    assert w.engine.settle().slices == {"good", "one", "two"}
    assert failures(w, "good") == ()
    assert failures(w, "one") == (("b", "runtime"),)
    assert failures(w, "two") == (("c", "non-string"),)
