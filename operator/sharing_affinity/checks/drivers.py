"""Checks that each driver exists, and publishes pools that can be used and shared.

The operator deletes no slices of a removed driver. Such a driver looks like one that restarts, and its slices
may carry held extractors. The remedy has the command instead.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from sharing_affinity.affinity.pools import Pool, leftover_problem, leftover_remedy
from sharing_affinity.api import AffinityDriver, MetadataSlice, names, reasons
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.keys import some
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.api.parsing.spelling import is_slip
from sharing_affinity.checks.autoscaling.node_groups import selects, working
from sharing_affinity.checks.findings import OK, WARNING, WRONG, CheckResult, driver_ref, on_field
from sharing_affinity.checks.snapshot import Snapshot
from sharing_affinity.engine import PoolLocks
from sharing_affinity.engine.types import WITHDRAWN
from sharing_affinity.process.command_errors import suggestion

CHECK: Final = "slices"


def unknown(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Find SharingAffinityDrivers that are named after no driver. Without any slice, that is only likely."""
    for name, known in _misnamed(snapshot).items():
        found = f"driver {name} publishes no slices, and no DeviceClass names it{suggestion(name, known)}"
        remedy = f"name the object after its driver (found: {some(known)}), or delete it"
        verdict = WRONG if snapshot.publishing else WARNING
        yield CheckResult(CHECK, verdict, found, remedy, driver_ref(name), "metadata.name")


def _misnamed(snapshot: Snapshot) -> dict[str, list[str]]:
    """Give each such object the names of all drivers."""
    known = {*snapshot.known_drivers, *(pool.driver for pool in snapshot.pools)}
    for claim in snapshot.claims.values():
        if claim.allocation:
            known.update(one.driver for one in claim.allocation.results)
        known.update(one.driver for one in claim.configs if not snapshot.publishing)
    absent = (one.meta.name for one in snapshot.declared if known and one.meta.name not in known)
    return {
        name: sorted(known)
        for name in absent
        # Files without slices may well lack the DeviceClass, which comes with the driver.
        if snapshot.publishing
        or name in snapshot.classes
        or "." not in name
        or any(is_slip(name, one) for one in known)
    }


def without_pools(snapshot: Snapshot) -> Iterator[CheckResult]:
    for driver in sorted(snapshot.locks.keys() - _misnamed(snapshot)):
        if not (pools := snapshot.engine.reports.pools_of(driver)) and _is_scaled_to_zero(snapshot, driver):
            yield CheckResult(CHECK, OK, f"driver {driver} has no pools while its node groups have no nodes")
        elif not pools:
            hint = _withdrawn(snapshot.locks[driver]) or suggestion(driver, sorted(snapshot.publishing))
            remedy = "check that the driver's pods run, and read their logs"
            if driver in snapshot.statuses:
                remedy = leftover_remedy([driver], names.DRIVER_PLURAL)
            yield CheckResult(
                CHECK, WRONG, f"driver {driver} publishes no slices{hint}", remedy, driver_ref(driver)
            )
        elif driver not in snapshot.with_affinity:
            found = f"driver {driver} has no sharing affinity: kube-scheduler allocates its devices"
            yield CheckResult(CHECK, WRONG, found, f"create a {names.DRIVER_KIND} for it", driver_ref(driver))


def _is_scaled_to_zero(snapshot: Snapshot, driver: str) -> bool:
    classes = {name for name in snapshot.classes if snapshot.may_give(name, driver)}
    groups = [one for one in working(snapshot.objects[names.NODE_GROUP_KIND]) if one.device_classes & classes]
    has_nodes = any(selects(group, node) for group in groups for node in snapshot.objects["Node"])
    return bool(groups) and not has_nodes and "Node" not in snapshot.lacks


def unusable_pools(snapshot: Snapshot) -> Iterator[CheckResult]:
    for driver, table in snapshot.locks.items():
        published = snapshot.engine.reports.pools_of(driver)
        yield from _leftovers(driver, published, table)
        left = {pool.name for pool in published if pool.leftovers}
        yield from _pools(driver, table, snapshot.objects[names.SLICE_KIND], left)


