"""Tells the taints that new nodes of a group will have from those that show the state of one node."""

from typing import Final

from sharing_affinity.api.core.nodes import REMOVAL_MARKS, NodeTaint
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.api.parsing.raw_objects import values_at
from sharing_affinity.api.sharing.node_groups import KARPENTER_POOL_LABEL
from sharing_affinity.checks.autoscaling.autoscalers import Autoscalers, labels

_PASSING: Final = (
    "node.kubernetes.io/",
    "node.cloudprovider.kubernetes.io/",
    "karpenter.sh/",
    "ignore-taint.cluster-autoscaler.kubernetes.io/",
    "startup-taint.cluster-autoscaler.kubernetes.io/",
    "status-taint.cluster-autoscaler.kubernetes.io/",
    "cloud.google.com/impending-node-termination",
    *REMOVAL_MARKS,
)
"""How the keys begin. Administrators use others with kubernetes.io, such as node-role.kubernetes.io/gpu."""


def lasting(node: ReadOnlyJSON, autoscalers: Autoscalers) -> list[NodeTaint]:
    """List the taints that an ask pod has to tolerate, or that the node prefers it to."""
    pool = (autoscalers.node_pools or {}).get(labels(node).get(KARPENTER_POOL_LABEL, ""), {})
    at_startup = set(values_at([pool], "template.spec.startupTaints.key", str))
    return [
        NodeTaint(taint["key"], taint.get("value") or "", taint.get("effect") or "")
        for taint in (node.get("spec") or {}).get("taints") or ()
        if not taint["key"].startswith(_PASSING) and taint["key"] not in at_startup
    ]
