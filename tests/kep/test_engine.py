"""The engine's items of the KEP's test plan, one test or a few for each."""

from typing import Any

import pytest
from harness.builders import objects as o
from harness.engine import memory
from harness.engine.worlds import World, devices, nics

from sharing_affinity.engine import DeviceState, NotServed, Placed, Reason
from sharing_affinity.engine.reports.lock_table import lock_table

JSON = dict[str, Any]


def test_device_with_matching_lock_is_chosen() -> None:
    w = nics()
    w.place("first", "A")
    assert w.place("second", "A") == ["eth1"]
    assert w.locks() == {"eth1": "subnet=A"}
    assert len(w.lock("eth1").holders) == 2


def test_a_device_with_another_lock_is_skipped() -> None:
    w = nics()
    w.place("first", "A")
    assert w.place("other", "B") == ["eth2"]


def test_a_pod_without_a_compatible_device_stays_pending() -> None:
    w = nics()
    w.place("first", "A")
    w.place("other", "B")
    refused = w.refuse("third", "C")
    assert refused.reason is Reason.NO_NODE
    assert "locked to other values of sharing affinity key subnet" in refused.message
    assert w.locks() == {"eth1": "subnet=A", "eth2": "subnet=B"}


def test_another_node_is_used_if_this_one_has_no_device() -> None:
    w = nics(*o.equipped("node-b", "eth9"))
    w.place("first", "A")
    w.place("other", "B")
    assert w.place("third", "C") == ["eth9"]


def test_clean_device_is_chosen_and_locked() -> None:
    w = nics()
    assert w.place("first", "A") == ["eth1"]
    assert w.lock("eth1").state is DeviceState.LOCKED
    assert w.lock("eth2").state is DeviceState.CLEAN


def test_claim_without_keys_gets_no_device_of_the_pool() -> None:
    w = nics()
    refused = w.refuse("plain")
    assert "no value for sharing affinity key subnet" in refused.message
    assert w.locks() == {}


def test_other_affinity_pool_serves_a_claim_without_keys_of_the_first() -> None:
    vlan = {"name": "vlan", "expression": 'has(object.vlan) ? object.vlan : ""'}
    w = nics(*o.equipped("node-b", "eth9", extractors=[vlan]))
    assert w.place("plain", configs=[o.config({"vlan": "7"})]) == ["eth9"]


def test_fields_that_no_extractor_reads_have_no_influence() -> None:
    w = nics()
    w.place("first", configs=[o.config(o.nic("A", mtu=9000, vlan=100))])
    assert w.place("second", configs=[o.config(o.nic("A", mtu=1500))]) == ["eth1"]
    assert w.locks() == {"eth1": "subnet=A"}


def test_conflicting_values_make_the_pod_unschedulable() -> None:
    w = nics()
    refused = w.refuse("torn", configs=[o.config(o.nic("A")), o.config(o.nic("B"))])
    assert refused.reason is Reason.CLAIM_ERROR
    assert "subnet" in refused.message
    assert refused.retry_at is None
    assert w.locks() == {}


# Within the budget for any config the API server accepts; the config below is larger than it would accept.
COSTLY = 'object.big.all(n, [1, 2, 3].all(x, x > 0) && [1, 2, 3].all(x, x > 0)) ? "x" : ""'


@pytest.mark.parametrize(
    ("expression", "says"),
    [
        ("object.absent", "failed on claim pod (pool BROKEN, driver net.example.com, runtime error)"),
        (COSTLY, "failed on claim pod (pool BROKEN, driver net.example.com, cost error)"),
        ("object.mtu", "claim pod: the value of sharing affinity key broken is not a string"),
        ("object.", "is not valid CEL (pool BROKEN, driver net.example.com)"),
    ],
    ids=lambda value: value[:12],
)
@pytest.mark.parametrize("broken", ["node-a", "node-z"])
def test_evaluation_error_aborts_whatever_the_order(expression: str, says: str, broken: str) -> None:
    """The broken pool's node sorts before or after the healthy one's: the answer is the same."""
    failing = o.equipped(broken, extractors=[{"name": "broken", "expression": expression}])
    w = World(o.device_class(), *failing, *o.equipped("node-m"))
    refused = w.refuse("pod", configs=[o.config(o.nic("A", mtu=9000, big=[1] * 50_000))])
    assert refused.reason is Reason.SLICE_ERROR
    assert says.replace("BROKEN", broken) in refused.message
    assert w.locks() == {}


def test_evaluation_error_on_a_node_the_pod_cannot_use_does_not_matter() -> None:
    broken = {"name": "broken", "expression": "object.absent"}
    w = nics(*o.equipped("node-z", extractors=[broken], unschedulable=True))
    assert w.place("pod", "A") == ["eth1"]


def test_an_unreconstructable_device_is_skipped_until_drained() -> None:
    w = nics(o.allocated(o.claim("legacy"), "eth1"))
    assert w.lock("eth1").state is DeviceState.UNRECONSTRUCTABLE
    assert w.place("pod", "A") == ["eth2"]
    refused = w.refuse("pod2", "B")
    assert "UNKNOWN_LOCK" in str(refused.diagnosis)
    w.gone("ResourceClaim", "legacy", "default")
    assert w.lock("eth1").state is DeviceState.CLEAN
    assert isinstance(w.decide("pod2"), Placed)


