"""Estimates how many devices a pod would waste on a node. LeastStranded minimizes the sum of four parts.

1. *Stranded* are free devices for which the node lacks CPU or memory. A device needs as much as the running
   pods request for one, on average. The pod is charged the growth, which is negative if it needs little.
2. The *rest* is what stays free on the devices that the pod shares. So small pods fill small gaps.
3. A *whole node* is the only place for a pod that needs all its devices. Using one costs more if few are
   left, and if nodes of its type are used up faster than others.
4. A *scarce model* is one that other claims select. Its devices cost more, the more these claims need them
   (`state/scarcity.py`).

The constants come from `bench trace`, with seeds 1 to 5.

Waste replaces the scores for CPU and memory. LeastAllocated leaves no node whole. MostAllocated strands
devices when kube-scheduler spreads other pods over the same nodes. Fragmentation gradient descent (FGD) would
have to know the typical pods beforehand, and to score every node.

Using an empty node lowers its score, but does not put it last. If nodes in use always came first, pods with
little CPU could not save the devices of a node that is short of it.

The devices of all served drivers count, so a pod with a NIC leaves CPU for the node's GPUs. Devices that
several nodes reach fill no node, so a pod with only such requests is scored by LeastAllocated.
"""

from collections.abc import Hashable, Mapping, Sequence
from contextlib import suppress
from math import inf, sqrt
from typing import Final

from sharing_affinity.allocator import capacity
from sharing_affinity.allocator.capacity import DEVICE
from sharing_affinity.allocator.sieve import Stock
from sharing_affinity.api import Node
from sharing_affinity.engine.placement.candidates.node_order import Supply, is_local
from sharing_affinity.engine.placement.claims.pod_claims import Alternative
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.state.devices.fill import Devices, NodeType
from sharing_affinity.engine.state.devices.node_index import Place
from sharing_affinity.engine.types import ScoringStrategy, Waste

type _Need = tuple[str, float | None, int]
"""A resource, the mean amount for one device if pods have shown it, and the request of the pod."""
_RESOURCES: Final = ("cpu", "memory")
_VARIANCE: Final = 0.16
"""Pods differ, so a node that has just enough for average pods may still strand devices. This is the
variance for each free device. It is 0 with `allocationPolicy: Spread`. There it would decide most ties, which
costs a point of GPU time in `bench trace crowding`."""
_WHOLE: Final = 0.02
"""The cost of using any node without allocated devices. It doubles for the last such node of its type."""
_SCARCE: Final = 0.3
"""The highest extra cost of using an empty node, approached as its node type runs out of empty nodes."""
_LAST: Final = 1.0
"""The extra cost of using the last empty node of at least this size. Several such nodes share the cost."""
_SELECTED: Final = 0.3
"""How far the largest share of empty nodes is moved towards 1, while claims select device models.

Such claims use up their node types. The remaining type then always has the largest share of empty nodes, so
`_SCARCE` would not protect it.
"""
_PRESSURE: Final = 0.4
"""The cost of using a device of a model whose supply just meets the demand of the claims that select it."""
_MOST_PRESSURE: Final = 2.0
"""The cap on a model's ratio of demand to supply, so that a few early claims do not outweigh other waste."""


def counts(attempt: Attempt) -> bool:
    """Check whether the estimate of wasted devices replaces the scores for CPU and memory for a pod.

    It does not if the pod requests only devices that several nodes reach, because these fill no node.
    """
    options = attempt.state.options
    if not (
        options.scoring and options.packing and options.scoring_strategy is ScoringStrategy.LEAST_STRANDED
    ):
        return False
    return any(map(is_local, attempt.pod_claims.alternatives))


def is_unlimited(supply: Supply) -> bool:
    """Check whether a request's devices have neither locks nor capacities, so that sharing saves nothing."""
    return not supply.lock and not any(total for one in supply.way.matches for total, _ in one.where.alike)


