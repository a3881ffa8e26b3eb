"""What the pods of a rollout that cannot finish are told. Real controllers carry the remedies out in
tests/integration/histories/test_rollout_histories.py."""

import pytest
from harness.builders import objects as o
from harness.builders.rollout_dumps import rolling
from harness.engine.placements import Zones
from harness.engine.rollouts import (
    BY_DEVICE,
    OUTRANKED,
    Rolling,
    annotate,
    down,
    full,
    nodes,
    recreate,
    remedies,
    unavailable,
)

from sharing_affinity.api.core.replicas import DELETION_COST
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED
from sharing_affinity.engine.features.rollouts.simulation import RolloutSimulation
from sharing_affinity.engine.reports.lock_table import slice_status


def test_message_of_a_stalled_rollout_names_the_workload_and_does_not_advise_waiting():
    world = full(each=3, mode="close")
    assert remedies(world) == ["add 1 clean device(s)", unavailable(3), recreate(3)]
    message = world.answers["web-new"].message
    assert message.startswith("the rollout of Deployment web cannot finish: ")
    assert "wait" not in message.lower()
    assert not world.closed()


@pytest.mark.parametrize(("owner", "closed"), [("Job/other", {"eth1": "web-new"}), ("ReplicaSet/other", {})])
def test_rollout_closes_only_a_device_whose_holders_end_by_themselves(owner, closed):
    world = Rolling(*nodes("n1", "n2"), mode="close")
    world.declare("Deployment", replicas=1)
    world.fill("a", n1=1)
    assert world.start("other", "c", owner=owner)
    world.replica("web-new", "b")
    assert world.closed() == closed


def test_remedy_does_not_count_on_a_device_closed_for_a_pod_of_higher_priority():
    world = full(2, mode="close")
    world.start("waiter", "w", 1)
    assert world.closed() == {"eth1": "waiter"}
    assert remedies(world) == ["add 3 clean device(s)" + OUTRANKED]


def test_remedy_includes_the_devices_that_other_pending_pods_would_take():
    world = full(each=3)
    for number in range(5):
        world.start(f"waiter-{number}", "w")
    world.start("misfit", "w", slots="5")
    world.wait(24)
    assert remedies(world)[0] == "add 3 clean device(s)"


def test_remedy_grows_at_once_when_a_pod_of_another_workload_becomes_pending():
    world = full(each=3)
    assert remedies(world)[0] == "add 1 clean device(s)"
    assert not world.replica("db-0", "c")
    assert remedies(world)[0] == "add 2 clean device(s)"


def test_remedy_counts_a_competing_pod_behind_many_pods_that_cannot_use_the_new_devices():
    world = full(each=3)
    for number in range(20):
        world.start(f"elsewhere-{number}", f"e{number}", nodeSelector={"pool": "other"})
    world.start("rival", "w")
    world.wait(24)
    assert remedies(world)[0] == "add 2 clean device(s)"


def test_first_remedy_advises_the_annotation_when_pods_have_no_deletion_costs():
    assert remedies(full(4)) == [f"{annotate('web')}add 1 clean device(s)", unavailable(4), recreate(16)]


def test_remedies_assume_the_worst_deletion_order_when_all_deletion_costs_are_equal():
    world = full(4)
    for number in range(16):
        world.change(("default", f"web-{number}"), "metadata", annotations={DELETION_COST: "5"})
    assert remedies(world) == ["add 4 clean device(s)", unavailable(13), recreate(16)]


def test_deletion_cost_annotation_is_not_advised_when_it_makes_no_remedy_cheaper():
    assert remedies(full(4, each=1)) == ["add 1 clean device(s)", unavailable(1), recreate(4)]


