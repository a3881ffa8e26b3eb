"""Sorts nodes into groups, such as zones, and keeps the groups up to date."""

from collections import OrderedDict
from collections.abc import Hashable, Mapping, Sequence
from typing import Any, Final, NamedTuple, Protocol

from sharing_affinity.api import Node
from sharing_affinity.api.core.nodes import PodToleration
from sharing_affinity.api.parsing.selectors import NodeSelector
from sharing_affinity.nodes.fit import untolerated
from sharing_affinity.nodes.usage import keep_sorted

HOSTNAME: Final = "kubernetes.io/hostname"
ZONE: Final = "topology.kubernetes.io/zone"
_KEPT: Final = 32
"""Maximum number of groupings to keep up to date."""


class Grouping[G: Hashable](Protocol):
    def group_of(self, node: Node) -> G | None: ...


class Topology(NamedTuple):
    """Groups nodes by the label ``key``. Nodes that fail one of the other conditions are in no domain."""

    key: str
    labels: frozenset[str] = frozenset()
    selector: frozenset[tuple[str, str]] = frozenset()
    affinity: NodeSelector | None = None
    tolerations: tuple[PodToleration, ...] | None = None

    def group_of(self, node: Node) -> str | None:
        labels = node.labels
        counts = (
            labels.keys() >= self.labels
            and labels.items() >= self.selector
            and (self.affinity is None or self.affinity.matches(node.name, labels))
            and (self.tolerations is None or not untolerated(self.tolerations, node))
        )
        return labels.get(self.key) if counts else None


class NodeGroups:
    """The groups of the groupings that were used last. The owner of ``nodes`` reports their changes."""

    def __init__(self, nodes: Mapping[str, Node]) -> None:
        self._nodes = nodes
        self._kept: OrderedDict[Grouping[Any], dict[Any, list[str]]] = OrderedDict()

    def by[G: Hashable](self, grouping: Grouping[G]) -> Mapping[G, Sequence[str]]:
        """The sorted names of the nodes in each group."""
        groups = self._kept.pop(grouping, None)
        if groups is None:
            groups = {}
            for name in sorted(self._nodes):
                if (group := grouping.group_of(self._nodes[name])) is not None:
                    groups.setdefault(group, []).append(name)
            if len(self._kept) >= _KEPT:
                self._kept.popitem(last=False)
        self._kept[grouping] = groups
        return groups

    def node_changed(self, before: Node | None, after: Node | None) -> None:
        for grouping, groups in self._kept.items():
            for node, step in ((before, -1), (after, 1)):
                if node is not None and (group := grouping.group_of(node)) is not None:
                    keep_sorted(groups, group, node.name, step)
