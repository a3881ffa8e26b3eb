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


def test_the_message_names_the_workload_and_gives_no_other_advice():
    world = full(each=3, mode="close")
    assert remedies(world) == ["add 1 clean device(s)", unavailable(3), recreate(3)]
    message = world.answers["web-new"].message
    assert message.startswith("the rollout of Deployment web cannot finish: ")
    assert "wait" not in message.lower()
    assert not world.closed()


@pytest.mark.parametrize(("owner", "closed"), [("Job/other", {"eth1": "web-new"}), ("ReplicaSet/other", {})])
def test_it_closes_only_a_device_whose_holders_end_by_themselves(owner, closed):
    world = Rolling(*nodes("n1", "n2"), mode="close")
    world.declare("Deployment", replicas=1)
    world.fill("a", n1=1)
    assert world.start("other", "c", owner=owner)
    world.replica("web-new", "b")
    assert world.closed() == closed


def test_a_device_that_is_closed_for_a_pod_of_higher_priority_is_not_counted_on():
    world = full(2, mode="close")
    world.start("waiter", "w", 1)
    assert world.closed() == {"eth1": "waiter"}
    assert remedies(world) == ["add 3 clean device(s)" + OUTRANKED]


def test_the_devices_that_other_pending_pods_would_take_are_counted():
    world = full(each=3)
    for number in range(5):
        world.start(f"waiter-{number}", "w")
    world.start("misfit", "w", slots="5")
    world.wait(24)
    assert remedies(world)[0] == "add 3 clean device(s)"


def test_a_later_pod_of_the_release_is_counted_at_once():
    world = full(each=3)
    assert remedies(world)[0] == "add 1 clean device(s)"
    assert not world.replica("db-0", "c")
    assert remedies(world)[0] == "add 2 clean device(s)"


def test_pending_pods_that_cannot_use_the_new_devices_hide_no_rival():
    world = full(each=3)
    for number in range(20):
        world.start(f"elsewhere-{number}", f"e{number}", nodeSelector={"pool": "other"})
    world.start("rival", "w")
    world.wait(24)
    assert remedies(world)[0] == "add 2 clean device(s)"


def test_without_costs_the_annotation_comes_first():
    assert remedies(full(4)) == [f"{annotate('web')}add 1 clean device(s)", unavailable(4), recreate(16)]


def test_with_equal_costs_the_numbers_hold_for_the_worst_order():
    world = full(4)
    for number in range(16):
        world.change(("default", f"web-{number}"), "metadata", annotations={DELETION_COST: "5"})
    assert remedies(world) == ["add 4 clean device(s)", unavailable(13), recreate(16)]


def test_the_annotation_is_not_advised_where_it_lowers_no_number():
    assert remedies(full(4, each=1)) == ["add 1 clean device(s)", unavailable(1), recreate(4)]