def not_shareable(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Find drivers without any shareable device. With ``keepsSetting``, keys have a use all the same."""
    for driver in snapshot.drivers:
        slices = [one for one in snapshot.slices if one.driver == driver]
        owners: list[MetadataSlice | AffinityDriver] = [
            one for one in snapshot.metadata if one.driver == driver
        ]
        owners += (one for one in snapshot.declared if one.meta.name == driver)
        has_keys = any(not key.preferred for one in owners for key in one.extractors)
        has_keys |= any(one.extractors for one in slices)
        devices = [(one, device) for one in slices for device in one.devices]
        # An unknown field may be a typo, which has a message of its own.
        may_share = any(device.allow_multiple or device.unsupported for _, device in devices)
        if has_keys and devices and not (may_share or any(one.keeps_setting for one in owners)):
            yield on_field(
                CHECK,
                Ref("ResourceSlice", "", devices[0][0].meta.name),
                "spec.devices[0]",
                f"no device of driver {driver} is shareable, so each claim takes a whole device, whatever "
                "its keys",
                "to share a device, publish it with allowMultipleAllocations: true",
            )


def false_conditions(raw: ReadOnlyJSON) -> list[ReadOnlyJSON]:
    """Return the stored conditions that are False, unless they are about an earlier spec."""
    generation = raw["metadata"].get("generation")
    conditions = (raw.get("status") or {}).get("conditions") or ()
    return [
        c for c in conditions if c["status"] == "False" and c.get("observedGeneration") in (None, generation)
    ]


def _withdrawn(table: Sequence[PoolLocks]) -> str:
    held = sum(device.reason == WITHDRAWN for pool in table for device in pool.devices)
    return f"; {held} device(s) are in use, but no longer published" if held else ""


def _leftovers(driver: str, pools: Sequence[Pool], table: Sequence[PoolLocks]) -> Iterator[CheckResult]:
    """Yield one finding for all nodes that the driver has left. Its command spares the other nodes."""
    left = {pool.name: pool.leftovers for pool in pools if pool.leftovers}
    if not left:
        return
    slices = sorted([*names for names in left.values()])
    found = f"driver {driver}, pool {some(sorted(left))}: {leftover_problem(slices)}"
    if held := sum(len(pool.devices) for pool in table if pool.pool in left):
        found += f"; {held} device(s) are in use, and their pods cannot end without the driver"
    remedy = leftover_remedy(slices, driver=driver if len(left) == len(pools) else "")
    yield CheckResult(CHECK, WRONG, found, remedy, Ref(names.SLICE_KIND, "", slices[0]))


def _pools(
    driver: str, table: Sequence[PoolLocks], objects: Sequence[ReadOnlyJSON], left: set[str]
) -> Iterator[CheckResult]:
    pools = [pool for pool in table if pool.reason != reasons.GONE]  # as is normal while a node restarts
    reported = {
        raw["spec"]["pool"]["name"]: (condition["reason"], condition["message"])
        for raw in objects
        if raw["spec"]["driver"] == driver
        for condition in false_conditions(raw)
        if condition["type"] not in (reasons.ACCEPTED, reasons.JOINED)
    }
    problems: dict[tuple[str, str], list[str]] = {}
    for pool in (pool for pool in pools if pool.pool not in left):
        if problem := reported.get(pool.pool) if pool.status else (pool.reason, pool.message):
            problems.setdefault(problem, []).append(pool.pool)
    for (reason, message), affected in problems.items():
        yield CheckResult(
            CHECK,
            WRONG,
            f"driver {driver}, pool {some(affected)}: {message}",
            look_up(reason),
            driver_ref(driver),
        )
    if good := len(pools) - len(left) - sum(map(len, problems.values())):
        yield CheckResult(
            CHECK, OK, f"driver {driver}: {good} of {len(pools)} pools are usable{_withdrawn(table)}"
        )


def look_up(reason: str) -> str:
    return f"see {reason} in docs/troubleshooting.md"
