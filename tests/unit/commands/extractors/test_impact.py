"""The predicted effect of changed extractors equals the effect in the operator."""

from typing import Any

from harness.builders import objects
from hypothesis import given
from hypothesis import strategies as st

from sharing_affinity.affinity.extraction import CelEvaluator
from sharing_affinity.affinity.locks import LockState
from sharing_affinity.api import Extractor, names, parse_claim
from sharing_affinity.api.stored import record
from sharing_affinity.commands.extractors.impact import PoolChange, impact, stranded
from sharing_affinity.engine import Applied, Engine
from sharing_affinity.engine.reports.lock_table import lock_table

DRIVER = objects.DRIVER
EVALUATOR = CelEvaluator()
SUBNET = Extractor("subnet", 'has(object.subnetID) ? object.subnetID : ""')
STAGED = Extractor(
    "subnet", 'has(object.subnet) ? object.subnet : has(object.subnetID) ? object.subnetID : ""'
)
NEW_ONLY = Extractor("subnet", 'has(object.subnet) ? object.subnet : ""')
VLAN = Extractor("vlan", 'has(object.vlan) ? string(object.vlan) : ""')
UNGUARDED = Extractor("vlan", "string(object.vlan)")
SETS = [(SUBNET,), (STAGED,), (NEW_ONLY,), (SUBNET, VLAN), (VLAN,), (STAGED, VLAN), (SUBNET, UNGUARDED)]


def holder(name: str, device: str, config: dict[str, Any], recorded: dict[str, str] | None) -> dict[str, Any]:
    """An allocated claim, with a record of the keys it was allocated with, if any."""
    raw = objects.allocated(objects.claim(name, configs=[objects.config(config)]), device)
    if recorded is not None:
        (result,) = raw["status"]["allocation"]["devices"]["results"]
        keys = tuple(sorted(recorded.items()))
        entry = record.RecordedResult("nic", DRIVER, "node-a", device, result["shareID"], keys)
        text = record.encode(record.Record("x", objects.EPOCH, (entry,)))
        raw["metadata"]["annotations"] = {names.RECORD_ANNOTATION: text}
    return raw


def changed(
    claims: list[dict[str, Any]], before: tuple[Extractor, ...], after: tuple[Extractor, ...]
) -> PoolChange:
    parsed = [parse_claim(raw) for raw in claims]
    (change,) = impact(
        DRIVER, {"node-a": ["eth1", "eth2"]}, {"node-a": before}, {"node-a": after}, parsed, EVALUATOR
    )
    return change


def as_the_operator_sees_it(
    claims: list[dict[str, Any]], extractors: tuple[Extractor, ...]
) -> dict[str, tuple[str, dict[str, str]]]:
    engine = Engine()
    entries = [{"name": e.name, "expression": e.expression} for e in extractors]
    for raw in (
        objects.node(),
        objects.device_class(),
        objects.device_slice(),
        objects.metadata_slice(entries),
        *claims,
    ):
        engine.observe(Applied(raw), 1e9)
    while engine.extract(100):
        pass
    engine.settle()
    (pool,) = lock_table(engine.state)
    return {device.device: (device.state.value, dict(device.keys)) for device in pool.devices}


configs = st.fixed_dictionaries(
    {},
    optional={
        "subnet": st.sampled_from(["a", "b"]),
        "subnetID": st.sampled_from(["a", "b"]),
        "vlan": st.sampled_from([7, 8]),
    },
)
records = st.none() | st.fixed_dictionaries(
    {}, optional={"subnet": st.sampled_from(["a", "b"]), "vlan": st.just("7")}
)
holders = st.lists(st.tuples(st.sampled_from(["eth1", "eth2"]), configs, records), max_size=4)


@given(holders, st.sampled_from(SETS), st.sampled_from(SETS))
def test_predicted_locks_equal_those_of_the_operator(
    holding: list[tuple[str, dict[str, Any], dict[str, str] | None]],
    before: tuple[Extractor, ...],
    after: tuple[Extractor, ...],
) -> None:
    claims = [holder(f"c{i}", *rest) for i, rest in enumerate(holding)]
    change = changed(claims, before, after)
    for side, extractors in (("before", before), ("after", after)):
        told = {}
        for device in change.devices:
            occupancy = getattr(device, side)
            told[device.device] = (occupancy.state.value, dict(occupancy.keys))
        assert told == as_the_operator_sees_it(claims, extractors)


