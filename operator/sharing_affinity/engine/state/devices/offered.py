"""Finds the devices that a driver publishes, but that are not *offered* to ordinary claims.

Reports do not count such a device as clean. A claim needs a DeviceClass, so a device is offered if one
selects it. There is one exception, because no field says that a class is only for `adminAccess`. Such a class
selects a handle for the node's other devices, like NVIDIA's `gpu-admin`. So a class does not count if it
selects just one device of a pool, and that device is *bare*: it has nothing to consume or to share, unlike
another device of the pool.

In doubt a device is offered: if a selector fails, or if no known class can select a device of the driver.

Placement does not ask here. It counts only the devices that the request of the pod selects.
"""

from collections.abc import Mapping

from sharing_affinity.affinity.pools import Pool, PoolId
from sharing_affinity.allocator import Selectors
from sharing_affinity.api import Device, DeviceClass
from sharing_affinity.engine.state.devices.pool_cache import Refreshed


class Offered:
    """Evaluates a pool when a report first asks for it. The caller reports changes of pools and classes."""

    def __init__(self, classes: Mapping[str, DeviceClass], selectors: Selectors) -> None:
        self._classes, self._selectors = classes, selectors
        self._of_driver: dict[str, list[DeviceClass]] = {}
        self._left_out: dict[PoolId, frozenset[str]] = {}

    def pool_changed(self, pool: Refreshed) -> None:
        self._left_out.pop(pool.id, None)

    def classes_changed(self) -> frozenset[PoolId]:
        """Forget all results. Returns the pools whose reports may be outdated."""
        outdated = frozenset(self._left_out)
        self._of_driver, self._left_out = {}, {}
        return outdated

    def left_out(self, pool: Pool) -> frozenset[str]:
        """Name the devices of a pool that are not offered."""
        if pool.id not in self._left_out:
            devices = pool.listed if self._classes_of(pool.driver) else ()
            names = (one.name for one in devices if not self._is_offered(pool, one.device))
            self._left_out[pool.id] = frozenset(names)
        return self._left_out[pool.id]

    def _classes_of(self, driver: str) -> list[DeviceClass]:
        if driver not in self._of_driver:
            self._of_driver[driver] = [
                one
                for one in self._classes.values()
                if not any(self._selectors.rules_out(text, driver) for text in one.selectors)
            ]
        return self._of_driver[driver]

    def _is_offered(self, pool: Pool, device: Device) -> bool:
        classes = (one for one in self._classes_of(pool.driver) if self._selects(one, pool, device))
        if not _is_bare(device) or all(_is_bare(one.device) for one in pool.listed):
            return any(classes)
        others = [one.device for one in pool.listed if one.device is not device]
        return any(self._selects(one, pool, other) for one in classes for other in others)

    def _selects(self, device_class: DeviceClass, pool: Pool, device: Device) -> bool:
        verdicts = (self._selectors.matches(text, pool.driver, device) for text in device_class.selectors)
        return all(verdict is not False for verdict in verdicts)


def _is_bare(device: Device) -> bool:
    return not (device.capacity or device.counters or device.allow_multiple)
