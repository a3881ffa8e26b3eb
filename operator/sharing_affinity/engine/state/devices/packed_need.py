"""Counts how many devices are in use, and how many of them the same claims would need if they were packed.

The difference is the *extra* devices. Claims are packed only with claims of the same lock. The need is a
lower bound, which is exact if the claims of each lock are equal. So no extra device is ever overlooked.
"""

from collections import Counter
from typing import NamedTuple

from sharing_affinity.affinity.locks import Occupancy
from sharing_affinity.allocator.capacity import DEVICE
from sharing_affinity.api import Device, KeyMap
from sharing_affinity.nodes.usage import add


class Part(NamedTuple):
    """The part of one capacity of a device that a claim takes. The whole capacity is `DEVICE`."""

    capacity: str
    size: int


class Load(NamedTuple):
    """The lock of a device in use, and the parts that its claims take."""

    lock: KeyMap
    parts: tuple[Part, ...]


def load_of(device: Device, occupancy: Occupancy) -> Load:
    """Describe the claims on a device that is in use."""
    totals = {name: one.value.nano for name, one in device.capacity.items() if one.value.nano}
    if occupancy.dedicated or not device.allow_multiple:
        return Load(occupancy.keys, tuple(Part(name, DEVICE) for name in totals or [""]))
    parts = []
    for hold in occupancy.holds:
        for name, amount in hold.consumed.items():
            if name in totals and (size := DEVICE * amount.nano // totals[name]):
                parts.append(Part(name, min(size, DEVICE)))
    return Load(occupancy.keys, tuple(parts))


class Usage:
    """Sums over a set of devices."""

    def __init__(self) -> None:
        self.devices = 0
        self.in_use = 0
        self._devices_by_lock: dict[KeyMap, int] = {}
        self._parts_by_lock: dict[KeyMap, dict[Part, int]] = {}
        self._need_by_lock: dict[KeyMap, int] = {}
        self._need = 0
        self._changed_locks: set[KeyMap] = set()

    @property
    def clean(self) -> int:
        return self.devices - self.in_use

    @property
    def extra(self) -> int:
        """The number of devices in use that packing would not need."""
        while self._changed_locks:
            lock = self._changed_locks.pop()
            self._need -= self._need_by_lock.pop(lock, 0)
            if lock in self._devices_by_lock:
                need = min(_packed(self._parts_by_lock[lock]), self._devices_by_lock[lock])
                self._need_by_lock[lock] = need
                self._need += need
        return self.in_use - self._need

    def count(self, load: Load | None, step: int) -> None:
        """Add a device with a ``step`` of 1, or remove it with -1. A clean device has no ``load``."""
        self.devices += step
        if load is None:
            return
        self.in_use += step
        add(self._devices_by_lock, load.lock, step)
        parts = self._parts_by_lock.setdefault(load.lock, {})
        for part in load.parts:
            add(parts, part, step)
        self._changed_locks.add(load.lock)
        if load.lock not in self._devices_by_lock:
            del self._parts_by_lock[load.lock]
            self._changed_locks.remove(load.lock)
            self._need -= self._need_by_lock.pop(load.lock, 0)


def _packed(parts: dict[Part, int]) -> int:
    """Return a lower bound for the devices that these numbers of parts need.

    The devices must hold the sum of each capacity. Also, a device holds only two parts above a third, and so
    on.
    """
    need = 1
    sums = Counter[str]()
    at_least_as_large = Counter[str]()
    for part in sorted(parts, reverse=True):
        sums[part.capacity] += part.size * parts[part]
        at_least_as_large[part.capacity] += parts[part]
        by_sum = _divide_up(sums[part.capacity], DEVICE)
        by_number = _divide_up(at_least_as_large[part.capacity], DEVICE // part.size)
        need = max(need, by_sum, by_number)
    return need


def _divide_up(amount: int, size: int) -> int:
    return -(-amount // size)
