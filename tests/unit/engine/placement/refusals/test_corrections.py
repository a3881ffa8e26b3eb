"""A refusal says what to change in the claim, and the changed claim is placed."""

import re

import pytest
from harness.builders import objects as o
from harness.engine.bounds import bounded
from harness.engine.worlds import World

from sharing_affinity.engine import Reason, durations
from sharing_affinity.engine.placement.refusals import corrections

GUARDED = 'parameters.?subnetID.orValue("")'
WHERE = f'field "subnetID" in a config of kind NICConfig (API group {o.DRIVER}) for driver {o.DRIVER}'


def reading(expression):
    extractor = {"name": "subnet", "apiGroup": o.DRIVER, "kind": "NICConfig", "expression": expression}
    return World(o.device_class(), *o.equipped("node-a", extractors=[extractor]))


def asking(slots):
    return {"requests": [o.request(slots=str(slots))]}


def with_policy(**policy):
    slots = {"value": "16"} | ({"requestPolicy": policy} if policy else {})
    device = {**o.device(), "capacity": {o.SLOTS: slots}}
    return World(o.device_class(), o.node(), o.metadata_slice(), o.device_slice([device]))


@pytest.mark.parametrize(
    "configs",
    [[], [o.config(o.nic())], [o.config(o.nic("A", kind="NicConfig"))], [o.config(o.nic("A"), driver="a.b")]],
    ids=["no config", "no field", "other kind", "other driver"],
)
def test_refusal_for_a_missing_key_value_names_the_driver_config_kind_and_field(configs):
    assert WHERE in reading(GUARDED).refuse("pod", configs=configs).message


@pytest.mark.parametrize(
    ("wrong", "says"),
    [
        (
            {"kind": "NicConfig"},
            'kind, "NicConfig"; if that is right, an administrator has to correct the extractor of key '
            "subnet",
        ),
        ({"apiVersion": "v1"}, "API group in apiVersion"),
    ],
)
def test_refusal_points_out_a_config_that_no_extractor_reads(wrong, says):
    w = reading(GUARDED)
    message = w.refuse("pod", configs=[o.config(o.nic("A", **wrong))]).message
    assert message.endswith(f"its config has another {says}.")
    assert "another" not in w.refuse("no-field", configs=[o.config(o.nic())]).message


def test_refusal_of_a_request_above_the_lock_limit_suggests_the_count_that_fits():
    w = World(o.device_class(), *o.equipped("node-a", "eth1", "eth2", "eth3", "eth4"), bounded(2))
    message = w.refuse("pod", "A", requests=[o.request(count=3)]).message
    assert "asks for 3 devices, which is more than the whole lock limit: ask for at most 2" in message
    w.place("corrected", "A", requests=[o.request(count=2)])
    assert w.refuse("next", "B", requests=[o.request(count=2)]).corrections == ()


@pytest.mark.parametrize("typo", ["subnt", "SUBNETID", "subnet_id"])
@pytest.mark.parametrize(
    ("expression", "reason"), [(GUARDED, Reason.NO_NODE), ("parameters.subnetID", Reason.SLICE_ERROR)]
)
def test_refusal_for_a_misspelt_config_field_keeps_its_reason_and_suggests_the_spelling(
    expression, reason, typo
):
    refused = reading(expression).refuse("pod", configs=[o.config(o.nic(**{typo: "secret"}))])
    assert refused.reason is reason
    assert f'{WHERE}: field "{typo}" is not read; did you mean "subnetID"?' in refused.message
    assert "secret" not in refused.message


def test_extractor_error_other_than_a_missing_field_suggests_no_change_to_the_claim():
    refused = reading("string(int(parameters.subnetID))").refuse("pod", "A")
    assert (refused.reason, refused.corrections, refused.claim) == (Reason.SLICE_ERROR, (), "")


def test_correction_names_the_second_claim_of_a_pod_when_that_has_the_mistake():
    w = reading(GUARDED)
    w.show(o.claim("good", "A"), o.claim("bad"), o.pod("pod", ["good", "bad"]))
    (correction,) = w.decide("pod").corrections
    assert correction.text.startswith("for request nic of spec.resourceClaims[1], ")


