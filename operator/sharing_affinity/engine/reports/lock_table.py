"""Builds the lock table, and the status of SharingAffinitySlices and SharingAffinityDrivers."""

from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import Final

from sharing_affinity.affinity.extraction import Failure
from sharing_affinity.affinity.locks import Hold, Occupancy
from sharing_affinity.affinity.pools import ExtractorSet, Pool, PoolState, describe
from sharing_affinity.api import Quantity, names
from sharing_affinity.api.dra.cordons import CORDON
from sharing_affinity.api.parsing import quantity
from sharing_affinity.api.reasons import GONE, OBSOLETE
from sharing_affinity.engine.reports.mixed_keys import by_keys, mixed_devices
from sharing_affinity.engine.reports.mixing import mixed_in, mixed_values, with_unknown_lock
from sharing_affinity.engine.reports.ways_back import ways_back
from sharing_affinity.engine.state.acceptance import accept
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.withdrawals import unpublished
from sharing_affinity.engine.types import (
    WITHDRAWN,
    DeviceLock,
    DeviceState,
    DriverStatus,
    Holder,
    MixedDevice,
    PoolId,
    PoolLocks,
    SliceStatus,
)

CORDONED: Final = "cordoned"
"""The reason of a cordoned device in the lock table."""


def affinity_pools(state: ClusterState) -> tuple[PoolId, ...]:
    """List all affinity pools, including deleted pools whose devices are still allocated."""
    wanted = {i for i, pool in state.pools.items() if pool.affinity}
    return tuple(sorted(wanted | {i for i in state.ledger.pools() if i not in state.pools}))


def lock_table(state: ClusterState, pools: Iterable[PoolId] | None = None) -> tuple[PoolLocks, ...]:
    """Return the lock state of all affinity pools, or of some, sorted by driver and pool."""
    if pools is None:
        wanted = set(affinity_pools(state))
    else:
        wanted = {
            i for i in pools if (state.pools[i].affinity if i in state.pools else state.ledger.claims_in(i))
        }
    return tuple(pool_locks(state, pool_id) for pool_id in sorted(wanted))


def pool_locks(state: ClusterState, pool_id: PoolId) -> PoolLocks:
    pool = state.pools.get(pool_id)
    listed = {d.name: d.device.capacity for d in pool.listed} if pool is not None else {}
    here = [*listed, *unpublished(state.ledger, pool_id, pool)]
    incomplete = "its pool is not complete; what it holds stays held" if pool and not pool.complete else ""
    taints = {d.name: d.taints for d in pool.listed} if pool is not None else {}
    rows = tuple(
        _device(
            state,
            (*pool_id, name),
            incomplete or ("" if name in listed else WITHDRAWN),
            {c: v.value for c, v in listed.get(name, {}).items()},
            tuple(one.key for one in taints.get(name, ()) if one.blocks_operator),
        )
        for name in here
    )
    if cut_off := state.cut_off(pool_id):
        rows = tuple(replace(row, node_down=row.device in cut_off) for row in rows)
    if pool is not None and (returning := ways_back(state, pool)):
        rows = tuple(replace(row, ways_back=returning.get(row.device, ())) for row in rows)
    if pool is not None and (left_out := state.offered.left_out(pool)):
        rows = tuple(replace(row, offered=bool(row.holders) or row.device not in left_out) for row in rows)
    if pool is None:
        message = "no slice of it is there, and its holders keep their devices; it comes back with its driver"
        return PoolLocks(*pool_id, 0, "", False, GONE, message, (), rows)
    usable, reason, message = pool.usable, pool.state.value, describe(pool)
    if usable and not (extractors := accept(state, pool.extractors)).accepted:
        usable, reason, message = False, extractors.reason.value, extractors.message
    return PoolLocks(
        *pool_id,
        generation=pool.generation,
        node=pool.node_name,
        status=usable,
        reason=reason,
        message=message,
        extractors=tuple((e.name, e.expression) for e in pool.extractors),
        devices=rows,
        label_keys=tuple(pool.label_keys.items()),
        extractors_hash=kept.extractors_hash if (kept := state.last_settings.by_pool.get(pool_id)) else "",
    )


def _device(
    cluster: ClusterState,
    device: tuple[str, str, str],
    unknown: str,
    totals: dict[str, Quantity],
    taints: tuple[str, ...],
) -> DeviceLock:
    """Build the row of one device in the lock table.

    ``unknown``, if not empty, says why the device's state cannot be derived from its claims.
    """
    occupancy = cluster.ledger.occupancy(device)
    state, reason = DeviceState(occupancy.state.value), occupancy.doubt
    if unknown and occupancy.holds:
        state, reason = DeviceState.UNKNOWN, unknown
    elif occupancy.spans_namespaces:
        reason = "claims of several namespaces hold it; it takes no other workload"
    elif several := ", ".join(occupancy.several):
        reason = f"its holders have several values of key {several}; it takes no other workload"
    elif CORDON.key in taints and not reason:
        reason = CORDONED
    rightful = next(iter(by_keys(cluster, occupancy)), ()) if occupancy.doubt else None

    def is_rightful(hold: Hold) -> bool:
        return rightful is not None and hold.keys is not None and hold.config_keys == rightful

    holders = tuple(
        Holder(
            hold.namespace,
            hold.claim,
            hold.uid,
            hold.request,
            hold.share_id,
            hold.keys,
            tuple((name, str(amount)) for name, amount in sorted(hold.consumed.items())),
            hold.uid in cluster.assumed,
        )
        for hold in sorted(
            occupancy.holds,
            key=lambda h: (is_rightful(h), h.namespace, h.claim, h.uid, h.request, h.share_id),
        )
    )
    owners = (one.owner for one in cluster.reservations.by_device.get(device, ()))
    last = cluster.last_settings.of(device)
    return DeviceLock(
        device=device[2],
        state=state,
        keys=occupancy.keys if state is DeviceState.LOCKED else (),
        holders=holders,
        capacity=_capacity(occupancy, totals),
        reason=reason,
        closed_for=next(((one.namespace, one.name) for one in owners if one.kind == "Pod"), None),
        last_setting=() if occupancy.holds else last.shown,
        retention=last.retention,
        mixed=mixed_values(cluster, device),
        preferred=tuple(sorted(occupancy.unmixed())),
        taints=taints,
    )


