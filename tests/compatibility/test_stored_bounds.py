"""A dump of a cluster with the operator of 0.3.0 means the same today.

The adopted driver has `lockLimits` and `acceptedValues`. Both replicas of a Deployment were on one device,
and move to a second one for the pod `waiter`. The replacement of the first is bound, but not ready.
"""

import json
from pathlib import Path

import pytest
from harness.builders import objects as o
from harness.engine.preempting import Preempting

from sharing_affinity.api.parsing.reader import format_time, parse_time

OBJECTS = json.loads((Path(__file__).parent / "stored/3222afc2/cluster.json").read_text())["items"]
NAMESPACE, DRIVER = "contest-bf504709", "nic-bf504709.sharingaffinity.dev"
PODS = {raw["metadata"]["name"]: raw for raw in OBJECTS if raw["kind"] == "Pod"}
REPLICAS = {raw["status"]["phase"]: name for name, raw in PODS.items() if name.startswith("web-")}
(PLAN,) = (one for one in PODS["waiter"]["status"]["conditions"] if one["type"].endswith("/Preemption"))


def resumed(**options):
    w = Preempting("off", *OBJECTS, clean_reserve=0.0, **options)
    w.now = parse_time(PLAN["lastTransitionTime"]) + 5
    w.fail_over()
    w.wait(10)
    return w


def test_replicas_that_were_on_one_node_go_on_moving_to_one_node():
    assert json.loads(PLAN["message"])["together"]
    w = resumed(repack=True)
    assert (w.evicted, w.closed()) == ([], {"eth1": "waiter"})

    ready = {"type": "Ready", "status": "True", "lastTransitionTime": format_time(w.now)}
    w.change((NAMESPACE, REPLICAS["Pending"]), "status", phase="Running", conditions=[ready])
    whole = {"readyReplicas": 2, "availableReplicas": 2, "unavailableReplicas": 0}
    for raw in OBJECTS:
        if raw["kind"] in ("ReplicaSet", "Deployment"):
            w.show({**raw, "status": raw["status"] | whole})
    w.wait(10)
    assert (w.evicted, w.closed()) == ([REPLICAS["Running"]], {"eth1": "waiter"})


def with_clean_devices():
    """The waiting pod has gone, and a third node has two clean devices."""
    w = resumed()
    w.gone("Pod", "waiter", NAMESPACE)
    (stored,) = next(raw for raw in OBJECTS if raw["kind"] == "ResourceSlice")["spec"]["devices"]
    devices = [stored | {"name": name} for name in ("eth1", "eth2")]
    w.show(o.node("n3"), o.device_slice(devices, pool="n3", driver=DRIVER))
    return w


def start(w, name, subnet, namespace):
    """Start a pod whose claim is that of the stored template with this subnet, and fills a device."""
    spec = json.dumps(w.objects["ResourceClaimTemplate", NAMESPACE, subnet]["spec"]["spec"])
    claim = o.claim(name, namespace=namespace) | {"spec": json.loads(spec)}
    claim["spec"]["devices"]["requests"][0]["exactly"]["capacity"] = {"requests": {"slots": "16"}}
    w.show(claim, o.pod(name, namespace=namespace))
    w.wait(2)
    return w.devices(name, namespace)


@pytest.mark.parametrize(("namespace", "limit"), [(NAMESPACE, 3), ("default", 1)], ids=["named", "default"])
def test_lock_limits_still_count(namespace, limit):
    w = with_clean_devices()
    assert start(w, "last", "w", namespace)
    assert not start(w, "further", "w", namespace)
    assert f"limit {limit}, in use {limit}" in w.answers["further"].message


def test_only_the_accepted_values_lock_a_device():
    w = with_clean_devices()
    assert not start(w, "refused", "b", NAMESPACE)
    assert '"a", "w"' in w.answers["refused"].message
    assert start(w, "accepted", "w", NAMESPACE)
