"""``capacity`` on a cluster, ``capacity -f`` on its dump, and the operator's metrics give the same answer.
The suggested drain does what the command said."""

import json
import os
from contextlib import suppress

import jsonschema
import pytest
from compatibility import schemas
from harness.builders import apps
from harness.control_plane import operator
from harness.control_plane.operator import Site, eventually
from prometheus_client.parser import text_string_to_metric_families

from e2e import local
from e2e.controlplane import FEW_CONTROLLERS
from e2e.options import Options

pytestmark = pytest.mark.integration

KINDS = "nodes,deviceclasses,resourceslices,sharingaffinityslices,resourceclaims,pods"
KINDS += ",replicasets,resourceclaimtemplates"
TOKEN = "token"


@pytest.fixture(scope="module")
def control_plane():
    controllers = (*FEW_CONTROLLERS, "replicaset-controller")
    cluster = local.up(Options(f"pytest-cap-{os.getpid()}", nodes=0, controllers=controllers))
    yield cluster
    cluster.down()


def answer(site, kubeconfig, *argv):
    run = operator.command(kubeconfig, "capacity", "--driver", site.driver, "-o", "json", *argv)
    assert run.returncode == 0, run.stderr
    content = json.loads(run.stdout)
    jsonschema.validate(content, schemas.closed("capacity"))
    return content["drivers"][0]


def as_metrics(driver):
    """The series above zero that an answer of the command stands for."""
    found = {("devices", state): number for state, number in driver["devices"].items()}
    found |= {("unusable_devices", reason): number for reason, number in driver["unusable"].items()}
    for name, amounts in driver["capacity"].items():
        found |= {("capacity", name, use): int(amount) for use, amount in amounts.items() if use != "total"}
    found |= {
        ("waiting_pods", entry["category"], entry["cause"]): entry["pods"] for entry in driver["waiting"]
    }
    found |= {
        ("missing_nodes",): driver["scaleUp"]["nodes"],
        ("pods_needing_nodes",): driver["scaleUp"]["pods"],
    }
    return {key: value for key, value in found.items() if value}


def scraped(process, driver):
    text = process.get("/metrics")[1] + process.get("/metrics/namespaces", TOKEN)[1]
    return {
        (
            family.name.removeprefix("sharing_affinity_"),
            *(v for k, v in sorted(labels.items()) if k != "driver"),
        ): value
        for family in text_string_to_metric_families(text)
        if "pod_wait_seconds" not in family.name
        for _, labels, value, *_ in family.samples
        if labels.get("driver") == driver and value
    }


def replica_set(site, name, subnet):
    """Start a ReplicaSet of one pod, and wait for its node."""
    for raw in (apps.template(name, site.claim_spec(subnet)), apps.workload("ReplicaSet", name, name)):
        site.cluster.apply({**raw, "metadata": {**raw["metadata"], "namespace": site.namespace}})
    pods = f"{site.path('pod')}?fieldSelector=spec.nodeName!="
    eventually(f"a node for {name}", lambda: site.cluster.request("GET", pods)["items"])


def test_capacity_of_cluster_dump_and_metrics_agree(control_plane, namespace, tmp_path):
    cluster, site, kubeconfig = control_plane, Site(control_plane, namespace), control_plane.kubeconfig
    (tmp_path / "token").write_text(TOKEN)
    flags = "--fence-settle=0", f"--metrics-token-file={tmp_path / 'token'}"
    with operator.running(operator.install(cluster), *flags) as process:
        first, second, spare = site.node("n1"), site.node("n2"), site.node("n3", unschedulable=True)
        site.publish(first, ("eth1",), slots=4)
        replica_set(site, "web", "a")
        site.publish(second, ("eth1",), slots=4)
        site.run("pinned", "a", nodeSelector={"kubernetes.io/hostname": second})
        site.until_bound("pinned")
        site.publish(spare, ("eth1",), slots=4)
        for name, subnet in (("b1", "b"), ("b2", "b"), ("keyless", None)):
            site.run(name, subnet)

        live = answer(site, kubeconfig)
        assert as_metrics(live) == {
            ("devices", "locked"): 2,
            ("devices", "unusable"): 1,
            ("unusable_devices", "CordonedNode"): 1,
            ("capacity", "slots", "used"): 2,
            ("capacity", "slots", "stranded"): 6,
            ("capacity", "slots", "unusable"): 4,
            ("waiting_pods", "shortage", "LOCKED"): 2,
            ("waiting_pods", "user", "NO_KEYS"): 1,
            ("missing_nodes",): 1,
            ("pods_needing_nodes",): 2,
        }
        (tmp_path / "dump.yaml").write_text(cluster.kubectl("get", KINDS, "-A", "-o", "yaml"))
        assert answer(site, kubeconfig, "-f", str(tmp_path / "dump.yaml")) == live
        metrics = as_metrics(live) | {("surplus_devices",): len(live["drains"])}
        (usage,) = answer(site, kubeconfig, "-n", namespace)["usage"]
        metrics["namespace_devices", namespace] = usage["devices"]["used"]
        metrics["namespace_capacity", "slots", namespace] = int(usage["capacity"]["slots"]["used"])
        with suppress(AssertionError):  # the comparison below shows the difference
            eventually("equal metrics", lambda: scraped(process, site.driver) == metrics)
        assert scraped(process, site.driver) == metrics
        assert process.metric("pod_wait_seconds_count", site.driver) == 2

        viewed = answer(site, site.caller("viewer", role="sharing-affinity-view"))
        assert viewed["locks"] == live["locks"]

        (drain,) = live["drains"]
        assert (drain["pool"], [pod["newNode"] for pod in drain["pods"]]) == (first, [second])
        _, _, *device = drain["command"].split()
        drained = operator.command(kubeconfig, "drain", *device, "--settle=1s", "--timeout=60s")
        assert drained.returncode == 0, drained.stderr
        assert operator.command(kubeconfig, "uncordon", *device).returncode == 0
        site.until_bound("b1", "b2")
        locks = answer(site, kubeconfig)["locks"]
        assert [(lock["lock"]["subnet"], lock["devices"], lock["claims"]) for lock in locks] == [
            ("a", 1, 2),
            ("b", 1, 2),
        ]