class Gauge:
    """Estimates how many devices one pod would waste on a node, from the indexes alone."""

    def __init__(self, attempt: Attempt, spreads: bool = False) -> None:
        self._variance = 0 if spreads else _VARIANCE
        self._state, self._requests = attempt.state, attempt.pod.requests
        self._fill = attempt.state.fill
        self._shares: dict[tuple[int, int], int] = {}
        self._needs: dict[tuple[str, int], list[_Need]] = {}
        self._costs: dict[NodeType, tuple[float, int]] = {}
        self._of_alike: dict[Hashable, Waste] = {}
        self.pressures = attempt.state.scarcity.pressures()

    def waste(self, node: Node, ways: Sequence[Supply], on_idle: Sequence[Supply] = ()) -> Waste:
        """Estimate the devices that the pod would waste on a node.

        ``ways`` has the alternative that each request gets on the node. The requests ``on_idle`` take an idle
        device, even if they could join one that is in use.
        """
        name = node.meta.name
        self._fill.refresh()
        if not (own := self._fill.of.get(name)):
            return Waste()
        if not on_idle or len(own) > 1 or len(ways) > 1 or self.pressures:
            return self._waste(node, ways, on_idle)
        # A pod that spreads compares all nodes with an idle device, and many are alike.
        sizes, load = node.allocatable, self._state.usage.load(name).amounts
        like = id(ways[0]), own[0], sizes.get("cpu"), sizes.get("memory"), load.get("cpu"), load.get("memory")
        if (found := self._of_alike.get(like)) is None:
            found = self._of_alike[like] = self._waste(node, ways, on_idle)
        return found

    def _waste(self, node: Node, ways: Sequence[Supply], on_idle: Sequence[Supply]) -> Waste:
        name = node.meta.name
        amounts: dict[str, int] = {}
        rest = 0
        for supply in ways:
            way = supply.way
            if way.spec.admin or not way.matches or name not in (where := way.matches[0].where).stocks:
                continue
            stock = where.stocks[name][0]
            driver, share = stock.pool.driver, self._share(way, stock)
            count = len(stock.matching) if way.spec.mode == "All" else supply.devices
            amounts[driver] = amounts.get(driver, 0) + count * share
            if 0 < share < DEVICE:
                place = where.places[driver, stock.pool.name]
                rest += count * ((DEVICE if supply in on_idle else _room(place, supply, share)) - share)
        stranded, whole, free, takes_none = 0.0, 0.0, 0, not any(amounts.values())
        for devices in self._fill.of[name]:
            amount = min(amounts.get(devices.type.driver, 0), devices.free)
            if devices.free:
                stranded += self._growth(node, devices, amount)
                free += devices.free - amount
            if devices.clean == devices.type.devices and devices.free and (amount or takes_none):
                whole += self._whole(devices.type, (devices.free - amount) / DEVICE)
        scarce = self._scarce(name, amounts) if self.pressures else 0
        return Waste(stranded, rest / DEVICE, whole, free / DEVICE, scarce)

    def _scarce(self, node: str, amounts: Mapping[str, int]) -> float:
        return sum(
            _PRESSURE * min(self.pressures[driver].on(node), _MOST_PRESSURE) * amount / DEVICE
            for driver, amount in amounts.items()
            if driver in self.pressures
        )

    def takes_fair_share(self, node: Node, way: Alternative) -> bool:
        """Check that the pod takes no larger share of a node's CPU and memory than of its devices."""
        if not (stocks := way.matches[0].where.stocks.get(node.meta.name)):
            return False
        share, devices = self._share(way, stocks[0]), DEVICE * len(stocks[0].matching) * len(stocks)
        asked, sizes = self._requests, node.allocatable
        return all(asked.get(name, 0) * devices <= sizes.get(name, 0) * share for name in _RESOURCES)

    def _share(self, way: Alternative, stock: Stock) -> int:
        """Return the share that a request takes of a pool's first matching device. `DEVICE` means all."""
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
        """Estimate how many more free devices of a node lack CPU or memory after the pod takes ``amount``."""
        key, sizes = (devices.type.driver, amount), node.allocatable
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
        after = _stranded(free - amount / DEVICE, fed_after, self._variance)
        return after - _stranded(free, fed_before, self._variance)

    def _needs_of(self, driver: str, amount: int) -> list[_Need]:
        sums, found = self._fill.sums, []
        used = sums.get((driver, "used"), 0) + amount
        for resource in _RESOURCES:
            asked = self._requests.get(resource, 0)
            total = sums.get((driver, resource), 0) + (asked if amount else 0)
            if total or not used:
                found.append((resource, total * DEVICE / used if used else None, asked))
        return found

    def _whole(self, node_type: NodeType, left: float) -> float:
        if node_type not in self._costs:
            self._costs |= self._costs_of(node_type.driver)
        cost, as_large = self._costs[node_type]
        return cost + _LAST * left / node_type.devices / as_large

    def _costs_of(self, driver: str) -> dict[NodeType, tuple[float, int]]:
        """Return, for each node type of a driver, the cost of using a node without allocated devices.

        The cost is higher if few such nodes are left. It comes with the number of such nodes that have at
        least as many devices, of any type.
        """
        shares, whole, count = self._fill.whole_shares(driver), self._fill.whole, 0
        most, as_large = max(shares.values()), {}
        if driver in self.pressures:
            most += _SELECTED * (1 - most)
        for one in sorted(shares, reverse=True):
            as_large[one.devices] = count = count + len(whole[one])
        return {
            one: (_WHOLE * (1 + 1 / len(whole[one])) + _SCARCE * (1 - share / most), as_large[one.devices])
            for one, share in shares.items()
        }


def _room(place: Place, supply: Supply, share: int) -> int:
    """Return the free part of the pool's device that a request would get, where `DEVICE` means all.

    That is a device with the request's lock if it has room for ``share``, and else a clean device.
    """
    room = DEVICE
    for _, keys in supply.lock or (("", ()),):
        if keys not in place.keys:
            continue
        for name, (left, _) in place.keys[keys].items():
            if name in place.total and (total := place.total[name][0]):
                room = min(room, DEVICE * left // total)
    return room if room >= share else DEVICE


def _stranded(free: float, fed: float, variance: float) -> float:
    """Estimate how many of ``free`` devices are unusable if the node has CPU and memory for ``fed`` devices.

    This is a smooth form of ``max(0, free - fed)``.
    """
    short = free - fed
    return min(free, (short + sqrt(short * short + variance * free)) / 2)
