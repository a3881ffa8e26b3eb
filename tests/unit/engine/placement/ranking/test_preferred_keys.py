"""Preferred keys order devices and nodes, and are no part of the lock."""

import random
from unittest import mock

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World, devices

from sharing_affinity.allocator.search import Search
from sharing_affinity.engine import Applied, Placed
from sharing_affinity.engine.reports.lock_table import driver_statuses, lock_table
from sharing_affinity.runtime.reporting.driver_conditions import driver_view

TIER = {"name": "tier", "expression": 'parameters.?tier.orValue("")', "preferred": True}
QUEUE = {"name": "queue", "expression": 'parameters.?queue.orValue("")', "preferred": True}


def world(nodes=1, nics=4, extractors=(o.SUBNET, TIER), spec=None, scoring=True, **options):
    w = World(o.device_class(), o.affinity_driver(extractors, **spec or {}), scoring=scoring, **options)
    for n in range(nodes):
        w.show(o.node(f"n{n}"), o.device_slice([o.device(f"eth{d}") for d in range(nics)], pool=f"n{n}"))
    return w


def wants(tier, subnet="A", **more):
    return {"configs": [o.config(o.nic(subnet, **({"tier": tier} if tier else {}), **more))]}


def hold(w, device, *tiers, node="n0", **more):
    for index, tier in enumerate(tiers):
        claim = o.claim(f"{node}-{device}-{index}", **wants(tier, **more))
        w.show(o.allocated(claim, device, pool=node))


def ask(w, tier, pod=None, **more):
    w.show(o.claim("new", **wants(tier, **more)), o.pod("new", **pod or {}))
    return w.decide("new")


def conditions(w):
    w.show(o.fence_rule())  # the operator makes it, and Ready waits for it
    (status,) = driver_statuses(w.engine.state, w.now)
    return {c["type"]: c for c in driver_view(status, rules_served=True)["conditions"]}


def test_pod_prefers_its_own_key_value_then_no_value_then_a_clean_device():
    w = world(nics=12)
    held = {"eth1": ["silver"], "eth2": [None], "eth3": ["gold", "silver"], "eth4": ["gold", None]}
    for device, tiers in held.items():
        hold(w, device, *tiers)
    hold(w, "eth5", "gold", subnet="B")
    for best in ("eth4", "eth2"):
        assert devices(ask(w, "gold")) == [best]
        for index in range(len(held[best])):
            w.release(f"n0-{best}-{index}")
    assert devices(ask(w, "gold")) == ["eth0"]
    w.release("n0-eth3-0")
    w.release("n0-eth3-1")
    assert devices(ask(w, None)) == ["eth1"]


@pytest.mark.parametrize(("policy", "first"), [("Pack", "n1"), ("Spread", "n2")])
@pytest.mark.parametrize("nodes", [4, 130])
def test_pod_shares_with_another_preferred_value_only_if_no_better_device_is_left(nodes, policy, first):
    w = world(nodes, 1, [TIER], {"allocationPolicy": policy})
    for number in range(3, nodes):
        hold(w, "eth0", "gold", "silver", node=f"n{number}")
    hold(w, "eth0", "silver", node="n0")
    hold(w, "eth0", "gold", "gold", "gold", node="n1")
    assert (ask(w, "gold").node, ask(w, "bronze").node) == (first, "n2")
    (second,) = {"n1", "n2"} - {first}
    w.gone("Node", first)
    assert ask(w, "gold").node == second
    w.gone("Node", second)
    assert "n0" not in (ask(w, "gold").node, ask(w, "bronze").node)


def test_default_spreading_does_not_put_a_replica_beside_another_preferred_value():
    w = world(2, 1, [TIER], clean_reserve=0.0)
    hold(w, "eth0", "silver", node="n1")
    for name in "one", "two":
        pod = o.pod(name)
        owner = {
            "apiVersion": "apps/v1",
            "kind": "ReplicaSet",
            "name": "web",
            "uid": "web",
            "controller": True,
        }
        pod["metadata"] |= {"ownerReferences": [owner], "labels": {"app": "web"}}
        w.show(o.claim(name, **wants("gold")), pod)
        assert w.assume_for(name).node == "n0"


@pytest.mark.parametrize(("nodes", "nics"), [(1, 4), (4, 1)])
@pytest.mark.parametrize(("reserve", "used"), [(0.5, 2), (0.0, 3), (1.0, 1)])
def test_preferred_key_takes_clean_devices_only_down_to_the_clean_reserve(nodes, nics, reserve, used):
    w = world(nodes, nics, clean_reserve=reserve)
    for tier in ("gold", "silver", "bronze"):
        w.place(tier, **wants(tier))
    assert sum(bool(row.holders) for table in lock_table(w.engine.state) for row in table.devices) == used


