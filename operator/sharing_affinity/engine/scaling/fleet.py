"""A node group at one moment: its nodes and placeholders, as values that another thread may read."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from math import inf
from typing import NamedTuple

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.node_groups import NodeGroup
from sharing_affinity.api.placeholders import ASK, BLOCK, GROUP_LABEL, KEEP, ROLE_LABEL
from sharing_affinity.api.resources import Amounts
from sharing_affinity.engine.scaling.group_nodes import (
    has_holder,
    has_withdrawn,
    is_bare,
    is_out_of_service,
    members,
    own_pools,
    room_left,
    usable_devices,
)
from sharing_affinity.engine.state.cluster_state import ClusterState


class Unused(NamedTuple):
    """A node without a holder. ``room`` is what its other pods leave. With only tainted devices, it neither
    has devices nor is bare."""

    has_devices: bool
    room: Amounts
    bare: bool
    out_of_service: bool


@dataclass(frozen=True, slots=True)
class Fleet:
    """``keeps`` and ``blocks`` are by node. ``asks`` are the ask pods, bound or not, the oldest first."""

    group: NodeGroup
    namespace: str
    nodes: Mapping[str, Node]
    unused: Mapping[str, Unused]
    keeps: Mapping[str, Pod]
    blocks: Mapping[str, Pod]
    asks: tuple[Pod, ...]
    strangers: frozenset[str] = frozenset()
    """The nodes of ask pods that exist, but do not belong to the group."""
    has_ending: bool = False
    """Whether a node has only holders that are being deleted. They stop counting without an event."""


def fleet_of(state: ClusterState, name: str, namespace: str, now: float) -> Fleet | None:
    group = state.node_groups.get(name)
    if group is None:
        return None
    keeps, blocks, asks = {}, {}, []
    for pod in state.placeholders.values():
        if pod.meta.namespace == namespace and pod.labels[GROUP_LABEL] == name and not pod.meta.deleting:
            if pod.labels.get(ROLE_LABEL) == KEEP:
                keeps[pod.node_name] = pod
            elif pod.labels.get(ROLE_LABEL) == BLOCK:
                blocks[pod.node_name] = pod
            elif pod.labels.get(ROLE_LABEL) == ASK:
                asks.append(pod)
    asks.sort(key=lambda pod: (pod.meta.created, pod.key))
    nodes = {node.name: node for node in members(state, group)}
    emptying = [n for n in nodes if not has_holder(state, group, n, inf)]
    unused = {n: _unused(state, nodes[n]) for n in emptying if not has_holder(state, group, n, now)}
    strangers = frozenset(pod.node_name for pod in asks if pod.node_name in state.nodes).difference(nodes)
    return Fleet(
        group, namespace, nodes, unused, keeps, blocks, tuple(asks), strangers, len(emptying) > len(unused)
    )


def orphans(state: ClusterState, namespace: str) -> list[Pod]:
    """The placeholders without a group."""
    ours = (pod for pod in state.placeholders.values() if pod.meta.namespace == namespace)
    return [pod for pod in ours if pod.labels[GROUP_LABEL] not in state.node_groups]


def _unused(state: ClusterState, node: Node) -> Unused:
    has_devices = usable_devices(own_pools(state, node), shared=True) > 0 or has_withdrawn(state, node)
    return Unused(has_devices, room_left(state, node), is_bare(state, node), is_out_of_service(state, node))
