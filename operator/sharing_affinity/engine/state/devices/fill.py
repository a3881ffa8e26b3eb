"""Tracks how full the local devices of each node are, by driver and regardless of selectors.

A node is *whole* for a driver while none of these devices has a holder. So an agent with a NIC on every node
does not hide which GPU nodes are free. Callers report changes, and a changed node is counted again at the
next decision. All sums are integers, so they do not depend on the order of events.
"""

from bisect import bisect_left
from collections.abc import Collection, Mapping, Sequence
from math import gcd, log2
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import Hold, Ledger
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.allocator.capacity import DEVICE, share
from sharing_affinity.api import Device, Node, Pod
from sharing_affinity.engine.state.devices.pool_cache import PoolCache
from sharing_affinity.nodes.usage import PodKey, add, keep_sorted

_STEPS: Final = 4
"""Amounts are rounded to this many steps per doubling, because nodes and devices of one model differ a
little.
"""
_MODEL: Final = ("model", "productName")
"""The attributes in which drivers name a model. Most others differ between nodes that are alike."""


class NodeType(NamedTuple):
    """Nodes that are alike for a driver: in the number and model of its devices, and in CPU and memory."""

    devices: int
    driver: str
    model: str
    cpu: int
    memory: int


class Devices(NamedTuple):
    """The usage of one driver's devices on a node.

    ``clean`` counts the devices without holders. ``free`` and ``used`` are capacity, of which one device has
    `DEVICE`. ``cpu`` and ``memory`` are the requests of the pods on the devices.
    """

    type: NodeType
    clean: int
    free: int
    used: int
    cpu: int
    memory: int


class Fill:
    """The device usage of each node, by driver. Call `refresh` before reading it."""

    def __init__(self, nodes: Mapping[str, Node], pool_cache: PoolCache, ledger: Ledger) -> None:
        self._nodes, self._pool_cache, self._ledger = nodes, pool_cache, ledger
        self._changed: set[str] = set()
        self._pods: dict[str, dict[PodKey, Pod]] = {}
        """By node, the pods that have claims."""
        self._types: dict[NodeType, int] = {}
        self.of: dict[str, Sequence[Devices]] = {}
        self.whole: dict[NodeType, list[str]] = {}
        self._in_use: dict[str, list[tuple[int, str]]] = {}
        """By driver, the partly used nodes that have a clean device, sorted by their number of clean
        devices."""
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
            self._count(name, self.of.pop(name, ()), -1)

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
            before, after = self.of.pop(name, ()), self._measure(self._nodes[name])
            if after:
                self.of[name] = after
            if before != after:
                self._count(name, before, -1)
                self._count(name, after, 1)

    def some_in_use(self, driver: str, clean: int, start: int, most: int) -> list[str]:
        """Sample at most ``most`` partly used nodes that have at least ``clean`` clean devices.

        The first few are spread evenly between full and empty nodes.
        """
        nodes = self._in_use.get(driver, [])
        first = bisect_left(nodes, (clean, ""))
        count = len(nodes) - first
        step = round(0.618 * count) or 1  # the golden ratio leaves the most even gaps
        while gcd(step, count) > 1:
            step += 1
        return [nodes[first + (start + step * turn) % count][1] for turn in range(min(count, most))]

    def emptiest(self, drivers: Collection[str]) -> list[str]:
        """List the nodes with a clean device of these drivers.

        Unused nodes come first, then the nodes with the most clean devices.
        """
        whole = [name for one in sorted(self.whole) if one.driver in drivers for name in self.whole[one]]
        return whole + [name for one in sorted(drivers) for _, name in reversed(self._in_use.get(one, ()))]

    def whole_shares(self, driver: str) -> dict[NodeType, float]:
        """Return the fraction of nodes on which no device is in use, for each node type that has such
        nodes."""
        return {
            one: len(names) / self._types[one] for one, names in self.whole.items() if one.driver == driver
        }

    def sizes(self, driver: str) -> list[int]:
        """List how many devices of a driver a node has, once for each type of node."""
        return [one.devices for one in self._types if one.driver == driver]

    def _measure(self, node: Node) -> list[Devices]:
        by_driver: dict[str, list[Pool]] = {}
        for node_pool in self._pool_cache.node_pools(node):
            if (pool := node_pool.pool).affinity and pool.node_name and pool.devices:
                by_driver.setdefault(pool.driver, []).append(pool)
        return [self._devices(node, by_driver[driver], len(by_driver) == 1) for driver in sorted(by_driver)]

    def _devices(self, node: Node, pools: Sequence[Pool], alone: bool) -> Devices:
        """Sum up the usage of one driver's devices on a node.

        With ``alone``, the node has no other driver, so all pods with claims count as users of these devices.
        """
        driver, occupancy_of = pools[0].driver, self._ledger.occupancy
        holds: list[Hold] = []
        number = clean = limited = used = cpu = memory = 0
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
        pods: Collection[Pod] = self._pods.get(node.meta.name, {}).values()
        if not alone:
            held = {(hold.namespace, hold.claim) for hold in holds}
            pods = [pod for pod in pods if held & {(pod.meta.namespace, c.claim) for c in pod.claims}]
        for pod in pods:
            cpu, memory = cpu + pod.requests.get("cpu", 0), memory + pod.requests.get("memory", 0)
        sizes = _rounded(node.allocatable.get("cpu", 0)), _rounded(node.allocatable.get("memory", 0))
        node_type = NodeType(number, driver, model_of(pools[0].devices[0].device), *sizes)
        if node.taints and node.is_down:
            return Devices(node_type, 0, 0, used, cpu, memory)
        return Devices(node_type, clean, limited - used, used, cpu, memory)

    def _count(self, name: str, devices: Sequence[Devices], step: int) -> None:
        for node_type, clean, _, used, cpu, memory in devices:
            driver = node_type.driver
            add(self._types, node_type, step)
            if clean == node_type.devices:
                keep_sorted(self.whole, node_type, name, step)
            elif clean:
                keep_sorted(self._in_use, driver, (clean, name), step)
            if used:
                add(self.sums, (driver, "used"), step * used)
                add(self.sums, (driver, "cpu"), step * cpu)
                add(self.sums, (driver, "memory"), step * memory)


def model_of(device: Device) -> str:
    named = [device.attributes[name] for name in _MODEL if name in device.attributes]
    return f"{named} {[_rounded(capacity.value.nano) for capacity in device.capacity.values()]}"


def model_name(device: Device) -> str:
    """Return the model of a device as its driver names it, or an empty string."""
    values = (device.attributes[name] for name in _MODEL if name in device.attributes)
    return next((str(value["string"]) for value in values if "string" in value), "")


def _rounded(amount: int) -> int:
    return round(_STEPS * log2(amount)) if amount > 0 else 0
