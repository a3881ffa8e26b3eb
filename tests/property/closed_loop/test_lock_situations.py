"""Situations on a busy cluster, simulated in the model.

In each, the preemptor has to get the freed devices.
"""

import pytest
from harness.closed_loop import predictions
from harness.closed_loop.cluster import TICK, Cluster
from harness.closed_loop.workloads import PLAIN, SHARED, Ask, Machine, Want

from sharing_affinity.api.findings import Cause

ONE_DEVICE = Machine({"eth0": 0})
IMPORTANT = Ask("important", (Want("b"),), cpu=4, priority=1000)


def running(*asks, machine=ONE_DEVICE, nodes=1, **options):
    cluster = Cluster(machine, "evict", **options)
    cluster.on_plan = predictions.of_lock_plan
    for _ in range(nodes):
        cluster.add_node()
    cluster.wait(4 * TICK)
    for ask in asks:
        start(cluster, ask)
    return cluster


def start(cluster, ask, replicas=1):
    cluster.deploy(ask, replicas)
    cluster.run()


def held():
    return running(Ask("quick", (Want("a"),), cpu=5, grace=0), Ask("slow", (Want("a"),), cpu=0, grace=25))


def outcome(cluster):
    """The workloads that run in the end, the operator's victims, and those of kube-scheduler."""
    cluster.come_to_rest()
    predictions.of_evictions(cluster)
    evicted = [entry[1] for entry in cluster.log if entry[0] == "evict"]
    preempted = [pod for entry in cluster.log if entry[0] == "preempt" for pod in entry[2]]
    return [
        sorted(pod.rpartition("-")[0] for pod in pods) for pods in (cluster.scene().where, evicted, preempted)
    ]


def test_the_preemptor_runs_although_a_pod_of_low_priority_takes_the_freed_cpu():
    cluster = held()
    start(cluster, Ask("rival", cpu=5))
    start(cluster, IMPORTANT)
    assert outcome(cluster) == [["important"], ["quick", "slow"], ["rival"]]


def cordon(cluster):
    node = cluster.objects["Node", "", "node-01"]
    cluster.show({**node, "spec": {"unschedulable": True}})
    cluster.wait(2 * TICK)
    cluster.show(node)


@pytest.mark.parametrize("new_leader", [False, True])
@pytest.mark.parametrize(
    "absence",
    [
        lambda cluster: cluster.hide("node-01", 2 * TICK),
        lambda cluster: cluster.hide("node-01", 2 * TICK, ("ResourceSlice", "Node")),
        cordon,
    ],
    ids=["slice", "node", "cordon"],
)
def test_the_preemptor_runs_although_its_node_or_slice_is_unavailable_while_victims_end(absence, new_leader):
    cluster = held()
    start(cluster, IMPORTANT)
    absence(cluster)
    if new_leader:
        cluster.fail_over()
    assert outcome(cluster) == [["important"], ["quick", "slow"], []]


def test_two_preemptors_do_not_count_on_the_same_cpu_of_one_node():
    cluster = running(machine=PLAIN)
    for subnet in "abcd":
        if subnet == "c":
            cluster.add_node()
        start(cluster, Ask(subnet, (Want(subnet),), priority=int(subnet in "cd"), controller=""))
    for subnet in "ef":
        cluster.deploy(Ask(subnet, (Want(subnet),), cpu=5, priority=1000))
    assert outcome(cluster) == [["a", "c", "e", "f"], ["b", "d"], []]


def test_replacements_do_not_take_the_cpu_of_the_preemptor():
    cluster = running(Ask("other", (Want("c"),), cpu=0, priority=2000), machine=PLAIN)
    start(cluster, Ask("slow", (Want("a"),), cpu=0, grace=25))
    start(cluster, IMPORTANT)
    start(cluster, Ask("rival", (Want("c"),), cpu=5, priority=1000))
    assert outcome(cluster) == [["important", "other"], ["slow"], []]


def test_the_preemptor_gets_a_node_whose_device_is_locked_and_whose_cpu_is_full():
    cluster = running(Ask("holder", (Want("a"),), cpu=0), Ask("filler", cpu=7), IMPORTANT)
    assert outcome(cluster) == [["important"], ["holder"], ["filler"]]


@pytest.mark.parametrize(
    ("filler", "preemptor"), [({"priority": 1000}, {}), ({}, {"preempts": False})], ids=["equal", "Never"]
)
def test_no_pod_is_evicted_if_kube_scheduler_could_not_free_the_cpu(filler, preemptor):
    asks = Ask("holder", (Want("a"),), cpu=0), Ask("filler", cpu=7, **filler), IMPORTANT._replace(**preemptor)
    assert outcome(running(*asks)) == [["filler", "holder"], [], []]