def test_preferred_key_is_not_stored_in_the_lock_but_still_applies_after_a_restart():
    w = world()
    first = w.try_place("gold", **wants("gold"))
    assert first.writes[0].record.results[0].keys == (("subnet", "A"),)
    assert w.place("silver", **wants("silver")) == ["eth1"]
    w = w.restarted()
    assert w.locks() == {"eth0": "subnet=A", "eth1": "subnet=A"}
    assert [name for name, _ in lock_table(w.engine.state)[0].extractors] == ["subnet"]
    assert [devices(ask(w, tier)) for tier in ("silver", "gold")] == [["eth1"], ["eth0"]]


def test_device_that_matches_more_preferred_keys_wins():
    w = world(extractors=(o.SUBNET, TIER, QUEUE))
    hold(w, "eth0", "silver", queue="2")
    hold(w, "eth1", "gold", queue="2")
    hold(w, "eth2", "gold", queue="1")
    assert devices(ask(w, "gold", queue="1")) == ["eth2"]
    assert devices(ask(w, "gold", queue="3")) == ["eth1"]


def test_claims_of_one_pod_are_grouped_by_their_preferred_value():
    w = world(nics=8)
    w.show(*(o.claim(f"c{i}", **wants(tier)) for i, tier in enumerate(("gold", "silver", "silver"))))
    w.show(o.pod("pod", ["c0", "c1", "c2"]))
    assert devices(w.decide("pod")) == ["eth0", "eth1", "eth1"]


def test_driver_with_only_preferred_keys_groups_pods_and_sets_no_lock():
    w = world(nics=2, extractors=[TIER])
    tiers = ("gold", "silver", "silver", "bronze")
    assert [w.place(f"p{i}", **wants(t))[0] for i, t in enumerate(tiers)] == ["eth0", "eth1", "eth1", "eth0"]
    assert w.place("without") == ["eth0"]
    assert not any(row.keys for row in lock_table(w.engine.state)[0].devices)


def test_preferred_key_honours_its_default_and_the_config_precedence():
    w = world(extractors=(o.SUBNET, {**TIER, "default": "gold"}), spec={"configPrecedence": "Last"})
    hold(w, "eth0", "silver")
    hold(w, "eth1", None)
    assert devices(ask(w, "gold")) == devices(ask(w, None)) == ["eth1"]
    configs = [*wants("silver")["configs"], *wants("gold")["configs"]]
    assert w.place("two", configs=configs) == ["eth1"]


@pytest.mark.parametrize("options", [{}, {"withhold_failing": True}])
@pytest.mark.parametrize(
    ("expression", "configs", "failure"),
    [
        (TIER["expression"], [o.nic("A")], ""),
        (TIER["expression"], [o.nic("A", tier="gold"), o.nic("A", tier="silver")], ""),
        (TIER["expression"], [o.nic("A", tier=7)], "tier (non-string)"),
        ("parameters.tier", [o.nic("A")], "tier (runtime)"),
        ("parameters.", [o.nic("A")], "tier (does not compile)"),
        ('parameters.a.all(x, parameters.a.all(y, x == y)) ? "" : ""', [o.nic("A", a=[1])], ""),
    ],
)
def test_failing_or_conflicting_preferred_key_never_refuses_a_claim(expression, configs, failure, options):
    w = world(nics=1, extractors=(o.SUBNET, {**TIER, "expression": expression}), **options)
    for name in ("first", "second"):
        assert w.place(name, configs=list(map(o.config, configs))) == ["eth0"]
    for found in (conditions(w), conditions(w.restarted())):
        assert found["Accepted"]["status"] == found["Ready"]["status"] == "True"
        assert found["ExtractorsHealthy"]["status"] == str(not failure)
        assert failure in found["ExtractorsHealthy"]["message"]
    w.show(o.affinity_driver([o.SUBNET]))
    assert conditions(w)["ExtractorsHealthy"]["status"] == "True"


