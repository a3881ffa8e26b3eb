"""A node group at one moment: its nodes and placeholders, as values that another thread may read."""

from collections.abc import Mapping
from dataclasses import dataclass
from math import inf

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.sharing.node_groups import NodeGroup
from sharing_affinity.api.sharing.placeholders import ASK, BLOCK, KEEP
from sharing_affinity.engine.features.node_groups.feature import NodeGroups
from sharing_affinity.engine.features.node_groups.group_nodes import Unused, as_unused, members
from sharing_affinity.engine.features.node_groups.node_holders import has_holder


@dataclass(frozen=True, slots=True)
class Fleet:
    """A snapshot of a node group's nodes and placeholder pods.

    ``keeps`` and ``blocks`` are by node. ``asks`` are the ask pods, bound or not, the oldest first.
    """

    group: NodeGroup
    namespace: str
    nodes: Mapping[str, Node]
    unused: Mapping[str, Unused]
    keeps: Mapping[str, Pod]
    blocks: Mapping[str, Pod]
    asks: tuple[Pod, ...]
    strangers: frozenset[str] = frozenset()
    """The existing nodes outside the group to which ask pods of the group are bound."""
    has_ending: bool = False
    """Whether a node has only holders that are being deleted. They stop counting without an event."""


def fleet_of(groups: NodeGroups, name: str, namespace: str, now: float) -> Fleet | None:
    """Return a group's nodes and its placeholder pods in ``namespace``, or None for an unknown group."""
    if (group := groups.groups.get(name)) is None:
        return None
    state = groups.state

    def live(role: str) -> list[Pod]:
        return [p for p in groups.placeholders(name, role) if p.key[0] == namespace and not p.meta.deleting]

    keeps, blocks = ({pod.node_name: pod for pod in live(role)} for role in (KEEP, BLOCK))
    asks = sorted(live(ASK), key=lambda pod: (pod.meta.created, pod.key))
    nodes = {node.name: node for node in members(state, group)}
    emptying = [n for n in nodes if not has_holder(state, group, n, inf)]
    unused = {n: as_unused(state, nodes[n]) for n in emptying if not has_holder(state, group, n, now)}
    strangers = frozenset(pod.node_name for pod in asks if pod.node_name in state.nodes).difference(nodes)
    return Fleet(
        group, namespace, nodes, unused, keeps, blocks, tuple(asks), strangers, len(emptying) > len(unused)
    )