@pytest.mark.parametrize(("scoring", "expected"), [(False, "eth1"), (True, "eth2")])
def test_first_fit_without_scoring_and_the_locked_device_with_it(scoring: bool, expected: str) -> None:
    w = nics(o.allocated(o.claim("held", "A"), "eth2"), scoring=scoring)
    assert w.place("pod", "A") == [expected]


def test_a_claim_with_equal_values_joins_the_assumed_lock() -> None:
    w = nics()
    for name in ("one", "two"):
        assert devices(w.assume(name, "A")) == ["eth1"]
    holders = w.lock("eth1").holders
    assert [h.assumed for h in holders] == [True, True]


def test_a_claim_with_other_values_respects_the_assumed_lock() -> None:
    w = nics()
    w.assume("one", "A")
    w.add("two", "B")
    other = w.decide("two")
    assert isinstance(other, Placed)
    assert devices(other) == ["eth2"]


def test_forgetting_rolls_the_lock_back() -> None:
    w = nics()
    w.engine.forget(w.assume("one", "A").writes[0].uid)
    assert w.locks() == {}
    assert memory.fingerprint(w.engine) == memory.fingerprint(w.restarted().engine)
    assert w.turns() == {"one"}


@pytest.mark.parametrize("configs", [None, [o.config({"something": "else"})], [o.config(o.nic())]])
def test_an_older_holder_without_keys_closes_only_its_device(configs: list[JSON] | None) -> None:
    broken = {"name": "subnet", "expression": "object.subnetID"}
    w = nics(o.allocated(o.claim("legacy", configs=configs), "eth1"), extractors=[broken])
    assert w.lock("eth1").state is DeviceState.UNRECONSTRUCTABLE
    # An evaluation error for a holder concerns only its device. A pod with a valid config gets the other one.
    assert w.place("pod", "A") == ["eth2"]


def legacy(*claims: JSON) -> World:
    """Only ``eth1``, held by the claims."""
    return nics(*claims, devices=[o.device("eth1")])


def test_older_holders_lock_a_device_only_if_their_keys_agree() -> None:
    unknown = [o.allocated(o.claim(f"old{i}"), "eth1", subnet=None) for i in range(5)]
    w = legacy(*unknown)
    w.refuse("with-keys", "A")
    w.refuse("without-keys")
    for i in range(5):
        assert w.lock("eth1").state is DeviceState.UNRECONSTRUCTABLE
        w.gone("ResourceClaim", f"old{i}", "default")
    assert w.lock("eth1").state is DeviceState.CLEAN
    assert w.place("locks", "A") == ["eth1"]
    assert w.place("joins", "A") == ["eth1"]
    w.refuse("other", "B")
    w.release("locks")
    w.release("joins")
    assert w.lock("eth1").state is DeviceState.CLEAN


def test_older_holders_with_equal_keys_lock_the_device() -> None:
    w = legacy(*[o.allocated(o.claim(f"old{i}", "A"), "eth1") for i in range(3)])
    assert w.locks() == {"eth1": "subnet=A"}
    assert w.place("joins", "A") == ["eth1"]


def test_pools_without_extractors_are_left_to_kube_scheduler() -> None:
    w = World(
        o.node(),
        o.device_class(),
        o.device_slice([o.device("eth1", fence=False)], count=1),
        o.allocated(o.claim("holder", "A"), "eth1"),
    )
    for name, subnet in (("with", "B"), ("without", None)):
        decision = w.try_place(name, subnet)
        assert isinstance(decision, NotServed)
        assert decision.message == ""
    assert lock_table(w.engine.state) == ()


@pytest.mark.parametrize("subnet", ["B", None], ids=["with-config", "without-config"])
def test_claims_pass_on_pools_without_extractors_whatever_their_configs(subnet: str | None) -> None:
    """The pod has another claim for the operator, which places it only if this one passes on the node."""
    driver = "plain.example.com"
    request = o.request("port", "plain")

    def config(value: str) -> list[JSON]:
        return [o.config(o.nic(value), driver=driver)]

    holder = o.claim("holder", requests=[request], configs=config("A"))
    w = nics(
        o.device_class("plain", selectors=[o.cel(f'device.driver == "{driver}"')]),
        o.device_slice([o.device("port1", fence=False)], pool="plain", driver=driver, nodeName="node-a"),
        o.allocated(holder, "port1", pool="plain", driver=driver, requests=["port"]),
        o.claim("plain", requests=[request], configs=config(subnet) if subnet else []),
        o.claim("nic", "A"),
        o.pod("pod", ["plain", "nic"]),
    )
    decision = w.decide("pod")

    assert isinstance(decision, Placed)
    assert [write.name for write in decision.writes] == ["nic"]


def test_a_claim_needs_a_value_for_every_extractor() -> None:
    w = nics(extractors=[o.SUBNET, o.PKEY])
    refused = w.refuse("partial", "A")
    assert "no value for sharing affinity key pkey" in refused.message
    assert w.place("full", configs=[o.config(o.nic("A", ibPKey="0x8001"))]) == ["eth1"]
    assert w.locks() == {"eth1": "pkey=0x8001,subnet=A"}


def test_requests_of_one_claim_have_their_own_keys() -> None:
    w = nics()
    got = w.place(
        "pod",
        requests=[o.request("mgmt"), o.request("data")],
        configs=[o.config(o.nic("A"), ["mgmt"]), o.config(o.nic("B"), ["data"])],
    )
    assert got == ["eth1", "eth2"]
    assert w.locks() == {"eth1": "subnet=A", "eth2": "subnet=B"}
    assert w.restarted().locks() == w.locks()
