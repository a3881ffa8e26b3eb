"""With `allocationPolicy: Spread`, a pod gets the least used devices."""

from random import Random

import pytest
from harness.builders import gpus
from harness.builders import objects as o
from harness.engine.node_groups import POOL, node_group
from harness.engine.placements import HOST, prefers_node
from harness.engine.spreading import SPREAD, WHOLE, Gpus, asks, nodes_of
from harness.engine.warm import Warm
from harness.engine.worlds import devices

from sharing_affinity.api.sharing.node_groups import parse_node_group
from sharing_affinity.api.sharing.placeholders import Placeholders
from sharing_affinity.engine import Placed, Unplaced
from sharing_affinity.engine.types import ScoringStrategy

PREFERRED = o.SUBNET | {"preferred": True}
HALF_EXTRA = SPREAD | {"maxExtraDevices": "50%"}
KEYS = {
    "no key": ((), SPREAD),
    "a config": ((o.SUBNET,), HALF_EXTRA),
    "a preferred key": ((PREFERRED,), SPREAD),
    "a label": (({"name": "app", "podLabel": "app"},), HALF_EXTRA),
    "shareWithin": ((), HALF_EXTRA | {"shareWithin": "Namespace"}),
}
STRATEGIES = [{}, {"scoring_strategy": ScoringStrategy.MOST_ALLOCATED}]


@pytest.mark.parametrize("options", STRATEGIES)
@pytest.mark.parametrize("keys", KEYS)
def test_spread_policy_gives_four_pods_four_devices_on_two_nodes(keys, options):
    w = Gpus(4, 2, KEYS[keys][0], spec=KEYS[keys][1], **options)
    found = w.start(4, **o.cpu("1"))
    assert (len(set(found)), len(nodes_of(found))) == (4, 2)


@pytest.mark.parametrize("spec", [{}, {"allocationPolicy": "Pack"}])
def test_allocation_policy_defaults_to_pack(spec):
    assert Gpus(4, 2, spec=spec).start(4) == ["n000/d0"] * 4


def test_spread_policy_applies_to_a_driver_that_publishes_its_own_extractors():
    w = Warm(2, each=4, keeps=False)
    w.show(o.affinity_driver([], **HALF_EXTRA))
    assert len({w.start("A") for _ in range(4)}) == 4


def test_changed_allocation_policy_applies_to_new_pods_while_old_pods_run():
    w = Gpus(1, 8, (o.SUBNET,), spec={})
    w.start(8)
    w.show(o.affinity_driver(**SPREAD))
    assert w.start(3) == ["n000/d2", "n000/d3", "n000/d4"]
    w.show(o.affinity_driver())
    assert w.start(2) == ["n000/d2"] * 2


def test_unknown_allocation_policy_makes_the_pools_unusable():
    refusal = Gpus(1, 2, spec={"allocationPolicy": "Balanced"}).ask("job")
    assert isinstance(refusal, Unplaced)
    assert "spec.allocationPolicy: Balanced" in str(refusal.diagnosis)


HAMI = {"cores": gpus.amount("100", "100", "1"), "memory": gpus.amount("80Gi", "80Gi", "1Mi")}


@pytest.mark.parametrize(
    ("device", "requests"),
    [
        (o.device(slots="4"), [asks()]),
        (o.device(slots=None), [asks()]),
        (gpus.by_memory(1)[0], [asks(memory="20Gi"), asks(memory="1Gi")]),
        (o.device() | {"capacity": HAMI}, [asks(cores="30", memory="1Gi"), asks(cores="5", memory="20Gi")]),
    ],
    ids=["shares", "unlimited", "memory", "cores and memory"],
)
def test_spread_policy_picks_the_device_with_the_fewest_claims(device, requests):
    w = Gpus(2, 2, device=device)
    for number in range(12):
        w.start(requests=requests[number % len(requests)])
        assert len(w.claims) == min(4, number + 1)
        assert w.crowds()[0] - w.crowds()[-1] <= 1


def test_a_pod_with_several_devices_takes_the_node_where_all_are_idle():
    w = Gpus(30, 2)
    for number in range(29):
        w.start(nodeSelector={HOST: f"n{number:03}"})
    assert w.start(requests=asks(2)) == ["n029/d0", "n029/d1"]


