"""`lockLimits`: what counts, what a namespace gets at its limit, and when its pods are woken."""

import pytest
from harness.builders import objects as o
from harness.engine.bounds import OTHER, Bounded, bounded
from harness.engine.preempting import Preempting

from sharing_affinity.engine import Placed
from sharing_affinity.engine.reports.waiting import waiting_pods

LIMIT = "would exceed its namespace's lock limit"
HOST = "kubernetes.io/hostname"
TERM = {"topologyKey": HOST, "labelSelector": {"matchLabels": {"app": "web"}}}
PREFERS = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "podAffinityTerm": TERM}]}
REQUIRES = {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}


def apart(rule):
    return {"labels": {"app": "web"}, "affinity": {"podAntiAffinity": rule}}


def with_values(*values):
    requests = [o.request(f"r{number}") for number in range(len(values))]
    configs = [o.config(o.nic(value), [f"r{number}"]) for number, value in enumerate(values)]
    return {"requests": requests, "configs": configs}


@pytest.mark.parametrize("scoring", [False, True])
@pytest.mark.parametrize("adopted", [False, True])
def test_namespace_at_its_lock_limit_may_only_join_locked_devices(adopted, scoring):
    driver = o.affinity_driver([o.SUBNET] * adopted, lockLimits={"default": 1, "namespaces": {OTHER: 2}})
    pool = [o.device_slice([o.device(f"eth{n}") for n in range(4)]), *[o.metadata_slice()] * (not adopted)]
    w = Preempting("off", o.node(), driver, *pool, scoring=scoring)
    assert [w.start(f"own-{n}", value) for n, value in enumerate("ABA")] == [["eth0"], [], ["eth0"]]
    assert f"{LIMIT} for driver {o.DRIVER} (limit 1, in use 1)" in w.answers["own-1"].message
    w.fail_over()
    assert [w.start(value, value, namespace=OTHER) for value in "CBD"] == [["eth1"], ["eth2"], []]
    w.wait(12)
    assert w.devices("own-1") == ["eth2"]


def test_lock_limit_of_one_namespace_does_not_refuse_an_equal_pod_of_another():
    w = Bounded(bounded(0))
    assert not w.start("limited", "A")
    assert w.start("free", "A", namespace=OTHER)


def test_allocations_count_for_the_lock_limit_before_they_are_written():
    w = Bounded(bounded(2))
    w.show(*(raw for value in "abcd" for raw in (o.claim(value, value), o.pod(value))))
    decided = list(w.engine.run_until_settled(w.now, w.new_uuid))
    assert sum(isinstance(one.decision, Placed) for one in decided) == 2


@pytest.mark.parametrize(
    ("claim", "needed"),
    [
        ({"requests": [o.request(count=16)]}, 16),
        ({"requests": [o.request(allocationMode="All")]}, 32),
        ({"requests": [o.request("a"), o.request("b")]}, 1),
        ({"requests": [o.request(name, slots="3") for name in "ab"]}, 2),
        ({"requests": [o.request(name, slots="3") for name in "abcdefgh"]}, 8),
        (with_values(*"ABCDEFGH"), 8),
    ],
)
def test_all_requests_of_a_pod_count_together_for_the_lock_limit(claim, needed):
    w = Bounded(bounded(needed - 1), count=1, devices=32)
    assert not w.start("pod", "A", claim=claim)
    assert LIMIT in w.answers["pod"].message
    w.apply(bounded(needed))
    assert len(w.held()) == needed


def test_all_claims_of_a_pod_count_together_for_the_lock_limit():
    w = Bounded(bounded(1), devices=2)
    w.apply(o.claim("a", "A"), o.claim("b", "B"), o.pod("pod", ["a", "b"]))
    assert not w.held()
    assert LIMIT in w.answers["pod"].message


def test_pod_at_the_lock_limit_uses_a_later_alternative_that_joins_a_lock():
    w = Bounded(bounded(1), devices=2)
    w.start("holder", "B")
    ways = [{"name": name, "deviceClassName": o.CLASS} for name in "ab"]
    configs = [o.config(o.nic(name.upper()), [f"nic/{name}"]) for name in "ab"]
    claim = {"requests": [{"name": "nic", "firstAvailable": ways}], "configs": configs}
    assert w.start("joins", None, claim=claim)
    assert len(w.held()) == 1
    w.apply(bounded(2))
    assert w.start("first-choice", None, claim=claim)
    assert len(w.held()) == 2


def test_smaller_alternative_within_the_lock_limit_is_found_among_many_clean_devices():
    w = Bounded(bounded(8), count=1, devices=32)
    ways = [{"name": f"of-{count}", "deviceClassName": o.CLASS, "count": count} for count in (16, 8)]
    assert len(w.start("pod", "A", claim={"requests": [{"name": "nic", "firstAvailable": ways}]})) == 8


def test_no_pod_of_a_gang_gets_a_device_if_the_gang_exceeds_the_lock_limit():
    w = Bounded(bounded(2))
    group = {
        "apiVersion": "scheduling.k8s.io/v1beta1",
        "kind": "PodGroup",
        "metadata": o.meta("gang", "default"),
    }
    w.show({**group, "spec": {"schedulingPolicy": {"gang": {"minCount": 3}}}})
    for name in "abc":
        w.start(name, name, schedulingGroup={"podGroupName": "gang"})
    assert not w.held()
    assert LIMIT in w.answers["c"].message
    w.apply(bounded(3))
    assert len(w.held()) == 3