def test_one_added_device_is_enough_for_a_rollout_with_deletion_costs_by_device():
    world = full(4)
    for number in range(16):
        annotations = BY_DEVICE | {DELETION_COST: str(-1 - number // 4)}
        world.change(("default", f"web-{number}"), "metadata", annotations=annotations)
    assert remedies(world) == ["add 1 clean device(s)", unavailable(4), recreate(16)]


def test_adding_devices_is_the_only_remedy_when_another_workload_keeps_the_lock():
    world = full(each=3)
    assert world.start("other", "a")
    assert remedies(world) == ["add 1 clean device(s)"]


@pytest.mark.parametrize(
    "spec",
    [{"strategy": rolling(1, 1)}, {"strategy": {"type": "Recreate"}}],
    ids=["the controller goes on", "Recreate"],
)
def test_no_stall_is_reported_while_the_controller_can_still_remove_old_pods(spec):
    assert remedies(full(**spec)) is None


def test_remedy_asks_for_a_new_node_when_the_node_with_a_clean_device_lacks_cpu():
    world = Rolling(*nodes("n1", devices=("eth1", "eth2")))
    world.declare("Deployment", replicas=1, strategy=rolling(1, 0))
    half = o.cpu(f"{int(world.objects['Node', '', 'n1']['status']['allocatable']['cpu']) * 600}m")
    assert world.replica("web-0", "a", **half)
    world.replica("web-new", "b", **half)
    assert remedies(world) == ["add 1 clean device(s) on 1 new node(s)", unavailable(1), recreate(1)]


def test_remedy_adds_devices_in_each_topology_domain_for_pods_that_spread():
    world, key = Rolling(*nodes("n1", "n2")), "kubernetes.io/hostname"
    selector = {"matchLabels": {"pod-template-hash": "b"}}
    spread = {
        "maxSkew": 1,
        "topologyKey": key,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": selector,
    }
    world.declare("Deployment", replicas=6, strategy=rolling(1, 0))
    world.fill("a", n1=3, n2=3)
    assert not world.replica("web-new", "b", topologySpreadConstraints=[spread])
    assert remedies(world)[0] == f"add 1 clean device(s) for each value of node label {key}"


def test_pending_pod_is_not_advised_to_wait_for_the_old_pods_of_a_stalled_rollout():
    world = full(each=3, mode="close")
    world.change(("default", "web-new"), "status", conditions=[{"type": CLAIMS_ALLOCATED, "status": "False"}])
    assert not world.start("rival", "c")
    assert remedies(world)
    assert world.closed() == {"eth1": "rival"}
    assert "wait" not in world.answers["rival"].message.lower()


def test_no_stall_is_reported_while_a_terminating_pod_will_free_a_device():
    world = full(2, each=1, strategy=rolling(1, 1))
    world.terminate("web-0")
    assert remedies(world) is None


def test_stall_is_reported_soon_when_another_pod_takes_the_awaited_device():
    world = full(2, each=1, strategy=rolling(1, 1))
    world.terminate("web-0")
    assert remedies(world) is None
    assert world.start("other", "a", 1, nodeSelector={"kubernetes.io/hostname": "n0"})
    world.end("web-0")
    assert remedies(world)


def test_no_stall_is_reported_for_a_pod_that_would_not_fit_on_a_clean_device():
    world = full(each=3)
    world.end("web-new")
    world.replica("web-huge", "b", slots="5")
    assert remedies(world, "web-huge") is None


def test_stall_message_follows_a_pause_and_ends_with_the_strategy_recreate():
    world = full(each=3)
    assert remedies(world)
    world.declare("Deployment", replicas=3, paused=True)
    world.wait(24)
    assert remedies(world) == ["run `kubectl rollout resume deployment/web`"]
    world.declare("Deployment", replicas=3, strategy={"type": "Recreate"})
    world.wait(24)
    assert "rollout" not in world.answers["web-new"].message


def test_equal_pod_of_another_workload_is_referred_to_explain_for_the_rollouts_remedies():
    world = full(each=3)
    world.replica("other-0", "b")
    assert remedies(world)
    assert remedies(world, "other-0") == [
        "run `kubectl sharing-affinity explain deployment/web` for the remedies"
    ]


@pytest.mark.parametrize(
    ("partition", "expected"),
    [(0, ["add 1 clean device(s)", down("delete its 3 old pod(s) at once", 4)]), (3, None)],
)
def test_stalled_statefulset_gets_remedies_unless_its_partition_keeps_the_old_pods(partition, expected):
    world = Rolling(*nodes("n1", "n2"))
    world.declare("StatefulSet", replicas=4, updateStrategy={"rollingUpdate": {"partition": partition}})
    world.fill("a", n1=2, n2=2)
    world.end("web-3")
    world.replica("web-new", "b")
    assert remedies(world) == expected


def test_surging_daemonset_is_advised_to_add_devices_or_to_set_max_surge_to_0():
    world = Rolling(*nodes("n1", "n2"))
    world.declare("DaemonSet")
    world.fill("a", n1=1, n2=1)
    world.replica("web-new", "b", node="n1")
    devices = "add 2 clean device(s) on node(s) n1, n2"
    assert remedies(world) == [devices, down("set maxSurge to 0 and maxUnavailable to 1", 1)]


def test_daemonset_is_advised_to_add_devices_on_the_nodes_where_other_pods_keep_the_lock():
    world = Rolling(*nodes("n1", "n2", "n3"))
    world.declare("DaemonSet")
    world.fill("a", n1=1, n2=1, n3=1)
    for node in ("n1", "n3"):
        world.start(f"client-{node}", "a", nodeSelector={"kubernetes.io/hostname": node})
    world.end("web-0")
    world.replica("web-new", "b", node="n1")
    assert remedies(world) == ["add 2 clean device(s) on node(s) n1, n3"]


def test_rollout_simulation_leaves_no_extractor_failure_in_the_slice_status():
    world = full(each=3)
    world.start("odd", None, claim={"configs": [o.config(o.nic(subnetID=[]))]})
    assert remedies(world)
    assert slice_status(world.engine.state, "n0-meta").failures
    world.end("odd")
    assert not slice_status(world.engine.state, "n0-meta").failures


def test_simulated_pod_is_spread_although_it_does_not_exist_in_the_cluster():
    w = Zones(6)
    w.land("web", replica=True)
    state = w.engine.state
    pending_pod = state.pods["default", w.pod("web", replica=True)]
    with RolloutSimulation(w.engine.handle, pending_pod, w.now) as simulation:
        assert simulation.arrive().node == "n002"
