"""Remembers the last setting of each device whose driver has `keepsSetting`.

The last setting only ranks devices, and never excludes a device.

The *retention* of a device estimates how likely its setting is to be asked for again, as in a cache that
evicts the least frequently used entry, with aging. Each holder that ends adds a point. The driver's *floor*
rises to the retention of each setting that is replaced, and a new setting starts there. So a setting that was
asked for several times outlasts one that was asked for once, but not for ever. Among equals, the device that
has been free for longest goes first. No clock is needed, so this works for seconds as for days.

Only the first 255 characters of a value are compared.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Final

from sharing_affinity.affinity.locks import DeviceId, Ledger, LockState
from sharing_affinity.affinity.pools import Pool, PoolId
from sharing_affinity.api.extractors import OptionalExtractor
from sharing_affinity.api.sharing.last_settings import (
    UNUSED,
    LastSetting,
    StoredSettings,
    extractors_hash,
    setting_of,
)

_LEAD: Final = 4
"""The maximum retention above the driver's floor.

A setting that is no longer used outlasts this many new ones.
"""
_DIGITS: Final = 6
_TICK: Final = 10.0**-_DIGITS
"""The driver's floor of retention rises by this amount with each holder that ends."""


class Use(IntEnum):
    """How far the pod of a claim came: not bound, bound, or bound but never started.

    It decides whether the claim's devices have loaded its setting. Of several pods, the greatest value
    counts.
    """

    UNBOUND = 0
    """No driver has seen the claim, so its devices keep their setting."""
    BOUND = 1
    NEVER_STARTED = 2


@dataclass(slots=True)
class PoolSettings:
    extractors_hash: str
    devices: dict[str, LastSetting] = field(default_factory=dict)


class LastSettings:
    """The last setting of each device, by pool.

    A locked device keeps the entry from before its current holders, until one of them ends.
    """

    def __init__(self, pools: Mapping[PoolId, Pool], ledger: Ledger) -> None:
        self._pools, self._ledger = pools, ledger
        self.by_pool: dict[PoolId, PoolSettings] = {}
        """The pools that keep their setting, or did when they were last complete."""
        self._floors: dict[str, float] = {}
        self.uses: dict[str, Use] = {}
        """Whether the pod of each claim has run, by claim UID.

        It is stored because the pod is usually deleted first.
        """

    def of(self, device: DeviceId) -> LastSetting:
        known = self.by_pool.get(device[:2])
        return UNUSED if known is None else known.devices.get(device[2], UNUSED)

    def pool_changed(self, pool_id: PoolId) -> None:
        """Forget the last settings of a pool's devices that are gone, or whose extractors have changed.

        An incomplete pool proves neither, so it keeps its entries.
        """
        pool = self._pools.get(pool_id)
        if pool is None or not pool.affinity or (pool.complete and not pool.keeps_setting):
            self.by_pool.pop(pool_id, None)
        elif pool.complete:
            known, extractors = self.by_pool.get(pool_id), extractors_hash(pool.extractors)
            if known is None or known.extractors_hash != extractors:
                known = self.by_pool[pool_id] = PoolSettings(extractors)
            for name in known.devices.keys() - {device.name for device in pool.listed}:
                if not self._ledger.occupancy((*pool_id, name)).holds:  # drivers may withdraw held devices
                    del known.devices[name]

    def holder_ending(self, uid: str) -> None:
        """Record the last setting, and raise the retention, of each device that the claim ``uid`` is losing.

        Nothing changes if the claim's pod was never bound. If it never started, the device gets no setting.
        An unknown pod counts as having run.
        """
        use = self.uses.pop(uid, Use.BOUND)
        if use is Use.UNBOUND:
            return
        has_started = use is Use.BOUND
        for device in dict.fromkeys(self._ledger.devices_of(uid)):
            if (known := self.by_pool.get(device[:2])) is not None:
                occupancy, before = self._ledger.occupancy(device), known.devices.get(device[2], UNUSED)
                lock = occupancy.keys if has_started and occupancy.state is LockState.LOCKED else ()
                keys = setting_of(lock, self._pools[device[:2]].label_keys)
                floor = self._floors.get(device[0], 0.0) + _TICK
                if keys != before.keys or not keys:
                    floor = max(floor, before.retention)
                # A device on which a pod did not start may be broken, so it is the last choice for a while.
                retention = min(max(floor, before.retention) + (1 if has_started else _LEAD), floor + _LEAD)
                self._floors[device[0]] = floor
                known.devices[device[2]] = LastSetting(round(retention, _DIGITS), keys, setting_of(lock))

    def restore(self, stored: StoredSettings) -> bool:
        """Add the stored last settings of a pool that are missing in memory.

        Returns False if the pool keeps no settings, or has other extractors now.
        """
        pool = self._pools.get(stored.pool)
        if pool is None or not pool.affinity or (pool.complete and not pool.keeps_setting):
            return False
        known = self.by_pool.setdefault(stored.pool, PoolSettings(stored.extractors_hash))
        if known.extractors_hash != stored.extractors_hash:
            return False
        missing = {n: last for n, last in stored.devices.items() if n not in known.devices and last != UNUSED}
        if pool.complete:
            names = {extractor.name for extractor in pool.extractors}
            optional = {one.name for one in pool.extractors if isinstance(one, OptionalExtractor)}
            missing = {
                n: last
                for n, last in missing.items()
                if not last.keys or dict(last.keys).keys() | optional == names
            }
        # The floor is not stored. One that is too high only favours the settings that come next.
        lowest = min((last.retention for last in missing.values()), default=0.0)
        self._floors[pool.driver] = max(self._floors.get(pool.driver, 0.0), lowest - 1)
        for name, last in missing.items():
            has_ended = name in stored.locked and not self._ledger.occupancy((*pool.id, name)).holds
            # It has had a holder more, and is newer than those with as many.
            retention = last.retention + 2 if has_ended else last.retention
            known.devices[name] = LastSetting(retention, setting_of(last.keys, pool.label_keys), last.keys)
        self.pool_changed(pool.id)
        return True
