"""Finds devices that are mixed, or that new pods cannot get."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.dra.cordons import CORDON, cordoned_device
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.keys import NAMESPACE_KEY, some
from sharing_affinity.checks import named_holders, unusable_devices
from sharing_affinity.checks.findings import WARNING, WRONG, CheckResult, driver_ref
from sharing_affinity.checks.snapshot import Snapshot
from sharing_affinity.engine import DeviceLock, DeviceState, PoolLocks
from sharing_affinity.engine.adoption.effects import SEPARATE
from sharing_affinity.engine.reports.capacity import DeviceUse

MIXED: Final = "mixed"
_LISTED: Final = 10
"""Maximum number of tainted devices with a finding of their own."""


def mixed(snapshot: Snapshot) -> Iterator[CheckResult]:
    return _mixed(snapshot, in_required_key=True)


def mixed_preferences(snapshot: Snapshot) -> Iterator[CheckResult]:
    return _mixed(snapshot, in_required_key=False)


def _mixed(snapshot: Snapshot, *, in_required_key: bool) -> Iterator[CheckResult]:
    """Count the mixed devices of each driver, and name the emptiest ones."""
    for driver, table in snapshot.locks.items():
        devices = {f"{pool.pool}/{one.device}": one for pool in table for one in pool.devices if one.offered}
        names = sorted(
            (name for name in devices if devices[name].mixed), key=lambda n: len(devices[n].holders)
        )
        keys = sorted({one.key for name in names for one in devices[name].mixed})
        required = {NAMESPACE_KEY, *(key for pool in table for key, _ in pool.extractors)}
        if not names or required.isdisjoint(keys) == in_required_key:
            continue
        found = f"{len(names)} of {len(devices)} devices are mixed in key {', '.join(keys)}: {some(names)}"
        remedy = _way_apart([devices[name] for name in names])
        yield CheckResult(MIXED, WARNING, f"driver {driver}: {found}", remedy, driver_ref(driver))


def _way_apart(mixed: Sequence[DeviceLock]) -> str:
    remedy = SEPARATE
    if any(device.keys and one.key not in dict(device.keys) for device in mixed for one in device.mixed):
        remedy += ", while the operator runs with --clean-reserve=0"
    values = {(claim, one.key, one.value) for device in mixed for one in device.mixed for claim in one.claims}
    shared = {claim for (claim, _), count in Counter(one[:2] for one in values).items() if count > 1}
    if shared := shared.union(*(one.kept for device in mixed for one in device.mixed)):
        return f"give each value its own claim in place of {some(sorted(shared))}; then {remedy}"
    return remedy


def without_lock(snapshot: Snapshot) -> Iterator[tuple[PoolLocks, DeviceLock]]:
    return (
        (pool, one)
        for pool, one in _devices(snapshot)
        if pool.status and one.state is DeviceState.UNRECONSTRUCTABLE
    )


def unreconstructable(snapshot: Snapshot) -> Iterator[CheckResult]:
    for pool, device in without_lock(snapshot):
        name = f"{pool.driver}/{pool.pool}/{device.device}"
        found = f"{name}: {device.reason} ({named_holders.by_keys(device)})"
        remedy = (
            "undo a recent change of extractors, or give a new key a default; "
            f"else delete the pods of the {named_holders.named_first(device)} claim(s) named first"
        )
        odd = next((Ref("ResourceClaim", one.namespace, one.name) for one in device.holders), None)
        yield CheckResult("devices", WRONG, found, remedy, odd)


def on_down_nodes(snapshot: Snapshot) -> Iterator[CheckResult]:
    if lost := [pool for pool, device in _devices(snapshot) if device.node_down]:
        places = some(sorted({pool.node or f"of pool {pool.pool}" for pool in lost}))
        found = f"{len(lost)} device(s) are unusable, because their node is down: node {places}"
        yield CheckResult("nodes", WARNING, found, Cause.NODE_DOWN.advice, _node(lost[0].node))


def with_stuck_holders(snapshot: Snapshot) -> Iterator[CheckResult]:
    by_node: dict[str, list[dict[str, object]]] = {}
    for device, entries in named_holders.stuck(snapshot.engine, snapshot.now).items():
        if device[0] in snapshot.drivers:
            for entry in entries:
                by_node.setdefault(entry["node"] or "", []).append(entry)
    for node, entries in sorted(by_node.items()):
        found = f"holders do not end: {named_holders.listing(entries)}"
        yield CheckResult("holders", WARNING, found, Cause.HOLDERS_STUCK.advice, _node(node))


def cordoned(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Find cordons. They outlast their drain, and are easily forgotten."""
    devices = filter(None, map(cordoned_device, snapshot.rules))
    if found := sorted(str(one) for one in devices if one.driver in snapshot.drivers):
        remedy = "when the maintenance is over, run `sharing-affinity uncordon device POOL/DEVICE`"
        reports = snapshot.engine.reports
        uses = (use for use in _with_taints(snapshot) if any(one.key == CORDON.key for one in use.taints))
        users = sorted({"/".join(user.ref[1:]) for use in uses for user in reports.users_of(use)})
        held = f"; in use by {some(users)}" if users else ""
        yield CheckResult(
            "cordons", WARNING, f"cordoned devices get no new pods: {some(found)}{held}", remedy
        )


def tainted(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Find the devices that a driver or an administrator has tainted. Those in use come first."""
    uses = [use for use in _with_taints(snapshot) if any(one.key != CORDON.key for one in use.taints)]
    uses.sort(key=lambda use: not use.occupancy.holds)
    remedy = "repair the device, or delete its DeviceTaintRule; `sharing-affinity drain` empties it"
    for row in unusable_devices.rows(snapshot.engine.reports, uses[:_LISTED]):
        yield CheckResult("taints", WARNING, f"driver {row['driver']}: {unusable_devices.line(row)}", remedy)
    if rest := len(uses[_LISTED:]):
        found = f"{rest} more device(s) have a taint"
        yield CheckResult("taints", WARNING, found, "`sharing-affinity locks` lists them")


def _with_taints(snapshot: Snapshot) -> Iterator[DeviceUse]:
    pools = ((pool.driver, pool.pool) for table in snapshot.locks.values() for pool in table)
    return (use for use in snapshot.engine.reports.device_uses(pools) if use.taints)


def _devices(snapshot: Snapshot) -> Iterator[tuple[PoolLocks, DeviceLock]]:
    return ((pool, device) for table in snapshot.locks.values() for pool in table for device in pool.devices)


def _node(name: str) -> Ref | None:
    return Ref("Node", "", name) if name else None
