"""Keeps holders and the device index in step with the pools, which :mod:`pool_cache` validates."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from itertools import islice
from typing import Final

from sharing_affinity.affinity.locks import DeviceId, LockState
from sharing_affinity.affinity.pools import Pool, PoolState
from sharing_affinity.api import (
    AffinityDriver,
    Claim,
    KubernetesVersion,
    MetadataSlice,
    ResourceSlice,
    TaintRule,
)
from sharing_affinity.api.sharing.bounds import LockLimits
from sharing_affinity.api.sharing.last_settings import read_stored_settings
from sharing_affinity.engine import hints
from sharing_affinity.engine.hints import Hint, Hints
from sharing_affinity.engine.reservations.exemptions import Exemptions
from sharing_affinity.engine.state.assumptions import Assumptions, ClaimKey
from sharing_affinity.engine.state.devices.breaches import Breaches
from sharing_affinity.engine.state.devices.device_index import DeviceIndex
from sharing_affinity.engine.state.devices.fill import Fill
from sharing_affinity.engine.state.devices.holders import Holders
from sharing_affinity.engine.state.devices.last_settings import LastSettings
from sharing_affinity.engine.state.devices.model_usage import ModelUsage
from sharing_affinity.engine.state.devices.pool_cache import PoolCache, Refreshed
from sharing_affinity.engine.state.devices.withdrawals import Withdrawals
from sharing_affinity.engine.types import Changes, Options, PoolId

_AT_ONCE: Final = 32
"""Maximum number of pools to validate within one event."""


class PoolTracker:
    """Applies the events of slices, DeviceTaintRules and SharingAffinityDrivers."""

    def __init__(
        self,
        options: Options,
        pool_cache: PoolCache,
        holders: Holders,
        device_index: DeviceIndex,
        claims: Mapping[ClaimKey, Claim],
        assumptions: Assumptions,
        fill: Fill,
        exemptions: Exemptions,
        last_settings: LastSettings,
        model_usage: ModelUsage,
    ) -> None:
        self._last_settings, self._model_usage = last_settings, model_usage
        self._pool_cache, self._holders, self._device_index = pool_cache, holders, device_index
        self._claims, self._assumptions, self._fill = claims, assumptions, fill
        self.pools, self._exemptions = pool_cache.pools, exemptions
        self.breaches = Breaches(pool_cache, options.cool_down)
        self.withdrawals = Withdrawals(self.pools, holders.ledger)
        self.withdrawn: list[str] = []
        """Assumed claims whose devices were given back to kube-scheduler, by UID."""
        self.lock_limits: dict[str, LockLimits] = {}
        self.spreading: set[str] = set()
        """The drivers with `allocationPolicy: Spread`.

        If the set is empty, decisions skip the check for that policy.
        """
        self.followers: list[Callable[[Refreshed], None]] = []

    def _set_limits(self, driver: str, limits: LockLimits | None) -> None:
        self.lock_limits.pop(driver, None)
        if limits is not None:
            self.lock_limits[driver] = limits
        self._holders.ledger.count_namespaces(self.lock_limits)
        self._exemptions.follow_drivers(self.lock_limits)

    def apply_slice(self, member: ResourceSlice, now: float) -> Changes:
        return self._refresh(self._pool_cache.put_slice(member), now)

    def apply_metadata(self, meta: MetadataSlice, now: float) -> Changes:
        before = self._pool_cache.metadata.get(meta.meta.name)
        if before is not None and before == replace(meta, meta=before.meta):
            # Only the status has changed, which the operator itself writes.
            return Changes()
        return self._refresh(self._pool_cache.put_metadata(meta), now)

    def apply_rule(self, rule: TaintRule, now: float) -> Changes:
        return self._rule_changed(rule, self._pool_cache.put_rule(rule, now), now)

    def apply_driver(self, driver: AffinityDriver, now: float) -> Changes:
        before = self._pool_cache.drivers.get(driver.meta.name)
        if before is not None and before == replace(driver, meta=before.meta):
            return Changes()  # only its status, which this operator writes
        pools = self._pool_cache.put_driver(driver)
        self._set_limits(driver.meta.name, driver.lock_limits)
        if driver.spreads:
            self.spreading.add(driver.meta.name)
        else:
            self.spreading.discard(driver.meta.name)
        self.breaches.look_again(driver.meta.name, self._claims.values())
        return self._refresh_or_mark(pools, now)

    def restore(self, view: object) -> Changes:
        """Restore the last settings of devices from a SharingAffinityPool object."""
        stored = read_stored_settings(view)
        if stored is None or not self._last_settings.restore(stored):
            return Changes()
        self._device_index.pool_touched(stored.pool)
        return Changes(pools=frozenset({stored.pool}))

    def apply_version(self, version: KubernetesVersion, now: float) -> Changes:
        return self._refresh_or_mark(self._pool_cache.put_version(version), now)

    def remove_slice(self, name: str, now: float) -> Changes:
        return self._refresh(self._pool_cache.drop_slice(name), now)

    def remove_metadata(self, name: str, now: float) -> Changes:
        return self._refresh(self._pool_cache.drop_metadata(name), now)

    def remove_rule(self, name: str, now: float) -> Changes:
        rule = self._pool_cache.rules.get(name)
        return self._rule_changed(rule, self._pool_cache.drop_rule(name), now)

    def remove_driver(self, name: str, now: float) -> Changes:
        pools = self._pool_cache.drop_driver(name)
        self._set_limits(name, None)
        self.spreading.discard(name)
        self.breaches.look_again(name, ())
        return self._refresh_or_mark(pools, now)

    def _rule_changed(self, rule: TaintRule | None, pools: tuple[PoolId, ...], now: float) -> Changes:
        if rule is not None:
            self.breaches.look_again(rule.driver, self._claims.values())
        return self._refresh_or_mark(pools, now)

    def judge_drivers(self, drivers: Iterable[str], now: float) -> Changes:
        """Validate the pools of these drivers again, because a breach of their fence has begun or ended."""
        pools = tuple(pool_id for driver in drivers for pool_id in self._pool_cache.pools_of(driver))
        return self._refresh_or_mark(pools, now) if pools else Changes()

    def _refresh(self, pools: Iterable[PoolId], now: float) -> Changes:
        changes = Changes()
        for pool_id in pools:
            changes |= self._follow(self._pool_cache.refresh(pool_id, now))
        return changes

    def _refresh_or_mark(self, pools: tuple[PoolId, ...], now: float) -> Changes:
        """Validate these pools again at once if they are few. Otherwise mark them as stale.

        Stale pools are validated step by step, because a taint rule may select every pool of the cluster. No
        decision is made until then.
        """
        if len(pools) <= _AT_ONCE:
            return self._refresh(pools, now)
        for pool_id in pools:
            self._pool_cache.stale[pool_id] = now
        return Changes()

    def refresh_stale(self, budget: int) -> Changes:
        """Validate at most ``budget`` of the pools that are marked as stale, and return the changes."""
        changes = Changes()
        for pool_id, now in tuple(islice(self._pool_cache.stale.items(), budget)):
            changes |= self._refresh((pool_id,), now)
        if not self._pool_cache.stale:
            changes |= Changes(frozenset({hints.RULES_APPLIED}))
        return changes

    def _follow(self, pool: Refreshed) -> Changes:
        """Update the indexes, last settings, locks and exemptions after a pool was validated again.

        If the pool has lost its fence, its assumed allocations must no longer be written. Returns the
        changes, with the queueing hints.
        """
        before, after = pool.before, pool.after
        self._device_index.pool_changed(pool.id)
        self._last_settings.pool_changed(pool.id)
        self._model_usage.pool_changed(pool.id)
        for follow in self.followers:
            follow(pool)
        for version in filter(None, (before, after)):
            self._fill.devices_changed(version.node_name)
        self.withdrawals.changed(pool.id)
        if before is None or after is None or _key_settings(before) != _key_settings(after):
            for uid in self._holders.ledger.claims_in(pool.id):
                self.touch(self._holders.derive(uid))
        if after is not None and (not after.affinity or after.state is PoolState.UNFENCED):
            self.withdrawn += [
                uid for uid in self._holders.ledger.claims_in(pool.id) if uid in self._assumptions.assumed
            ]
        is_ours = (before is not None and before.affinity) or (after is not None and after.affinity)
        given = hints.POOLS if is_ours else hints.ORDINARY_POOLS
        exempted = self._exemptions.pool_changed(pool.id)
        return Changes(exempted | {given}, frozenset({pool.id} if is_ours else ()), pool.metadata)

    def touch(self, devices: frozenset[DeviceId]) -> frozenset[DeviceId]:
        for pool_id in {device[:2] for device in devices}:
            pool = self.pools.get(pool_id)
            if pool is None or pool.affinity:  # the index locates no others
                self._device_index.pool_touched(pool_id)
                self._model_usage.pool_touched(pool_id)
                self._fill.devices_changed(pool.node_name if pool is not None else "")
                self.withdrawals.changed(pool_id)
        return devices

    def freed(self, devices: Iterable[DeviceId]) -> Hints:
        """Return the queueing hints for devices that lost a holder, or whose keys became known."""
        given: set[Hint] = set()
        for device in devices:
            occupancy = self._holders.ledger.occupancy(device)
            pool = self.pools.get(device[:2])
            if pool is not None and not pool.affinity:
                given.add(hints.ORDINARY_POOLS)
            elif occupancy.state is LockState.CLEAN:
                given.add(hints.unlocked(device[0]))
            elif occupancy.state is LockState.LOCKED:
                given.add(hints.shrunk(device[0], occupancy.keys))
            given.add(hints.left(device))
        return frozenset(given)

    def affinity_pools(self, pools: Iterable[PoolId]) -> frozenset[PoolId]:
        """Return the affinity pools among ``pools``, including those that no longer exist."""
        return frozenset(p for p in pools if p not in self.pools or self.pools[p].affinity)


def _key_settings(pool: Pool) -> tuple[object, ...]:
    return (pool.affinity, pool.declared, pool.extractors, pool.preferred, pool.by_namespace)
