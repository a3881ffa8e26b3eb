"""The metrics by driver: devices, capacity, waiting pods and missing nodes.

Sums follow the pools that have changed, so an update does not visit the whole cluster. The series of a driver
go when it has neither pools nor waiting pods.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from typing import Final, NamedTuple

from prometheus_client import Gauge, Histogram

from sharing_affinity.api import KeyMap
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.parsing.quantity import NANO
from sharing_affinity.engine import PoolId
from sharing_affinity.engine.features.node_groups.scale_up import ScaleUp
from sharing_affinity.engine.reports.capacity import (
    Availability,
    DeviceUse,
    Obstacle,
    Use,
    by_lock,
    reported_as,
    surplus,
    tally,
)
from sharing_affinity.engine.reports.waiting import Category
from sharing_affinity.runtime.reporting.namespace_metrics import NamespaceMetrics
from sharing_affinity.runtime.reporting.series import OTHER, BoundedLabel, Series

DRIVERS: Final = 32
"""Maximum number of drivers with series of their own."""
CAPACITIES: Final = 8
"""Maximum number of capacities with metrics for each driver, chosen by name.

Their units differ, so the rest are omitted.
"""

type Labels = tuple[str, ...]
type WaitingPods = Counter[tuple[str, Category, Cause]]
"""The number of pods by driver, category and cause."""
type _Loads = tuple[tuple[str, int, int], ...]
"""For each capacity of a device: its name, its total and its used amount, in billionths."""


class _Locks:
    """Sums the shared devices and their capacity for each lock of one driver.

    ``surplus`` is the number of devices that would be clean if the claims of each lock were packed.
    """

    def __init__(self) -> None:
        self._sums: dict[KeyMap, Counter[tuple[str, Use | None]]] = {}
        self.surplus = 0

    def count(self, shared: Iterable[tuple[KeyMap, _Loads]], step: int) -> None:
        for lock, loads in shared:
            sums = self._sums.setdefault(lock, Counter())
            self.surplus -= _surplus(sums)
            sums["", None] += step
            for name, total, used in loads:
                sums[name, None] += step * total
                sums[name, Use.USED] += step * used
            self.surplus += _surplus(sums)
            if not sums["", None]:
                del self._sums[lock]


def _surplus(sums: Counter[tuple[str, Use | None]]) -> int:
    """Return how many devices of one lock would be clean if their claims were packed.

    In ``sums``, the entry without a name is the number of devices, and entries without a use are total
    capacities.
    """
    capacities = ((sums[name, None], used) for (name, use), used in sums.items() if use is Use.USED)
    return surplus(sums["", None], capacities) if sums["", None] else 0


class _Share(NamedTuple):
    """What one pool adds to the metrics of its driver's devices and capacity.

    ``amounts`` has each value under its gauge's name and the labels after the driver. ``nodes`` are the nodes
    of the pool's devices.
    """

    nodes: tuple[str, ...]
    amounts: tuple[tuple[Labels, int], ...]
    shared: tuple[tuple[KeyMap, _Loads], ...]
    """For each shared device, its lock and its load."""


class CapacityMetrics:
    def __init__(
        self, gauge: Callable[..., Gauge], wait_seconds: Histogram, namespaces: NamespaceMetrics
    ) -> None:
        self._series = {
            name: Series(gauge(name, text, "driver", *labels))
            for name, text, *labels in (
                ("devices", "Devices by state: clean, locked or unusable.", "state"),
                ("unusable_devices", "Devices that take no new pods, by reason.", "reason"),
                (
                    "capacity",
                    "Capacity of devices in its own unit, by state: used, stranded, free or unusable.",
                    "capacity",
                    "state",
                ),
                (
                    "waiting_pods",
                    "Refused pods by cause and category: shortage, user, driver, administrator or transient.",
                    "category",
                    "cause",
                ),
                (
                    "surplus_devices",
                    "Locked devices that would be clean if the holders of each lock were packed.",
                ),
                ("missing_nodes", "New nodes that the waiting pods need."),
                ("pods_needing_nodes", "Waiting pods that new nodes would serve."),
            )
        }
        self._namespaces = namespaces
        self._wait_seconds = wait_seconds
        self._label = BoundedLabel(DRIVERS)
        self._pools: dict[PoolId, _Share] = {}
        self._sums: dict[str, Counter[Labels]] = {}
        self._locks: dict[str, _Locks] = {}
        self._awaited: set[str] = set()
        """Drivers that have a wait-time sample but no pool yet.

        `note_pool` is late while pods are being placed.
        """
        self._waiting: WaitingPods = Counter()
        self._missing: Counter[str] = Counter()
        self._served: Counter[str] = Counter()
        self._changed = False

    def note_pool(self, pool: PoolId, devices: Sequence[DeviceUse] | None) -> None:
        """Update the driver's sums of devices and capacity with the current ``devices`` of one pool.

        ``devices`` is None if the pool was deleted. The gauges change only in `show`.
        """
        self._awaited.discard(pool[0])
        self._namespaces.note_pool(pool, devices or ())
        sums = self._sums.setdefault(pool[0], Counter())
        locks = self._locks.setdefault(pool[0], _Locks())
        if (before := self._pools.pop(pool, None)) is not None:
            sums.subtract(dict(before.amounts))
            locks.count(before.shared, -1)
        if devices is not None:
            self._pools[pool] = share = _share(devices)
            sums.update(dict(share.amounts))
            locks.count(share.shared, 1)
        if not sums["pools",]:
            del self._sums[pool[0]], self._locks[pool[0]]
        self._changed = True

    def pools_on(self, node: str) -> list[PoolId]:
        return [pool for pool, share in self._pools.items() if node in share.nodes]

    def note_waiting(self, pods: WaitingPods) -> None:
        self._changed |= pods != self._waiting
        self._waiting = pods

    def note_scale_up(self, plan: ScaleUp) -> None:
        self._missing, self._served, self._changed = plan.nodes, Counter(plan.served.values()), True

    def count_wait(self, drivers: Iterable[str], seconds: float) -> None:
        names = set(drivers)
        self._awaited |= names.difference(self._sums)
        for label in {self._label.of(name) for name in names}:
            self._wait_seconds.labels(label).observe(seconds)

    def clear(self) -> None:
        self._pools, self._sums, self._locks, self._waiting = {}, {}, {}, Counter()
        self._awaited.clear()
        self._namespaces.clear()
        self.note_scale_up(ScaleUp())
        self.show()

    def show(self) -> None:
        """Set the gauges of devices, capacity, waiting pods and missing nodes, by driver and namespace.

        The values are those that the ``note_*`` methods have stored. Does nothing if none has changed.
        """
        if not self._changed:
            return
        self._changed = False
        drivers = {*self._sums, *self._missing, *self._served, *(key[0] for key in self._waiting)}
        for gone in self._label.keep(drivers | self._awaited):
            self._wait_seconds.remove(gone)
        values: dict[str, Counter[Labels]] = {name: Counter() for name in self._series}
        for driver in sorted(drivers):
            label = self._label.of(driver)
            values["missing_nodes"][label,] += self._missing[driver]
            values["pods_needing_nodes"][label,] += self._served[driver]
            # At zero, so that a graph shows that no pod waits.
            values["waiting_pods"][label, Category.SHORTAGE, Cause.LOCKED.name] += 0
            if driver in self._sums:
                self._wait_seconds.labels(label)
                _add_devices(values, label, self._sums[driver])
                values["surplus_devices"][label,] += self._locks[driver].surplus
        for (driver, category, cause), number in self._waiting.items():
            values["waiting_pods"][self._label.of(driver), category, cause.name] += number
        for name, series in self._series.items():
            unit = NANO if name == "capacity" else 1
            series.show({labels: value / unit for labels, value in values[name].items()})
        capacities: dict[str, set[str]] = {driver: set() for driver, _ in values["devices"]}
        for driver, name, _ in values["capacity"]:
            capacities[driver].add(name)
        self._namespaces.show(capacities)


def _share(devices: Sequence[DeviceUse]) -> _Share:
    sums = tally(devices)
    amounts: list[tuple[Labels, int]] = [(("pools",), 1)]
    amounts += ((("devices", state), number) for state, number in sums.devices.items())
    amounts += ((("unusable_devices", why), number) for why, number in sums.obstacles.items())
    amounts += ((("capacity", *key), amount) for key, amount in sums.amounts.items() if amount)
    amounts += (
        (("consumed", name), 1) for name in sorted({n for device in devices for n in device.consumed})
    )
    shared = tuple(
        (lock, tuple((name, total.nano, used) for name, total, used in device.capacity))
        for (_, lock), locked in by_lock(devices).items()
        for device in locked
        if not device.occupancy.dedicated
    )
    return _Share(tuple({device.node for device in devices}), tuple(amounts), shared)


def _add_devices(values: dict[str, Counter[Labels]], label: str, sums: Counter[Labels]) -> None:
    for key in [key for key, amount in sums.items() if not amount]:
        del sums[key]  # the names of capacities come and go as well
    for state in Availability:
        values["devices"][label, state] += sums["devices", state]
    for why in Obstacle:
        values["unusable_devices"][label, why] += sums["unusable_devices", why]
    if label == OTHER:
        return
    names = sorted({key[1] for key in sums if key[0] == "capacity"})
    for name in names[:CAPACITIES]:
        for use in Use:
            parts = reported_as(use, is_consumed=("consumed", name) in sums)
            values["capacity"][label, name, use] = sum(sums["capacity", name, one] for one in parts)
