"""The checks of ``sharing-affinity doctor`` for what drivers publish.

Stored conditions stay as they are when the operator stops. So an engine judges the objects again.

The operator deletes no slices of a removed driver. Such a driver looks like one that restarts, and its slices
may carry held extractors. `doctor` prints the command instead.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from typing import Any

from sharing_affinity.api import names, parse_class, parse_pod, reasons
from sharing_affinity.api.claim_templates import parse_templates
from sharing_affinity.api.extractors import label_keys
from sharing_affinity.api.keys import some
from sharing_affinity.checks import bounds, keys, mixing
from sharing_affinity.checks.doctor import outages
from sharing_affinity.checks.verdicts import OK, WRONG, Finding, seen
from sharing_affinity.command_errors import suggestion
from sharing_affinity.engine import Applied, DeviceState, DriverStatus, Engine, Options, PoolLocks
from sharing_affinity.engine.reports.inventory import Inventory
from sharing_affinity.engine.types import WITHDRAWN
from sharing_affinity.inspection import odd_holders
from sharing_affinity.key_use import history
from sharing_affinity.manifests.workloads.workload import valid
from sharing_affinity.pools import Pool, leftover_problem, leftover_remedy
from sharing_affinity.runtime.kube import snapshot
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.kinds import CLASSES, DRIVERS, METADATA, PODS, TEMPLATES
from sharing_affinity.runtime.reporting.driver_conditions import driver_view

Json = Mapping[str, Any]


async def drivers(client: Client, only: str | None, options: Options) -> AsyncIterator[Finding]:
    """Check one driver, or all that have sharing affinity."""
    objects = await snapshot.read(client, (replace(kind, optional=True) for kind in snapshot.LOCK_KINDS))
    engine, now = Engine(options), client.server_time
    for raw in objects:
        engine.observe(Applied(raw), now)
    snapshot.settle(engine)
    of_outages = await outages.check(client, engine, only)  # first, because locks need the pods that it adds
    declared = {status.name: status for status in engine.driver_statuses(now)}
    stored = {raw["metadata"]["name"]: raw for raw in objects if raw["kind"] == DRIVERS.kind}
    adopted = sorted({*declared, *(pool.driver for pool in engine.published()[1] if pool.affinity)})
    if not only and not adopted:
        yield Finding("drivers", OK, "no driver has sharing affinity yet")
    for driver in [only] if only else adopted:
        findings = [*_declared(declared[driver], stored[driver])] if driver in declared else []
        if driver in declared:
            parsed = engine.inventory().drivers[driver]
            findings += bounds.findings(parsed, engine.driver_pools(driver))
            findings += await seen(
                keys.CHECK, _keys(client, declared[driver], engine.inventory(), stored[driver])
            )
        table = engine.lock_table(pool_id for pool_id in engine.affinity_pools() if pool_id[0] == driver)
        if not engine.driver_pools(driver):
            hint = suggestion(driver, sorted({pool.driver for pool in engine.published()[1]}))
            remedy = "check that the driver's pods run, and read their logs"
            if driver in declared:
                remedy = leftover_remedy(driver, names.DRIVER_PLURAL)
            found = f"driver {driver} publishes no slices{_withdrawn(table) or hint}"
            findings.append(Finding("slices", WRONG, found, remedy))
        elif driver not in adopted:
            found = f"driver {driver} has no sharing affinity: kube-scheduler allocates its devices"
            findings.append(Finding("slices", WRONG, found, f"create a {names.DRIVER_KIND} for it"))
        else:
            published = engine.driver_pools(driver)
            findings += _leftovers(driver, published, table)
            findings += _pools(driver, table, objects, {pool.name for pool in published if pool.leftovers})
            findings += mixing.findings(driver, table)
        for finding in findings:
            yield finding
    for finding in of_outages:
        yield finding


async def _keys(
    client: Client, status: DriverStatus, inventory: Inventory, raw: Json
) -> AsyncIterator[Finding]:
    """Pods are listed only for keys from labels, because they are many."""
    extractors, read = inventory.drivers[status.name].extractors, history.stored(raw)
    if not (extractors or read):
        return
    needs_pods = label_keys((*extractors, *read))
    pods = tuple(valid(parse_pod, await snapshot.read(client, [PODS]))) if needs_pods else ()
    classes = tuple(valid(parse_class, await snapshot.read(client, [CLASSES])))
    inventory = replace(inventory, pods=pods, setting=(*inventory.setting, (CLASSES.kind, classes)))
    templates = parse_templates(await snapshot.read(client, [TEMPLATES]))
    for finding in keys.findings(status, inventory, templates, read):
        yield finding


def _false(raw: Json) -> list[Json]:
    """The stored conditions that are False, unless they are about an earlier spec."""
    generation = raw["metadata"].get("generation")
    conditions = (raw.get("status") or {}).get("conditions") or ()
    return [
        c for c in conditions if c["status"] == "False" and c.get("observedGeneration") in (None, generation)
    ]


def _declared(status: DriverStatus, raw: Json) -> Iterator[Finding]:
    stored = _false(raw)
    # If the driver taints its devices, no stored condition says whether the operator can add a rule.
    served = not status.fenced and all(c["reason"] != reasons.DriverReason.RULES_NOT_SERVED for c in stored)
    false = [c for c in driver_view(status, rules_served=served)["conditions"] if c["status"] == "False"]
    false = [c for c in false if c["type"] != reasons.PODS_SEPARATED]  # no fault; `mixing` reports it
    # Only the operator has tried the extractors on pending claims.
    false += [c for c in stored if c["type"] == reasons.EXTRACTORS_HEALTHY]
    what = f"{names.DRIVER_KIND} {status.name}"
    for condition in {c["reason"]: c for c in false}.values():
        found = f"{what}: {condition['type']} is False: {condition['message']}"
        yield Finding("object", WRONG, found, _look_up(condition["reason"]))
    if not false:
        yield Finding("object", OK, f"{what}: its extractors compile, and its devices are fenced")


def _withdrawn(table: Sequence[PoolLocks]) -> str:
    held = sum(device.reason == WITHDRAWN for pool in table for device in pool.devices)
    return f"; {held} device(s) are in use, but no longer published" if held else ""


def _leftovers(driver: str, pools: Sequence[Pool], table: Sequence[PoolLocks]) -> Iterator[Finding]:
    """Yield one finding for all nodes that the driver has left. Its command spares the other nodes."""
    left = {pool.name: pool.leftovers for pool in pools if pool.leftovers}
    if not left:
        return
    slices = sorted(chain.from_iterable(left.values()))
    found = f"driver {driver}, pool {some(sorted(left))}: {leftover_problem(slices)}"
    if held := sum(len(pool.devices) for pool in table if pool.pool in left):
        found += f"; {held} device(s) are in use, and their pods cannot end without the driver"
    selection = f"--field-selector spec.driver={driver}" if len(left) == len(pools) else " ".join(slices)
    yield Finding("slices", WRONG, found, leftover_remedy(selection))


def _pools(
    driver: str, table: Sequence[PoolLocks], objects: Sequence[Json], left: set[str]
) -> Iterator[Finding]:
    pools = [pool for pool in table if pool.reason != reasons.GONE]  # as is normal while a node restarts
    reported = {
        raw["spec"]["pool"]["name"]: (condition["reason"], condition["message"])
        for raw in objects
        if raw["kind"] == METADATA.kind and raw["spec"]["driver"] == driver
        for condition in _false(raw)
        if condition["type"] not in (reasons.ACCEPTED, reasons.JOINED)
    }
    problems: dict[tuple[str, str], list[str]] = {}
    for pool in (pool for pool in pools if pool.pool not in left):
        if problem := reported.get(pool.pool) if pool.status else (pool.reason, pool.message):
            problems.setdefault(problem, []).append(pool.pool)
        for device in pool.devices if pool.status else ():
            if device.state is DeviceState.UNRECONSTRUCTABLE:
                found = (
                    f"{driver}/{pool.pool}/{device.device}: {device.reason} ({odd_holders.describe(device)})"
                )
                claims = f"the {odd_holders.named_first(device)} claim(s) named first"
                remedy = (
                    "undo a recent change of extractors, or give a new key a default; "
                    f"else delete the pods of {claims}"
                )
                yield Finding("devices", WRONG, found, remedy)
    for (reason, message), affected in problems.items():
        yield Finding("slices", WRONG, f"driver {driver}, pool {some(affected)}: {message}", _look_up(reason))
    if good := len(pools) - len(left) - sum(map(len, problems.values())):
        yield Finding(
            "slices", OK, f"driver {driver}: {good} of {len(pools)} pools are usable{_withdrawn(table)}"
        )


def _look_up(reason: str) -> str:
    return f"see {reason} in docs/troubleshooting.md"
