"""What kube-scheduler will allocate from ordinary pools counts before it does."""

import pytest
from harness.builders import objects as o
from harness.engine.placements import HOST, Zones
from harness.engine.worlds import nics

from sharing_affinity.engine import Placed, Reason, Unplaced

GPU = "gpu.example.com"
WAYS = [{"name": "gpu", "deviceClassName": "gpu"}, {"name": "nic", "deviceClassName": o.CLASS}]
EITHER = {"requests": [{"name": "any", "firstAvailable": WAYS}]}


def with_gpus(*pools, **where):
    w = Zones(3)
    w.show(o.device_class("gpu", selectors=[o.cel(f'device.driver == "{GPU}"')]))
    w.show(*(o.device_slice([{"name": "gpu"}], f"{p}-gpu", p, driver=GPU, **where) for p in pools))
    w.show(*(o.claim(name, requests=[o.request(device_class="gpu")]) for name in "abc"))
    return w


def test_ordinary_gpu_counts_as_taken_by_a_placed_pod_until_that_pod_is_deleted():
    w = with_gpus("n001", "n002")
    placed = [w.allocate("train", claims=[name]) for name in "ab"]
    assert [one.node for one in placed] == ["n001", "n002"]
    third = w.pod("train", claims=["c"])
    w.turns()
    assert not tuple(w.engine.state.assumed)
    assert isinstance(w.restarted().decide(third), Unplaced)
    w.gone("Pod", placed[1].pod[1], "default")
    assert w.turns() == {third}
    assert tuple(w.engine.state.assumed)


def test_network_device_needed_by_a_placed_pod_counts_as_taken_on_all_nodes():
    w = with_gpus("fabric", allNodes=True)
    w.allocate("train", claims=["a"])
    assert isinstance(w.ask("train", claims=["b"]), Unplaced)
    assert w.ask("train", claims=["a"], nodeSelector={HOST: "n002"}).node == "n002"


def test_pods_that_share_an_ordinary_claim_share_the_node():
    w = with_gpus("n001", "n002")
    assert [w.allocate("train", subnet=subnet, claims=["a"]).node for subnet in "AB"] == ["n001", "n001"]


def test_claim_that_prefers_an_ordinary_device_is_left_to_kube_scheduler_until_that_is_taken():
    w = with_gpus("n002")
    name = w.pod("web", claim=EITHER)
    assert w.decide(name).reason is Reason.NOT_OURS
    w.engine.work(w.now, w.new_uuid)
    w.show(o.allocated(o.claim("a"), "gpu", pool="n002", share=None, driver=GPU))
    (decided,) = w.engine.work(w.now + 1, w.new_uuid)
    assert isinstance(decided.decision, Placed)


def test_nic_is_allocated_on_the_node_with_the_ordinary_gpu_that_another_claim_prefers():
    w = with_gpus("n002")
    w.show(o.claim("either", "A", **EITHER))
    placed = w.allocate("web", claims=["either"])
    assert (placed.node, len(placed.writes)) == ("n002", 1)
    assert w.decide(placed.pod[1]).reason is Reason.NOT_OURS


@pytest.mark.parametrize(("age", "placed"), [(1, False), (10, True)])
def test_second_alternative_is_allocated_if_kube_scheduler_keeps_refusing_the_first(age, placed):
    w = with_gpus("n002")
    w.now += age
    refused = {"type": "PodScheduled", "status": "False", "message": "cannot allocate all claims"}
    assert isinstance(w.ask("web", claim=EITHER, status={"conditions": [refused]}), Placed) is placed


def test_refusal_names_a_constraint_that_ordinary_devices_can_never_meet():
    w = nics(o.device_slice([{"name": "gpu-0"}], "gpus", driver="gpu.example.com"))
    w.show(o.device_class("gpu", selectors=[o.cel('device.driver == "gpu.example.com"')]))
    constraints = [{"matchAttribute": "gpu.example.com/numa"}]
    w.show(o.claim("gpu", requests=[o.request("gpu", "gpu")], constraints=constraints))
    w.show(o.claim("nic", "A"), o.pod("pod", ["gpu", "nic"]))
    assert "gpu.example.com/numa" in w.decide("pod").message
