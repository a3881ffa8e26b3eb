"""The checks of ``sharing-affinity doctor`` for nodes with shared devices that an autoscaler manages.

No autoscaler sees locks. Without a node group, none adds a node for a pod that waits for one, and some remove
a node because its pod seems to fit on a device with another lock.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.keys import some
from sharing_affinity.api.node_groups import Autoscaler, NodeGroup
from sharing_affinity.checks.doctor.autoscalers import KEEPS_NODE, TITLES, Autoscalers, Json
from sharing_affinity.checks.doctor.node_groups import selects
from sharing_affinity.checks.verdicts import OK, UNKNOWN, WARNING, WRONG, Finding
from sharing_affinity.pools import Pool

CHECK: Final = "autoscaler"
_ADD_GROUP: Final = (
    f"cover the nodes with a {names.NODE_GROUP_KIND} that is Ready (docs/tasks/autoscaling.md)"
)


class _Risk(NamedTuple):
    """A finding whose text lacks the nodes."""

    verdict: str
    found: str
    remedy: str


_NO_SCALE_UP: Final = {
    autoscaler: _Risk(
        WARNING, f"{title} adds no node for pods that wait for the shared devices of {{}}", _ADD_GROUP
    )
    for autoscaler, title in TITLES.items()
}
_CONSOLIDATION: Final = _Risk(
    WRONG,
    "Karpenter has --ignore-dra-requests=false and consolidates, so it can remove {} and strand the pods",
    f"{_ADD_GROUP}, or set consolidationPolicy: WhenEmpty in the NodePool",
)
_UNKNOWN_CONSOLIDATION: Final = _Risk(
    UNKNOWN,
    "Karpenter's settings were not found. With --ignore-dra-requests=false, it can remove {} and strand "
    "the pods",
    _CONSOLIDATION.remedy,
)
_RULE_FENCE: Final = _Risk(
    WRONG,
    "Cluster Autoscaler ignores DeviceTaintRules, so it can remove {} and strand the pods",
    f"{_ADD_GROUP}. Annotate nodes that it does not manage with "
    f"{KEEPS_NODE[Autoscaler.CLUSTER_AUTOSCALER]}=true",
)
_COUNT_FENCE: Final = _Risk(
    WRONG,
    "Cluster Autoscaler does not remove {} even when empty: the resourceSliceCount of its ResourceSlices "
    "includes the SharingAffinitySlices",
    f"let the driver count only its ResourceSlices there, and taint its devices with {names.FENCE_KEY}",
)


def check(
    autoscalers: Autoscalers, nodes: Sequence[Json], pools: Iterable[Pool], working: Sequence[NodeGroup]
) -> Iterator[Finding]:
    """Check the nodes of the affinity pools. The ``working`` groups keep their nodes."""
    shared = by_node(pools)
    managed = [
        (node, autoscaler)
        for node in nodes
        if node["metadata"]["name"] in shared and (autoscaler := autoscalers.manager(node))
    ]
    affected: dict[_Risk, list[str]] = defaultdict(list)
    for node, autoscaler in managed:
        name, covered = node["metadata"]["name"], any(selects(group, node) for group in working)
        if not covered:
            affected[_NO_SCALE_UP[autoscaler]].append(name)
        if (node["metadata"].get("annotations") or {}).get(KEEPS_NODE[autoscaler]) == "true":
            continue
        if autoscaler is Autoscaler.KARPENTER:
            risk = None if covered else _consolidation(autoscalers, node)
        else:
            risk = _fence(shared[name], covered)
        if risk:
            affected[risk].append(name)
    for risk, hosts in affected.items():
        yield Finding(CHECK, risk.verdict, risk.found.format(f"node {some(sorted(hosts))}"), risk.remedy)
    if affected:
        return
    found = " and ".join(TITLES[autoscaler] for autoscaler in sorted(autoscalers.found))
    if managed:
        yield Finding(CHECK, OK, f"node groups cover all nodes with shared devices that {found} may manage")
    elif shared or working:
        yield Finding(CHECK, OK, f"no node of {found} has shared devices now")
    else:
        remedy = f"create a {names.NODE_GROUP_KIND} (docs/tasks/autoscaling.md)"
        yield Finding(CHECK, WARNING, f"{found} will not add the first node with shared devices", remedy)


def by_node(pools: Iterable[Pool]) -> dict[str, list[Pool]]:
    found: dict[str, list[Pool]] = defaultdict(list)
    for pool in (pool for pool in pools if pool.affinity):
        for node in {entry.slice.node_name or entry.device.node_name for entry in pool.listed} - {""}:
            found[node].append(pool)
    return found


def _consolidation(autoscalers: Autoscalers, node: Json) -> _Risk | None:
    conditions = (autoscalers.simulates_claims, autoscalers.consolidates(node))
    if False in conditions:
        return None
    return _CONSOLIDATION if all(conditions) else _UNKNOWN_CONSOLIDATION


def _fence(pools: Sequence[Pool], covered: bool) -> _Risk | None:
    # Keep pods do not help here: the node stays with or without them.
    if any(pool.complete and pool.members[0].count > len(pool.members) for pool in pools):
        return _COUNT_FENCE
    fenced = (entry.device for pool in pools for entry in pool.listed if entry.fenced)
    by_rule = any(not any(taint.is_fence for taint in device.taints) for device in fenced)
    return _RULE_FENCE if by_rule and not covered else None
