"""What a pod would waste on a node, in devices. LeastStranded takes the least sum of three parts.

1. *Stranded* are free devices for which the node lacks CPU or memory. A device needs as much as the running
   pods request for one, on average. The pod is charged the growth, which is negative if it needs little.
2. The *rest* is what stays free on the devices that the pod shares. So small pods fill small gaps.
3. A *whole node* is the only place for a pod that needs all its devices. Using one costs more if few are
   left, and if nodes of its size are used up faster than others.

The constants come from `bench trace`, with seeds 1 to 5.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property
from math import inf, sqrt
from typing import Final, cast

from sharing_affinity.allocator import capacity
from sharing_affinity.allocator.capacity import DEVICE
from sharing_affinity.allocator.sieve import Stock
from sharing_affinity.api import KeyMap, Node
from sharing_affinity.engine.placement.attempt import Attempt
from sharing_affinity.engine.placement.node_order import Supply, is_local
from sharing_affinity.engine.placement.pod_claims import Alternative
from sharing_affinity.engine.state.fill import Devices, Size
from sharing_affinity.engine.state.node_index import Place
from sharing_affinity.engine.types import Waste

_Need = tuple[str, float | None, int]
"""A resource, the mean amount for one device if pods have shown it, and the request of the pod."""
_RESOURCES: Final = ("cpu", "memory")
_VARIANCE: Final = 0.16
"""Pods differ, so a node that has just enough for average pods may still strand devices. This is the
variance for each free device."""
_WHOLE: Final = 0.02
"""The cost of any whole node."""
_SCARCE: Final = 0.3
"""The further cost if no other node of its size were whole."""
_LAST: Final = 1.0
"""The further cost of the last whole node that is as large. With several, each costs its part."""


def counts(attempt: Attempt) -> bool:
    """Whether waste replaces the scores for CPU and memory. Devices of several nodes do not fill a node."""
    options = attempt.state.options
    if not (options.packing and options.least_stranded) or options.most_allocated:
        return False
    return any(map(is_local, attempt.pod_claims.alternatives))


class Gauge:
    """Estimates the waste of one pod from the indexes, without a search."""

    def __init__(self, attempt: Attempt) -> None:
        self._state, self._requests = attempt.state, attempt.pod.requests
        self._fill = attempt.state.fill
        self._shares: dict[tuple[int, int], int] = {}
        self._needs: dict[tuple[str, int], list[_Need]] = {}

    def waste(self, node: Node, ways: Sequence[tuple[Alternative, Supply]]) -> Waste:
        """``ways`` has the alternative that each request gets on the node."""
        name = node.meta.name
        self._fill.refresh()
        if (fill := self._fill.of.get(name)) is None:
            return Waste()
        amounts: dict[str, int] = {}
        rest = 0
        for way, supply in ways:
            if way.spec.admin or not way.matches or name not in (where := way.matches[0].where).stocks:
                continue
            stock = where.stocks[name][0]
            driver, share = stock.pool.driver, self._share(way, stock)
            count = len(stock.matching) if way.spec.mode == "All" else supply.devices
            amounts[driver] = amounts.get(driver, 0) + count * share
            if 0 < share < DEVICE:
                rest += count * (_room(where.places[driver, stock.pool.name], supply, share) - share)
        stranded, free = 0.0, 0
        for devices in fill.devices:
            if devices.free:
                amount = min(amounts.get(devices.driver, 0), devices.free)
                stranded += self._growth(node, devices, amount)
                free += devices.free - amount
        whole = self._whole(fill.size, free / DEVICE) if fill.whole else 0
        return Waste(stranded, rest / DEVICE, whole, free / DEVICE)

    def is_modest(self, node: Node, way: Alternative) -> bool:
        """Whether the pod takes no larger part of a node's CPU and memory than of its matching devices."""
        if not (stocks := way.matches[0].where.stocks.get(node.meta.name)):
            return False
        share, devices = self._share(way, stocks[0]), DEVICE * len(stocks[0].matching) * len(stocks)
        asked, sizes = self._requests, node.allocatable
        return all(asked.get(name, 0) * devices <= sizes.get(name, 0) * share for name in _RESOURCES)

    def _share(self, way: Alternative, stock: Stock) -> int:
        """The part that a request takes of a pool's first matching device."""
        for entry in stock.pool.devices:
            if (device := entry.device).name in stock.matching:
                break
        else:
            return 0
        if not device.allow_multiple:
            return DEVICE
        key = id(way), id(device.capacity)
        if key not in self._shares:
            self._shares[key], version = DEVICE, self._state.options.kubernetes_version
            with suppress(capacity.CapacityError):  # the search reports it
                demand = capacity.of_request(way.spec, device, stock.pool.driver, version)
                self._shares[key] = capacity.share(demand.amounts, device)
        return self._shares[key]

    def _growth(self, node: Node, devices: Devices, amount: int) -> float:
        """How many more of a driver's devices are stranded once the pod takes ``amount`` of them."""
        key, sizes = (devices.driver, amount), node.allocatable
        if key not in self._needs:
            self._needs[key] = self._needs_of(*key)
        load, free = self._state.usage.load(node.meta.name).amounts, devices.free / DEVICE
        fed_before = fed_after = inf
        for resource, need, asked in self._needs[key]:
            if size := sizes.get(resource):
                # Before any pod has shown what a device needs, each gets its part of the node.
                each, left = need or size / free, size - load.get(resource, 0)
                fed_before, fed_after = min(fed_before, left / each), min(fed_after, (left - asked) / each)
        if fed_before == inf:
            return 0
        return _stranded(free - amount / DEVICE, fed_after) - _stranded(free, fed_before)

    def _needs_of(self, driver: str, amount: int) -> list[_Need]:
        sums, found = self._fill.sums, []
        used = sums.get((driver, "used"), 0) + amount
        for resource in _RESOURCES:
            asked = self._requests.get(resource, 0)
            total = sums.get((driver, resource), 0) + (asked if amount else 0)
            if total or not used:
                found.append((resource, total * DEVICE / used if used else None, asked))
        return found

    def _whole(self, size: Size, left: float) -> float:
        scarcity, as_large = self._whole_sizes[size]
        return _WHOLE + _SCARCE * scarcity + _LAST * left / size.devices / as_large

    @cached_property
    def _whole_sizes(self) -> dict[Size, tuple[float, int]]:
        """For each size, how far it lags behind the least used one, and the whole nodes that are as large."""
        shares, count = self._fill.whole_shares(), 0
        most, as_large = max(shares.values()), {}
        for size in sorted(shares, reverse=True):
            as_large[size.devices] = count = count + len(self._fill.whole[size])
        return {size: (1 - share / most, as_large[size.devices]) for size, share in shares.items()}


def _room(place: Place, supply: Supply, share: int) -> int:
    """The free part of the device that a request gets: one with its lock, or else a clean one."""
    room = DEVICE
    for _, keys in cast("frozenset[tuple[str, KeyMap]]", supply.lock) or (("", ()),):
        for name, (left, _) in place.keys[keys].items() if keys in place.keys else ():
            if name in place.total and (total := place.total[name][0]):
                room = min(room, DEVICE * left // total)
    return room if room >= share else DEVICE


def _stranded(free: float, fed: float) -> float:
    """A smooth form of ``max(0, free - fed)``, where the node has CPU and memory for ``fed`` devices."""
    short = free - fed
    return min(free, (short + sqrt(short * short + _VARIANCE * free)) / 2)
