"""Finds nodes with locks that an autoscaler adds or removes wrongly.

No autoscaler sees locks. Without a node group, none adds a node for a pod that waits for one.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import names
from sharing_affinity.api.keys import some
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.api.parsing.raw_objects import valid
from sharing_affinity.api.sharing.node_groups import Autoscaler, parse_node_group
from sharing_affinity.checks.autoscaling import autoscalers, first_groups
from sharing_affinity.checks.autoscaling.autoscalers import SCALE_DOWN_DISABLED, TITLES
from sharing_affinity.checks.autoscaling.node_groups import selects, working
from sharing_affinity.checks.findings import OK, WARNING, WRONG, CheckResult, driver_ref
from sharing_affinity.checks.snapshot import Snapshot, ref_of

CHECK: Final = "autoscaler"
_ADD_GROUP: Final = (
    f"cover the nodes with a {names.NODE_GROUP_KIND} that is Ready (docs/tasks/autoscaling.md)"
)
_CLAIM_QUOTAS: Final = (
    ".deviceclass.resource.k8s.io/devices",
    "count/resourceclaims.resource.k8s.io",
    "pods",
)
"""The endings of the resources by which a ResourceQuota bounds the pods that wait."""


class _Node(NamedTuple):
    """A node with locks that an autoscaler manages."""

    raw: ReadOnlyJSON
    autoscaler: Autoscaler
    pools: list[Pool]
    has_group: bool


def without_scale_up(snapshot: Snapshot) -> Iterator[CheckResult]:
    managed, stored = _managed(snapshot), snapshot.objects[names.NODE_GROUP_KIND]
    groups = list(valid(parse_node_group, stored))
    for autoscaler, title in TITLES.items():
        bare = [node for node in managed if node.autoscaler is autoscaler and not node.has_group]
        new = [node.raw for node in bare if not any(selects(group, node.raw) for group in groups)]
        drafts = tuple(first_groups.drafts(snapshot, autoscaler, new, by_node(snapshot))) if new else ()
        found = f"{title} adds no node for pods that wait for the shared devices of {{}}"
        yield from (replace(one, manifests=drafts) for one in _on(bare, WARNING, found, _ADD_GROUP))
    present = " and ".join(TITLES[one] for one in sorted(autoscalers.of(snapshot).found))
    if not present or not all(node.has_group for node in managed):
        return
    if managed:
        yield CheckResult(
            CHECK, OK, f"node groups cover all nodes with shared devices that {present} may manage"
        )
    elif by_node(snapshot) or any(working(stored)):
        yield CheckResult(CHECK, OK, f"no node of {present} has devices with locks now")
    else:
        remedy = f"create a {names.NODE_GROUP_KIND} (docs/tasks/autoscaling.md)"
        yield CheckResult(
            CHECK, WARNING, f"{present} will not add the first node with shared devices", remedy
        )


def without_scale_down(snapshot: Snapshot) -> Iterator[CheckResult]:
    return _on(
        [node for node in _of_cluster_autoscaler(snapshot) if _is_incomplete(node)],
        WRONG,
        "Cluster Autoscaler does not remove {} even when empty: the resourceSliceCount of its ResourceSlices "
        "includes the SharingAffinitySlices",
        f"let the driver count only its ResourceSlices there, and taint its devices with {names.FENCE_KEY}",
    )


def beyond_lock_limits(snapshot: Snapshot) -> Iterator[CheckResult]:
    exposed = {
        pool.driver for node in _of_cluster_autoscaler(snapshot) for pool in node.pools if _needs_rule(pool)
    }
    bounded = {
        raw["metadata"]["namespace"]
        for raw in snapshot.objects["ResourceQuota"]
        if any(resource.endswith(_CLAIM_QUOTAS) for resource in raw["spec"].get("hard") or ())
    }
    for driver in snapshot.declared:
        if not (limits := driver.lock_limits) or driver.meta.name not in exposed:
            continue
        users = {*limits.namespaces, *(pod.meta.namespace for _, pod in snapshot.samples_of(driver).pods)}
        if limited := sorted(name for name in users - bounded if limits.of(name) is not None):
            found = (
                f"Cluster Autoscaler does not see the lock limits of driver {driver.meta.name}, and adds "
                f"nodes for the refused pods of namespace {some(limited)}"
            )
            remedy = "limit these pods with a ResourceQuota too (docs/tasks/lock-limits.md)"
            yield CheckResult(CHECK, WARNING, found, remedy, driver_ref(driver.meta.name), "spec.lockLimits")


def by_node(snapshot: Snapshot, wanted: Callable[[Pool], bool] = bool) -> dict[str, list[Pool]]:
    """Group the affinity pools of the checked drivers."""
    found: dict[str, list[Pool]] = defaultdict(list)
    for pool in filter(wanted, (p for p in snapshot.pools if p.affinity and p.driver in snapshot.drivers)):
        for node in {entry.slice.node_name or entry.device.node_name for entry in pool.listed} - {""}:
            found[node].append(pool)
    return found


def _managed(snapshot: Snapshot) -> list[_Node]:
    """List the nodes that need a group. An autoscaler judges an adopted driver without locks rightly."""
    present, groups = autoscalers.of(snapshot), list(working(snapshot.objects[names.NODE_GROUP_KIND]))
    locked = by_node(
        snapshot, lambda pool: bool(pool.extractors) or pool.by_namespace or not _needs_rule(pool)
    )
    found = []
    for raw in snapshot.objects["Node"]:
        if (pools := locked.get(raw["metadata"]["name"])) and (autoscaler := present.manager(raw)):
            is_kept = (raw["metadata"].get("annotations") or {}).get(SCALE_DOWN_DISABLED) == "true"
            if is_kept and autoscaler is Autoscaler.CLUSTER_AUTOSCALER:
                continue  # people set this on nodes that it does not manage
            found.append(_Node(raw, autoscaler, pools, any(selects(one, raw) for one in groups)))
    return sorted(found, key=lambda node: ref_of(node.raw))


def _of_cluster_autoscaler(snapshot: Snapshot) -> Iterable[_Node]:
    return (node for node in _managed(snapshot) if node.autoscaler is Autoscaler.CLUSTER_AUTOSCALER)


def _needs_rule(pool: Pool) -> bool:
    return any(one.fenced and not any(taint.is_fence for taint in one.device.taints) for one in pool.listed)


def _is_incomplete(node: _Node) -> bool:
    """Whether a pool looks incomplete to a program that sees only ResourceSlices."""
    return any(pool.complete and pool.members[0].count > len(pool.members) for pool in node.pools)


def _on(nodes: Sequence[_Node], verdict: str, found: str, remedy: str) -> Iterator[CheckResult]:
    """Yield one finding for all these nodes, if there are any."""
    if refs := [ref_of(node.raw) for node in nodes]:
        yield CheckResult(
            CHECK, verdict, found.format(f"node {some([ref.name for ref in refs])}"), remedy, refs[0]
        )
