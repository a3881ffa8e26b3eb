"""Pods with many devices: the search prunes, the index rules out nodes, and the answer stays right."""

import pytest
from harness.builders import objects as o
from harness.engine.node_groups import Scaling, node_group
from harness.engine.preempting import Preempting
from harness.engine.worlds import World, devices

from sharing_affinity.allocator import Search, sieve
from sharing_affinity.api.findings import Actor, Cause
from sharing_affinity.engine import Placed
from sharing_affinity.engine.placement.placer import DETAIL
from sharing_affinity.engine.reports.waiting import waiting_pods

GPU = "gpu.example.com"
ROOT = "resource.kubernetes.io/pcieRoot"
SAME, DIFFERENT = {"matchAttribute": ROOT}, {"distinctAttribute": ROOT}
BROKEN = {"taints": [{"key": "broken", "effect": "NoSchedule"}]}
EIGHT = range(8)
BASE = (
    o.device_class(),
    o.device_class("gpu", selectors=[o.cel(f'device.driver == "{GPU}"')]),
    o.affinity_driver([], GPU),
    o.fence_rule(GPU),
)


def at(root):
    return {} if root is None else {ROOT: {"int": root}}


def gpus(node, roots=EIGHT, first=(), **more):
    """Exclusive GPUs by their PCIe roots. ``first`` are further fields of the first one."""
    found = [{"name": f"gpu{i}", "attributes": at(root), **more} for i, root in enumerate(roots)]
    found[0].update(first)
    return [o.node(node), o.device_slice(found, f"{node}-gpus", node, driver=GPU)]


def nics(node, roots=EIGHT, slots="16"):
    found = [o.device(f"eth{i}", slots, attributes=at(root)) for i, root in enumerate(roots)]
    return [o.node(node), o.metadata_slice(pool=node), o.device_slice(found, pool=node)]


def used(node, gpu=0, share=None):
    claim = o.claim(f"{node}-gpu{gpu}", requests=[o.request("nic", "gpu")])
    return o.allocated(claim, f"gpu{gpu}", pool=node, share=share, driver=GPU)


def locked(node, nic=0):
    return o.allocated(o.claim(f"{node}-eth{nic}", "other"), f"eth{nic}", pool=node)


def gpu(name="gpu", count=1):
    return o.request(name, "gpu", count=count)


def either(*counts):
    ways = [{"name": f"of{count}", "deviceClassName": "gpu", "count": count} for count in counts]
    return {"name": "gpu", "firstAvailable": ways}


PAIRS = {
    "requests": [request for i in EIGHT for request in (gpu(f"gpu{i}"), o.request(f"nic{i}"))],
    "constraints": [{**SAME, "requests": [f"gpu{i}", f"nic{i}"]} for i in EIGHT],
}
SINGLE_NICS = [o.request(f"nic{i}") for i in EIGHT]
SUBNETS = [o.config(o.nic(f"net{i}"), [f"nic{i}"]) for i in EIGHT]
SHARED = {"allowMultipleAllocations": True, "capacity": {o.SLOTS: {"value": "4"}}}
SHORT = {
    "in use": ({"requests": [gpu(count=16)]}, lambda n: [*gpus(n, range(16)), used(n)]),
    "tainted": ({"requests": [gpu(count=16)]}, lambda n: gpus(n, range(16), BROKEN)),
    "locked": ({"requests": [o.request(count=16)]}, lambda n: [*nics(n, range(16)), locked(n)]),
    "together": ({"requests": [gpu("a", 8), gpu("b", 8)]}, lambda n: [*gpus(n, range(16)), used(n)]),
    "no alternative": ({"requests": [either(16, 15)]}, lambda n: gpus(n, range(14))),
    "slots": ({"requests": SINGLE_NICS}, lambda n: nics(n, range(7), "1")),
    "a subnet each": ({"requests": SINGLE_NICS, "configs": SUBNETS}, lambda n: [*nics(n), locked(n)]),
    "one value": (
        {"requests": [gpu(count=16)], "constraints": [SAME]},
        lambda n: gpus(n, [0] * 15 + [1] * 15),
    ),
    "distinct values": (
        {"requests": [gpu(count=8)], "constraints": [DIFFERENT]},
        lambda n: gpus(n, [*range(7)] * 3),
    ),
    "pairs, GPU in use": (PAIRS, lambda n: [*gpus(n), *nics(n), used(n)]),
    "pairs, shared GPU in use": (PAIRS, lambda n: [*gpus(n, **SHARED), *nics(n), used(n, share="")]),
    "pairs, NIC locked": (PAIRS, lambda n: [*gpus(n), *nics(n), locked(n)]),
    "pairs, uneven roots": (PAIRS, lambda n: [*gpus(n, [0] * 5 + [1] * 3), *nics(n, [0] * 4 + [1] * 4, "1")]),
}
"""Claims, each with the objects of a node that just cannot serve it."""


@pytest.fixture
def searches(monkeypatch):
    """All searches that have run."""
    found, run = [], Search.run
    monkeypatch.setattr(Search, "run", lambda search: found.append(search) or run(search))
    return found


