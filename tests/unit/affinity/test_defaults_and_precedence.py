"""The two optional rules of a SharingAffinityDriver, for pending claims and for holders."""

from __future__ import annotations

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World

from sharing_affinity.engine import Reason

STRICT = {"name": "subnet", "kind": "NICConfig", "expression": 'parameters.?subnetID.orValue("")'}
SUBNET = {**STRICT, "default": "D"}
OTHER_KIND = {"kind": "Tuning", "subnetID": "X"}


def adopted(*extractors, of_class=(), **spec):
    return World(
        o.node(),
        o.device_class(config=of_class),
        o.affinity_driver(extractors, **spec),
        o.fence_rule(),
        o.device_slice([o.device("eth1", fence=False), o.device("eth2", fence=False)]),
    )


def configs(*parameters):
    return [o.config(one) for one in parameters]


@pytest.mark.parametrize(
    ("precedence", "of_class", "of_claim", "value"),
    [
        (None, [], [], "D"),
        (None, [], [o.nic()], "D"),
        (None, [], [OTHER_KIND], "D"),
        (None, [o.nic("C")], [o.nic()], "C"),
        (None, [], [o.nic("A"), o.nic()], "A"),
        ("Last", [], [], "D"),
        ("Last", [o.nic("C"), o.nic("E")], [], "E"),
        ("Last", [o.nic("C")], [o.nic("A"), o.nic("B")], "B"),
        ("Last", [o.nic("C")], [o.nic()], "D"),
        ("Last", [], [o.nic("A"), o.nic()], "D"),
        ("Last", [], [o.nic("A"), OTHER_KIND], "A"),
        ("Last", [], [o.nic(subnetID=7), o.nic("B")], "B"),
    ],
)
def test_the_key_of_a_claim(precedence, of_class, of_claim, value):
    w = adopted(SUBNET, of_class=of_class, configPrecedence=precedence)
    w.place("pod", configs=configs(*of_claim))
    assert w.restarted().locks() == w.locks() == {"eth1": f"subnet={value}"}


def test_a_claim_without_config_shares_with_one_that_names_the_default():
    w = adopted(SUBNET)
    assert (w.place("none"), w.place("other", "A"), w.place("named", "D")) == (["eth1"], ["eth2"], ["eth1"])


def test_the_last_config_is_that_of_each_request():
    w = adopted(SUBNET, configPrecedence="Last")
    later = [o.config(o.nic("A")), o.config(o.nic("B"), ["second"]), o.config(o.nic("X"), driver="other")]
    w.place("pod", requests=[o.request("first"), o.request("second")], configs=later)
    assert w.restarted().locks() == w.locks() == {"eth1": "subnet=A", "eth2": "subnet=B"}


def test_without_precedence_two_values_conflict_in_spite_of_a_default():
    assert adopted(SUBNET).refuse("pod", configs=configs(o.nic("A"), o.nic("B"))).reason is Reason.CLAIM_ERROR


def test_without_default_a_key_that_the_last_config_omits_is_missing():
    refused = adopted(STRICT, configPrecedence="Last").refuse("pod", configs=configs(o.nic("A"), o.nic()))
    assert "no value for sharing affinity key subnet" in refused.message


def test_a_default_hides_no_error():
    w = adopted({**SUBNET, "expression": "parameters.misspelt"}, configPrecedence="Last")
    assert w.refuse("pod", "A").reason is Reason.SLICE_ERROR


def test_holders_from_kube_scheduler_are_read_by_the_same_rules():
    w = adopted(SUBNET, configPrecedence="Last")
    class_after_claim = [o.config(o.nic("A")), {**o.config(o.nic("C")), "source": "FromClass"}]
    w.show(o.allocated(o.claim("bare")), o.allocated(o.claim("two"), "eth2", configs=class_after_claim))
    assert w.locks() == {"eth1": "subnet=D", "eth2": "subnet=A"}


@pytest.mark.parametrize(
    "changed",
    [o.affinity_driver([{**SUBNET, "default": "E"}], configPrecedence="Last"), o.affinity_driver([SUBNET])],
    ids=["default", "precedence"],
)
def test_other_rules_under_a_holder_close_its_device(changed):
    w = adopted(SUBNET, configPrecedence="Last")
    w.place("pod", configs=configs(o.nic("A"), o.nic()))
    w.show(changed)
    assert w.locks() == {"eth1": "Unreconstructable"}


def test_an_unknown_precedence_fails_closed():
    assert (
        "spec.configPrecedence: First" in adopted(SUBNET, configPrecedence="First").refuse("p", "A").message
    )


def test_the_native_field_has_no_default():
    w = World(
        o.node(),
        o.device_class(),
        o.device_slice(count=2),
        o.device_slice([], "keys", count=2, sharingAffinity=[SUBNET]),
    )
    assert "sharingAffinity[0].default" in w.refuse("pod", "A").message