def test_spread_policy_gives_two_requests_of_a_pod_two_devices():
    assert Gpus(1, 2).start(requests=[o.request("a"), o.request("b")]) == ["n000/d0", "n000/d1"]


def test_devices_that_all_nodes_reach_are_spread_too():
    w = Gpus(0, 0)
    w.show(o.node("n000"), o.node("n001"), o.device_slice(pool="rack", allNodes=True))
    assert [one.partition("/")[2] for one in w.start(4)] == ["eth1", "eth2", "eth1", "eth2"]


@pytest.mark.parametrize("device", [o.device(slots="4"), o.device(slots=None)], ids=["shares", "unlimited"])
def test_spread_policy_finds_the_least_used_device_in_a_large_cluster(device):
    w = Gpus(110, 1, device=device)
    w.start(110)
    assert w.crowds() == [1] * 110
    w.start(110)
    assert w.crowds() == [2] * 110


@pytest.mark.parametrize("mark", ["karpenter.sh/disrupted", "spot"])
def test_pod_shares_a_device_in_a_large_cluster_if_only_shunned_nodes_have_idle_ones(mark):
    w = Gpus(110, 1)
    w.start(nodeSelector={HOST: "n050"})
    taints = [{"key": mark, "effect": "PreferNoSchedule"}]
    w.show(*(o.node(f"n{number:03}", taints=taints) for number in range(110) if number != 50))
    assert w.start() == ["n050/d0"]


def test_preferred_node_outranks_idle_devices_in_a_large_cluster():
    w = Gpus(110, 1)
    assert w.start(3, **prefers_node(HOST, "n050")) == ["n050/d0"] * 3


# --- devices that stay idle ---


def test_spread_without_keys_keeps_a_device_idle_only_while_a_claim_uses_a_whole_device():
    w = Gpus(1, 8)
    w.start(requests=WHOLE)
    whole = w.placed.pod[1]
    assert len(set(w.start(7))) == 6
    w.release(whole)
    assert w.start(2) == ["n000/d0", "n000/d7"]


def test_a_claim_of_all_memory_keeps_no_device_idle_if_others_can_join_it():
    memory = {"memory": {"value": "80Gi", "requestPolicy": {"default": "0"}}}
    w = Gpus(1, 8, device=o.device() | {"capacity": memory})
    w.start(requests=asks(memory="80Gi"))
    w.start(7)
    assert w.crowds() == [1] * 8


