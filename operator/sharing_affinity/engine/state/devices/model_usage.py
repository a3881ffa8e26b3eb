"""Keeps the `Usage` of each device model, for the sets of devices that pods can get.

A set is counted when a decision first asks for it. After that, only the pools that have changed are counted
again. So drivers that never spread cost nothing.
"""

from collections import OrderedDict
from collections.abc import Callable, Hashable, Mapping, Set
from itertools import zip_longest
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId, Ledger
from sharing_affinity.affinity.pools import Pool, PoolDevice, PoolId
from sharing_affinity.allocator.partitions import overlapped
from sharing_affinity.engine.state.devices.fill import model_of
from sharing_affinity.engine.state.devices.packed_need import Load, Usage, load_of

_SETS: Final = 64
"""Maximum number of sets to keep. The one that was asked for least recently goes first."""

type Selects = Callable[[Pool, PoolDevice], bool]


class Counted(NamedTuple):
    """A device with its model. ``load`` is None if the device counts as clean."""

    entry: PoolDevice
    model: str
    load: Load | None


class DeviceSet:
    """The usage of some devices of one driver: in ``total``, and ``by_model``."""

    def __init__(self, driver: str, pools: set[PoolId]) -> None:
        self.driver = driver
        self.total = Usage()
        self.by_model: dict[str, Usage] = {}
        self.outdated = pools
        self._counted: dict[PoolId, list[Counted]] = {}

    def replace(self, pool: PoolId, devices: list[Counted]) -> None:
        """Count these devices of a pool, instead of its earlier ones."""
        for after, before in zip_longest(devices, self._counted.get(pool, ())):
            if after == before:
                continue
            if after is not None:
                self._count(after, 1)
            if before is not None:
                self._count(before, -1)
        self._counted[pool] = devices

    def _count(self, device: Counted, step: int) -> None:
        if device.model not in self.by_model:
            self.by_model[device.model] = Usage()
        self.by_model[device.model].count(device.load, step)
        self.total.count(device.load, step)
        if not self.by_model[device.model].devices:
            del self.by_model[device.model]


class ModelUsage:
    """Counts sets of devices. The caller has to report changes of ``pools`` and ``ledger``."""

    def __init__(self, pools: Mapping[PoolId, Pool], ledger: Ledger) -> None:
        self._pools, self._ledger = pools, ledger
        self._sets: OrderedDict[Hashable, DeviceSet] = OrderedDict()
        self._models: dict[PoolId, list[str]] = {}
        """The model of each device of a pool."""
        self._devices: dict[PoolId, list[Counted]] = {}
        self.lent: frozenset[DeviceId] = frozenset()
        """The devices that count as clean, because the operator can move all their pods."""

    def pool_changed(self, pool: PoolId) -> None:
        """Note that a pool may have other devices, or is gone."""
        self._models.pop(pool, None)
        self._devices.pop(pool, None)
        if pool in self._pools:
            self.pool_touched(pool)
        else:
            self._sets.clear()  # their keys can name its node

    def pool_touched(self, pool: PoolId) -> None:
        """Note that the holders of a pool's devices may have changed."""
        if pool not in self._pools:
            return
        self._devices.pop(pool, None)
        for devices in self._sets.values():
            if devices.driver == pool[0]:
                devices.outdated.add(pool)

    def set_lent(self, lent: Set[DeviceId]) -> None:
        if changed := lent ^ self.lent:
            self.lent = frozenset(lent)
            for device in changed:
                self.pool_touched(device[:2])

    def of_driver(self, driver: str) -> DeviceSet:
        """Return the usage of all devices of a driver that the operator allocates."""
        return self.of(driver, None, lambda _pool, _device: True)

    def of(self, driver: str, key: Hashable, selects: Selects) -> DeviceSet:
        """Return the usage of the devices of a driver for which ``selects`` is true.

        Calls with an equal ``key`` have to select the same devices of each pool that has not changed.
        """
        if (driver, key) not in self._sets:
            self._sets[driver, key] = DeviceSet(driver, {pool for pool in self._pools if pool[0] == driver})
            if len(self._sets) > _SETS:
                self._sets.popitem(last=False)
        self._sets.move_to_end((driver, key))
        devices = self._sets[driver, key]
        while devices.outdated:
            pool = self._pools[devices.outdated.pop()]
            devices.replace(pool.id, [one for one in self.devices_of(pool) if selects(pool, one.entry)])
        return devices

    def devices_of(self, pool: Pool) -> list[Counted]:
        """List the devices of a pool, without the partitions that overlap one in use."""
        if pool.id not in self._devices:
            self._devices[pool.id] = self._look_at(pool) if pool.affinity else []
        return self._devices[pool.id]

    def _look_at(self, pool: Pool) -> list[Counted]:
        if pool.id not in self._models:
            self._models[pool.id] = [model_of(entry.device) for entry in pool.devices]
        blocked = overlapped(pool, self._ledger) if pool.counter_sets else ()
        found = []
        for entry, model in zip(pool.devices, self._models[pool.id], strict=True):
            if entry.name in blocked:
                continue
            device = (pool.driver, pool.name, entry.name)
            occupancy = self._ledger.occupancy(device)
            is_clean = not occupancy.holds or device in self.lent
            found.append(Counted(entry, model, None if is_clean else load_of(entry.device, occupancy)))
        return found