def test_the_node_is_chosen_by_the_victims_of_the_operator_and_of_kube_scheduler_together():
    cluster = running(Ask("alone", (Want("a"),), cpu=0))
    start(cluster, Ask("filler", cpu=2), 4)
    cluster.add_node()
    start(cluster, Ask("pair", (Want("c"),), cpu=0), 2)
    start(cluster, IMPORTANT)
    assert outcome(cluster)[1:] == [["pair", "pair"], []]


@pytest.mark.parametrize(("whole", "victims"), [(True, ["single"]), (False, ["gang"])])
def test_a_gang_that_is_preempted_as_a_whole_counts_all_its_pods_as_victims(whole, victims):
    cluster = running(Ask("single", cpu=7), nodes=4)
    start(cluster, Ask("gang", (Want("b"),), cpu=7, gang=3, controller="", whole=whole), 3)
    start(cluster, IMPORTANT)
    assert outcome(cluster)[1:] == [[], victims]


@pytest.mark.parametrize(("cpu", "evicted"), [(1, ["c"]), (5, ["a", "c"])], ids=["both fit", "one fits"])
def test_a_later_preemptor_of_higher_priority_shares_the_freed_device_if_both_fit(cpu, evicted):
    cluster = running(*(Ask(name, (Want(name),), grace=25, controller="") for name in "ac"), nodes=2)
    start(cluster, Ask("first", (Want("b"),), cpu=cpu, priority=500))
    start(cluster, IMPORTANT)
    runs, victims, preempted = outcome(cluster)
    assert ({"first", "important"} <= {*runs}, victims, preempted) == (True, evicted, [])


def test_no_pod_is_evicted_while_a_newly_fenced_device_is_about_to_become_usable():
    cluster = running(Ask("holder", (Want("a"),)), fence_settle=10.0)
    cluster.add_node()
    start(cluster, IMPORTANT)
    assert cluster.waiting()
    assert outcome(cluster) == [["holder", "important"], [], []]


@pytest.mark.parametrize(("crashes", "runs"), [(True, "important"), (False, "holder")])
def test_a_disruption_budget_does_not_protect_a_crashing_pod_from_eviction(crashes, runs):
    cluster = running(Ask("holder", (Want("a"),), spare=0, crashes=crashes), IMPORTANT)
    assert outcome(cluster)[0] == [runs]


def test_an_older_pod_that_never_preempts_does_not_take_the_device_freed_for_a_preemptor():
    cluster = running(*(Ask(name, (Want(name),)) for name in "ac"), machine=PLAIN)
    start(cluster, Ask("polite", (Want("d"),), priority=2000, preempts=False))
    start(cluster, IMPORTANT)
    assert outcome(cluster) == [["a", "important"], ["c"], []]


def test_another_partition_does_not_take_the_counters_freed_for_a_preemptor():
    machine = Machine({"eth0": 0, "half": 1, "whole": 2})
    cluster = running(
        Ask("slow", (Want("c"),), grace=25), Ask("quick", (Want("a"),), grace=0), machine=machine
    )
    start(cluster, IMPORTANT._replace(wants=(Want("b", count=2),)))
    assert outcome(cluster) == [["important"], ["quick", "slow"], []]


def test_a_replica_whose_topology_spread_depends_on_a_preemptor_waits_for_its_bind():
    cluster = running(Ask("holder", (Want("a"),), grace=25, controller=""))
    cluster.add_node("b")
    start(cluster, Ask("web", (Want("b"),), priority=100, spreads=True), 3)
    assert cluster.decide(cluster.waiting()[-1]).finding == Cause.EARLIER_BINDS()
    assert outcome(cluster) == [["web"] * 3, ["holder"], []]
    assert [entry for entry in cluster.log if entry[0] in ("refuse", "clear")] == []


def test_simulate_knows_that_kube_scheduler_does_not_count_an_unbound_preemptor():
    sharing = Ask("sharing", (SHARED[0],), cpu=3, priority=1000)
    cluster = running(sharing, Ask("holder", (Want("c"),), cpu=0, grace=25), IMPORTANT, machine=PLAIN)
    cluster.create(sharing)
    predictions.of_commands(cluster)


def test_a_shared_claim_is_not_allocated_on_a_node_that_its_preemptor_cannot_use():
    cluster = held()
    start(cluster, Ask("important", SHARED[1:], priority=1000, zone="a"))
    cluster.add_node("b")
    start(cluster, Ask("partner", SHARED[1:], priority=1000))
    assert outcome(cluster)[0] == ["important", "partner", "quick", "slow"]
