"""The real Argo Rollouts and a rival on one device. The operator has no right to read a Rollout."""

import json
import os

import pytest
from harness.builders.apps import template, workload
from harness.control_plane import operator
from harness.control_plane.operator import MERGE, Site, eventually
from harness.upstream import argo

from e2e import backends, local
from e2e.controlplane import FEW_CONTROLLERS
from e2e.options import Options
from sharing_affinity.api.reasons import PREEMPTION

FLAGS = ("--lock-preemption=close", "--close-after=0.001", "--fence-settle=0")
SURGE = {"maxSurge": 1, "maxUnavailable": 0}
NO_SURGE = {"maxSurge": 0, "maxUnavailable": 1}


@pytest.fixture(scope="module")
def cluster():
    controllers = (*FEW_CONTROLLERS, "replicaset-controller")
    made = backends.up("local", Options(name=f"pytest-argo-{os.getpid()}", nodes=0, controllers=controllers))
    try:
        made.apply(*argo.definitions())
        with argo.running(made), operator.running(operator.install(made), *FLAGS):
            yield made
    finally:
        made.down()


class Rollout(Site):
    """The Rollout "web" with one replica, on a node with one device. The test plays the kubelet."""

    def __init__(self, cluster, namespace):
        super().__init__(cluster, namespace)
        self.publish(self.node("n1"), devices=("eth1",))
        for subnet in "ab":
            self._apply(template(subnet, self.claim_spec(subnet)))

    def _apply(self, raw):
        self.cluster.apply({**raw, "metadata": {**raw["metadata"], "namespace": self.namespace}})

    def deploy(self, image, subnet, canary):
        containers = {"containers": [{"name": "main", "image": image}]}
        raw = workload("Deployment", "web", subnet, containers, replicas=1, strategy={"canary": canary})
        self._apply({**raw, "apiVersion": argo.API, "kind": "Rollout"})

    def pods(self):
        """Start the Rollout's pods that have a node. Returns the name of each pod by its image."""
        pods = self.cluster.request("GET", f"{self.path('pod')}?labelSelector=app%3Dweb")["items"]
        for pod in pods:
            if pod["spec"].get("nodeName") and pod["status"]["phase"] == "Pending":
                ready = {"type": "Ready", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"}
                status = {"phase": "Running", "conditions": [*pod["status"]["conditions"], ready]}
                path = self.path("pod", pod["metadata"]["name"], "status")
                self.cluster.request("PATCH", path, {"status": status}, content_type=MERGE)
        return {pod["spec"]["containers"][0]["image"]: pod["metadata"]["name"] for pod in pods}

    def until_stable(self, image):
        def is_stable():
            path = f"/apis/{argo.API}/namespaces/{self.namespace}/rollouts/web"
            status = self.cluster.request("GET", path)["status"] if [*self.pods()] == [image] else {}
            return status["phase"] == "Healthy" and self.node_of(self.pods()[image])

        eventually(f"the rollout of {image}", is_stable)

    def rival_closes_the_device(self):
        self.run("rival", "c")
        eventually("the plan of the rival", lambda: self.condition_of("rival", PREEMPTION))


@pytest.fixture
def web(cluster):
    name = cluster.request("POST", "/api/v1/namespaces", {"metadata": {"generateName": "argo-"}})
    local.wait_usable(cluster, namespace := name["metadata"]["name"])
    made = Rollout(cluster, namespace)
    made.deploy("v1", "a", SURGE)
    made.until_stable("v1")
    yield made
    cluster.kubectl("delete", "-n", namespace, "rollouts,replicasets", "--all")
    made.close()


def test_nothing_is_closed_for_a_canary_that_waits_for_its_stable_pod(web):
    web.deploy("v2", "b", SURGE)
    canary = eventually("the canary", lambda: web.pods()["v2"])
    told = "no new pod of Rollout web fits beside its 1 old pod(s)"
    eventually("the answer for the canary", lambda: told in (web.condition_of(canary) or {})["message"])
    # The canary is older, so the device would be closed for it first.
    web.rival_closes_the_device()
    assert web.condition_of(canary, PREEMPTION) is None

    argv = ("explain", "rollout/web", "-n", web.namespace, "-o", "json")
    content = json.loads(operator.command(web.cluster.kubeconfig, *argv).stdout)
    assert content["workload"] == {"kind": "Rollout", "namespace": web.namespace, "name": "web"}
    assert [group["pods"][0]["name"] for group in content["groups"]] == [canary, web.pods()["v1"]]


def test_a_new_replica_set_joins_its_siblings_on_a_closed_device(web):
    web.rival_closes_the_device()
    web.run("stranger", "a")
    assert "device is closed" in eventually("an answer", lambda: web.condition_of("stranger"))["message"]
    web.deploy("v2", "a", SURGE)
    web.until_stable("v2")
    assert (web.node_of("rival"), web.node_of("stranger")) == ("", "")


def test_a_restart_with_another_setting_keeps_the_device_from_a_rival(web):
    web.rival_closes_the_device()
    web.deploy("v2", "b", NO_SURGE)
    web.until_stable("v2")
    assert not web.node_of("rival")
