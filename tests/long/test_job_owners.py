"""The real Job controller and garbage collector, with a custom resource that owns Jobs as a JobSet does."""

import os

import pytest
from harness.builders.apps import template, workload
from harness.control_plane import operator
from harness.control_plane.operator import Site, eventually

from e2e import backends, local
from e2e.controlplane import FEW_CONTROLLERS
from e2e.options import Options
from sharing_affinity.api.reasons import PREEMPTION

FLAGS = ("--lock-preemption=close", "--close-after=0.001", "--fence-settle=0")
SCHEMA = {"openAPIV3Schema": {"type": "object"}}
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "trainings.example.com"},
    "spec": {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": "Training", "plural": "trainings"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": SCHEMA}],
    },
}


@pytest.fixture(scope="module")
def cluster():
    controllers = tuple({*FEW_CONTROLLERS, "job-controller", "garbage-collector-controller"})
    made = backends.up("local", Options(name=f"pytest-jobs-{os.getpid()}", nodes=0, controllers=controllers))
    try:
        made.apply(DEFINITION)
        made.kubectl("wait", "--for=condition=Established", "crd/trainings.example.com")
        with operator.running(operator.install(made), *FLAGS):
            yield made
    finally:
        made.down()


class Training(Site):
    """A node with one device. The test plays the controller of the Training, and the kubelet."""

    def __init__(self, cluster, namespace):
        super().__init__(cluster, namespace)
        self.publish(self.node("n1"), devices=("eth1",))
        for subnet in "ab":
            path = f"/apis/resource.k8s.io/v1/namespaces/{namespace}/resourceclaimtemplates"
            cluster.request("POST", path, template(subnet, self.claim_spec(subnet)))
        head = {"apiVersion": "example.com/v1", "kind": "Training"}
        path = f"/apis/example.com/v1/namespaces/{namespace}/trainings"
        uid = cluster.request("POST", path, {**head, "metadata": {"name": "train"}})["metadata"]["uid"]
        self.owner = {**head, "name": "train", "uid": uid, "controller": True}
        self.jobs = f"/apis/batch/v1/namespaces/{namespace}/jobs"

    def job(self, name, subnet, is_owned=True):
        """Create a Job. Returns the name of its pod."""
        raw = workload("Job", name, subnet, {"terminationGracePeriodSeconds": 30})
        raw["metadata"]["ownerReferences"] = [self.owner] if is_owned else []
        self.cluster.request("POST", self.jobs, raw)
        path = f"{self.path('pod')}?labelSelector=app%3D{name}"
        return eventually("its pod", lambda: self.cluster.request("GET", path)["items"])[0]["metadata"][
            "name"
        ]

    def delete_job(self, name, pod):
        self.cluster.request("DELETE", f"{self.jobs}/{name}", {"propagationPolicy": "Foreground"})
        path = self.path("pod", pod)
        eventually("its end", lambda: "deletionTimestamp" in self.cluster.request("GET", path)["metadata"])

    def remove(self, name, pod):
        self.cluster.request("DELETE", self.path("pod", pod), {"gracePeriodSeconds": 0})
        path = f"{self.jobs}?fieldSelector=metadata.name%3D{name}"
        eventually("the removal of the Job", lambda: not self.cluster.request("GET", path)["items"])


def test_the_jobs_of_a_custom_resource_join_a_closed_device_and_get_it_back(cluster):
    cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": "training"}})
    local.wait_usable(cluster, "training")
    site = Training(cluster, "training")
    site.until_bound(leader := site.job("leader", "a"))
    site.run("rival", "c")
    eventually("the plan of the rival", lambda: site.condition_of("rival", PREEMPTION))

    plain = site.job("plain", "a", is_owned=False)
    assert "device is closed" in eventually("an answer", lambda: site.condition_of(plain))["message"]
    site.until_bound(workers := site.job("workers", "a"))
    assert not site.node_of(plain)

    old = {"leader": leader, "workers": workers}
    for name, pod in old.items():
        site.delete_job(name, pod)
    site.until_later_turn()
    for name, pod in old.items():
        site.remove(name, pod)
    for name in old:
        site.until_bound(site.job(name, "b"))
    assert (site.node_of("rival"), site.node_of(plain)) == ("", "")
