"""Drafts the SharingAffinityNodeGroups for nodes that have none."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import names
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.api.sharing.node_groups import KARPENTER_POOL_LABEL, Autoscaler
from sharing_affinity.checks.autoscaling import autoscalers, taints
from sharing_affinity.checks.autoscaling.autoscalers import labels
from sharing_affinity.checks.snapshot import Snapshot, selected

_MACHINES: Final = (
    KARPENTER_POOL_LABEL,
    "cloud.google.com/gke-nodepool",
    "eks.amazonaws.com/nodegroup",
    "kubernetes.azure.com/agentpool",
    "node.kubernetes.io/instance-type",
)
"""Labels of equal machines, which an autoscaler knows before a node exists. The first one counts."""
_TO_BE_SET: Final = {"example.com/node-group": "shared-devices"}


def drafts(
    snapshot: Snapshot,
    autoscaler: Autoscaler,
    nodes: Sequence[ReadOnlyJSON],
    pools: Mapping[str, Sequence[Pool]],
) -> Iterator[ReadOnlyJSON]:
    """Yield a group for each kind of machine. It allows as many nodes as there are. ``pools`` is by node."""
    common, groups = (
        _common_labels(nodes) or _TO_BE_SET,
        dict[tuple[tuple[str, str], ...], list[ReadOnlyJSON]](),
    )
    for node in nodes:
        selector = next(({key: labels(node)[key]} for key in _MACHINES if key in labels(node)), common)
        groups.setdefault(tuple(selector.items()), []).append(node)
    present = autoscalers.of(snapshot)
    for entries, members in sorted(groups.items()):
        drivers = {pool.driver for node in members for pool in pools[node["metadata"]["name"]]}
        giving = sorted(
            name for name in snapshot.classes if any(snapshot.may_give(name, one) for one in drivers)
        )
        keys = sorted({taint.key for node in members for taint in taints.lasting(node, present)})
        spec = {
            "autoscaler": str(autoscaler),
            "deviceClassNames": [name for name in giving if selected(snapshot.classes[name])] or giving,
            "nodeSelector": dict(entries),
            **({"tolerations": [{"key": key, "operator": "Exists"} for key in keys]} if keys else {}),
            "maxNodes": len(members),
        }
        metadata = {"name": re.sub("[^a-z0-9]+", "-", entries[0][1].lower()) or "shared-devices"}
        yield {
            "apiVersion": names.API_VERSION,
            "kind": names.NODE_GROUP_KIND,
            "metadata": metadata,
            "spec": spec,
        }


def _common_labels(nodes: Sequence[ReadOnlyJSON]) -> Mapping[str, str]:
    common = set(labels(nodes[0]).items()).intersection(*(labels(node).items() for node in nodes))
    return {key: value for key, value in sorted(common) if "kubernetes.io/" not in key}
