"""The nodes of the cluster, by name and by label."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from sharing_affinity.api import (
    Node,
)
from sharing_affinity.engine import hints
from sharing_affinity.engine.state.pool_cache import PoolCache
from sharing_affinity.engine.types import Changes


class NodeTracker:
    """Applies the events of nodes."""

    def __init__(self, pool_cache: PoolCache) -> None:
        self._pool_cache = pool_cache
        self.nodes: dict[str, Node] = {}
        self.labelled: dict[tuple[str, str], dict[str, None]] = {}
        self.shunned: set[str] = set()
        """The nodes with a PreferNoSchedule taint."""
        self.followers: list[Callable[[str, Node | None, Node | None], None]] = []
        """Called with the name of a node that changed, and the node before and after."""

    def apply(self, node: Node, _now: float) -> Changes:
        before = self.nodes.get(node.name)
        self.nodes[node.name] = node
        if before is None or before.labels != node.labels:
            self._pool_cache.forget_node(node.name)
        if before is not None and before == replace(node, meta=before.meta):
            return Changes()
        self._index(node.name, before, node)
        return Changes(frozenset({hints.NODES}))

    def remove(self, name: str) -> Changes:
        self._index(name, self.nodes.pop(name, None), None)
        self._pool_cache.forget_node(name)
        # Topology spread no longer counts the node and its pods.
        return Changes(frozenset({hints.NODES}))

    def _index(self, name: str, before: Node | None, after: Node | None) -> None:
        for follow in self.followers:
            follow(name, before, after)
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
