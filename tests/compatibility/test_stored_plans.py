"""A leader continues what the conditions of an earlier release say."""

import json
from pathlib import Path

from harness import objects as o
from harness.preempting import Preempting

from sharing_affinity.api.reader import parse_time

EVICTING, CLOSING, EVICTED = json.loads(
    (Path(__file__).parent / "stored/39e537f/conditions.json").read_text()
)


def resumed(condition):
    """The pod `named` holds the device of the plan. A new plan would evict `cheaper`."""
    stored, pool = json.loads(EVICTING["message"]), "rack/node-a"
    ((driver, _, _),), (uid,) = stored["devices"], stored["victims"]
    slices = [o.device_slice(name="devices", pool=pool), o.metadata_slice(name="metadata", pool=pool)]
    claims = [o.allocated(o.claim(n, n), d, pool=pool) for n, d in (("named", "eth1"), ("cheaper", "eth2"))]
    named = o.pod("named", nodeName="node-a", priority=5)
    named["metadata"]["uid"] = uid
    for raw in slices:
        raw["spec"]["nodeName"] = "node-a"
    w = Preempting("evict", o.node(), *slices, *claims, named, o.pod("cheaper", nodeName="node-a"))
    w.now = parse_time(condition["lastTransitionTime"]) + 5
    ours = {**condition, "message": condition["message"].replace(driver, o.DRIVER)}
    w.show(o.claim("waiter", "W"), o.pod("waiter", priority=10, status={"conditions": [ours]}))
    w.fail_over()
    w.wait(30)
    return w


def test_evictions_go_on():
    assert resumed(EVICTING).evicted == ["named"]


def test_a_pod_that_had_evicted_rests_and_then_evicts_again():
    for condition in (CLOSING, EVICTED):
        w = resumed(condition)
        assert (w.evicted, w.closed()) == ([], {"eth1": "waiter"})
        w.wait(45)
        assert w.evicted == ["cheaper"]