@pytest.mark.parametrize(
    ("policy", "held", "asked", "says"),
    [
        ({}, 3, 15, "Insufficient SLOTS for request nic: requested 15, available 13"),
        ({}, 3, None, "Insufficient SLOTS for request nic: requested 16 (the default), available 13"),
        ({}, 0, 17, "Insufficient SLOTS for request nic: requested 17, maximum 16"),
        ({"default": "2", "validRange": {"min": "2", "step": "3"}}, 5, 12, "requested 12 (rounded up to 14)"),
        ({"default": "3", "validRange": {"min": "3", "step": "3"}}, 3, 13, "available 13"),
        ({"default": "1", "validRange": {"min": "1", "max": "8"}}, 0, 9, "maximum 8"),
        ({"default": "1", "validValues": ["1", "4", "16"]}, 1, 5, "available 15"),
    ],
)
def test_refusal_suggests_the_largest_capacity_amount_that_fits(policy, held, asked, says):
    w = with_policy(**policy)
    if held:
        w.place("holder", "A", **asking(held))
    message = w.refuse("pod", "A", **(asking(asked) if asked else {})).message
    assert says.replace("SLOTS", o.SLOTS) in message
    most = int(re.search(r"at most (\d+)", message)[1])
    w.refuse("more", "A", **asking(most + 1))
    w.place("corrected", "A", **asking(most))


def test_refusal_of_the_smallest_share_on_a_full_device_does_not_suggest_less():
    w = with_policy(default="1", validRange={"min": "1"})
    w.place("holder", "A", **asking(16))
    refused = w.refuse("pod", "A")
    assert "requested 1 (the default), available 0. " in refused.message
    advice = " ".join([refused.message, *(finding.advice for finding in refused.diagnosis.counts())])
    assert not re.search("less|at most", advice)


@pytest.mark.parametrize(
    ("name", "says"), [("slot", f'did you mean "{o.SLOTS}"?'), ("memory", f"the devices have {o.SLOTS}")]
)
def test_refusal_for_an_unknown_capacity_suggests_the_right_name(name, says):
    message = (
        with_policy().refuse("pod", "A", requests=[o.request(capacity={"requests": {name: "1"}})]).message
    )
    assert says in message
    assert "policy" not in message


def test_refusal_gives_one_free_amount_and_ignores_devices_with_other_locks():
    w = World(o.device_class(), *(raw for n in range(4) for raw in o.equipped(f"n{n}", "eth1")))
    w.place("other", "B")
    for slots in (9, 10, 11):
        w.place(f"holder-{slots}", "A", **asking(slots))
    refused = w.refuse("pod", "A", **asking(12))
    assert sorted(refused.diagnosis.counts().values()) == [1, 3]
    assert re.findall(r"available (\d+)", refused.message) == ["7"]


def test_free_amount_in_a_refusal_message_is_updated_only_every_five_minutes():
    w = with_policy(default="1", validRange={"min": "1"})
    for number in range(8):
        w.place(f"holder-{number}", "A")
    for name, slots in (("a", 16), ("b", 16), ("c", 15)):
        w.add(name, "A", **asking(slots))

    def told(after):
        w.now += after
        answers = [one for turn in iter(lambda: w.engine.work(w.now, w.new_uuid), ()) for one in turn]
        return {free for one in answers for free in re.findall(r"available (\d+)", one.decision.message)}

    assert told(0) == {"8"}
    for number in range(5):
        w.release(f"holder-{number}")
        assert told(2 * durations.MAX_POD_BACKOFF) == {"8"}
    assert told(durations.MAX_IN_UNSCHEDULABLE) == {"13"}


def test_corrections_are_not_computed_for_placed_pods_or_lock_conflicts(monkeypatch):
    w, calls = reading(GUARDED), []
    monkeypatch.setattr(corrections, "_subject", lambda *given: calls.append(given))
    w.place("first", "A", **asking(9))
    w.place("second", "A", **asking(9))
    w.refuse("locked-out", "B")
    assert not calls
    w.refuse("third", "A", **asking(9))
    assert len(calls) == 1
