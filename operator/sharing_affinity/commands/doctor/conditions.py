"""Checks how far the operator has got with each SharingAffinityDriver.

Stored conditions stay as they are when the operator stops. So an engine judges the objects again.
"""

from __future__ import annotations

from collections.abc import Iterator

from sharing_affinity.api import names, reasons
from sharing_affinity.checks.drivers import false_conditions, look_up
from sharing_affinity.checks.findings import OK, WRONG, Finding, driver_ref
from sharing_affinity.checks.snapshot import Json, Snapshot
from sharing_affinity.engine import DriverStatus
from sharing_affinity.runtime.reporting.driver_conditions import driver_view


def check(snapshot: Snapshot) -> Iterator[Finding]:
    if not snapshot.drivers:
        yield Finding("drivers", OK, "no driver has sharing affinity yet")
    for name in (one.meta.name for one in snapshot.declared):
        yield from _declared(snapshot.statuses[name], snapshot.by_ref[driver_ref(name)])


def _declared(status: DriverStatus, raw: Json) -> Iterator[Finding]:
    stored = false_conditions(raw)
    # If the driver taints its devices, no stored condition says whether the operator can add a rule.
    served = not status.fenced and all(c["reason"] != reasons.DriverReason.RULES_NOT_SERVED for c in stored)
    false = [c for c in driver_view(status, rules_served=served)["conditions"] if c["status"] == "False"]
    false = [c for c in false if c["type"] != reasons.PODS_SEPARATED]  # no fault; the catalog reports it
    # Only the operator has tried the extractors on pending claims.
    false += [c for c in stored if c["type"] == reasons.EXTRACTORS_HEALTHY]
    what = f"{names.DRIVER_KIND} {status.name}"
    for condition in {c["reason"]: c for c in false}.values():
        found = f"{what}: {condition['type']} is False: {condition['message']}"
        yield Finding("object", WRONG, found, look_up(condition["reason"]), driver_ref(status.name))
    if not false:
        yield Finding("object", OK, f"{what}: its extractors compile, and its devices are fenced")