def crowd(equip, number=DETAIL + 8):
    return [raw for index in range(number) for raw in equip(f"node-{index:03}")]


def causes(refusal):
    return {finding.cause: number for finding, number in refusal.diagnosis.counts().items()}


def category(w):
    w.turns()
    w.turns()
    return [(group.category, group.finding.cause) for group in waiting_pods(w.engine.state)]


@pytest.mark.parametrize("case", SHORT)
def test_a_search_that_cannot_succeed_ends_early(case, searches):
    claim, equip = SHORT[case]
    World(*BASE, *equip("node-a")).refuse("pod", "A", **claim)
    assert 0 < max(search.steps for search in searches) < 200


def test_device_search_ends_early_when_several_claims_together_need_too_many_devices(searches):
    w = World(*BASE, *gpus("node-a", range(16)), used("node-a"))
    w.show(*(o.claim(name, requests=[gpu(count=8)]) for name in "ab"), o.pod("pod", "ab"))
    assert causes(w.decide("pod")) == {Cause.IN_USE: 1}
    assert max(search.steps for search in searches) < 200


@pytest.mark.parametrize(
    ("roots", "claim", "taken"),
    [
        ([0] * 19 + [1] * 20, {"requests": [gpu(count=20)], "constraints": [SAME]}, range(19, 39)),
        ([*range(4)] * 15 + [4] * 16, {"requests": [gpu(count=16)], "constraints": [SAME]}, range(60, 76)),
        (range(19), {"requests": [either(20, 10)]}, range(10)),
    ],
)
def test_device_search_finds_a_solution_after_a_dead_end_in_few_steps(roots, claim, taken, searches):
    assert World(*BASE, *gpus("node-a", roots)).place("pod", **claim) == [f"gpu{i}" for i in taken]
    assert searches[-1].steps < 1000


@pytest.mark.parametrize(("aligned", "cause"), [(9, Cause.CANNOT_JUDGE), (7, Cause.TOO_FEW)])
def test_pruning_the_device_search_neither_hides_nor_adds_a_selector_error(aligned, cause):
    failing = o.request("b", "gpu", selectors=[o.cel('device.attributes["x.example.com"].missing == 1')])
    requests = [gpu("a", 8), failing, gpu("c", 17)]
    w = World(*BASE, *gpus("node-a", [0] * 7 + [1] * aligned))
    refusal = w.refuse("pod", requests=requests, constraints=[{**SAME, "requests": ["a"]}])
    assert causes(refusal) == {cause: 1}


def test_never_set_lock_claim_joins_a_lock_that_a_large_claim_of_the_pod_sets():
    w = World(*BASE, *gpus("node-a", [0] * 7 + [1] * 8), *nics("node-a"))
    constraints = [{**SAME, "requests": ["gpu"]}]
    w.show(
        o.claim("sets", "A", requests=[gpu(count=8), o.request()], constraints=constraints),
        o.claim("joins", "A", labels={"sharingaffinity.dev/strategy": "NeverSetLock"}),
        o.pod("pod", ["sets", "joins"]),
    )
    assert devices(w.decide("pod"))[-2:] == ["eth0", "eth0"]


@pytest.mark.parametrize("case", SHORT)
def test_nodes_with_too_few_usable_devices_are_searched_only_for_the_diagnosis(case, searches):
    claim, equip = SHORT[case]
    refusal = World(*BASE, *crowd(equip), scoring=True).refuse("pod", "A", **claim)
    assert len(searches) == DETAIL
    assert sum(causes(refusal).values()) == DETAIL + 8


@pytest.mark.parametrize(("scoring", "nodes"), [(False, 10), (True, 10), (True, 120)])
def test_only_the_node_with_enough_free_devices_is_searched(scoring, nodes, searches):
    claim, equip = SHORT["pairs, NIC locked"]
    w = World(*BASE, *crowd(equip, nodes), *gpus("node-z"), *nics("node-z"), scoring=scoring)
    assert w.try_place("pod", "A", **claim).node == "node-z"
    assert len(searches) == 1


def test_node_is_not_searched_once_too_many_of_its_devices_are_taken(searches):
    w = World(*BASE, *gpus("node-a"), *gpus("node-b"))
    assert w.try_place("two", requests=[gpu(count=2)]).node == "node-a"
    assert w.try_place("eight", requests=[gpu(count=8)]).node == "node-b"
    assert len(searches) == 2


def test_a_request_may_take_devices_of_several_pools():
    more = o.device_slice([{"name": "gpu0"}], "more", "more", driver=GPU, nodeName="node-a")
    rack = o.device_slice([{"name": "gpu0"}], "rack", "rack", driver=GPU, allNodes=True)
    for pool in (more, rack):
        assert World(*BASE, *gpus("node-a", [0]), pool).place("pod", requests=[gpu(count=2)]) == ["gpu0"] * 2


@pytest.mark.parametrize(
    ("case", "holder"), [("in use", "node-039-gpu0"), ("pairs, NIC locked", "node-039-eth0")]
)
def test_deallocation_on_a_node_that_the_index_skipped_requeues_the_pod(case, holder):
    claim, equip = SHORT[case]
    w = World(*BASE, *crowd(equip), scoring=True)
    w.add("pod", "A", **claim)
    assert [found for found, _ in category(w)] == ["shortage"]
    w.release(holder)
    assert w.turns() == {"pod"}
    assert category(w) == []


