"""Reads what ``sharing-affinity doctor`` needs to judge autoscalers and node groups."""

from __future__ import annotations

from typing import Final

from sharing_affinity.api import names, placeholders
from sharing_affinity.checks.doctor import autoscalers, node_groups, scaling
from sharing_affinity.checks.doctor.autoscalers import Json, labels
from sharing_affinity.checks.doctor.visible import Visible
from sharing_affinity.checks.verdicts import OK, WRONG, Finding
from sharing_affinity.engine import Options
from sharing_affinity.runtime.kube import kinds
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.kinds import Kind
from sharing_affinity.runtime.scaling.placeholder_writes import REMEDY

_NODE_POOLS: Final = Kind("NodePool", "karpenter.sh/v1", "nodepools", optional=True)
_DEPLOYMENTS: Final = Kind("Deployment", "apps/v1", "deployments", namespaced=True)
_PRIORITY_CLASSES: Final = Kind("PriorityClass", "scheduling.k8s.io/v1", "priorityclasses")
_POLICY: Final = "sharing-affinity-pause-pods"
_NAMESPACE_LABELS: Final = {
    "app.kubernetes.io/part-of": "sharing-affinity",
    "app.kubernetes.io/component": "placeholders",
}


async def check(client: Client, driver: str | None, options: Options) -> list[Finding]:
    """Check all node groups, and the nodes of one driver or of all."""
    read = Visible(client)
    stored, nodes = await read.all(kinds.NODE_GROUPS), await read.all(kinds.NODES)
    found = autoscalers.detect(
        nodes or (),
        await read.all(_NODE_POOLS),
        await read.all(_DEPLOYMENTS) or (),
        bool(await read.named(kinds.CONFIG_MAPS, "cluster-autoscaler-status", "kube-system")),
    )
    findings = []
    if not found.found and not read.unseen:
        findings.append(Finding(scaling.CHECK, OK, "neither Karpenter nor Cluster Autoscaler was found"))
    elif found.found and stored is not None and nodes is not None:
        pools = await read.pools(driver, options)
        if pools is not None:
            findings += scaling.check(found, nodes, pools, list(node_groups.working(stored)))
    if stored:
        classes = await read.all(kinds.CLASSES)
        known = None if classes is None else [raw["metadata"]["name"] for raw in classes]
        findings += node_groups.check(stored, known, nodes or (), found)
    findings += await _component(read, needed=bool(stored))
    return findings + read.gaps(scaling.CHECK)


async def _component(read: Visible, *, needed: bool) -> list[Finding]:
    """Check the parts of manifests/components/autoscaling. The status of a group tells of the Role."""
    namespaces = await read.all(kinds.NAMESPACES)
    installed = any(_NAMESPACE_LABELS.items() <= labels(raw).items() for raw in namespaces or ())
    if not needed and not installed:
        return []
    bindings = await read.all(kinds.BINDINGS)
    policies = await read.all(kinds.POLICIES)
    parts = {
        f"namespace {placeholders.NAMESPACE}": namespaces is None or installed,
        f"PriorityClass {placeholders.PRIORITY_CLASS}": (
            await read.named(_PRIORITY_CLASSES, placeholders.PRIORITY_CLASS) != []
        ),
        f"policy {_POLICY}": policies is None or any(raw["metadata"]["name"] == _POLICY for raw in policies),
        f"the binding of {_POLICY} with the action Deny": bindings is None or any(map(_denies, bindings)),
    }
    if missing := [part for part, exists in parts.items() if not exists]:
        found = f"the placeholder pods of {names.NODE_GROUP_KIND}s lack: {', '.join(missing)}"
        return [Finding(node_groups.CHECK, WRONG, found, REMEDY)]
    return []


def _denies(binding: Json) -> bool:
    return binding["spec"].get("policyName") == _POLICY and "Deny" in binding["spec"]["validationActions"]
