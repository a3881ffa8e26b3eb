"""Checks the lock limits and accepted values of SharingAffinityDrivers."""

from collections.abc import Iterator
from typing import Final

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.keys import some
from sharing_affinity.api.sharing.bounds import ACCEPTED_VALUES, LOCK_LIMITS
from sharing_affinity.checks.findings import WARNING, WRONG, CheckResult, driver_ref, on_field
from sharing_affinity.checks.snapshot import LIVE, Snapshot
from sharing_affinity.process.command_errors import suggestion

CHECK: Final = "bounds"


def ineffective(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Find bounds that guard nothing. The keys are not known before the driver has published a pool."""
    pools = [pool for pool in snapshot.pools if pool.complete or LIVE in snapshot.lacks]
    for driver in snapshot.declared:
        if not (own := [pool for pool in pools if pool.driver == driver.meta.name]):
            continue
        keys = {extractor.name for pool in own for extractor in (*pool.extractors, *driver.required)}
        problems: dict[str, str] = {}
        if driver.accepted_values:
            for key in driver.accepted_values.by_key:
                if key not in keys:
                    hint = suggestion(key, sorted(keys))
                    problems[f"{ACCEPTED_VALUES}.{key}"] = f"no pool of the driver has this key{hint}"
        if driver.lock_limits and not (keys or driver.by_namespace):
            problems[LOCK_LIMITS] = (
                "without a required key or shareWithin, the devices have no locks to limit"
            )
        subject = driver_ref(driver.meta.name)
        for field, problem in problems.items():
            yield on_field(CHECK, subject, f"spec.{field}", problem, "correct or remove the field", WRONG)


def unknown_namespaces(snapshot: Snapshot) -> Iterator[CheckResult]:
    existing = sorted(snapshot.inventory.namespaces)
    if not existing:
        return
    for driver in snapshot.declared:
        if driver.lock_limits and (absent := sorted(driver.lock_limits.namespaces.keys() - existing)):
            found = (
                f"driver {driver.meta.name} has a lock limit for namespace {some(absent)}, which does not "
                f"exist{suggestion(absent[0], existing)}"
            )
            remedy = "correct the name, or create the namespace"
            yield CheckResult(
                CHECK, WARNING, found, remedy, driver_ref(driver.meta.name), f"spec.{LOCK_LIMITS}"
            )


def exceeded(snapshot: Snapshot) -> Iterator[CheckResult]:
    for name in (driver.meta.name for driver in snapshot.declared if driver.lock_limits):
        for _, namespace, devices, limit in snapshot.engine.reports.limit_uses(name, snapshot.now):
            if devices > limit:
                found = (
                    f"namespace {namespace} uses {devices} device(s) of driver {name}, and its limit is "
                    f"{limit}; its pods keep running, and new ones only join locks"
                )
                remedy = "raise its limit, if its pods have to run apart"
                yield CheckResult(CHECK, WARNING, found, remedy, Ref("Namespace", "", namespace))