def test_admin_access_and_devices_without_keys_do_not_count_for_the_lock_limit():
    assert Bounded(bounded(0)).start("monitor", None, claim={"requests": [o.request(adminAccess=True)]})
    w = Preempting("off", o.node(), o.device_slice(), bounded(0))
    assert w.start("keyless", None)
    w.show(o.affinity_driver([], shareWithin="Namespace", lockLimits={"default": 0}))
    assert not w.start("keyed", None, namespace=OTHER)


def test_joined_device_counts_for_the_lock_limit_whether_or_not_its_first_pod_stays():
    w = Bounded(bounded(1))
    w.start("host", "A", namespace=OTHER)
    w.start("guest", "A")
    assert not w.start("waiter", "B")
    before = w.answers["waiter"].message
    w.end("host", OTHER)
    w.wait(12)
    assert w.answers["waiter"].message == before
    assert OTHER not in before


@pytest.mark.parametrize("shared", [False, True])
def test_pod_at_the_lock_limit_is_requeued_when_its_namespace_leaves_a_device(shared):
    w = Bounded(bounded(1))
    w.start("holder", "A")
    if shared:
        w.start("stays", "A", namespace=OTHER)
    assert not w.start("waiter", "B")
    w.end("holder")
    w.wait(12)
    assert w.devices("waiter")


@pytest.mark.parametrize("count", [4, 120])
def test_lowering_the_lock_limit_evicts_no_pod_and_removing_it_requeues_pending_pods(count):
    w = Bounded(bounded(), count, mode="evict", repack=True)
    assert all(w.start(value, value) for value in "abc")
    w.apply(bounded(1))
    assert w.start("joins", "c")
    assert not w.start("waiter", "d")
    assert f"available: {count} node(s): pod {LIMIT}" in w.answers["waiter"].message
    w.wait(60)
    assert (len(w.held()), w.evicted, w.events, [*w.engine.deallocations(w.now)]) == (3, [], [], [])
    w.gone("SharingAffinityDriver", o.DRIVER)
    w.wait(12)
    assert w.devices("waiter")


@pytest.mark.parametrize("devices", [2, 3])
def test_message_names_the_lock_limit_also_when_the_locked_devices_are_full(devices):
    w = Bounded(bounded(2), count=1, devices=devices)
    assert [bool(w.start(name, "A", slots="4")) for name in "abc"] == [True, True, False]
    assert LIMIT in w.answers["c"].message
    assert "available 0" in w.answers["c"].message
    assert [one.category for one in waiting_pods(w.engine.state)] == ["user"]


def test_devices_count_for_the_lock_limit_while_their_slices_are_missing():
    w = Bounded(bounded(1))
    w.start("holder", "A", nodeSelector={HOST: "n0"})
    for (kind, _, name), raw in list(w.objects.items()):
        if kind.endswith("Slice") and raw["spec"]["pool"]["name"] == "n0":
            w.gone(kind, name)
    assert not w.start("waiter", "B")


def test_restarting_workload_keeps_its_part_of_the_lock_limit():
    w = Bounded(bounded(1))
    w.declare("Deployment", replicas=1)
    w.replica("web-0", "A")
    w.start("waiter", "B")
    w.end("web-0")
    w.wait(12)
    assert w.replica("web-1", "C")
    w.end("web-1")
    w.wait(60)
    assert w.devices("waiter")


@pytest.mark.parametrize("count", [12, 120])
@pytest.mark.parametrize(("limit", "devices"), [(None, 4), (8, 4), (4, 2), (3, 1), (2, 1)])
def test_preferred_anti_affinity_uses_at_most_half_of_the_lock_limit(limit, devices, count):
    w = Bounded(bounded(limit), count)
    assert all(w.start(f"web-{number}", "A", **apart(PREFERS)) for number in range(4))
    assert len(w.held()) == devices


@pytest.mark.parametrize(("limit", "devices"), [(6, 3), (2, 1)])
def test_default_spreading_uses_at_most_half_of_the_lock_limit(limit, devices):
    w = Bounded(bounded(limit), 12)
    w.declare("Deployment", replicas=3)
    assert all(w.replica(f"web-{number}", "A") for number in range(3))
    assert len(w.held()) == devices


def test_required_anti_affinity_may_use_the_whole_lock_limit():
    w = Bounded(bounded(2))
    assert [bool(w.start(name, "A", **apart(REQUIRES))) for name in "abc"] == [True, True, False]


def test_spreading_over_devices_of_other_namespaces_does_not_use_up_the_lock_limit():
    w = Bounded(bounded(2))
    for number in range(3):
        assert w.start(f"host-{number}", "A", namespace=OTHER, **apart(REQUIRES))
    assert all(w.start(f"web-{number}", "A", **apart(PREFERS)) for number in range(3))
    assert w.start("db", "B")


def test_spreading_leaves_enough_of_the_lock_limit_for_pending_pods():
    w = Bounded(bounded(4), 12)
    for number, value in enumerate("AAABCD"):
        pod = o.pod(f"p{number}", affinity={"podAntiAffinity": PREFERS})
        pod["metadata"]["labels"] = {"app": "web"}
        w.show(o.claim(f"p{number}", value), pod)
    w.wait(12)
    assert all(w.devices(f"p{number}") for number in range(6))


def test_preferred_key_uses_at_most_half_of_the_lock_limit():
    driver = o.affinity_driver(
        [{**o.SUBNET, "preferred": True}], shareWithin="Namespace", lockLimits={"default": 4}
    )
    pool = o.device_slice([o.device(f"eth{number}") for number in range(12)])
    w = Preempting("off", o.node(), pool, driver, scoring=True)
    assert len({w.start(value, value)[0] for value in "abcd"}) == 2
