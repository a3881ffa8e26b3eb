"""Counts devices and their capacity by whether a new pod can use them.

*Stranded* capacity is free capacity that only pods with the values of its device's lock can use. A capacity
that no share of the driver's devices consumes keeps no pod waiting, so reports count it as free.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId, LockState, Occupancy
from sharing_affinity.affinity.pools import PoolDevice
from sharing_affinity.allocator.partitions import overlapped
from sharing_affinity.api import KeyMap, Quantity
from sharing_affinity.api.dra.cordons import CORDON
from sharing_affinity.api.dra.taints import Taint
from sharing_affinity.api.parsing import quantity
from sharing_affinity.engine.reports.lock_table import accepts, affinity_pools
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.withdrawals import unpublished
from sharing_affinity.engine.types import PoolId


class Availability(StrEnum):
    CLEAN = "clean"
    LOCKED = "locked"
    UNUSABLE = "unusable"


class Obstacle(StrEnum):
    """Why a device is unusable. The first one that applies counts."""

    WITHHELD_POOL = "WithheldPool"
    WITHDRAWN = "Withdrawn"
    UNKNOWN_LOCK = "UnknownLock"
    DOWN_NODE = "DownNode"
    CORDONED = "Cordoned"
    TAINTED = "Tainted"
    CORDONED_NODE = "CordonedNode"
    OVERLAPPED = "Overlapped"


class Use(StrEnum):
    """The parts into which a device's capacity is divided. Their amounts add up to the total."""

    USED = "used"
    STRANDED = "stranded"
    FREE = "free"
    UNUSABLE = "unusable"


class DeviceUse(NamedTuple):
    """The state of one device: its claims, its used capacity, and why it is unusable, if it is.

    ``capacity`` has the name, the total, and the used amount in billionths of each capacity. ``taints``
    keep new claims off the device. A cordon is one of them, but the operator's own taint is not.
    """

    id: DeviceId
    node: str
    obstacle: Obstacle | None
    occupancy: Occupancy
    capacity: tuple[tuple[str, Quantity, int], ...] = ()
    taints: tuple[Taint, ...] = ()

    @property
    def availability(self) -> Availability:
        if self.obstacle is not None:
            return Availability.UNUSABLE
        return Availability.LOCKED if self.occupancy.holds else Availability.CLEAN

    @property
    def consumed(self) -> list[str]:
        """List the names of the capacities that shared allocations consume.

        The list is empty if one claim has the whole device.
        """
        return [] if self.occupancy.dedicated else [name for name, _, used in self.capacity if used]

    @property
    def rest(self) -> Use:
        """Classify the device's unused capacity: unusable, stranded behind a lock, or free for any pod."""
        if self.obstacle is not None:
            return Use.UNUSABLE
        return Use.STRANDED if self.occupancy.keys else Use.FREE


@dataclass(slots=True)
class Tally:
    """Totals of device states and capacities. ``amounts`` are in billionths, by capacity name and state."""

    devices: Counter[Availability] = field(default_factory=Counter)
    obstacles: Counter[Obstacle] = field(default_factory=Counter)
    amounts: Counter[tuple[str, Use]] = field(default_factory=Counter)
    forms: dict[str, quantity.Format] = field(default_factory=dict)

    def amount(self, name: str, *uses: Use) -> Quantity:
        return Quantity(sum(self.amounts[name, use] for use in uses), self.forms[name])


def tally(devices: Iterable[DeviceUse]) -> Tally:
    sums = Tally()
    for device in devices:
        sums.devices[device.availability] += 1
        if device.obstacle is not None:
            sums.obstacles[device.obstacle] += 1
        for name, total, used in device.capacity:
            sums.forms.setdefault(name, total.form)
            sums.amounts[name, Use.USED] += used
            sums.amounts[name, device.rest] += total.nano - used
    return sums


def reported_as(use: Use, *, is_consumed: bool) -> list[Use]:
    """List the capacity states that reports add up in the column ``use``.

    That is usually ``use`` alone. But stranded capacity is reported as free, unless some share of a device
    consumes this capacity (``is_consumed``).
    """
    return [part for part in Use if (Use.FREE if part is Use.STRANDED and not is_consumed else part) is use]


