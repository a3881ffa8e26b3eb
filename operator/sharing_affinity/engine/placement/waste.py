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
from typing import Final, NamedTuple, cast

from sharing_affinity.allocator import capacity
from sharing_affinity.allocator.capacity import DEVICE
from sharing_affinity.allocator.sieve import Stock
from sharing_affinity.api import KeyMap, Node
from sharing_affinity.engine.placement.attempt import Attempt
from sharing_affinity.engine.placement.node_order import Supply, is_local
from sharing_affinity.engine.placement.pod_claims import Alternative
from sharing_affinity.engine.state.fill import Devices, Size
from sharing_affinity.engine.types import Waste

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


class _Take(NamedTuple):
    """What a request takes on a node, and leaves on its devices, in parts of `DEVICE`."""

    driver: str
    amount: int
    rest: int


class Gauge:
    """Estimates the waste of one pod from the indexes, without a search."""

    def __init__(self, attempt: Attempt) -> None:
        self._state, self._requests = attempt.state, attempt.pod.requests
        self._fill = attempt.state.fill
        self._fill.refresh()
        self._shares: dict[tuple[int, int], int] = {}

    def waste(self, node: Node, ways: Sequence[tuple[Alternative, Supply]]) -> Waste:
        """``ways`` has the alternative that each request gets on the node."""
        name = node.meta.name
        if (fill := self._fill.of.get(name)) is None:
            return Waste()
        amounts: dict[str, int] = {}
        rest = 0
        for way, supply in ways:
            if (take := self._take(name, way, supply)) is not None:
                amounts[take.driver] = amounts.get(take.driver, 0) + take.amount
                rest += take.rest
        stranded, free = 0.0, 0
        for devices in fill.devices:
            amount = min(amounts.get(devices.driver, 0), devices.free)
            stranded += self._growth(node, devices, amount) if devices.free else 0
            free += devices.free - amount
        whole = self._whole(fill.size, free / DEVICE) if fill.whole else 0
        return Waste(round(stranded, 3), round(rest / DEVICE, 3), round(whole, 3), free / DEVICE)

    def _take(self, node: str, way: Alternative, supply: Supply) -> _Take | None:
        if way.spec.admin or not way.matches or node not in (where := way.matches[0].where).stocks:
            return None
        stock = where.stocks[node][0]
        driver, share = stock.pool.driver, self._share(way, stock)
        count = len(stock.matching) if way.spec.mode == "All" else supply.devices
        room = DEVICE
        if 0 < share < DEVICE:
            place = where.places[stock.pool.driver, stock.pool.name]
            for _, keys in cast("frozenset[tuple[str, KeyMap]]", supply.lock) or ((driver, ()),):
                for name, (left, _) in place.keys.get(keys, {}).items():
                    if name in place.total and (total := place.total[name][0]):
                        room = min(room, DEVICE * left // total)
        return _Take(
            driver, count * share, count * ((room if room >= share else DEVICE) - share) if share else 0
        )

    def _share(self, way: Alternative, stock: Stock) -> int:
        """The part that a request takes of a pool's first matching device."""
        for entry in stock.pool.devices:
            if (device := entry.device).name in stock.matching:
                break
        else:
            return 0
        if not device.allow_multiple:
            return DEVICE
        key = id(way), id(device.capacity_json)
        if key not in self._shares:
            self._shares[key], version = DEVICE, self._state.options.kubernetes_version
            with suppress(capacity.CapacityError):  # the search reports it
                demand = capacity.of_request(way.spec, device, stock.pool.driver, version)
                self._shares[key] = capacity.share(demand.amounts, device)
        return self._shares[key]

    def _growth(self, node: Node, devices: Devices, amount: int) -> float:
        """How many more of a driver's devices are stranded once the pod takes ``amount`` of them."""
        sums, load = self._fill.sums, self._state.usage.load(node.meta.name).amounts
        used = sums.get((devices.driver, "used"), 0) + amount
        fed_before = fed_after = inf
        for resource in ("cpu", "memory"):
            if not (size := node.allocatable.get(resource)):
                continue
            asked = self._requests.get(resource, 0)
            if used:
                need = (sums.get((devices.driver, resource), 0) + (asked if amount else 0)) * DEVICE / used
            else:  # no pod has shown what a device needs, so each gets its part of the node
                need = size * DEVICE / devices.free
            if need:
                left = size - load.get(resource, 0)
                fed_before, fed_after = min(fed_before, left / need), min(fed_after, (left - asked) / need)
        if fed_before == inf:
            return 0
        return _stranded((devices.free - amount) / DEVICE, fed_after) - _stranded(
            devices.free / DEVICE, fed_before
        )

    def _whole(self, size: Size, left: float) -> float:
        shares = self._whole_shares
        as_large = sum(
            [len(names) for other, names in self._fill.whole.items() if other.devices >= size.devices]
        )
        scarcity = 1 - shares[size] / max(shares.values())
        return _WHOLE + _SCARCE * scarcity + _LAST * left / size.devices / as_large

    @cached_property
    def _whole_shares(self) -> dict[Size, float]:
        return self._fill.whole_shares()


def _stranded(free: float, fed: float) -> float:
    """A smooth form of ``max(0, free - fed)``, where the node has CPU and memory for ``fed`` devices."""
    short = free - fed
    return min(free, (short + sqrt(short * short + _VARIANCE * free)) / 2)
