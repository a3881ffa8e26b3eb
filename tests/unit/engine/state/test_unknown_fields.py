"""How the engine treats the selectors of DeviceTaintRules, and unknown fields deep in an object."""

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World, nics

from sharing_affinity.engine.reports.lock_table import lock_table


def rule(**spec):
    return {**o.fence_rule("any"), "spec": spec}


@pytest.mark.parametrize(
    ("spec", "state"),
    [
        ({}, "Unfenced"),
        ({"deviceSelector": None}, "Unfenced"),
        ({"deviceSelector": {}}, "Joined"),
        ({"deviceSelector": {"all": True}}, "Joined"),
        ({"nodeSelector": {"a": "b"}}, "Unfenced"),
    ],
)
def test_a_taint_rule_fences_a_pool_only_if_it_has_a_device_selector(spec, state):
    w = nics(rule(taint=o.FENCE, **spec), devices=[o.device(fence=False)])
    assert [pool.reason for pool in lock_table(w.engine.state)] == [state]


def test_a_rule_without_a_device_selector_taints_devices_only_if_it_has_an_unknown_field():
    repair = {"key": "example.com/repair", "effect": "NoSchedule"}
    assert nics(rule(taint=repair)).place("pod", "A") == ["eth1"]
    assert "untolerated taint" in nics(rule(taint=repair, nodeSelector={"a": "b"})).refuse("pod", "A").message


@pytest.mark.parametrize(
    ("total", "used", "named"),
    [
        ({"value": "4", "consumptionPolicy": {"default": "4"}}, {"value": "1"}, "lanes.consumptionPolicy"),
        ({"value": "4"}, {"valueFrom": {"capacityName": "slots"}}, "lanes.valueFrom"),
    ],
)
def test_a_pool_with_an_unknown_counter_field_is_not_used_and_the_message_names_the_field(total, used, named):
    device = o.device(consumesCounters=[{"counterSet": "card", "counters": {"lanes": used}}])
    counters = [{"name": "card", "counters": {"lanes": total}}]
    slices = (o.device_slice([device], count=2), o.device_slice(name="c", count=2, sharedCounters=counters))
    w = World(o.node(), o.device_class(), o.metadata_slice(count=3), *slices)
    assert named in w.refuse("pod", "A").message


def test_a_device_is_not_shared_with_a_claim_whose_allocation_has_an_unknown_field():
    holder = o.allocated(o.claim("holder", "A"))
    holder["status"]["allocation"]["devices"]["results"][0]["consumedCounters"] = [{"counterSet": "card"}]
    w = nics(holder)
    assert w.place("pod", "A") == ["eth2"]
    assert "results[0].consumedCounters" in w.lock("eth1").reason
