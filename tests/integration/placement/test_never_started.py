"""One of four devices starts no pod. Packing must not send it the new pods."""

from collections import Counter

import pytest
import yaml
from harness.control_plane.operator import MERGE, answer, eventually

GRACE = 3
FLAGS = ("--fence-settle=0", f"--grace={GRACE}")
CPU = {"containers": [{"name": "main", "image": "none", "resources": {"requests": {"cpu": "500m"}}}]}


def report_not_ready(site, name):
    (result,) = site.get_claim(name)["status"]["allocation"]["devices"]["results"]
    entry = {key: result[key] for key in ("driver", "pool", "device", "shareID")}
    ready = {"type": "Ready", "status": "False", "reason": "Broken", "message": "the device does not answer"}
    entry["conditions"] = [{**ready, "lastTransitionTime": "2026-01-01T00:00:00Z"}]
    patch = {"status": {"devices": [entry]}}
    site.cluster.request("PATCH", site.path("claim", name, "status"), patch, content_type=MERGE)


def count_joining_pods(site, folder, *, shared, reports):
    """Start a holder that never runs, and then eight pods in turn. Returns how many join the holder."""
    for name in "abcd":
        node = site.node(name, allocatable={"cpu": "8"})
        site.publish(node, ["eth1"], **({} if shared else {"extractors": None, "fenced": False}))
    site.run("holder", **CPU)
    site.until_bound("holder")
    broken, landed = site.node_of("holder"), Counter()
    if reports:
        report_not_ready(site, "holder")
    else:
        eventually(
            "simulate to avoid the device", lambda: foreseen(site, folder / "probe.yaml") != broken, 60
        )
    for name in (f"web-{number}" for number in range(8)):
        site.run(name, **CPU)
        site.until_bound(name)
        landed[node := site.node_of(name)] += 1
        if node != broken:
            patch = {"status": {"phase": "Running"}}
            site.cluster.request("PATCH", site.path("pod", name, "status"), patch, content_type=MERGE)
        elif reports:
            report_not_ready(site, name)
    print(f"{landed[broken]} of 8 new pods got the device on which no pod starts")
    return landed[broken]


def foreseen(site, file):
    """The node of a further pod. For that, the command needs the leader's --grace and the server's time."""
    metadata = {"name": "probe", "namespace": site.namespace}
    claim = {"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim", "spec": site.claim_spec()}
    spec = {**CPU, "resourceClaims": [{"name": "nic", "resourceClaimName": "probe"}]}
    pod = {"apiVersion": "v1", "kind": "Pod", "spec": spec}
    file.write_text(yaml.safe_dump_all({**raw, "metadata": metadata} for raw in (claim, pod)))
    pods = answer(site.cluster, "simulate", "--cluster", "-f", str(file))["pods"]
    return next(pod["node"] for pod in pods if pod["name"] == "probe")


@pytest.mark.parametrize("reports", [True, False], ids=["Ready=False", "Pending for the grace"])
def test_operator_sends_no_new_pod_to_a_device_on_which_no_pod_starts(operator, site, tmp_path, reports):
    assert count_joining_pods(site, tmp_path, shared=True, reports=reports) == 0


def test_kube_scheduler_alone_sends_some_pods_to_a_device_on_which_no_pod_starts(operator, site, tmp_path):
    assert 0 < count_joining_pods(site, tmp_path, shared=False, reports=True) < 8
