"""A stand-in for Cluster Autoscaler, whose Go modules tests cannot pin.

It follows these rules of kubernetes-sigs/cluster-autoscaler 33c3f97, with the default flags:

* A device has room if it has capacity. Locks and DeviceTaintRules do not count.
* A node is added for pending pods that fit on no node, also on none that is starting.
* A node may go if at most half of its devices are allocated (`core/scaledown/eligibility`), no pod forbids
  it, and its pods fit on the other nodes (`simulator/cluster.go`).
* A pod with a `hostPath`, or an `emptyDir` on disk, forbids it, unless it belongs to a DaemonSet or an
  annotation allows its eviction (`utils/drain/drain.go`).
* One node at a time is tainted, drained through the Eviction API, and deleted.

It has no timers: the test says when a node has been unneeded for long enough. Each claim takes one slot, and
CPU is never short.
"""

from collections import Counter
from math import ceil
from typing import Any

from harness.control_plane.operator import MERGE
from harness.scaling.fleet import Fleet
from harness.scaling.machines import CPUS, INSTANCE_TYPE, NOT_READY, SLOTS
from sharing_affinity.api.sharing.placeholders import ASK

Json = dict[str, Any]

NODE_GROUP = "eks.amazonaws.com/nodegroup"
STATUS = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "metadata": {"name": "cluster-autoscaler-status", "namespace": "kube-system"},
}
_SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"
_REMOVAL = {"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}
_THRESHOLD = 0.5


class AutoscaledFleet(Fleet):
    """For `Machines` with the label `NODE_GROUP`."""

    def declare(self, **spec: Any) -> None:
        super().declare(autoscaler="ClusterAutoscaler", nodeSelector={NODE_GROUP: self.name}, **spec)

    def add_node(self) -> str:
        name, labels = f"{self.name}-{self.created}", {NODE_GROUP: self.name, INSTANCE_TYPE: "small"}
        self.cluster.add_node(name, labels=labels, taints=[NOT_READY], allocatable={"cpu": str(CPUS)})
        self.until("the new node", lambda: name in self.nodes())
        return name

    def scale_up(self) -> None:
        placeholders = [pod["spec"].get("nodeName") for pod in self.placeholders()]
        for_asks = len(self.waiting(ASK)) - len(self.nodes().difference(placeholders))
        for _ in range(max(for_asks, self._needed() - len(self.nodes()))):
            self.add_node()

    def scale_down(self) -> None:
        """Remove one node, if the rules allow it."""
        if self._needed() >= len(self.nodes()):
            return
        claims = self.cluster.request(
            "GET", f"/apis/resource.k8s.io/v1/namespaces/{self.name}/resourceclaims"
        )
        allocations = filter(None, (claim["status"].get("allocation") for claim in claims["items"]))
        devices = {(one["pool"], one["device"]) for held in allocations for one in held["devices"]["results"]}
        used = Counter(node for node, _ in devices)
        for node in sorted(self.nodes()):
            if used[node] / self.pool.machine.devices <= _THRESHOLD and all(map(_may_go, self._on(node))):
                self._remove(node)
                return

    def _needed(self) -> int:
        return ceil(sum(self._replicas.values()) / (self.pool.machine.devices * SLOTS))

    def _on(self, node: str) -> list[Json]:
        return list(self.cluster.request("GET", f"/api/v1/pods?fieldSelector=spec.nodeName={node}")["items"])

    def _remove(self, node: str) -> None:
        self.census.note(f"the autoscaler removes {node}")
        path = f"/api/v1/nodes/{node}"
        self.cluster.request("PATCH", path, {"spec": {"taints": [_REMOVAL]}}, content_type=MERGE)
        self.cluster.kubectl("drain", node)
        self.cluster.request("DELETE", path)
        self.until("the node to go", lambda: node not in self.nodes() | self.used())


def _may_go(pod: Json) -> bool:
    annotations = pod["metadata"].get("annotations", {})
    owners = pod["metadata"].get("ownerReferences", ())
    if annotations.get(_SAFE_TO_EVICT) == "true" or any(owner["kind"] == "DaemonSet" for owner in owners):
        return True
    safe = annotations.get(f"{_SAFE_TO_EVICT}-local-volumes", "").split(",")
    volumes = (volume for volume in pod["spec"].get("volumes", ()) if volume["name"] not in safe)
    return annotations.get(_SAFE_TO_EVICT) != "false" and not any(map(_is_local, volumes))


def _is_local(volume: Json) -> bool:
    return "hostPath" in volume or ("emptyDir" in volume and volume["emptyDir"].get("medium") != "Memory")
