"""The checks of ``sharing-affinity preflight`` for running pods, and for the locks of their devices."""

from collections.abc import Iterator, Sequence

from sharing_affinity.api import AffinityDriver, Pod
from sharing_affinity.api.extractors import label_keys
from sharing_affinity.api.keys import some
from sharing_affinity.api.sharing.custom_objects import DEFAULT_MAX_EXTRA_DEVICES, MAX_EXTRA_DEVICES
from sharing_affinity.checks.devices import MIXED
from sharing_affinity.checks.findings import OK, WARNING, CheckResult
from sharing_affinity.checks.snapshot import Snapshot
from sharing_affinity.commands.rebalance.planning import planner_of
from sharing_affinity.engine import DeviceState
from sharing_affinity.engine.adoption import replacements
from sharing_affinity.engine.features.rebalancing import density
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.engine.reports.capacity import Availability
from sharing_affinity.engine.workloads.objects import Answers, WorkloadObjects


def apart(after: Snapshot, known: WorkloadObjects, today: AffinityDriver) -> Iterator[CheckResult]:
    """Yield findings on whether a driver's running pods would all fit once the proposed keys separate them.

    If no device would be mixed, say so, and warn if no device is clean. ``after`` is the cluster with the
    proposal. ``today`` is the SharingAffinityDriver without it.
    """
    name, inventory = today.meta.name, after.inventory
    driver = inventory.drivers[name]
    devices = [one for pool in after.locks[name] for one in pool.devices if one.offered]
    if not any(device.mixed for device in devices):
        is_known = all(device.state is not DeviceState.UNRECONSTRUCTABLE for device in devices)
        if is_known and (driver.extractors or driver.by_namespace):
            yield CheckResult(MIXED, OK, f"driver {name}: no device is mixed")
        yield from _without_clean_device(after, today)
        return
    needed, waiting = replacements.apart(inventory, known, name)
    if not waiting:
        fits = f"driver {name}: the pods fit when kept apart: they need {needed} of {len(devices)} devices"
        yield CheckResult(MIXED, OK, fits)
        return
    yield CheckResult(
        MIXED,
        WARNING,
        f"driver {name}: the pods do not fit when kept apart: no room is left for {some(waiting)}",
        "devices stay mixed until you remove cordons and lock limits, add devices, or use fewer values",
    )


def _without_clean_device(after: Snapshot, today: AffinityDriver) -> Iterator[CheckResult]:
    """Warn if a new label key or ``shareWithin`` could keep pods pending, because no device is unused.

    Keys from configs do not count: a pod with another config cannot use the shared devices today either.
    """
    driver = after.inventory.drivers[name := today.meta.name]
    labels = label_keys(driver.required).keys() - label_keys(today.required).keys()
    reports = after.engine.reports
    uses = tuple(reports.device_uses(pool.id for pool in reports.pools_of(name)))
    has_room = any(used < total.nano for use in uses for _, total, used in use.capacity)
    has_clean = any(use.availability is Availability.CLEAN for use in uses)
    if (labels or driver.by_namespace > today.by_namespace) and has_room and not has_clean:
        found = f"driver {name}: no device is clean, so a pod waits if those of its values are full"
        yield CheckResult(
            "devices", WARNING, found, "add a device, or free one as `sharing-affinity capacity` suggests"
        )


def may_refuse(after: Snapshot, today: Sequence[AffinityDriver]) -> bool:
    """Check whether a lock or a limit can refuse a pod, today or after the change. Preferred keys cannot."""
    drivers = (*after.inventory.drivers.values(), *today)
    return (
        any(one.required or one.by_namespace or one.lock_limits or one.accepted_values for one in drivers)
        or bool(after.metadata)
        or after.engine.reports.has_unknown_lock()
    )


def moves(
    after: Snapshot, controllers: Answers, idle: Sequence[tuple[str, Pod]], name: str
) -> Iterator[CheckResult]:
    """Yield findings on how many pods of the driver ``name`` ``rebalance`` would move after the change.

    They also give the pods per device for each setting, before and after the moves, and the devices that then
    stay clean. Disruption budgets and volumes are not known here.
    """
    after.engine.workload_objects.note(controllers, after.now)
    scope = Scope(name, allow_downtime=True, idle_workloads=idle)
    with planner_of(after.engine, after.now, scope).planned(explains=False) as plan:
        kept_clean = list(_kept_clean(after, name, has_moves=bool(plan.moves)))
    if plan.moves:
        down = sum(not move.overlaps for move in plan.moves)
        found = f"driver {name}: rebalance would move {len(plan.moves)} pod(s)"
        if down:
            found += f", {down} of them only with --allow-downtime"
        if plan.after.mixed_devices:
            found += f"; {plan.after.mixed_devices} device(s) would stay mixed"
        yield CheckResult("placement", OK, found)
        changes = density.changes(plan.before.densities, plan.after.densities)
        tiers = some([f"{one.name} ({one.figures})" for one in changes], 10)
        yield CheckResult(
            "placement", OK, f"driver {name}: pods per device, now and after rebalance: {tiers}"
        )
    yield from kept_clean


def _kept_clean(after: Snapshot, name: str, *, has_moves: bool) -> Iterator[CheckResult]:
    """Yield a finding for each model of a driver with `Spread`, on the devices that its limit keeps clean."""
    pools = [pool for pool in after.engine.reports.pools_of(name) if pool.spreads]
    limit = after.inventory.drivers[name].max_extra_devices
    if not any(pool.has_locks for pool in pools):
        if pools and limit != DEFAULT_MAX_EXTRA_DEVICES:
            found = f"driver {name}: {MAX_EXTRA_DEVICES} has no effect without a required key or shareWithin"
            yield CheckResult("placement", OK, found)
        return
    models = after.engine.reports.spare_by_model(name, pools)
    for model, devices, clean, spare, counts_lent in models:
        noun = f"devices of model {model}" if model and len(models) > 1 else "devices"
        found = (
            f"driver {name}: {MAX_EXTRA_DEVICES} is {limit}, which keeps "
            f"{clean - spare} of {devices} {noun} clean for other values"
        )
        if has_moves:
            found += " after rebalance"
        if spare:
            found += f"; pods can spread to {spare} more"
        if counts_lent:
            found += "; devices whose pods the operator can move count as clean"
        yield CheckResult("placement", OK, found)
