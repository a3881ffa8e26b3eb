"""Runs the catalog of checks on the objects of a cluster."""

from __future__ import annotations

from collections.abc import AsyncIterator

from sharing_affinity.checks import kueue
from sharing_affinity.checks.autoscaling import scaling
from sharing_affinity.checks.catalog import analyze
from sharing_affinity.checks.findings import OK, Finding
from sharing_affinity.checks.snapshot import KUEUE, Snapshot, load
from sharing_affinity.commands.cluster import down_nodes, holder_pods
from sharing_affinity.commands.cluster.checked_objects import JSON, CheckedObjects
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.commands.components import placeholders
from sharing_affinity.commands.doctor import conditions
from sharing_affinity.engine import Options
from sharing_affinity.kube import kinds


async def check(
    reader: ClusterReader, driver: str | None, lease: str | None, options: Options
) -> AsyncIterator[Finding]:
    """Check one driver, or all that have sharing affinity."""
    read, client = CheckedObjects(reader), reader.client
    await read.require(kinds.FOR_LOCKS)
    is_in_use = await read.all(kinds.DRIVERS) or await read.all(kinds.METADATA)
    unread = [*(await read.workloads() if is_in_use else ()), *await read.neighbours(lease)]
    down = await down_nodes.reported(client) if kinds.NODES.kind in read.lacks else []
    engine, _ = load([*filter(_bears_on_locks, read.objects), *down], options, client.server_time)
    snapshot = Snapshot(
        engine, read.objects, read.lacks if is_in_use else {*read.lacks, "Pod"}, client.server_time
    )
    snapshot.drivers = [driver] if driver else snapshot.drivers
    snapshot.operator_namespace = read.operator_namespace
    findings = [*conditions.check(snapshot), *analyze(snapshot), *unread]
    findings += await placeholders.check(read, needed=bool(snapshot.objects[kinds.NODE_GROUPS.kind]))
    for finding in findings:
        yield finding
    topics = {finding.check for finding in findings}
    if scaling.CHECK not in topics:
        yield Finding(scaling.CHECK, OK, "neither Karpenter nor Cluster Autoscaler was found")
    if KUEUE not in read.lacks and kueue.CHECK not in topics:
        yield Finding(kueue.CHECK, OK, "no setting of Kueue was found that conflicts with locks")


def _bears_on_locks(raw: JSON) -> bool:
    return raw["kind"] != "Pod" or holder_pods.has_claims(raw)