def test_with_costs_one_device_is_enough():
    world = full(4)
    for number in range(16):
        annotations = BY_DEVICE | {DELETION_COST: str(-1 - number // 4)}
        world.change(("default", f"web-{number}"), "metadata", annotations=annotations)
    assert remedies(world) == ["add 1 clean device(s)", unavailable(4), recreate(16)]


def test_only_devices_help_if_another_workload_keeps_the_lock():
    world = full(each=3)
    assert world.start("other", "a")
    assert remedies(world) == ["add 1 clean device(s)"]


@pytest.mark.parametrize(
    "spec",
    [{"strategy": rolling(1, 1)}, {"strategy": {"type": "Recreate"}}],
    ids=["the controller goes on", "Recreate"],
)
def test_a_rollout_that_has_not_stopped_for_devices_is_not_told(spec):
    assert remedies(full(**spec)) is None


def test_a_clean_device_is_no_remedy_on_a_node_without_cpu():
    world = Rolling(*nodes("n1", devices=("eth1", "eth2")))
    world.declare("Deployment", replicas=1, strategy=rolling(1, 0))
    half = o.cpu(f"{int(world.objects['Node', '', 'n1']['status']['allocatable']['cpu']) * 600}m")
    assert world.replica("web-0", "a", **half)
    world.replica("web-new", "b", **half)
    assert remedies(world) == ["add 1 clean device(s) on 1 new node(s)", unavailable(1), recreate(1)]


def test_pods_that_spread_need_devices_in_each_domain():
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


def test_the_old_pods_of_a_stopped_rollout_do_not_end_for_a_rival():
    world = full(each=3, mode="close")
    world.change(("default", "web-new"), "status", conditions=[{"type": CLAIMS_ALLOCATED, "status": "False"}])
    assert not world.start("rival", "c")
    assert remedies(world)
    assert world.closed() == {"eth1": "rival"}
    assert "wait" not in world.answers["rival"].message.lower()


def test_room_that_an_ending_pod_frees_is_awaited():
    world = full(2, each=1, strategy=rolling(1, 1))
    world.terminate("web-0")
    assert remedies(world) is None


def test_it_is_told_soon_if_the_awaited_room_does_not_come():
    world = full(2, each=1, strategy=rolling(1, 1))
    world.terminate("web-0")
    assert remedies(world) is None
    assert world.start("other", "a", 1, nodeSelector={"kubernetes.io/hostname": "n0"})
    world.end("web-0")
    assert remedies(world)


def test_a_pod_that_fits_no_clean_device_gets_its_own_reason():
    world = full(each=3)
    world.end("web-new")
    world.replica("web-huge", "b", slots="5")
    assert remedies(world, "web-huge") is None


def test_the_message_ends_with_its_cause():
    world = full(each=3)
    assert remedies(world)
    world.declare("Deployment", replicas=3, paused=True)
    world.wait(24)
    assert remedies(world) == ["run 'kubectl rollout resume deployment/web'"]
    world.declare("Deployment", replicas=3, strategy={"type": "Recreate"})
    world.wait(24)
    assert "rollout" not in world.answers["web-new"].message


def test_an_equal_pod_of_another_workload_does_not_get_its_remedies():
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
def test_a_statefulset(partition, expected):
    world = Rolling(*nodes("n1", "n2"))
    world.declare("StatefulSet", replicas=4, updateStrategy={"rollingUpdate": {"partition": partition}})
    world.fill("a", n1=2, n2=2)
    world.end("web-3")
    world.replica("web-new", "b")
    assert remedies(world) == expected


def test_a_daemonset_that_surges():
    world = Rolling(*nodes("n1", "n2"))
    world.declare("DaemonSet")
    world.fill("a", n1=1, n2=1)
    world.replica("web-new", "b", node="n1")
    devices = "add 2 clean device(s) on node(s) n1, n2"
    assert remedies(world) == [devices, down("set maxSurge to 0 and maxUnavailable to 1", 1)]


def test_a_daemonset_beside_its_clients():
    world = Rolling(*nodes("n1", "n2", "n3"))
    world.declare("DaemonSet")
    world.fill("a", n1=1, n2=1, n3=1)
    for node in ("n1", "n3"):
        world.start(f"client-{node}", "a", nodeSelector={"kubernetes.io/hostname": node})
    world.end("web-0")
    world.replica("web-new", "b", node="n1")
    assert remedies(world) == ["add 2 clean device(s) on node(s) n1, n3"]


def test_a_rehearsal_leaves_no_failure_of_an_extractor_behind():
    world = full(each=3)
    world.start("odd", None, claim={"configs": [o.config(o.nic(subnetID=[]))]})
    assert remedies(world)
    assert world.engine.slice_status("n0-meta").failures
    world.end("odd")
    assert not world.engine.slice_status("n0-meta").failures


def test_a_rehearsed_pod_spreads_although_the_cluster_does_not_know_it():
    w = Zones(6)
    w.land("web", replica=True)
    state = w.engine._state
    pending_pod = state.pods["default", w.pod("web", replica=True)]
    with RolloutSimulation(w.engine._handle, pending_pod, w.now) as simulation:
        assert simulation.arrive().node == "n002"