def _capacity(occupancy: Occupancy, totals: dict[str, Quantity]) -> tuple[tuple[str, str, str], ...]:
    return tuple(
        (name, str(occupancy.consumed.get(name, quantity.ZERO)), str(total))
        for name, total in sorted(totals.items())
    )


def slices_of(state: ClusterState, extractors: Collection[ExtractorSet]) -> frozenset[str]:
    """Return the names of the SharingAffinitySlices whose pools have one of these sets of extractors."""
    if not extractors:
        return frozenset()
    metadata = state.pool_cache.metadata.items()
    return frozenset(
        n for n, m in metadata if (m.driver, state.pools[(m.driver, m.pool)].extractors) in extractors
    )


def accepts(state: ClusterState, pool: Pool) -> bool:
    """Check that the CEL extractors of a pool compile, and stay within their cost limit."""
    return accept(state, pool.extractors).accepted


def driver_statuses(state: ClusterState, now: float, *, brief: bool = False) -> tuple[DriverStatus, ...]:
    """Return the status of each SharingAffinityDriver.

    A ``brief`` one lacks ``with_mixed_pods``, which takes a look at each pod.
    """
    mixed = mixed_devices(state) if state.pool_cache.drivers else ()
    return tuple(_driver(state, name, now, mixed, brief=brief) for name in sorted(state.pool_cache.drivers))


def _driver(
    state: ClusterState, name: str, now: float, mixed: Iterable[MixedDevice], *, brief: bool
) -> DriverStatus:
    declared = state.pool_cache.drivers[name]
    accepted = accept(state, declared.required, declared=True)
    pools = state.pool_cache.published_by(name)
    devices = [device for pool in pools for device in pool.listed]
    # All of them have the same extractors.
    declared_pool = next((pool for pool in pools if pool.declared), None)
    rule = state.pool_cache.rules.get(names.fence_rule(name))
    covers = rule is not None and rule.fences(name, "", "")
    with_mixed_pods = () if brief else (one for pool in pools for one in mixed_in(state, pool))
    return DriverStatus(
        name=name,
        uid=declared.meta.uid,
        generation=declared.generation,
        accepted=accepted.accepted,
        accepted_reason=accepted.reason,
        accepted_message=accepted.message,
        failures=_failures(state, declared_pool) if declared_pool else (),
        fenced=covers or (bool(devices) and all(device.fenced for device in devices)),
        has_rule=covers,
        settling=covers and state.pool_cache.rule_settles_at(name) > now,
        pools=len(pools),
        devices=len(devices) - sum(len(state.offered.left_out(pool)) for pool in pools),
        # On nodes without devices, drivers publish empty pools.
        withheld=tuple(
            (p.name, p.state.value, describe(p))
            for p in pools
            if p.state is not PoolState.JOINED and (p.listed or not p.complete)
        ),
        overridden=tuple(pool.name for pool in pools if pool.affinity and not pool.declared),
        mixed=tuple(f"{found.pool}/{found.device}" for found in mixed if found.driver == name),
        with_mixed_pods=tuple(sorted("/".join(one[1:]) for one in with_mixed_pods)),
        with_unknown_lock=tuple(sorted("/".join(one[1:]) for one in with_unknown_lock(state, pools))),
    )


def _failures(state: ClusterState, pool: Pool) -> tuple[Failure, ...]:
    """Return the extractor failures of a pool's required and preferred keys.

    A preferred key that does not compile is reported here, and does not affect the condition Accepted.
    """
    health = state.extractor_health
    broken = {e.name for e in pool.preferred if state.pool_cache.estimate(e.expression) is None}
    preferred = [failure for failure in health.preferred_failures(pool) if failure[0] not in broken]
    preferred += [(name, "does not compile") for name in broken]
    return tuple(sorted([*(health.failures(pool) or ()), *preferred]))


def slice_status(state: ClusterState, name: str) -> SliceStatus | None:
    """Return the conditions of a SharingAffinitySlice, or ``None`` if it does not exist."""
    meta = state.pool_cache.metadata.get(name)
    if meta is None:
        return None
    accepted, reason, message, known, broken = accept(state, meta.extractors)
    failures: tuple[Failure, ...] | None = ((broken, "does not compile"),) if broken else None
    pool = state.pools[(meta.driver, meta.pool)]
    if meta.generation < pool.generation:
        return SliceStatus(accepted, reason, message, False, OBSOLETE, describe(pool), known, failures=())
    joined = pool.state is PoolState.JOINED
    text = describe(pool) or "the pool is complete, valid and fenced"
    found = state.extractor_health.failures(pool)
    if failures is None and found is not None:
        keys = {extractor.name for extractor in meta.extractors}
        failures = tuple(failure for failure in found if failure[0] in keys)
    return SliceStatus(accepted, reason, message, joined, pool.state.value, text, known, failures)