def by_lock(devices: Iterable[DeviceUse]) -> dict[tuple[str, KeyMap], list[DeviceUse]]:
    """Group the locked devices by driver and lock."""
    found: dict[tuple[str, KeyMap], list[DeviceUse]] = {}
    for device in devices:
        if device.availability is Availability.LOCKED:
            found.setdefault((device.id[0], device.occupancy.keys), []).append(device)
    return found


def surplus(devices: int, capacities: Iterable[tuple[int, int]]) -> int:
    """Count how many of the ``devices`` with one lock would be unused if their claims were packed tightly.

    ``capacities`` has the total and the used amount of each capacity, summed over these devices.
    """
    return min([devices - 1, *((total - used) * devices // total for total, used in capacities if total)])


def device_uses(
    state: ClusterState, pools: Iterable[PoolId] | None = None, *, every: bool = False
) -> Iterator[DeviceUse]:
    """Yield the state and the used capacity of each device in these pools, or in all affinity pools.

    Held devices that are no longer published count too. Unless ``every`` is true, these are skipped: pools
    that kube-scheduler allocates from, and idle devices that are not offered to ordinary claims.
    """
    for pool_id in affinity_pools(state) if pools is None else pools:
        pool = state.pools.get(pool_id)
        if pool is not None and not (pool.affinity or every):
            continue
        usable = pool is not None and pool.usable and accepts(state, pool)
        listed = {entry.name: entry for entry in pool.listed} if pool is not None else {}
        cut_off = state.cut_off(pool_id)
        blocked = overlapped(pool, state.ledger) if pool is not None and pool.counter_sets else ()
        left_out = () if every or pool is None else state.offered.left_out(pool)
        for name, entry in listed.items():
            device = (*pool_id, name)
            occupancy, node = state.ledger.occupancy(device), entry.device.node_name or entry.slice.node_name
            if name in left_out and not occupancy.holds:
                continue
            taints = tuple([taint for taint in entry.taints if taint.blocks_operator])
            obstacle = (
                _obstacle(state, taints, occupancy, node, name in cut_off)
                if usable
                else Obstacle.WITHHELD_POOL
            )
            obstacle = obstacle or (Obstacle.OVERLAPPED if name in blocked else None)
            yield DeviceUse(
                device, node, obstacle, occupancy, _capacity(pool_id[0], entry, occupancy), taints
            )
        obstacle = Obstacle.WITHDRAWN if pool is None or pool.complete else Obstacle.UNKNOWN_LOCK
        for device in ((*pool_id, name) for name in unpublished(state.ledger, pool_id, pool)):
            yield DeviceUse(device, "", obstacle, state.ledger.occupancy(device))


def _obstacle(
    state: ClusterState, taints: Collection[Taint], occupancy: Occupancy, node: str, is_cut_off: bool
) -> Obstacle | None:
    if occupancy.state is LockState.UNRECONSTRUCTABLE:
        return Obstacle.UNKNOWN_LOCK
    if is_cut_off:
        return Obstacle.DOWN_NODE
    if taints:
        return Obstacle.CORDONED if any(taint.key == CORDON.key for taint in taints) else Obstacle.TAINTED
    return Obstacle.CORDONED_NODE if node in state.nodes and state.nodes[node].unschedulable else None


def _capacity(driver: str, entry: PoolDevice, occupancy: Occupancy) -> tuple[tuple[str, Quantity, int], ...]:
    device, found = entry.device, []
    whole = occupancy.dedicated or (occupancy.shared and not device.allow_multiple)
    for name, capacity in (device.distinct_capacity or device.capacity).items():
        total = capacity.value
        # A driver may have lowered the capacity below the sum of the holders.
        used = total.nano if whole else min(total.nano, occupancy.consumed.get(name, quantity.ZERO).nano)
        found.append((name.removeprefix(f"{driver}/"), total, used))
    return tuple(found)


class LimitUse(NamedTuple):
    """How much of a driver's lock limit a namespace uses. ``devices`` count against ``limit``."""

    driver: str
    namespace: str
    devices: int
    limit: int


def limit_uses(state: ClusterState, driver: str, now: float) -> list[LimitUse]:
    """List the use of a driver's lock limits by each namespace that holds devices or is named in the limits.

    Namespaces without a limit are left out.
    """
    if (limits := state.lock_limits.get(driver)) is None:
        return []
    return [
        LimitUse(driver, name, limit - int(state.reservations.headroom(driver, name, now=now)), limit)
        for name in sorted({*state.ledger.namespaces_on(driver), *limits.namespaces})
        if (limit := limits.of(name)) is not None
    ]
