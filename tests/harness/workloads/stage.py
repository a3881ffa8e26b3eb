"""The cluster that a workload plays on. It has no other nodes than those of the workload."""

import os
import time
from contextlib import ExitStack, contextmanager

from e2e import local
from e2e.controlplane import FEW_CONTROLLERS
from e2e.names import fresh
from harness.control_plane.operator import SUBNET, Site, eventually, install, running
from harness.engine.placements import HOST, ZONE
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED

PRIORITIES = (1, 2, 3, 100)
WORKLOADS = {}
_CONTROLLERS = ("deployment", "replicaset", "persistentvolume-binder", "ephemeral-volume")


def workload(function):
    WORKLOADS[function.__name__] = function
    return function


@contextmanager
def cluster_with_operator(*flags):
    options = local.Options(
        name=f"pytest-like-{os.getpid()}",
        nodes=0,
        feature_gates="GenericWorkload=true",
        runtime_config="scheduling.k8s.io/v1beta1=true",
        controllers=(*FEW_CONTROLLERS, *(f"{name}-controller" for name in _CONTROLLERS)),
    )
    cluster = local.up(options)
    try:
        for value in PRIORITIES:
            body = {"metadata": {"name": f"p{value}"}, "value": value}
            cluster.request("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", body)
        # kube-scheduler has the same request limit.
        limits = ("--kube-api-qps", str(options.scheduler_qps), "--fence-settle", "0")
        with running(install(cluster), *limits, *flags):
            yield cluster
    finally:
        cluster.down()


def play(cluster, name, *, shared):
    """Play a workload. Returns the seconds from the start of its last pods until they were bound."""
    namespace = fresh("like-")
    cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
    accounts = f"/api/v1/namespaces/{namespace}/serviceaccounts"
    eventually("the default ServiceAccount", lambda: cluster.request("GET", accounts)["items"])
    with ExitStack() as cleanup:
        stage = Stage(cluster, namespace, shared, cleanup)
        WORKLOADS[name](stage)
        stage.check_devices()
        if not stage.retries:
            stage.check_no_node_was_refused()
        return stage.seconds


class Stage(Site):
    """``shared``: the NICs have sharing affinity. The devices of `other` never have it."""

    retries = False
    """Set by a workload in which the first allocation has to fail."""

    def __init__(self, cluster, namespace, shared, cleanup):
        super().__init__(cluster, namespace)
        self.shared, self.seconds, self._cleanup, self._ready = shared, 0.0, cleanup, False
        self.other = Site(cluster, namespace + "x")
        cleanup.callback(self.other.close)
        cleanup.callback(self.close)
        self.template("nic", self.claim_spec())

    def nodes(self, count, zones=3, **options):
        """Add nodes with two NICs each. Their names sort in the order of the result."""
        return [
            self.equipped(f"n{number:02}", labels={ZONE: f"z{number * zones // count}"}, **options)
            for number in range(count)
        ]

    def equipped(self, name, **options):
        node = self.node(name, **{"allocatable": {"cpu": "4", "memory": "16Gi"}, **options})
        self.nics(node)
        return node

    def nics(self, node, devices=("eth1", "eth2"), **options):
        self.publish(
            node, devices, fenced=self.shared, extractors=[SUBNET] if self.shared else None, **options
        )

    def create(self, version, plural, name, **body):
        path = f"/{'apis' if '/' in version else 'api'}/{version}/namespaces/{self.namespace}/{plural}"
        return self.cluster.request("POST", path, {"metadata": {"name": name}, **body})

    def template(self, name, spec):
        self.create("resource.k8s.io/v1", "resourceclaimtemplates", name, spec={"spec": spec})

    def priority(self, value):
        """The fields of a pod with one of `PRIORITIES`."""
        return {"priorityClassName": f"p{value}"}

    def pod_spec(self, templates=("nic",), cpu="100m", ports=(), **spec):
        resources = {"requests": {"cpu": cpu}}
        return {
            "terminationGracePeriodSeconds": 0,
            "containers": [{"name": "main", "image": "none", "resources": resources, "ports": list(ports)}],
            "resourceClaims": [{"name": name, "resourceClaimTemplateName": name} for name in templates],
            **spec,
        }

    def add_pod(self, app, **spec):
        metadata = {"generateName": f"{app}-", "labels": {"app": app}}
        return self.create("v1", "pods", "", metadata=metadata, spec=self.pod_spec(**spec))["metadata"][
            "name"
        ]

    def resident(self, app, node, **spec):
        """Add a pod without claims on a node."""
        return self.add_pod(app, templates=(), nodeName=node, **spec)

    def start(self, app, count=1, **spec):
        """Start bare pods, and return their nodes."""
        with self.timed():
            for _ in range(count):
                self.add_pod(app, **spec)
            return self.landed(app, count)

    def deploy(self, app, replicas, **spec):
        """Start a Deployment, and return the nodes of its pods."""
        template = {"metadata": {"labels": {"app": app}}, "spec": self.pod_spec(**spec)}
        body = {"replicas": replicas, "selector": {"matchLabels": {"app": app}}, "template": template}
        self._cleanup.callback(self._remove_deployment, app)
        with self.timed():
            self.create("apps/v1", "deployments", app, spec=body)
            return self.landed(app, replicas)

    def _remove_deployment(self, app):
        self._delete(f"/apis/apps/v1/namespaces/{self.namespace}/deployments/{app}")
        eventually(f"the pods of {app} to go", lambda: not self.pods(app))

    @contextmanager
    def timed(self):
        self.settle()
        started = time.monotonic()
        yield
        self.seconds = time.monotonic() - started

    def settle(self):
        """Wait until scheduler and operator know the stage: they bind a pod to a last, tainted node."""
        if not self._ready:
            self._ready = True
            node = self.equipped("probe", taints=[{"key": "probe", "effect": "NoSchedule"}])
            self.add_pod("probe", nodeSelector={HOST: node}, tolerations=[{"operator": "Exists"}])
            self.landed("probe", 1)

    def pods(self, app):
        return self.cluster.request("GET", f"{self.path('pod')}?labelSelector=app%3D{app}")["items"]

    def landed(self, app, count):
        def nodes():
            found = sorted(filter(None, (pod["spec"].get("nodeName") for pod in self.pods(app))))
            return len(found) == count and found

        return eventually(f"{count} pods of {app} to be bound", nodes)

    def refused(self, pod):
        """Wait until the pod is told that it cannot run. It must have no device."""
        kind = CLAIMS_ALLOCATED if self.shared else "PodScheduled"
        assert eventually(f"{pod} to be refused", lambda: self.condition_of(pod, kind))["status"] == "False"
        assert pod not in self.results()

    def results(self):
        """The allocated devices, by pod."""
        found = {}
        for claim in self.cluster.request("GET", self.path("claim"))["items"]:
            for user in claim["status"].get("reservedFor", ()):
                found.setdefault(user["name"], []).extend(claim["status"]["allocation"]["devices"]["results"])
        return found

    def check_no_node_was_refused(self):
        """kube-scheduler says so when it takes an allocation back."""
        notes = [event.get("note", "") for event in self.cluster.request("GET", self.path("event"))["items"]]
        assert [note for note in notes if "deallocation of ResourceClaim" in note] == []

    def check_devices(self):
        results = self.results()
        for pod in self.cluster.request("GET", self.path("pod"))["items"]:
            if pod["spec"].get("nodeName") and pod["spec"].get("resourceClaims"):
                assert {result["pool"] for result in results[pod["metadata"]["name"]]} == {
                    pod["spec"]["nodeName"]
                }
