"""Checks the status, the names, the tolerations and the overlaps of SharingAffinityNodeGroups."""

from collections.abc import Iterator, Sequence
from itertools import combinations
from typing import Any, Final

from sharing_affinity.api import BadObject, names
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.keys import some
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.api.parsing.raw_objects import valid
from sharing_affinity.api.reasons import READY, GroupReason
from sharing_affinity.api.sharing.node_groups import (
    KARPENTER_POOL_LABEL,
    Autoscaler,
    NodeGroup,
    parse_node_group,
)
from sharing_affinity.checks.autoscaling import autoscalers, taints
from sharing_affinity.checks.autoscaling.autoscalers import Autoscalers, labels
from sharing_affinity.checks.findings import OK, UNKNOWN, WARNING, WRONG, CheckResult
from sharing_affinity.checks.snapshot import Snapshot, ref_of
from sharing_affinity.process.command_errors import suggestion

CHECK: Final = "node groups"
type _Problem = tuple[str, str, str]
"""Verdict, what a group does, and the remedy."""


def selects(group: NodeGroup, node: ReadOnlyJSON) -> bool:
    return group.node_selector.items() <= labels(node).items()


def working(stored: Sequence[ReadOnlyJSON]) -> Iterator[NodeGroup]:
    """Yield the groups whose keep pods the operator creates."""
    return (group for group in valid(parse_node_group, stored) if group.is_working)


def broken(snapshot: Snapshot) -> Iterator[CheckResult]:
    classes = None if "DeviceClass" in snapshot.lacks else [*snapshot.classes]
    objects = snapshot.objects
    return check(objects[names.NODE_GROUP_KIND], classes, objects["Node"], autoscalers.of(snapshot))


def check(
    stored: Sequence[ReadOnlyJSON],
    classes: Sequence[str] | None,
    nodes: Sequence[ReadOnlyJSON],
    autoscalers: Autoscalers,
) -> Iterator[CheckResult]:
    """``classes`` are the names of all DeviceClasses, or ``None`` if they could not be read."""
    groups = []
    for raw in stored:
        try:
            groups.append(group := parse_node_group(raw))
        except BadObject as error:
            yield CheckResult(CHECK, UNKNOWN, str(error), "use the command line of the operator's version")
            continue
        problems = [*_status(raw), *_classes(group, classes), *_autoscaler(group, nodes, autoscalers)]
        problems += _tolerations(group, nodes, autoscalers)
        for verdict, found, remedy in problems:
            yield CheckResult(
                CHECK, verdict, f"{names.NODE_GROUP_KIND} {group.name} {found}", remedy, ref_of(raw)
            )
        if not problems:
            yield CheckResult(CHECK, OK, f"{names.NODE_GROUP_KIND} {group.name} is ready")
    for one, other in combinations(groups, 2):
        if shared := _overlap(one, other, nodes):
            found = f"{one.name} and {other.name} overlap, so each counts and keeps {shared}"
            yield CheckResult(
                CHECK, WRONG, found, "select distinct nodes, or list all DeviceClasses in one group"
            )


def as_ready(raw: ReadOnlyJSON) -> dict[str, Any]:
    """Return a manifest with the status that it should get."""
    conditions = [{"type": READY, "status": "True"}]
    return {
        **raw,
        "status": {"observedGeneration": raw["metadata"].get("generation"), "conditions": conditions},
    }


def _ready(raw: ReadOnlyJSON) -> ReadOnlyJSON | None:
    """The condition Ready, unless it is about an earlier spec."""
    status = raw.get("status") or {}
    if status.get("observedGeneration") != raw["metadata"].get("generation"):
        return None
    return next((c for c in status.get("conditions") or () if c["type"] == READY), None)


def _status(raw: ReadOnlyJSON) -> Iterator[_Problem]:
    ready = _ready(raw)
    if ready is None:
        remedy = "check that an operator leads, and that its version and ClusterRole have node groups"
        yield WRONG, "has no status for its present spec", remedy
    elif ready["status"] != "True":
        yield WRONG, f"is not ready: {ready['message']}", f"see {ready['reason']} in docs/troubleshooting.md"
    elif ready.get("reason") == GroupReason.OVERDUE:
        yield WARNING, "has requested nodes, but none came in time", Cause.NODE_OVERDUE.advice


def _classes(group: NodeGroup, classes: Sequence[str] | None) -> Iterator[_Problem]:
    if classes is None:
        return
    for name in sorted(group.device_classes - set(classes)):
        found = f"names DeviceClass {name}, which does not exist{suggestion(name, classes)}"
        yield WRONG, found, "install the driver, or correct spec.deviceClassNames"


def _autoscaler(
    group: NodeGroup, nodes: Sequence[ReadOnlyJSON], autoscalers: Autoscalers
) -> Iterator[_Problem]:
    own = [node for node in nodes if selects(group, node)]
    pool, pools = group.node_selector.get(KARPENTER_POOL_LABEL), autoscalers.node_pools
    by_karpenter = pool is not None or any(KARPENTER_POOL_LABEL in labels(node) for node in own)
    if group.autoscaler is Autoscaler.CLUSTER_AUTOSCALER and by_karpenter:
        yield WRONG, "names ClusterAutoscaler, but selects nodes of Karpenter", "correct spec.autoscaler"
    elif pool is not None and pools is not None and pool not in pools:
        found = f"selects NodePool {pool}, which does not exist{suggestion(pool, sorted(pools))}"
        yield WRONG, found, "create the NodePool, or correct spec.nodeSelector"
    elif group.autoscaler is Autoscaler.KARPENTER and pools == {}:
        yield WRONG, "names Karpenter, but no NodePool exists", "create one, or correct spec.autoscaler"
    elif group.autoscaler is Autoscaler.KARPENTER and own and not by_karpenter:
        found = "names Karpenter, which manages none of its nodes"
        yield WARNING, found, "check spec.autoscaler and spec.nodeSelector"
    elif group.autoscaler not in autoscalers.found:
        yield (
            WARNING,
            f"names {group.autoscaler}, which was not found",
            "check that it runs, and spec.autoscaler",
        )


def _tolerations(
    group: NodeGroup, nodes: Sequence[ReadOnlyJSON], autoscalers: Autoscalers
) -> Iterator[_Problem]:
    refused = {
        (taint.key, node["metadata"]["name"])
        for node in nodes
        if selects(group, node)
        for taint in taints.lasting(node, autoscalers)
        if taint.effect != "PreferNoSchedule" and not any(one.tolerates(taint) for one in group.tolerations)
    }
    if keys := sorted({key for key, _ in refused}):
        where = some(sorted({name for _, name in refused}))
        found = f"does not tolerate taint {some(keys)} of node {where}, so the autoscaler adds no such node"
        entries = ", ".join(f'{{key: "{key}", operator: Exists}}' for key in keys)
        yield WARNING, found, f"if new nodes have such a taint too, add to spec.tolerations: [{entries}]"


def _overlap(one: NodeGroup, other: NodeGroup, nodes: Sequence[ReadOnlyJSON]) -> str:
    """Name the nodes that two groups have in common, now or as soon as there are any."""
    if both := [node["metadata"]["name"] for node in nodes if selects(one, node) and selects(other, node)]:
        return f"node {some(sorted(both))}"
    for wide, narrow in ((one, other), (other, one)):
        if wide.node_selector.items() <= narrow.node_selector.items():
            return f"the nodes of {narrow.name}"
    return ""
