"""A control plane with the controllers of services and budgets, for tests of the preemption of locks."""

import os
import tempfile
import threading
import time
from contextlib import ExitStack, contextmanager, suppress

import pytest

from e2e import local
from e2e.api import STRATEGIC_PATCH
from e2e.controlplane import FEW_CONTROLLERS
from e2e.errors import ApiError
from e2e.names import fresh
from e2e.product import allow_evictions, allow_moves
from harness.control_plane.operator import eventually, install
from harness.workloads.stage import PRIORITIES, Stage
from sharing_affinity.api.reasons import PREEMPTION

_CONTROLLERS = ("deployment", "replicaset", "statefulset", "disruption")


@contextmanager
def cluster_with_priorities(*more_controllers, installed=True, may_end_pods=True, **options):
    """Yields the cluster, and the kubeconfig of an operator that may evict and move pods.

    Without ``may_end_pods``, it has the default rights. Without ``installed``, there is no kubeconfig.
    A failure keeps all logs.
    """
    controllers = (*FEW_CONTROLLERS, *(f"{one}-controller" for one in (*_CONTROLLERS, *more_controllers)))
    name = f"pytest-prio-{os.getpid()}"
    cluster = local.up(local.Options(name=name, nodes=0, controllers=controllers, **options))
    try:
        for value in PRIORITIES:
            body = {"metadata": {"name": f"p{value}"}, "value": value}
            cluster.request("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", body)
        kubeconfig = install(cluster) if installed else None
        if installed and may_end_pods:
            allow_evictions(cluster)
            allow_moves(cluster)
        yield cluster, kubeconfig
    except Exception, pytest.fail.Exception:
        logs = cluster.save_logs()  # the next cluster of this process has the same name
        print(f"logs, pods and events: {logs.rename(tempfile.mkdtemp(prefix=f'{name}-', dir=logs.parent))}")
        raise
    finally:
        cluster.down()


@contextmanager
def contest(cluster):
    """A namespace whose pods become ready and end, as if their nodes had kubelets."""
    namespace = fresh("contest-")
    cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
    accounts = f"/api/v1/namespaces/{namespace}/serviceaccounts"
    eventually("the default ServiceAccount", lambda: cluster.request("GET", accounts)["items"])
    with ExitStack() as cleanup:
        stage, stop = Contest(cluster, namespace, True, cleanup), threading.Event()
        thread = threading.Thread(target=stage.play_kubelets, args=(stop,), daemon=True)
        thread.start()
        try:
            yield stage
        finally:
            stop.set()
            thread.join()
            for plural in ("deployments", "statefulsets"):
                cluster.request("DELETE", f"/apis/apps/v1/namespaces/{namespace}/{plural}")


class Contest(Stage):
    """``evicted`` names the pods that the Eviction API has ended. Pods end only while ``ending``, and start
    only while ``starting``."""

    def __init__(self, *args):
        super().__init__(*args)
        self.evicted, self.ending, self.starting = set(), True, True
        for subnet in "abw":
            self.template(subnet, self.claim_spec(subnet))

    def play_kubelets(self, stop):
        while not stop.wait(0.2):
            for pod in self.cluster.request("GET", self.path("pod"))["items"]:
                with suppress(ApiError):
                    self._play(pod)

    def _play(self, pod):
        name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        if "deletionTimestamp" in pod["metadata"]:
            if any(c.get("reason") == "EvictionByEvictionAPI" for c in pod["status"].get("conditions", ())):
                self.evicted.add(name)
            if self.ending:
                self._delete(self.path("pod", name), gracePeriodSeconds=0, preconditions={"uid": uid})
        elif self.starting and pod["spec"].get("nodeName") and pod["status"]["phase"] == "Pending":
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())  # minReadySeconds count from it
            ready = {"type": "Ready", "status": "True", "lastTransitionTime": now}
            status = {"phase": "Running", "conditions": [ready]}
            body = {"metadata": {"uid": uid}, "status": status}
            self.cluster.request(
                "PATCH", self.path("pod", name, "status"), body, content_type=STRATEGIC_PATCH
            )

    def spec_of(self, subnet, priority, **spec):
        return self.pod_spec((subnet,), terminationGracePeriodSeconds=30, **self.priority(priority), **spec)

    def add(self, name, subnet, priority=1, app="", **spec):
        metadata = {"name": name, "labels": {"app": app or name}}
        self.create("v1", "pods", name, metadata=metadata, spec=self.spec_of(subnet, priority, **spec))

    def hold(self, subnet, *names, **options):
        for name in names:
            self.add(name, subnet, **options)
        self.until_bound(*names)

    def serve(self, plural, app, replicas, subnet):
        """Start a Deployment or StatefulSet of low priority."""
        template = {"metadata": {"labels": {"app": app}}, "spec": self.spec_of(subnet, 1)}
        template["spec"]["containers"][0]["readinessProbe"] = {"tcpSocket": {"port": 8000}}
        spec = {"replicas": replicas, "selector": {"matchLabels": {"app": app}}, "template": template}
        self.create("apps/v1", plural, app, spec=spec)
        self.landed(app, replicas)

    def plan_of(self, pod):
        """The reason of the pod's plan."""
        return (self.condition_of(pod, PREEMPTION) or {}).get("reason")

    def told(self, pod, text):
        eventually(f"{pod} to be told: {text}", lambda: text in (self.condition_of(pod) or {})["message"])
