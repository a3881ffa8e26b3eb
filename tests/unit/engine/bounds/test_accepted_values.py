"""`acceptedValues`: another value gets no device, and its owner learns what to write."""

import pytest
from harness.builders import objects as o
from harness.engine.bounds import Bounded, bounded
from harness.engine.preempting import Preempting


@pytest.mark.parametrize("adopted", [False, True])
def test_pod_with_an_unaccepted_value_gets_no_device_until_the_value_is_accepted(adopted):
    extractors, pool = [o.SUBNET] * adopted, [o.device_slice(), *[o.metadata_slice()] * (not adopted)]
    w = Preempting("evict", o.node(), *pool, bounded(None, ["uhf", "vhf"], extractors))
    assert w.start("right", "uhf")
    assert not w.start("typo", "uhff", 10)
    answer = w.answers["typo"]
    assert (answer.reason, answer.claim) == ("SharingAffinityClaimError", "typo")
    assert "key subnet is not accepted" in answer.message
    assert answer.message.endswith('"uhf", "vhf"; did you mean "uhf"?')
    assert "uhff" not in answer.message
    assert (w.evicted, w.closed()) == ([], {})
    w.show(bounded(None, ["uhf", "uhff"], extractors))
    w.wait(12)
    assert w.devices("typo")


def test_running_pod_keeps_its_lock_but_no_pod_joins_once_the_value_is_not_accepted():
    w = Bounded(bounded(), count=1)
    w.start("holder", "old")
    w.apply(bounded(accepted=["new"]))
    assert w.locks() == w.restarted().locks() == {"eth0": "subnet=old"}
    assert not w.start("second", "old")
    assert (w.events, [*w.engine.deallocations(w.now)]) == ([], [])


def test_pod_is_refused_if_the_default_of_a_key_is_not_an_accepted_value():
    w = Preempting("off", o.node(), o.device_slice(), bounded(None, "A", [{**o.SUBNET, "default": "B"}]))
    assert not w.start("pod", None)
    assert "is not accepted" in w.answers["pod"].message


def test_later_first_available_alternative_is_used_if_only_its_value_is_accepted():
    w = Bounded(bounded(accepted="b"), count=1)
    ways = [{"name": name, "deviceClassName": o.CLASS} for name in "ab"]
    configs = [o.config(o.nic(name), [f"nic/{name}"]) for name in "ab"]
    assert w.start(
        "pod", None, claim={"requests": [{"name": "nic", "firstAvailable": ways}], "configs": configs}
    )
    assert w.locks() == {"eth0": "subnet=b"}


def test_message_lists_only_values_near_the_typo_when_many_are_accepted():
    w = Bounded(bounded(accepted=[*(f"net-{number}" for number in range(4000)), "storage"]))
    w.start("typo", "storgae")
    assert '"storage"' in w.answers["typo"].message
    assert len(w.answers["typo"].message) < 500
