"""Finds the autoscalers of a cluster, and those of their settings that matter for locks.

Nothing registers an autoscaler, and a cloud may run it out of sight. So this collects traces: Karpenter's
NodePools and node label, Cluster Autoscaler's status ConfigMap, and the Deployments of both.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.sharing.node_groups import Autoscaler
from sharing_affinity.checks.snapshot import Json, Snapshot

STATUS: Final = Ref("ConfigMap", "kube-system", "cluster-autoscaler-status")
POOL_LABEL: Final = "karpenter.sh/nodepool"
TITLES: Final = {Autoscaler.KARPENTER: "Karpenter", Autoscaler.CLUSTER_AUTOSCALER: "Cluster Autoscaler"}
KEEPS_NODE: Final = {
    Autoscaler.KARPENTER: "karpenter.sh/do-not-disrupt",
    Autoscaler.CLUSTER_AUTOSCALER: "cluster-autoscaler.kubernetes.io/scale-down-disabled",
}
"""Annotations of a node. With "true", the autoscaler does not remove the node."""
_FALSE: Final = ("0", "f", "F", "false", "FALSE", "False")
"""As Go's ParseBool has it. Karpenter takes the default for an invalid value."""


@dataclass(frozen=True, slots=True)
class Autoscalers:
    """``node_pools`` has the spec of each NodePool. ``simulates_claims``: Karpenter runs with
    ``--ignore-dra-requests=false``. Both are ``None`` if they could not be read."""

    found: frozenset[Autoscaler]
    node_pools: Mapping[str, Json] | None
    simulates_claims: bool | None

    def manager(self, node: Json) -> Autoscaler | None:
        """Name the autoscaler that may add and remove such a node. Cluster Autoscaler does not mark its
        nodes, so all others may be its own."""
        if POOL_LABEL in labels(node):
            return None if "replicas" in (self._pool(node) or {}) else Autoscaler.KARPENTER
        return Autoscaler.CLUSTER_AUTOSCALER if Autoscaler.CLUSTER_AUTOSCALER in self.found else None

    def consolidates(self, node: Json) -> bool | None:
        """Whether Karpenter removes one of its nodes although it has pods. ``None``: unknown."""
        if (pool := self._pool(node)) is None:
            return None
        rules = pool.get("disruption") or {}
        return rules.get("consolidationPolicy") != "WhenEmpty" and rules.get("consolidateAfter") != "Never"

    def _pool(self, node: Json) -> Json | None:
        return (self.node_pools or {}).get(labels(node)[POOL_LABEL])


def of(snapshot: Snapshot) -> Autoscalers:
    node_pools = None if "NodePool" in snapshot.lacks else snapshot.objects["NodePool"]
    return detect(
        snapshot.objects["Node"], node_pools, snapshot.objects["Deployment"], STATUS in snapshot.by_ref
    )


def detect(
    nodes: Sequence[Json], node_pools: Sequence[Json] | None, deployments: Sequence[Json], has_status: bool
) -> Autoscalers:
    """``has_status``: the ConfigMap of Cluster Autoscaler exists."""
    programs = list(_programs(deployments))
    settings = {_simulates_claims(container) for kind, container in programs if kind is Autoscaler.KARPENTER}
    found = {kind for kind, _ in programs}
    if node_pools or any(POOL_LABEL in labels(node) for node in nodes):
        found.add(Autoscaler.KARPENTER)
    if has_status:
        found.add(Autoscaler.CLUSTER_AUTOSCALER)
    pools = None if node_pools is None else {raw["metadata"]["name"]: raw["spec"] for raw in node_pools}
    simulates = True if True in settings else False if settings == {False} else None
    return Autoscalers(frozenset(found), pools, simulates)


def labels(raw: Json) -> Mapping[str, str]:
    return raw["metadata"].get("labels") or {}


def _programs(deployments: Sequence[Json]) -> Iterator[tuple[Autoscaler, Json]]:
    """Yield the containers that run an autoscaler."""
    for spec in (raw["spec"] for raw in deployments if raw["spec"].get("replicas") != 0):
        for container in spec["template"]["spec"]["containers"]:
            image = container.get("image", "").partition("@")[0]
            program = (container.get("command") or [image])[0].rpartition("/")[2].partition(":")[0]
            if program == "cluster-autoscaler":
                yield Autoscaler.CLUSTER_AUTOSCALER, container
            elif "karpenter/controller" in image or "KARPENTER_SERVICE" in _environment(container):
                yield Autoscaler.KARPENTER, container


def _environment(container: Json) -> dict[str, Json]:
    return {variable["name"]: variable for variable in container.get("env") or ()}


def _simulates_claims(container: Json) -> bool | None:
    """Read the flag, or else the environment. ``None``: the value is in another object."""
    for word in reversed([*(container.get("command") or ()), *(container.get("args") or ())]):
        flag, _, value = word.lstrip("-").partition("=")
        if flag == "ignore-dra-requests":
            return None if "$(" in value else bool(value == "false")
    variable = _environment(container).get("IGNORE_DRA_REQUESTS")
    if variable is None:
        return None if container.get("envFrom") else False
    return None if "valueFrom" in variable else variable.get("value") in _FALSE
