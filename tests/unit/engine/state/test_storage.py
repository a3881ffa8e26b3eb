"""Volumes over time: pods that are placed but not bound, hints, unseen kinds, and the cost of a check.

tests/differential/test_placement.py compares the rules for a single pod with kube-scheduler.
"""

import cProfile
import pstats
from random import Random

import pytest
from harness.builders import objects as o
from harness.builders import volumes as v
from harness.builders.volumes import CSI, HOST, ZONE
from harness.engine.worlds import World

from sharing_affinity.api.findings import Cause
from sharing_affinity.api.parsing import unseen
from sharing_affinity.engine import Gone, Placed, hints

ZONES = {"a1": "a", "a2": "a", "b1": "b"}
ALL = set(ZONES)


def world(*objects):
    nodes = [raw for name, zone in ZONES.items() for raw in o.equipped(name, labels={ZONE: zone})]
    return World(o.device_class(), *nodes, *objects, scoring=True, packing=False, ranked=True)


def add(w, pod, *claims, **spec):
    w.show(o.claim(pod, "A"), o.pod(pod, volumes=v.mounts(*claims), **spec))


def place(w, pod, node, *claims):
    add(w, pod, *claims, nodeSelector={HOST: node})
    w.write(w.assume_for(pod))


def nodes_for(w, *claims, **spec):
    add(w, "probe", *claims, **spec)
    decision = w.decide("probe")
    return {one.node for one in decision.ranking.nodes} if isinstance(decision, Placed) else set()


def delete(w, raw):
    key = (raw["kind"], raw["metadata"].get("namespace", ""), raw["metadata"]["name"])
    del w.objects[key]
    return w.engine.observe(Gone(*key, ""), w.now)


@pytest.mark.parametrize(
    ("claim", "cause"),
    [
        (v.claim("other"), Cause.MISSING_PVC),
        (v.claim("data", "gone"), Cause.LOST_PVC),
        (v.claim("data", size=2), Cause.NO_VOLUME_LEFT),
        (v.claim("data", "pv", metadata={"deletionTimestamp": o.EPOCH}), Cause.DELETED_PVC),
        (v.claim("data", volumeName="pv"), Cause.UNBOUND_PVC),
        (v.claim("data", storage_class=""), Cause.UNBOUND_PVC),
    ],
)
def test_a_pod_gets_no_device_until_its_volume_claim_is_usable(claim, cause):
    w = world(v.storage_class(), v.volume("pv", {HOST: "b1"}), claim)
    add(w, "pod", "data")
    assert w.decide("pod").finding.cause is cause
    assert (w.turns(), w.turns()) == ({"pod"}, set())
    w.show(v.claim("data", "pv"))
    assert w.turns() == {"pod"}
    assert w.engine.state.pinned_if_whole(("default", "pod")) == "b1"


@pytest.mark.parametrize("where", [{HOST: "a1"}, {ZONE: "a"}, None])
def test_the_volume_of_a_placed_pod_is_taken_until_the_pod_goes(where):
    w = world(v.storage_class(), v.volume("pv", where), v.claim("first"), v.claim("second"))
    place(w, "first", "a1", "first")
    assert nodes_for(w, "second") == set()
    w.turns()
    w.gone("Pod", "first", "default")
    assert "a1" in nodes_for(w, "second")
    assert w.turns() == {"probe"}


def test_a_placed_pod_takes_one_volume_in_every_step_of_its_binding():
    w = world(
        v.storage_class(), v.volume("x", {HOST: "a1"}), v.volume("y", {HOST: "a1"}), *map(v.claim, "pqr")
    )
    place(w, "first", "a1", "p")
    chosen = v.volume("y", {HOST: "a1"}, claimRef={"namespace": "default", "name": "p"})
    for step in (
        v.claim("p"),
        chosen,
        v.claim("p", "y"),
        o.pod("first", volumes=v.mounts("p"), nodeName="a1"),
    ):
        w.show(step)
        assert (nodes_for(w, "q"), nodes_for(w, "q", "r")) == ({"a1"}, set())


def test_a_placed_pod_takes_the_smallest_volume_whatever_the_order_of_events():
    volumes = (v.volume("large", {ZONE: "a"}, 9), v.volume("small", {HOST: "a1"}, 2))
    w = world(v.storage_class(), *volumes, v.claim("first"), v.claim("second", size=5), v.claim("third"))
    place(w, "first", "a1", "first")
    for seed in range(20):
        again = world(*Random(seed).sample(list(w.objects.values()), len(w.objects)))
        assert (nodes_for(again, "second"), nodes_for(again, "second", "third")) == ({"a1", "a2"}, set())


def test_a_placed_pod_that_lost_its_volume_takes_the_next_one():
    w = world(v.storage_class(), v.volume("x"), v.claim("first"), v.claim("second"))
    place(w, "first", "a1", "first")
    assert nodes_for(w, "second") == set()
    delete(w, v.volume("x"))
    assert w.decide("probe").finding.cause is Cause.NO_VOLUME_LEFT
    w.show(v.volume("y"))
    assert nodes_for(w, "second") == set()
    w.show(v.volume("z"))
    assert nodes_for(w, "second") == ALL


