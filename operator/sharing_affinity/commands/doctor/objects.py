"""Runs the catalog of checks on the objects of a cluster."""

from collections.abc import AsyncIterator, Iterator

from sharing_affinity.api import names, reasons
from sharing_affinity.api.parsing.json_types import JSON, ReadOnlyJSON
from sharing_affinity.checks import kueue
from sharing_affinity.checks.autoscaling import scaling
from sharing_affinity.checks.catalog import analyze
from sharing_affinity.checks.drivers import false_conditions, look_up
from sharing_affinity.checks.findings import OK, WRONG, CheckResult, driver_ref
from sharing_affinity.checks.snapshot import KUEUE, Snapshot, load
from sharing_affinity.commands.cluster import down_nodes, holder_pods
from sharing_affinity.commands.cluster.checked_objects import CheckedObjects
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.commands.components import placeholders
from sharing_affinity.engine import DriverStatus, Options
from sharing_affinity.kube import kinds
from sharing_affinity.runtime.reporting.driver_conditions import driver_view


async def check(
    reader: ClusterReader, driver: str | None, lease: str | None, options: Options
) -> AsyncIterator[CheckResult]:
    """Read the cluster's objects, and yield the findings of ``doctor`` on drivers, workloads and node groups.

    Autoscalers and Kueue are checked too. A ``driver`` of None means all drivers with sharing affinity.
    """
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
    findings = [*_conditions(snapshot), *analyze(snapshot), *unread]
    findings += await placeholders.check(read, needed=bool(snapshot.objects[kinds.NODE_GROUPS.kind]))
    for finding in findings:
        yield finding
    topics = {finding.check for finding in findings}
    if scaling.CHECK not in topics:
        yield CheckResult(scaling.CHECK, OK, "neither Karpenter nor Cluster Autoscaler was found")
    if KUEUE not in read.lacks and kueue.CHECK not in topics:
        yield CheckResult(kueue.CHECK, OK, "no setting of Kueue was found that conflicts with locks")


def _bears_on_locks(raw: JSON) -> bool:
    return raw["kind"] != "Pod" or holder_pods.has_claims(raw)


def _conditions(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Yield findings for the conditions of each SharingAffinityDriver.

    The conditions are computed again, because the stored ones become stale when the operator stops.
    """
    if not snapshot.drivers:
        yield CheckResult("drivers", OK, "no driver has sharing affinity yet")
    for name in (one.meta.name for one in snapshot.declared):
        yield from _declared(snapshot.statuses[name], snapshot.by_ref[driver_ref(name)])


def _declared(status: DriverStatus, raw: ReadOnlyJSON) -> Iterator[CheckResult]:
    stored = false_conditions(raw)
    # If the driver taints its devices, no stored condition says whether the operator can add a rule.
    served = not status.fenced and all(c["reason"] != reasons.DriverReason.RULES_NOT_SERVED for c in stored)
    false = [c for c in driver_view(status, rules_served=served)["conditions"] if c["status"] == "False"]
    false = [c for c in false if c["type"] != reasons.PODS_SEPARATED]  # no fault; the catalog reports it
    held_back = [c for c in stored if c["reason"] == reasons.DriverReason.HELD_BACK]
    if held_back and not status.has_rule:
        false = held_back  # that is why the devices are not fenced
    # Only the operator has tried the extractors on pending claims.
    false += [c for c in stored if c["type"] == reasons.EXTRACTORS_HEALTHY]
    what = f"{names.DRIVER_KIND} {status.name}"
    for condition in {c["reason"]: c for c in false}.values():
        found = f"{what}: {condition['type']} is False: {condition['message']}"
        yield CheckResult("object", WRONG, found, look_up(condition["reason"]), driver_ref(status.name))
    if not false:
        yield CheckResult("object", OK, f"{what}: its extractors compile, and its devices are fenced")
