"""How full each node's own devices are, whatever request they match.

A node is *whole* while none of its devices has a holder. Owners report changes, and a node is counted again
when a decision next asks. All sums are integers, so they do not depend on the order of events.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Mapping, Sequence
from math import gcd, log2
from typing import Final, NamedTuple

from sharing_affinity.allocator.capacity import DEVICE, share
from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.state.node_index import keep_sorted
from sharing_affinity.engine.state.pool_cache import PoolCache
from sharing_affinity.locks import Hold, Ledger
from sharing_affinity.nodes.usage import PodKey, add
from sharing_affinity.pools import Pool

_STEPS: Final = 4
"""Sizes of CPU and memory for each doubling. Nodes of one model differ a little in their allocatable."""


class Size(NamedTuple):
    """Nodes that are alike: their devices in all and by driver, and their rounded CPU and memory."""

    devices: int
    drivers: tuple[tuple[str, int], ...]
    cpu: int
    memory: int


class Devices(NamedTuple):
    """The devices of one driver on a node. ``free`` and ``used`` count in parts of `DEVICE`.

    ``cpu`` and ``memory`` are the requests of their holders."""

    driver: str
    number: int
    clean: int
    free: int
    used: int
    cpu: int
    memory: int


class NodeFill(NamedTuple):
    size: Size
    whole: bool
    devices: Sequence[Devices]


class Fill:
    """Call `refresh` before reading."""

    def __init__(self, nodes: Mapping[str, Node], pool_cache: PoolCache, ledger: Ledger) -> None:
        self._nodes, self._pool_cache, self._ledger = nodes, pool_cache, ledger
        self._changed: set[str] = set()
        self._pods: dict[str, dict[PodKey, Pod]] = {}
        """By node, the pods that have claims."""
        self.of: dict[str, NodeFill] = {}
        self.sizes: dict[Size, int] = {}
        """The number of nodes of each size."""
        self.whole: dict[Size, list[str]] = {}
        self.in_use: dict[str, list[tuple[int, str]]] = {}
        """By driver, the other nodes that have a clean device, sorted by the number of these."""
        self.sums: dict[tuple[str, str], int] = {}
        """By driver, the sums of ``used``, ``cpu`` and ``memory``."""

    def devices_changed(self, node: str) -> None:
        if node in self._nodes:
            self._changed.add(node)

    def node_changed(self, name: str, _before: Node | None, after: Node | None) -> None:
        if after is not None:
            self._changed.add(name)
        else:
            self._changed.discard(name)
            self._count(name, self.of.pop(name, None), -1)

    def pod_counted(self, pod: Pod, node: str, step: int) -> None:
        if not pod.claims:
            return
        self.devices_changed(node)
        if step > 0:
            self._pods.setdefault(node, {})[pod.key] = pod
        elif len(self._pods[node]) > 1:
            del self._pods[node][pod.key]
        else:
            del self._pods[node]

    def refresh(self) -> None:
        while self._changed:
            name = self._changed.pop()
            before, after = self.of.pop(name, None), self._measure(self._nodes[name])
            if after is not None:
                self.of[name] = after
            if before != after:
                self._count(name, before, -1)
                self._count(name, after, 1)

    def some_in_use(self, driver: str, clean: int, start: int, most: int) -> list[str]:
        """Nodes in use with so many clean devices. The first few lie evenly between full and empty."""
        nodes = self.in_use.get(driver, [])
        first = bisect_left(nodes, (clean, ""))
        count = len(nodes) - first
        step = round(0.618 * count) or 1  # the golden ratio leaves the most even gaps
        while gcd(step, count) > 1:
            step += 1
        return [nodes[first + (start + step * turn) % count][1] for turn in range(min(count, most))]

    def whole_shares(self) -> dict[Size, float]:
        """For each size that has a whole node, the share of its nodes that are whole."""
        return {size: len(names) / self.sizes[size] for size, names in self.whole.items()}

    def _measure(self, node: Node) -> NodeFill | None:
        by_driver: dict[str, list[Pool]] = {}
        for node_pool in self._pool_cache.node_pools(node):
            if (pool := node_pool.pool).affinity and pool.node_name and pool.devices:
                by_driver.setdefault(pool.driver, []).append(pool)
        if not by_driver:
            return None
        pods = self._pods.get(node.meta.name, {}).values()
        devices = [
            self._devices(by_driver[driver], pods, len(by_driver) == 1) for driver in sorted(by_driver)
        ]
        drivers = tuple([(some.driver, some.number) for some in devices])
        count = sum([some.number for some in devices])
        size = Size(count, drivers, _rounded(node, "cpu"), _rounded(node, "memory"))
        return NodeFill(size, count == sum([some.clean for some in devices]), devices)

    def _devices(self, pools: Sequence[Pool], pods: Collection[Pod], alone: bool) -> Devices:
        """Measure the pools of one driver. ``alone``: all ``pods`` are taken to be its holders."""
        driver, occupancy_of = pools[0].driver, self._ledger.occupancy
        holds: list[Hold] = []
        number = clean = limited = used = 0
        for pool in pools:
            for entry in pool.devices:
                device = entry.device
                occupancy = occupancy_of((driver, pool.name, device.name))
                size = DEVICE if device.capacity or not device.allow_multiple else 0  # 0: it is never full
                number, limited = number + 1, limited + size
                if occupancy.holds:
                    holds += occupancy.holds
                    used += size if occupancy.dedicated else share(occupancy.consumed, device)
                else:
                    clean += 1
        if not alone:
            held = {(hold.namespace, hold.claim) for hold in holds}
            pods = [pod for pod in pods if held & {(pod.meta.namespace, c.claim) for c in pod.claims}]
        cpu = memory = 0
        for pod in pods:
            cpu, memory = cpu + pod.requests.get("cpu", 0), memory + pod.requests.get("memory", 0)
        return Devices(driver, number, clean, limited - used, used, cpu, memory)

    def _count(self, name: str, fill: NodeFill | None, step: int) -> None:
        if fill is None:
            return
        add(self.sizes, fill.size, step)
        if fill.whole:
            keep_sorted(self.whole, fill.size, name, step)
            return
        for driver, _, clean, _, used, cpu, memory in fill.devices:
            if clean:
                keep_sorted(self.in_use, driver, (clean, name), step)
            if used:
                add(self.sums, (driver, "used"), step * used)
                add(self.sums, (driver, "cpu"), step * cpu)
                add(self.sums, (driver, "memory"), step * memory)


def _rounded(node: Node, resource: str) -> int:
    return round(_STEPS * log2(max(node.allocatable.get(resource, 0), 1)))