def test_new_key_breaks_only_devices_in_use_and_their_holders_are_named() -> None:
    old = {"kind": "NICConfig", "subnetID": "a"}
    claims = [holder("one", "eth1", old, {"subnet": "a"}), holder("two", "eth1", old, {"subnet": "a"})]
    change = changed(claims, (SUBNET,), (SUBNET, VLAN))
    eth1, eth2 = change.devices
    assert (eth1.before.state, eth1.after.state) == (LockState.LOCKED, LockState.UNRECONSTRUCTABLE)
    assert (eth2.before.state, eth2.after.state) == (LockState.CLEAN, LockState.CLEAN)
    assert change.breaks
    assert not change.idle
    assert [(hold.claim, hold.doubt) for hold in eth1.after.holds] == [
        ("one", "yields no value for vlan"),
        ("two", "yields no value for vlan"),
    ]


def test_an_expression_may_add_a_config_version_but_not_drop_one_in_use() -> None:
    claims = [holder("old", "eth1", {"subnetID": "a"}, {"subnet": "a"})]
    assert not changed(claims, (SUBNET,), (STAGED,)).breaks
    assert changed(claims, (STAGED,), (NEW_ONLY,)).breaks
    moved = [holder("new", "eth1", {"subnet": "a"}, {"subnet": "a"})]
    assert not changed(moved, (STAGED,), (NEW_ONLY,)).breaks


def test_removing_a_key_closes_devices_allocated_with_it() -> None:
    config = {"subnetID": "a", "vlan": 7}
    claims = [holder("x", "eth1", config, {"subnet": "a", "vlan": "7"})]
    change = changed(claims, (SUBNET, VLAN), (SUBNET,))
    assert change.breaks
    assert change.devices[0].after.doubt == ("was allocated with subnet=a, vlan=7 and would yield subnet=a")


def test_first_extractors_break_a_used_device_only_if_its_holders_disagree() -> None:
    agreeing = [holder(name, "eth1", {"subnetID": "a"}, None) for name in "xy"]
    change = changed(agreeing, (), (SUBNET,))
    assert (change.devices[0].after.state, change.devices[0].after.keys) == (
        LockState.LOCKED,
        (("subnet", "a"),),
    )
    assert not change.breaks
    change = changed([*agreeing, holder("z", "eth1", {"subnetID": "b"}, None)], (), (SUBNET,))
    assert change.breaks
    assert change.devices[0].after.doubt == "its holders yield different keys"


def test_device_with_an_unknown_lock_does_not_block_a_change_of_extractors() -> None:
    claims = [holder("x", "eth1", {}, None)]
    assert not changed(claims, (SUBNET,), (NEW_ONLY,)).breaks


def test_idle_pools_come_first_and_removed_devices_are_listed_while_held() -> None:
    claims = [parse_claim(holder("x", "eth9", {"subnetID": "a"}, None))]
    none: dict[str, tuple[Extractor, ...]] = {"node-a": (SUBNET,), "node-b": (SUBNET,)}
    pools = {"node-a": ["eth1"], "node-b": ["eth1"]}
    found = impact(DRIVER, pools, none, none, claims, EVALUATOR)
    assert [change.pool for change in found] == ["node-b", "node-a"]
    assert [device.device for device in found[1].devices] == ["eth1", "eth9"]
    assert all(change.same for change in found)


def test_pending_claims_that_would_lose_their_key_are_listed() -> None:
    waiting = [
        parse_claim(objects.claim(name, configs=[objects.config(config)]))
        for name, config in (("old", {"subnetID": "a"}), ("new", {"subnet": "a"}), ("none", {}))
    ]
    assert [(w.claim, w.problem) for w in stranded(DRIVER, (STAGED,), (NEW_ONLY,), waiting, EVALUATOR)] == [
        ("old", "yields no value for subnet")
    ]


def test_adding_or_removing_a_preferred_key_affects_no_device_or_pending_claim() -> None:
    claims = [holder(f"c{n}", "eth1", {"subnetID": "A", "vlan": n}, {"subnet": "A"}) for n in (1, 2)]
    claims.append(holder("without", "eth1", {"subnetID": "A"}, {"subnet": "A"}))
    plain, with_key = (SUBNET,), (SUBNET, Extractor("vlan", UNGUARDED.expression, preferred=True))
    for before, after in ((plain, with_key), (with_key, plain)):
        change = changed(claims, before, after)
        assert (change.same, change.breaks) == (False, False)
        assert change.devices[0].after.keys == (("subnet", "A"),)
    assert stranded(DRIVER, plain, with_key, [parse_claim(objects.claim("p", "A"))], EVALUATOR) == ()
    assert changed(claims, with_key, (SUBNET, UNGUARDED)).breaks