@pytest.mark.parametrize("nodes", [1, 8])
def test_spread_policy_leaves_half_of_a_namespaces_lock_limit_unused(nodes):
    w = Gpus(nodes, 16 // nodes, (o.SUBNET,), spec=SPREAD | {"lockLimits": {"default": 4}})
    w.start(8)
    assert w.crowds() == [4, 4]


def test_two_device_pod_near_the_lock_limit_locks_only_one_new_device():
    w = Gpus(1, 8, (o.SUBNET,), spec=SPREAD | {"lockLimits": {"default": 3}})
    w.start()
    assert w.start(requests=asks(2)) == ["n000/d0", "n000/d1"]


def test_spread_policy_uses_the_empty_nodes_of_a_node_group():
    w = Gpus(3, 1, labels=POOL)
    w.show(node_group())
    assert nodes_of(w.start(3, replica=True)) == {"n000", "n001", "n002"}


@pytest.mark.parametrize("key", ["DeletionCandidateOfClusterAutoscaler", "karpenter.sh/disrupted"])
def test_a_node_that_an_autoscaler_has_marked_comes_last_even_if_the_pod_tolerates_that(key):
    w = Gpus(2, 1)
    w.show(o.node("n000", taints=[{"key": key, "effect": "PreferNoSchedule"}]))
    assert w.start(5, tolerations=[{"operator": "Exists"}]) == ["n001/d0"] * 4 + ["n000/d0"]


@pytest.mark.parametrize(("roles", "node"), [(["block"], "n001"), (["block", "keep"], "n000"), ([], "n000")])
def test_spread_policy_takes_a_node_released_for_scale_down_last(roles, node):
    w = Gpus(2, 2, labels=POOL)
    w.show(group := node_group(autoscaler="ClusterAutoscaler", consolidate=True))
    w.start(nodeSelector={HOST: "n000"})
    w.start(2, nodeSelector={HOST: "n001"})
    for role in roles:
        pod = Placeholders().pod_on(parse_node_group(group), "n000", role)
        w.show(pod | {"metadata": pod["metadata"] | {"uid": role}})
    assert nodes_of(w.start()) == {node}


def test_among_equally_used_devices_a_replica_avoids_those_of_its_siblings():
    w = Gpus(1, 2)
    first = w.start(app="web", replica=True)
    w.start()
    assert w.start(app="web", replica=True) != first


def test_spreading_over_gpus_keeps_the_limit_of_the_nics_that_the_pods_need_too():
    w = Gpus(4, 1)
    w.show(o.affinity_driver(driver="nic.example.com"))
    w.show(o.device_class("nic", selectors=[o.cel('device.driver == "nic.example.com"')]))
    for node in ("n000", "n001", "n002", "n003"):
        w.show(o.device_slice([o.device()], name=f"{node}-nic", pool=node, driver="nic.example.com"))
    claim = {
        "requests": [o.request("gpu"), o.request("nic", "nic")],
        "configs": [o.config(o.nic("A"), driver="nic.example.com")],
    }
    assert sorted(w.land("job", 4, claim=claim)) == ["n000", "n000", "n001", "n001"]


# --- what counts more ---


def test_preferred_node_affinity_outranks_the_spread_policy():
    w = Gpus(2, 2)
    assert w.start(4, **prefers_node(HOST, "n001")) == ["n001/d0", "n001/d1"] * 2


@pytest.mark.parametrize("nodes", [1, 2])
def test_preferred_key_outranks_the_spread_policy(nodes):
    w = Gpus(nodes, 2 // nodes, (PREFERRED,))
    first = w.start()
    assert w.start(subnet="B") != first
    assert w.start(3) == first * 3


def test_spread_prefers_idle_devices_and_among_them_one_with_the_setting_loaded():
    w = Warm(2, each=4)
    w.show(o.affinity_driver([], **SPREAD))
    used = [w.start(subnet, on="n001") for subnet in "BA"]
    w.end(*used)
    assert w.start("A") == used[1]
    assert w.start("A") not in used


def test_a_pod_that_preempts_gets_an_idle_device_of_that_node():
    w = Gpus(1, 2)
    w.start(priority=10)
    w.pod("batch", nodeName="n000", **o.cpu("8"))
    placed = w.ask("job", priority=10, **o.cpu("1"))
    assert placed.victims
    assert devices(placed) == ["d1"]


def test_with_packing_off_scores_choose_the_node_and_the_spread_policy_the_device():
    found = Gpus(2, 2, packing=False).start(4, **o.cpu("1"))
    assert found == ["n000/d0", "n001/d0", "n000/d1", "n001/d1"]


def test_spread_policy_counts_lock_conflicts_only_for_a_refused_pod():
    w = Gpus(1, 2, (o.SUBNET,))
    w.start()
    w.start(subnet="B")
    assert (w.placed.excluded.conflicts, w.ask("job", subnet="C").excluded.conflicts) == (0, 2)


def test_ranking_names_the_spread_policy_when_it_decided():
    w = Gpus(2, 1, ranked=True)
    w.start(2)
    assert w.placed.ranking.decided_by == "device use"
    assert w.placed.ranking.why.startswith("allocationPolicy Spread: the devices of n000 have more claims")


@pytest.mark.parametrize("seed", range(3))
def test_spread_admits_the_same_pods_as_pack_and_decides_the_same_after_a_restart(seed):
    random = Random(seed)
    keys = [(), (o.SUBNET,), (PREFERRED,)][seed]
    w, running = Gpus(3, 3, keys, ranked=True), []
    for _ in range(40):
        request = o.request(slots=random.choice("11124"), count=random.choice((1, 1, 1, 2)))
        name = w.pod("job", random.choice("AAB"), random.random() < 0.5, {"requests": [request]})
        packing = w.restarted()
        afresh, decision = packing.decide(name), w.decide(name)
        packing.show(o.affinity_driver(keys))
        assert type(packing.decide(name)) is type(decision)
        if isinstance(decision, Placed):
            assert (afresh.node, devices(afresh)) == (decision.node, devices(decision))
            w.engine.assume(decision)
            w.write(decision)
            w.bind(decision)
            running.append(name)
        else:
            w.release(name)
        if running and random.random() < 0.4:
            w.release(running.pop(random.randrange(len(running))))
