"""Claims that ordinary devices match as well: no alarm while kube-scheduler can serve them."""

from harness.builders import objects as o
from harness.engine.worlds import World, nics

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import NotServed, Reason, Unplaced

ORDINARY = [o.node("node-b"), o.device_slice([o.device("eth1", slots=None, fence=False)], pool="node-b")]
"""A node of the same driver whose pool has no extractors."""


def world(*raws: o.JSON) -> World:
    return nics(*ORDINARY, *raws)


def test_a_claim_without_keys_is_left_to_kube_scheduler_while_ordinary_devices_are_free() -> None:
    w = world(o.claim("plain"), o.pod("plain"))
    decision = w.decide("plain")

    assert isinstance(decision, NotServed)
    assert decision.reason is Reason.NOT_OURS
    assert decision.message == ""
    assert decision.finding is not None
    assert decision.finding.cause is Cause.ORDINARY_DEVICES_FREE
    assert decision.retry_at is not None
    assert decision.retry_at > w.now


def test_claim_without_keys_is_refused_once_the_ordinary_devices_are_in_use() -> None:
    holder = o.allocated(o.claim("holder"), "eth1", pool="node-b", share=None)
    decision = world(holder, o.claim("plain"), o.pod("plain")).decide("plain")

    assert isinstance(decision, Unplaced)
    assert "no value for sharing affinity key subnet" in decision.message


def test_claim_without_keys_is_refused_when_its_pod_cannot_reach_ordinary_devices() -> None:
    pod = o.pod("plain", nodeSelector={"kubernetes.io/hostname": "node-a"})

    assert isinstance(world(o.claim("plain"), pod).decide("plain"), Unplaced)


def test_an_unfenced_pool_is_left_to_kube_scheduler_while_it_has_room() -> None:
    bare = o.device_slice([o.device("eth1", slots="2", fence=False)])
    w = World(o.node(), o.device_class(), o.metadata_slice(), bare, o.claim("nic", "A"), o.pod("nic"))
    assert isinstance(w.decide("nic"), NotServed)

    w.show(o.allocated(o.claim("holder", "A"), "eth1", slots="2"))
    refused = w.decide("nic")
    assert isinstance(refused, Unplaced)
    assert "Unfenced" in refused.message


def test_claim_is_left_to_kube_scheduler_if_an_extractor_fails_but_ordinary_devices_are_free() -> None:
    """kube-scheduler does not run extractors."""
    w = world(o.claim("odd", configs=[o.config(o.nic(None, subnetID=7))]), o.pod("odd"))

    assert isinstance(w.decide("odd"), NotServed)


def test_refusal_names_the_second_claim_of_a_pod_when_no_device_matches_it() -> None:
    gpu = o.claim("gpu", requests=[o.request("gpu", "gpu")])
    gpus = o.device_class("gpu", selectors=[o.cel('device.driver == "gpu.example.com"')])
    w = nics(gpus, gpu, o.claim("nic", "A"))
    w.show(o.pod("pod", ["nic", "gpu"]))
    refused = w.decide("pod")

    assert isinstance(refused, Unplaced)
    assert refused.message.startswith("claim gpu: no driver publishes a device that matches request gpu")
    gpu_device: o.JSON = {"name": "gpu0"}
    changes = w.show(
        o.device_slice([gpu_device], name="gpus", pool="gpus", driver="gpu.example.com", allNodes=True)
    )
    assert refused.hints & changes.hints
