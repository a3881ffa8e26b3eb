"""The metrics of the devices and capacity that each namespace uses.

The label is ``claim_namespace``, because Prometheus gives each target a label ``namespace`` of its own.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Final

from prometheus_client import Gauge

from sharing_affinity.api.parsing.quantity import NANO
from sharing_affinity.engine import PoolId
from sharing_affinity.engine.reports.capacity import DeviceUse
from sharing_affinity.engine.reports.usage import consumed_by
from sharing_affinity.runtime.reporting.series import OTHER, BoundedLabel, Series

NAMESPACES: Final = 200
"""Maximum number of pairs of driver and namespace with series of their own."""

type _Key = tuple[str, str, str | None]
"""Driver, namespace, and the name of a capacity. The name None stands for the number of devices."""


class NamespaceMetrics:
    """The gauges of the devices and capacity that each namespace uses, by driver, summed over all pools."""

    def __init__(self, gauge: Callable[..., Gauge]) -> None:
        labels = "driver", "claim_namespace"
        self._devices = Series(
            gauge("namespace_devices", "Devices that a namespace uses, alone or with others.", *labels)
        )
        self._capacity = Series(
            gauge(
                "namespace_capacity", "Capacity that a namespace uses, in its own unit.", *labels, "capacity"
            )
        )
        self._label = BoundedLabel(NAMESPACES)
        self._pools: dict[PoolId, Counter[_Key]] = {}
        self._sums: Counter[_Key] = Counter()

    def note_pool(self, pool: PoolId, devices: Iterable[DeviceUse]) -> None:
        """Update each namespace's sums of used devices and capacity with a pool's current ``devices``."""
        before, after = self._pools.pop(pool, Counter()), _use_of(devices)
        if after:
            self._pools[pool] = after
        self._sums.update(after)
        self._sums.subtract(before)
        for key in before:
            if not self._sums[key]:
                del self._sums[key]

    def clear(self) -> None:
        self._pools, self._sums = {}, Counter()

    def show(self, capacities: Mapping[str, Collection[str]]) -> None:
        """Set the gauges of the devices and capacity that each namespace uses.

        Only the drivers in ``capacities`` get series, and only for the capacity names that are listed there.
        """
        shown = [(key, amount) for key, amount in self._sums.items() if key[0] in capacities]
        self._label.keep({f"{driver}/{namespace}" for (driver, namespace, _), _ in shown})
        devices: Counter[tuple[str, ...]] = Counter()
        amounts: Counter[tuple[str, ...]] = Counter()
        for (driver, namespace, name), amount in shown:
            label = OTHER if self._label.of(f"{driver}/{namespace}") == OTHER else namespace
            if name is None:
                devices[driver, label] += amount
            elif name in capacities[driver]:
                amounts[driver, label, name] += amount
        self._devices.show(devices)
        self._capacity.show({labels: amount / NANO for labels, amount in amounts.items()})


def _use_of(devices: Iterable[DeviceUse]) -> Counter[_Key]:
    use: Counter[_Key] = Counter()
    for device in devices:
        for namespace in {hold.namespace for hold in device.occupancy.holds}:
            use[device.id[0], namespace, None] += 1
        for hold in device.occupancy.holds:
            for name, amount in consumed_by(hold, device):
                if amount:
                    use[device.id[0], hold.namespace, name] += amount
    return use
