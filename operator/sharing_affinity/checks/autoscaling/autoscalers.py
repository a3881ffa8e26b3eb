"""Finds the autoscalers of a cluster.

Nothing registers an autoscaler, and a cloud may run it out of sight. So this collects traces: Karpenter's
NodePools and node label, Cluster Autoscaler's status ConfigMap, and the Deployments of both.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.api.sharing.node_groups import KARPENTER_POOL_LABEL, Autoscaler
from sharing_affinity.checks.snapshot import Snapshot

STATUS: Final = Ref("ConfigMap", "kube-system", "cluster-autoscaler-status")
TITLES: Final = {Autoscaler.KARPENTER: "Karpenter", Autoscaler.CLUSTER_AUTOSCALER: "Cluster Autoscaler"}
SCALE_DOWN_DISABLED: Final = "cluster-autoscaler.kubernetes.io/scale-down-disabled"


@dataclass(frozen=True, slots=True)
class Autoscalers:
    """``node_pools`` has the spec of each NodePool, or is ``None`` if they could not be read."""

    found: frozenset[Autoscaler]
    node_pools: Mapping[str, ReadOnlyJSON] | None

    def manager(self, node: ReadOnlyJSON) -> Autoscaler | None:
        """Name the autoscaler that may add and remove such a node. Cluster Autoscaler does not mark its
        nodes, so all others may be its own."""
        if KARPENTER_POOL_LABEL in labels(node):
            return None if "replicas" in (self._pool(node) or {}) else Autoscaler.KARPENTER
        return Autoscaler.CLUSTER_AUTOSCALER if Autoscaler.CLUSTER_AUTOSCALER in self.found else None

    def _pool(self, node: ReadOnlyJSON) -> ReadOnlyJSON | None:
        return (self.node_pools or {}).get(labels(node)[KARPENTER_POOL_LABEL])


def of(snapshot: Snapshot) -> Autoscalers:
    node_pools = None if "NodePool" in snapshot.lacks else snapshot.objects["NodePool"]
    return detect(
        snapshot.objects["Node"], node_pools, snapshot.objects["Deployment"], STATUS in snapshot.by_ref
    )


def detect(
    nodes: Sequence[ReadOnlyJSON],
    node_pools: Sequence[ReadOnlyJSON] | None,
    deployments: Sequence[ReadOnlyJSON],
    has_status: bool,
) -> Autoscalers:
    """``has_status``: the ConfigMap of Cluster Autoscaler exists."""
    found = set(_programs(deployments))
    if node_pools or any(KARPENTER_POOL_LABEL in labels(node) for node in nodes):
        found.add(Autoscaler.KARPENTER)
    if has_status:
        found.add(Autoscaler.CLUSTER_AUTOSCALER)
    pools = None if node_pools is None else {raw["metadata"]["name"]: raw["spec"] for raw in node_pools}
    return Autoscalers(frozenset(found), pools)


def labels(raw: ReadOnlyJSON) -> Mapping[str, str]:
    return raw["metadata"].get("labels") or {}


def _programs(deployments: Sequence[ReadOnlyJSON]) -> Iterator[Autoscaler]:
    """Yield the autoscalers that these Deployments run."""
    for spec in (raw["spec"] for raw in deployments if raw["spec"].get("replicas") != 0):
        for container in spec["template"]["spec"]["containers"]:
            image = container.get("image", "").partition("@")[0]
            program = (container.get("command") or [image])[0].rpartition("/")[2].partition(":")[0]
            if program == "cluster-autoscaler":
                yield Autoscaler.CLUSTER_AUTOSCALER
            elif "karpenter/controller" in image or "KARPENTER_SERVICE" in _environment(container):
                yield Autoscaler.KARPENTER


def _environment(container: ReadOnlyJSON) -> dict[str, ReadOnlyJSON]:
    return {variable["name"]: variable for variable in container.get("env") or ()}