def test_adding_changing_or_removing_a_preferred_key_keeps_all_locks_usable():
    w = world(extractors=[o.SUBNET])
    w.place("first", **wants("silver", queue="gold"), requests=[o.request(slots="15")])
    w.place("second", **wants("gold", queue="silver"), requests=[o.request(slots="15")])
    changed = {**TIER, "expression": QUEUE["expression"]}
    for extractors, best in (([TIER], "eth1"), ([changed], "eth0"), ([TIER], "eth1"), ([], "eth0")):
        w.engine.observe(Applied(o.affinity_driver([o.SUBNET, *extractors])), w.now)
        assert w.locks() == {"eth0": "subnet=A", "eth1": "subnet=A"}
        assert devices(ask(w, "gold", queue="gold")) == [best]


@pytest.mark.parametrize("nodes", [6, 150])
def test_pod_goes_to_the_node_with_its_preferred_key_value(nodes):
    w = world(nodes, 1, ranked=True)
    for n in range(nodes):
        hold(w, "eth0", "gold" if n == 5 else "silver", node=f"n{n}")
    found = ask(w, "gold")
    assert found.node == "n5"
    assert found.ranking.why.startswith("preferred keys")


def test_pod_goes_to_the_rack_with_its_preferred_key_value():
    w = world(0)
    for n in range(150):
        w.show(o.node(f"n{n}", {"rack": f"r{n // 3}"}))
    for rack in (f"r{n}" for n in range(50)):
        term = {"matchExpressions": [{"key": "rack", "operator": "In", "values": [rack]}]}
        w.show(o.device_slice([o.device("eth0")], pool=rack, nodeSelector={"nodeSelectorTerms": [term]}))
        hold(w, "eth0", "gold" if rack == "r31" else "silver", node=rack)
    assert ask(w, "gold").node in ("n93", "n94", "n95")


def test_preferred_node_affinity_outranks_a_preferred_key():
    w = world(2, 1)
    hold(w, "eth0", "gold")
    hold(w, "eth0", "silver", node="n1")
    term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["n1"]}]}
    preferred = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": term}]}
    assert ask(w, "gold").node == "n0"
    assert ask(w, "gold", {"affinity": {"nodeAffinity": preferred}}).node == "n1"


@pytest.mark.parametrize(
    ("options", "place"),
    [({}, ("n1", "eth0")), ({"packing": False}, ("n0", "eth1")), ({"scoring": False}, ("n0", "eth0"))],
)
def test_preferred_key_picks_the_node_only_with_packing_and_the_device_only_with_scoring(options, place):
    w = world(2, 2, **options)
    hold(w, "eth0", "silver")
    hold(w, "eth1", "gold", "silver")
    hold(w, "eth0", "gold", node="n1")
    found = ask(w, "gold")
    assert (found.node, *devices(found)) == place


@pytest.mark.parametrize("seed", range(6))
def test_preferred_key_changes_neither_which_claims_fit_nor_never_set_lock(seed):
    rng, w = random.Random(seed), world(3, 2)
    for number in range(25):
        name, joins = f"p{number}", rng.random() < 0.3
        requests = [o.request(slots=str(rng.randint(1, 9)), count=rng.choice((1, 1, 2)))]
        labels = {"sharingaffinity.dev/strategy": "NeverSetLock"} if joins else {}
        w.add(
            name,
            **wants(rng.choice(("gold", "silver", None)), rng.choice("ABC")),
            requests=requests,
            labels=labels,
        )
        w.show(o.affinity_driver([o.SUBNET]))
        control = w.decide(name)
        w.show(o.affinity_driver([o.SUBNET, TIER]))
        found = w.decide(name)
        assert type(found) is type(control)
        if isinstance(found, Placed):
            assert not joins or found.reused == len(devices(found))
            w.write(found)
        w.release(f"p{rng.randrange(40)}")


@pytest.mark.parametrize("policy", ["Pack", "Spread"])
@pytest.mark.parametrize("requests", [1, 2])
@pytest.mark.parametrize(
    "last", [["gold", "silver"], ["gold", "gold"], []], ids=["mixed", "own value", "clean"]
)
def test_cluster_with_mixed_preferred_values_needs_few_device_searches(policy, requests, last):
    w = world(90, 1, [TIER], {"allocationPolicy": policy})
    for number in range(89):
        hold(w, "eth0", "gold", "silver", node=f"n{number}")
    hold(w, "eth0", *last, node="n89")
    w.show(
        o.claim("new", **wants("gold"), requests=[o.request(f"r{n}") for n in range(requests)]), o.pod("new")
    )
    w.decide("new")
    with mock.patch.object(Search, "run", autospec=True, side_effect=Search.run) as search:
        node = w.decide("new").node
    assert search.call_count <= 20
    assert node == "n89" or "silver" in last
