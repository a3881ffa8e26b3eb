"""A leader continues what the conditions of an earlier release say."""

import json
from pathlib import Path

from harness.builders import objects as o
from harness.engine.preempting import Preempting

from sharing_affinity.api.parsing.reader import format_time, parse_time

EVICTING, CLOSING, EVICTED = json.loads(
    (Path(__file__).parent / "stored/39e537f/conditions.json").read_text()
)
REPACKING = json.loads((Path(__file__).parent / "stored/0569c6c/repacking.json").read_text())
"""A Deployment has six replicas on three devices. The first of two victims is ending, and its replacement is
bound but not ready."""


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


def key_of(raw):
    return raw["metadata"]["namespace"], raw["metadata"]["name"]


def condition_of(pod, kind):
    return next((one for one in pod["status"]["conditions"] if one["type"] == kind), {})


def test_moves_go_on_when_the_replacement_is_ready():
    pods = {raw["metadata"]["uid"]: raw for raw in REPACKING if raw["kind"] == "Pod"}
    (plan,) = filter(None, (condition_of(pod, "sharingaffinity.dev/Preemption") for pod in pods.values()))
    first, second = (pods[uid] for uid in json.loads(plan["message"])["victims"])
    (replacement,) = (pod for pod in pods.values() if condition_of(pod, "Ready").get("status") == "False")
    w = Preempting("off", *REPACKING, repack=True, clean_reserve=0.0)
    w.now = parse_time(plan["lastTransitionTime"]) + 5
    w.fail_over()
    w.wait(20)
    assert (w.evicted, w.closed()) == ([], {"eth1": "waiter"})

    namespace, name = key_of(first)
    w.gone("Pod", name, namespace)
    w.gone("ResourceClaim", first["status"]["resourceClaimStatuses"][0]["resourceClaimName"], namespace)
    w.wait(10)
    assert (w.evicted, w.closed()) == ([], {"eth1": "waiter"})

    ready = {"type": "Ready", "status": "True", "lastTransitionTime": format_time(w.now)}
    w.change(key_of(replacement), "status", conditions=[ready])
    whole = {"readyReplicas": 6, "availableReplicas": 6, "terminatingReplicas": 0}
    for raw in REPACKING:
        if raw["kind"] in ("ReplicaSet", "Deployment"):
            status = {
                field: value for field, value in raw["status"].items() if field != "unavailableReplicas"
            }
            w.show({**raw, "status": status | whole})
    w.wait(10)
    assert (w.evicted, w.closed()) == ([second["metadata"]["name"]], {"eth1": "waiter"})