@pytest.mark.parametrize(("volumes", "nodes"), [([], {"a2"}), ([v.volume("pv", {ZONE: "a"})], {"a1", "a2"})])
def test_pods_that_share_an_unbound_volume_claim_are_restricted_by_the_first_placed_pod(volumes, nodes):
    w = world(v.storage_class(provisioner=CSI), *volumes, v.claim("data"))
    assert nodes_for(w, "data") == ALL
    place(w, "first", "a2", "data")
    assert nodes_for(w, "data") == nodes


def test_a_nominated_pod_does_not_conflict_with_its_own_volume():
    once = {"accessModes": ["ReadWriteOncePod"]}
    w = world(v.storage_class(), v.volume("pv", {HOST: "a2"}, **once), v.claim("data", **once))
    w.show(v.csi_node("a2", {CSI: 1}))
    assert nodes_for(w, "data", status={"nominatedNodeName": "a2"}) == {"a2"}


@pytest.mark.parametrize("provisioner", [CSI, v.STATIC])
def test_a_placed_pod_counts_against_the_volume_attachment_limit_of_its_node(provisioner):
    w = world(v.storage_class(provisioner=provisioner), v.claim("first"), v.csi_node("a1", {CSI: 1}))
    w.show(v.volume("pv", phase="Bound"), v.claim("second", "pv"), *[v.volume("free")] * (provisioner != CSI))
    assert nodes_for(w, "second") == ALL
    place(w, "first", "a1", "first")
    assert nodes_for(w, "second") == ALL - {"a1"}


def test_a_read_write_once_pod_claim_serves_one_pod_and_a_higher_priority_preempts_it():
    w = world(v.volume("pv"), v.claim("data", "pv", accessModes=["ReadWriteOncePod"]))
    place(w, "first", "a2", "data")
    assert nodes_for(w, "data") == set()
    w.show(o.pod("first", volumes=v.mounts("data"), nodeName="a2"))
    add(w, "urgent", "data", priority=10)
    placed = w.decide("urgent")
    assert (placed.node, placed.victims) == ("a2", (("default", "first"),))


@pytest.mark.parametrize(
    ("kind", "objects"),
    [
        ("PersistentVolumeClaim", []),
        ("PersistentVolume", [v.claim("data", "pv")]),
        ("PersistentVolume", [v.claim("data"), v.storage_class()]),
        ("StorageClass", [v.claim("data")]),
        (
            "CSINode",
            [v.claim("data", "pv"), v.volume("pv"), v.csi_driver(preventPodSchedulingIfMissing=True)],
        ),
        (
            "CSIStorageCapacity",
            [v.claim("data"), v.storage_class("local", CSI), v.csi_driver(storageCapacity=True)],
        ),
    ],
)
def test_a_storage_kind_that_cannot_be_read_excludes_no_node(kind, objects):
    w = world(*objects, unseen.marker(kind))
    assert nodes_for(w, "data") == ALL
    delete(w, unseen.marker(kind))
    assert nodes_for(w, "data") == set()


@pytest.mark.parametrize(
    ("raw", "created", "deleted"),
    [
        (v.volume("pv"), True, True),
        (v.claim("data"), True, True),
        (v.storage_class(), True, True),
        (v.csi_driver(), True, True),
        (v.csi_node("a1", {CSI: 1}), True, True),
        (v.capacity("a1", 1, "local"), True, False),
        (v.attachment("pv", "a1"), False, True),
    ],
)
def test_only_storage_changes_that_may_help_a_pod_give_a_queueing_hint(raw, created, deleted):
    w = world()
    annotated = {**raw, "metadata": {**raw["metadata"], "annotations": {"note": "x"}}}
    changes = (w.show(raw), w.show(annotated), delete(w, raw))
    assert [hints.VOLUMES in change.hints for change in changes] == [created, False, deleted]


def test_a_pod_with_a_missing_volume_is_retried_only_for_its_own_claim_and_volume():
    w = world()
    add(w, "pod", "data")
    w.turns()
    w.show(v.claim("other", "other"), v.volume("other"))
    assert w.turns() == set()
    for own in (v.claim("data", "disk"), v.volume("disk")):
        assert not tuple(w.engine.state.assumed)
        w.show(own)
        assert w.turns() == {"pod"}
    assert tuple(w.engine.state.assumed)


def test_storage_capacity_gives_a_queueing_hint_only_when_it_grows():
    w = world(v.capacity("a1", 5, "local"))
    assert [hints.VOLUMES in w.show(v.capacity("a1", size, "local")).hints for size in (3, 4)] == [
        False,
        True,
    ]


def test_a_decision_does_not_look_at_the_volumes_and_placed_pods_of_other_nodes():
    def calls(others):
        w = world(v.storage_class(), v.volume("pv", {ZONE: "a", HOST: "a1"}), v.claim("data"))
        for name in (f"n{number}" for number in range(others)):
            w.show(o.node(name, {ZONE: "a"}), v.claim(name), v.volume(f"{name}-z", {ZONE: "b"}))
            w.show(*(v.volume(f"{name}-{disk}", {ZONE: "a", HOST: name}) for disk in "xy"))
            w.show(o.pod(name, volumes=v.mounts(name), status={"nominatedNodeName": name}))
        assert nodes_for(w, "data") == {"a1", "b1"}
        with cProfile.Profile() as profile:
            w.decide("probe")
        return sum(row[0] for (file, *_), row in pstats.Stats(profile).stats.items() if "/volumes/" in file)

    assert 0 < calls(500) < 1.2 * calls(5)