def test_preemption_evicts_a_pod_from_a_node_that_has_too_few_usable_devices():
    w = Preempting("evict", *o.equipped("node-a"))
    w.start("holder", "A")
    w.show(o.claim("pending", "B", requests=[o.request(count=2)]), o.pod("pending", priority=10))
    w.wait(10)
    assert w.evicted == ["holder"]
    w.end("holder")
    assert w.devices("pending") == ["eth1", "eth2"]


def test_new_node_is_planned_only_while_the_existing_node_has_too_few_usable_devices():
    w = Scaling(node_group())
    w.boot("node-a")
    w.wait(10)
    w.start("holder", "A")
    w.show(o.claim("pending", "B", requests=[o.request(count=2)]), o.pod("pending"))
    w.wait(10)
    assert w.plan().nodes.total() == 1
    w.release("holder")
    assert w.plan().nodes.total() == 0


def test_refusal_reports_the_busy_large_node_among_many_nodes_that_are_too_small():
    w = World(*BASE, *crowd(lambda n: gpus(n, range(4))), *gpus("node-z"), used("node-z"))
    refusal = w.refuse("pod", requests=[gpu(count=8)])
    assert causes(refusal) == {Cause.IN_USE: 1, Cause.TOO_FEW: DETAIL - 1, Cause.NEVER_ENOUGH: 9}
    assert category(w) == [("shortage", Cause.IN_USE)]


def test_refusal_does_not_report_an_incomplete_pool_as_having_too_few_devices():
    w = World(*BASE, *crowd(lambda n: [*nics(n), o.metadata_slice(pool=n, count=3)]))
    assert causes(w.refuse("pod", "A", requests=[o.request(count=2)])).keys() == {Cause.NO_POOL, Cause.CLOSED}


def test_cache_of_usable_devices_per_node_is_bounded(monkeypatch):
    monkeypatch.setattr(sieve, "_ROOM", 2000)
    claim, equip = SHORT["in use"]
    w = World(*BASE, *crowd(equip), *gpus("node-z", range(16)))
    assert isinstance(w.try_place("pod", **claim), Placed)
    assert len(w.engine.state.device_index.offers) < 10


@pytest.mark.parametrize(
    ("roots", "requests", "constraint", "problem"),
    [
        ([None, None], [gpu(), o.request()], SAME, "no device for request gpu has it"),
        ([None, None], [either(2, 1)], DIFFERENT, "no device for request gpu has it"),
        ([8, 9], [gpu(), o.request()], SAME, "too few devices have the same value"),
        ([0, 1], [gpu(count=2)], SAME, "too few devices have the same value"),
        ([0, 0], [gpu(count=2)], DIFFERENT, "too few devices have different values"),
    ],
)
@pytest.mark.parametrize("busy", [False, True])
def test_a_constraint_that_can_never_be_met_is_the_users_mistake(roots, requests, constraint, problem, busy):
    holders = [used("node-a"), locked("node-a")] * busy
    w = World(*BASE, *gpus("node-a", roots), *nics("node-a"), *holders)
    refusal = w.refuse("pod", "A", requests=requests, constraints=[constraint])
    assert f"attribute {ROOT} can never be met: {problem}" in refusal.message
    assert "cannot help" in refusal.message
    assert Cause.IMPOSSIBLE_CONSTRAINT.actor is Actor.OWNER
    assert category(w) == [("user", Cause.IMPOSSIBLE_CONSTRAINT)]


def test_an_impossible_constraint_is_the_users_mistake_on_many_nodes_too():
    w = World(*BASE, *crowd(lambda n: gpus(n, [None])))
    refusal = w.refuse("pod", requests=[gpu()], constraints=[SAME])
    assert causes(refusal) == {Cause.IMPOSSIBLE_CONSTRAINT: DETAIL, Cause.NEVER_ENOUGH: 8}
    assert category(w) == [("user", Cause.IMPOSSIBLE_CONSTRAINT)]


def test_a_constraint_that_another_node_can_meet_later_is_a_shortage():
    w = World(*BASE, *gpus("node-a", [0, 1]), *gpus("node-b", [0, 0]), used("node-b"))
    assert "Wait until" in w.refuse("pod", requests=[gpu(count=2)], constraints=[SAME]).message
    assert category(w) == [("shortage", Cause.IN_USE)]


def test_a_constraint_is_not_blamed_for_too_few_devices_or_a_withheld_pool():
    w = World(*BASE, *gpus("node-a", [0, 1]))
    assert causes(w.refuse("pod", requests=[gpu(count=3)], constraints=[SAME])) == {Cause.TOO_FEW: 1}
    w.show(o.device_slice([{"name": "gpu0"}], "more", "more", count=2, driver=GPU, nodeName="node-a"))
    assert causes(w.refuse("two", requests=[gpu(count=2)], constraints=[SAME])) == {Cause.NO_POOL: 1}
