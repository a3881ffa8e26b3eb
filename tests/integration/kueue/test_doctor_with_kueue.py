"""How `doctor` finds Kueue's objects, and with which rights. Kueue itself runs in tests/long."""

import asyncio

import pytest
from harness.builders.kueue_objects import GROUP, config_map, flavor, topology, waiting_pod, workload
from harness.cli.health import doctor
from harness.control_plane.operator import MERGE, SYSTEM, eventually

from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.commands.doctor import objects
from sharing_affinity.engine import Options
from sharing_affinity.engine.types import LockPreemption
from sharing_affinity.kube.client import Client
from sharing_affinity.kubeconfig.login import Login

KINDS = {
    "ResourceFlavor": ("resourceflavors", "Cluster"),
    "Topology": ("topologies", "Cluster"),
    "Workload": ("workloads", "Namespaced"),
    "LocalQueue": ("localqueues", "Namespaced"),
}
CONFLICTING = """
waitForPodsReady: {blockAdmission: true}
manageJobsWithoutQueueName: true
integrations: {frameworks: [pod]}
"""


def definition(kind, namespace):
    """As much of Kueue's definition as `doctor` needs. With one version, nothing calls the webhook."""
    plural, scope = KINDS[kind]
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    service = {"namespace": namespace, "name": "kueue-webhook-service"}
    webhook = {"conversionReviewVersions": ["v1"], "clientConfig": {"service": service}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {
            "name": f"{plural}.{GROUP}",
            "annotations": {"api-approved.kubernetes.io": "unapproved"},
        },
        "spec": {
            "group": GROUP,
            "scope": scope,
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1beta2", "served": True, "storage": True, "schema": schema}],
            "conversion": {"strategy": "Webhook", "webhook": webhook},
        },
    }


@pytest.fixture
def define(control_plane, namespace):
    """Defines the kinds of a Kueue that is installed in the test's namespace."""
    yield lambda: control_plane.apply(*(definition(kind, namespace) for kind in KINDS))
    names = [f"{plural}.{GROUP}" for plural, _ in KINDS.values()]
    control_plane.kubectl("delete", "customresourcedefinitions", *names, "--ignore-not-found")
    eventually("Kueue is gone", lambda: not found(control_plane.kubeconfig))


def found(kubeconfig, preemption=LockPreemption.EVICT):
    async def ask():
        async with Client(Login(str(kubeconfig))) as client:
            findings = objects.check(ClusterReader(client), None, None, Options(lock_preemption=preemption))
            return [one async for one in findings if one.check == "Kueue"]

    return [f"{finding.verdict}: {finding.found}" for finding in asyncio.run(ask())]


def test_doctor_follows_the_set_up_of_kueue(kubeconfig, site, define):
    cluster, namespace = site.cluster, site.namespace
    admin, viewer = (
        site.caller("admin", role="sharing-affinity-admin"),
        site.caller("viewer", role="sharing-affinity-view"),
    )
    assert found(admin) == found(viewer) == []

    define()
    (missing,) = eventually("Kueue is found", lambda: found(admin))
    assert missing.endswith(f"there is no ConfigMap {namespace}/kueue-manager-config")

    hosts = topology("hosts", "kubernetes.io/hostname")
    cluster.apply(config_map("kind: Configuration", namespace), hosts)
    cluster.apply(flavor("nics", topologyName="hosts", nodeLabels={"pool": site.tag}))
    node = site.node("n1", labels={"pool": site.tag})
    assert found(admin) == ["ok: no setting of Kueue was found that conflicts with locks"]

    site.publish(node)
    pod = waiting_pod("job", namespace)
    cluster.apply(config_map(CONFLICTING, namespace), workload("job", "high", namespace), pod)
    cluster.request("PATCH", site.path("pod", "job", "status"), {"status": pod["status"]}, content_type=MERGE)
    blocking, gates, choice, quota, priority = found(admin)
    assert blocking.startswith("warning: while one job waits for a lock")
    assert SYSTEM in gates
    assert "in ResourceFlavor nics" in choice
    assert quota.endswith(f"Workload {namespace}/job")
    assert "WorkloadPriorityClass high" in priority
    assert found(admin, LockPreemption.OFF) == [blocking, gates, choice, quota]

    of_pods, unseen = found(viewer)
    assert of_pods == quota
    assert unseen.startswith("unknown: not all was checked: cannot read ")
    printed = doctor(admin, "--lease=", f"--driver={site.driver}")
    assert (printed["unknown"]["Kueue"].count("\n"), "Kueue" in printed["wrong"]) == (4, False)
