"""Slices and claims of the mock driver, in simple variants."""

from dataclasses import replace
from typing import Any

from affinity_driver.publish.slices import Device, Pool
from affinity_driver.state.prepared import NodeState, Phase, PreparedClaim, Share
from sharing_affinity.api import Extractor

SLOTS = {"slots": {"value": "16", "requestPolicy": {"default": "1"}}}


def pool(devices: Any = 2, extractors: Any = 1, fenced: bool = True, **changes: Any) -> Pool:
    """A pool; ``devices`` and ``extractors`` are numbers of plain ones, or the ones to take."""
    if isinstance(devices, int):
        devices = tuple(Device(f"eth{number}", {"speed": {"int": 100}}, SLOTS) for number in range(devices))
    if isinstance(extractors, int):
        extractors = tuple(Extractor(f"key{number}", '""') for number in range(extractors))
    defaults: dict[str, Any] = {
        "driver": "nic.example.com",
        "node": "node-a",
        "node_uid": "u-1",
        "devices": devices,
        "extractors": extractors,
        "fenced": fenced,
    }
    return Pool(**{**defaults, **changes})


def share(subnet: str = "a", device: str = "eth1", share_id: str | None = "s", **changes: Any) -> Share:
    base = Share("nic", "node-a", device, share_id, {"subnet": subnet}, {"mtu": 9000}, {"slots": "1"})
    return replace(base, **changes)


def claim(uid: str, *shares: Share, phase: Phase = Phase.COMPLETED) -> PreparedClaim:
    own = tuple(replace(each, share_id=each.share_id and f"{each.share_id}-{uid}") for each in shares)
    return PreparedClaim(uid, "tenant", f"claim-{uid}", phase, own)


def state(*claims: PreparedClaim) -> NodeState:
    return NodeState("boot", {each.uid: each for each in claims})
