"""Planned nodes pass the filters of real ones. A node has 8 CPUs and 2 devices of 4 slots."""

import pytest
from harness.builders import objects as o
from harness.builders import volumes as v
from harness.engine.node_groups import Scaling, node_group

DISK = {"name": "disk", "iscsi": {"targetPortal": "portal", "iqn": "iqn.2026-01.com.example:disk", "lun": 0}}
ALONE = [v.volume("data", phase="Bound"), v.claim("data", "data", accessModes=["ReadWriteOncePod"])]


def emptied(*raws):
    w = Scaling(node_group(), *raws)
    w.remember()
    return w


def planned(w):
    """The number of pods on each planned node."""
    return [len(need.pods) for need in w.plan().groups["nics"].nodes]


def running(w):
    """Add the planned nodes, and count the pods that get a device."""
    for index, _ in enumerate(planned(w)):
        w.boot(f"new-{index}")
    w.wait(12)
    return sum(bool(raw["spec"].get("nodeName")) for (kind, *_), raw in w.objects.items() if kind == "Pod")


@pytest.mark.parametrize("has_sample", [True, False])
def test_pods_that_share_a_read_write_once_pod_volume_get_only_one_new_node(has_sample):
    w = emptied(*ALONE) if has_sample else Scaling(node_group(), *ALONE)
    w.want(*"a" * 24, volumes=v.mounts("data"))
    assert (planned(w), running(w), planned(w)) == ([1], 1, [])


def test_pods_with_the_same_iscsi_disk_are_planned_on_one_new_node_each():
    w = emptied()
    w.want(*"aaaa", volumes=[DISK])
    assert (planned(w), running(w)) == ([1, 1, 1, 1], 4)


def test_each_unbound_persistent_volume_is_planned_for_only_one_pod():
    w = emptied(v.storage_class(), v.volume("x"), v.volume("y"), *(v.claim(name) for name in "abc"))
    for name in "abc":
        w.want("a", volumes=v.mounts(name))
    assert (planned(w), running(w)) == ([2], 2)


def test_planned_node_has_the_volume_attach_limit_of_the_node_it_is_modelled_on():
    w = emptied(v.csi_node("former", {v.CSI: 2}), v.storage_class("cloud", v.CSI))
    for name in "abcde":
        w.show(v.claim(name, storage_class="cloud"))
        w.want("a", volumes=v.mounts(name))
    assert planned(w) == [2, 2, 1]


@pytest.mark.parametrize("repelling", ["pod", "agent"])
def test_no_node_is_planned_for_a_pod_that_anti_affinity_keeps_from_a_daemonset_pod(repelling):
    def avoiding(app):
        term = {"topologyKey": v.HOST, "labelSelector": {"matchLabels": {"app": app}}}
        return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}

    agent = o.pod(
        "agent", resourceClaims=[], nodeName="former", **avoiding("pod") if repelling == "agent" else {}
    )
    agent["metadata"]["ownerReferences"] = [
        {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "agent", "controller": True}
    ]
    w = emptied(agent)
    w.release("agent")
    w.want("a", labels={"app": "pod"}, **avoiding("agent") if repelling == "pod" else {})
    assert planned(w) == []


def test_pods_that_share_a_claim_still_need_devices_for_their_own():
    w = emptied(o.claim("uplink", "shared"))
    for name in "abc":
        w.show(o.claim(name, name), o.pod(name, ["uplink", name]))
    w.run()
    assert (planned(w), running(w)) == ([1], 1)


def test_a_claim_that_every_node_reaches_does_not_tie_its_pods_to_one():
    fabric = o.allocated(o.claim("fabric"), "switch", pool="rack", driver="fabric.example.com")
    del fabric["status"]["allocation"]["nodeSelector"]
    w = emptied(fabric)
    for name in "abcde":
        w.show(o.claim(name, name), o.pod(name, ["fabric", name]))
    w.run()
    assert (planned(w), running(w)) == ([2, 2, 1], 5)
