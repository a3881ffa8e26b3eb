"""The nodes of the cluster, by name and by label."""

from collections.abc import Callable
from dataclasses import replace

from sharing_affinity.api import Device, Node, ResourceSlice
from sharing_affinity.engine import hints
from sharing_affinity.engine.state.devices.pool_cache import PoolCache
from sharing_affinity.engine.types import Changes, PoolId


class NodeTracker:
    """Applies the events of nodes."""

    def __init__(self, pool_cache: PoolCache) -> None:
        self._pool_cache = pool_cache
        self.nodes: dict[str, Node] = {}
        self.labelled: dict[tuple[str, str], dict[str, None]] = {}
        self.shunned: set[str] = set()
        """The nodes with a PreferNoSchedule taint."""
        self.down: set[str] = set()
        self.followers: list[Callable[[str, Node | None, Node | None], None]] = []
        """Called with the name of a node that changed, and the node before and after."""

    def apply(self, node: Node, _now: float) -> Changes:
        before = self.nodes.get(node.name)
        self.nodes[node.name] = node
        pools = self._pools_of(before) if self.down else frozenset()
        if before is None or before.labels != node.labels:
            self._pool_cache.forget_node(node.name)
        if before is not None and before == replace(node, meta=before.meta):
            return Changes()
        self._index(node.name, before, node)
        # While a node is down, any node that comes or changes may decide whether a device is cut off.
        return Changes(
            frozenset({hints.NODES}), pools | self._pools_of(node) if pools or self.down else pools
        )

    def remove(self, name: str) -> Changes:
        pools = self._pools_of(self.nodes.get(name)) if self.down else frozenset()
        self._index(name, self.nodes.pop(name, None), None)
        self._pool_cache.forget_node(name)
        # Topology spread no longer counts the node and its pods.
        return Changes(frozenset({hints.NODES}), pools)

    def cut_off(self, pool_id: PoolId) -> set[str]:
        """Return the names of a pool's devices that can be reached only from nodes that are down."""
        if not self.down or (pool := self._pool_cache.pools.get(pool_id)) is None:
            return set()
        found: set[str] = set()
        verdicts: dict[int, bool] = {}
        for entry in pool.listed:
            place = entry.device if entry.slice.per_device else entry.slice
            if id(place) not in verdicts:
                verdicts[id(place)] = self._is_cut_off(place)
            if verdicts[id(place)]:
                found.add(entry.name)
        return found

    def _is_cut_off(self, place: Device | ResourceSlice) -> bool:
        if place.node_name:
            return place.node_name in self.down

        def reaches(name: str) -> bool:
            selector = place.node_selector
            return place.all_nodes or (
                selector is not None and selector.matches(name, self.nodes[name].labels)
            )

        return any(map(reaches, self.down)) and not any(reaches(n) for n in self.nodes if n not in self.down)

    def _pools_of(self, node: Node | None) -> frozenset[PoolId]:
        node_pools = self._pool_cache.node_pools(node) if node is not None else ()
        return frozenset(one.pool.id for one in node_pools if one.pool.affinity)

    def _index(self, name: str, before: Node | None, after: Node | None) -> None:
        for follow in self.followers:
            follow(name, before, after)
        self.down.discard(name)
        if after is not None and after.is_down:
            self.down.add(name)
        self.shunned.discard(name)
        if after is not None and any(taint.effect == "PreferNoSchedule" for taint in after.taints):
            self.shunned.add(name)
        if before is not None:
            for pair in before.labels.items():
                here = self.labelled[pair]
                del here[before.name]
                if not here:
                    del self.labelled[pair]
        if after is not None:
            for pair in after.labels.items():
                self.labelled.setdefault(pair, {})[after.name] = None
