"""One test's node pool, with a driver, a node group and apps of its own."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

from e2e import local
from e2e.cluster import PATIENCE, Cluster, wait_for
from e2e.names import fresh, fresh_namespace
from harness.builders.placeholders import PODS, node_group, pods_of
from harness.control_plane.adopted import rule
from harness.control_plane.operator import MERGE, ROOT, SUBNET, Site, command, eventually
from harness.scaling.machines import POOL, Machine, Machines, Pool
from sharing_affinity.api.sharing.placeholders import ASK, BLOCK, KEEP, NAMESPACE, ROLE_LABEL
from sharing_affinity.api.stored import scale_down

Json = dict[str, Any]

GROUPS = "/apis/sharingaffinity.dev/v1alpha1/sharingaffinitynodegroups"


def allow_placeholders(cluster: Cluster) -> None:
    """Apply the component that turns node groups on."""
    cluster.kubectl("apply", "--server-side", "-k", str(ROOT / "manifests/components/autoscaling"))
    local.wait_usable(cluster, NAMESPACE)


@contextmanager
def limit_range(cluster: Cluster, **limits: Json) -> Iterator[None]:
    """A LimitRange for the containers of placeholders. It has to have a default limit."""
    meta = {"name": "limits", "namespace": NAMESPACE}
    spec = {"limits": [{"type": "Container", **limits}]}
    cluster.apply({"apiVersion": "v1", "kind": "LimitRange", "metadata": meta, "spec": spec})
    probe, _ = pods_of({**node_group(), "metadata": {"name": "probe", "uid": "1"}}, zero_requests=False)

    def in_force() -> bool:
        stored = cluster.request("POST", f"{PODS}?dryRun=All", probe)
        return "limits" in stored["spec"]["containers"][0]["resources"]

    try:
        wait_for("the LimitRange", in_force)
        yield
    finally:
        cluster.kubectl("delete", "limitrange", meta["name"], "--namespace", NAMESPACE)
        wait_for("the end of the LimitRange", lambda: not in_force())


class Fleet:
    """Nodes and pods are read from the census, and lag behind the API server for a moment."""

    patience = PATIENCE

    def __init__(self, machines: Machines, machine: Machine) -> None:
        self.name, self.cluster, self._machines = fresh_namespace(), machines.cluster, machines
        self.cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": self.name}})
        local.wait_usable(self.cluster, self.name)
        self.site = Site(self.cluster, self.name)
        self.pool = machines.pools[self.name] = Pool(self.site, machine)
        self.census = self.pool.census
        self._replicas: dict[str, int] = {}
        if machine.fence == "rule":
            self.adopt()

    def adopt(self, **spec: Any) -> None:
        self.site.declare(SUBNET, **spec)
        self.until("the rule", lambda: rule(self.site))

    # -- the node group -----------------------------------------------------------------------------

    def declare(self, **spec: Any) -> None:
        """Create or change the node group."""
        required = {
            "autoscaler": "Karpenter",
            "deviceClassNames": [self.site.device_class],
            "nodeSelector": {POOL: self.name},
            "maxNodes": 20,
        }
        kind = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinityNodeGroup"}
        self.cluster.apply({**kind, "metadata": {"name": self.name}, "spec": required | spec})

    def delete_group(self) -> None:
        self.census.note("the test deletes the group")
        self.cluster.kubectl("delete", "sang", self.name, "--ignore-not-found")

    def status(self) -> Json:
        status: Json = self.cluster.request("GET", f"{GROUPS}/{self.name}").get("status") or {}
        return status

    def condition(self, kind: str) -> tuple[str, str] | None:
        """Status and reason of a condition of the group."""
        found = self.status().get("conditions") or ()
        return next(((one["status"], one["reason"]) for one in found if one["type"] == kind), None)

    def events(self, reason: str, name: str = "") -> list[Json]:
        """The Events of an object, by default of the group."""
        query = f"fieldSelector=involvedObject.name={name or self.name},reason={reason}"
        return list(self.cluster.request("GET", f"/api/v1/events?{query}")["items"])

    # -- apps ---------------------------------------------------------------------------------------

    def run(self, subnets: str, pods: int = 1, *, cpu: str = "100m", slots: int = 1, **spec: Any) -> None:
        """Create or scale one ReplicaSet for each letter, with that letter as its subnet."""
        for subnet in subnets:
            kind = {"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaimTemplate"}
            claim = {"spec": self.site.claim_spec(subnet, slots=slots)}
            self.cluster.apply({**kind, "metadata": {"name": subnet, "namespace": self.name}, "spec": claim})
            claims = [{"name": "nic", "resourceClaimTemplateName": subnet}]
            self._replica_set(subnet, pods, cpu, resourceClaims=claims, **spec)

    def run_plain(self, pods: int, cpu: str) -> None:
        """Create or scale a ReplicaSet without claims on the nodes of the pool."""
        self._replica_set("plain", pods, cpu, nodeSelector={POOL: self.name})

    def run_daemon(self, cpu: str) -> None:
        everywhere = {
            "nodeSelector": {POOL: self.name},
            "tolerations": [{"operator": "Exists"}],
            "priorityClassName": "system-node-critical",
        }
        self.cluster.apply(self._app("DaemonSet", "daemon", cpu, everywhere))

    def end(self, *apps: str) -> None:
        """Scale these ReplicaSets to zero, or all."""
        for app in apps or list(self._replicas):
            self._replicas[app] = 0
            self.census.note(f"the test ends {app}")
            path = f"/apis/apps/v1/namespaces/{self.name}/replicasets/{app}"
            self.cluster.request("PATCH", path, {"spec": {"replicas": 0}}, content_type=MERGE)

    def _replica_set(self, name: str, pods: int, cpu: str, **spec: Any) -> None:
        self._replicas[name] = pods
        self.census.note(f"the test scales {name} to {pods}")
        self.cluster.apply(self._app("ReplicaSet", name, cpu, spec, replicas=pods))

    def _app(self, kind: str, name: str, cpu: str, pod: Json, **spec: Any) -> Json:
        labels = {"app": name}
        container = {"name": "main", "image": "none", "resources": {"requests": {"cpu": cpu}}}
        template = {"metadata": {"labels": labels}, "spec": {"containers": [container], **pod}}
        return {
            "apiVersion": "apps/v1",
            "kind": kind,
            "metadata": {"name": name, "namespace": self.name},
            "spec": {"selector": {"matchLabels": labels}, "template": template, **spec},
        }

    # -- trouble ------------------------------------------------------------------------------------

    def drain_device(self, node: str) -> None:
        self.census.note(f"the test drains {node}/eth0")
        drained = command(self.cluster.kubeconfig, "drain", "device", f"{node}/eth0", "--settle=0")
        assert drained.returncode == 0, drained.stderr

    def hang(self, node: str) -> None:
        """A machine hangs, and Kubernetes deletes the pods that do not tolerate this."""
        self.census.note(f"{node} hangs")
        self._machines.hang(node)
        for pod in self.running():
            if pod["spec"]["nodeName"] == node:
                path = self.site.path("pod", pod["metadata"]["name"])
                self.cluster.request("DELETE", path, {"gracePeriodSeconds": 2})

    # -- what there is ------------------------------------------------------------------------------

    def nodes(self) -> set[str]:
        return {node["metadata"]["name"] for node in list(self.census.nodes.values())}

    def pods(self, role: str | None = None) -> list[Json]:
        """The placeholders with that role, or the pods of the ReplicaSets."""
        return [pod for pod in list(self.census.pods.values()) if self._is(pod, role)]

    def running(self) -> list[Json]:
        return [
            pod
            for pod in self.pods()
            if pod["status"]["phase"] == "Running" and "deletionTimestamp" not in pod["metadata"]
        ]

    def waiting(self, role: str | None = None) -> list[Json]:
        return [pod for pod in self.pods(role) if "nodeName" not in pod["spec"]]

    def kept(self) -> set[str]:
        """The nodes with a keep pod."""
        return {pod["spec"]["nodeName"] for pod in self.pods(KEEP)}

    def used(self) -> set[str]:
        """The nodes with a running pod of a ReplicaSet."""
        return {pod["spec"]["nodeName"] for pod in self.running()}

    def kept_nodes(self) -> set[str]:
        """The nodes with a pod that the operator has annotated against a scale-down."""
        pods = (
            pod for pod in self.running() if scale_down.ANNOTATION in pod["metadata"].get("annotations", ())
        )
        return {pod["spec"]["nodeName"] for pod in pods}

    def placeholders(self) -> list[Json]:
        return self.pods(ASK) + self.pods(KEEP) + self.pods(BLOCK)

    def asked_on(self) -> list[str]:
        """The nodes of all ask pods that were ever bound, in that order."""
        return [pod["spec"]["nodeName"] for pod in list(self.census.bound.values()) if self._is(pod, ASK)]

    @property
    def asked(self) -> int:
        """The number of ask pods ever created."""
        return sum(self._is(pod, ASK) for pod in list(self.census.seen.values()))

    @property
    def created(self) -> int:
        """The number of nodes ever created."""
        return len(self.census.created)

    @property
    def evictions(self) -> int:
        """The number of evicted pods of the ReplicaSets."""
        return sum(self._is(pod, None) for pod in list(self.census.evicted.values()))

    def _is(self, pod: Json, role: str | None) -> bool:
        labels = pod["metadata"]["labels"]
        return bool(labels.get(ROLE_LABEL) == role if role else labels.get("app") in self._replicas)

    # -- waiting ------------------------------------------------------------------------------------

    def until(self, what: str, probe: Callable[[], Any]) -> Any:
        return eventually(what, lambda: self._machines.check() or probe(), self.patience)

    def until_running(self, pods: int | None = None) -> None:
        """Wait until so many pods of the ReplicaSets run, or all."""
        wanted = sum(self._replicas.values()) if pods is None else pods
        self.until(f"{wanted} running pods", lambda: len(self.running()) == wanted)

    def until_served(self, pods: int | None = None) -> None:
        """Like `until_running`. The only placeholders are then the keep pods of the nodes in use."""
        self.until_running(pods)
        self.until("keep pods only", lambda: self.kept() == self.used() and not self.pods(ASK))

    def stays(self, what: str, probe: Callable[[], object], seconds: float) -> None:
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            self._machines.check()
            assert probe(), f"expected for {seconds} s: {what}"
            time.sleep(0.1)

    def stays_through_two_plans(self, what: str, probe: Callable[[], object]) -> None:
        """A new group gets its status from a plan that has begun after its creation."""

        def planned(name: str) -> bool:
            assert probe(), f"expected to stay: {what}"
            return self.cluster.request("GET", f"{GROUPS}/{name}")["status"]["observedGeneration"] == 1

        for name in (fresh("turn-"), fresh("turn-")):
            self.cluster.request("POST", GROUPS, node_group(name, deviceClassNames=[name]))
            self.until("a later plan", partial(planned, name))
            self.cluster.request("DELETE", f"{GROUPS}/{name}")
        assert probe(), f"expected to stay: {what}"

    def report(self) -> str:
        """The numbers, then all that has happened."""
        numbers = f"nodes ever created: {self.created}, evictions: {self.evictions}"
        return "\n".join([numbers, *self.census.history])
