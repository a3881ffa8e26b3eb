"""Affinity and spreading between planned pods and all others.

If no waiting pod has such constraints, the real census answers. Otherwise a copy of it gets the planned nodes
and pods.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import Final

from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.nodes import Neighbours, Usage
from sharing_affinity.nodes.census import Census
from sharing_affinity.nodes.domains import HOSTNAME

_STEP: Final = 100
"""Nodes to copy in one step."""


def has_rules(pod: Pod) -> bool:
    return bool(pod.pod_affinity or pod.pod_anti_affinity or pod.spread)


class Neighbourhood:
    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self._usage, self._nodes, self._census = state.usage, state.nodes, state.surroundings.census

    def detach(self) -> Generator[None, None, None]:
        """Copy the census. From now on planned nodes and pods count."""
        real = self._state
        self._usage, self._nodes = Usage(), dict(real.nodes)
        self._census = Census(self._usage, self._nodes, dict(real.surroundings.census.namespaces))
        self._census.version = real.options.kubernetes_version
        self._usage.followers.append(self._census.pod_counted)
        for index, name in enumerate(tuple(self._nodes), 1):
            for pod in real.usage.load(name).pods.values():
                self._usage.assign(pod, name)
            if index % _STEP == 0:
                yield

    def count(self, pod: Pod, node: Node) -> None:
        if self._usage is not self._state.usage:
            if node.name not in self._nodes:
                self._nodes[node.name] = node
                self._census.node_changed(node.name, None, node)
            self._usage.assign(pod, node.name)

    def around(self, pod: Pod) -> Neighbours | None:
        """The constraints between a pod and others, until the next change. None: there are none."""
        if not has_rules(pod) and not self._usage.is_repelling:
            return None
        neighbours = Neighbours(pod, self._usage, self._nodes, self._census)
        return neighbours if neighbours.matter else None


def looks_beyond_host(pod: Pod, neighbours: Neighbours) -> bool:
    """Whether the zone of a node may matter for these constraints."""
    keys = [rule.topology_key for rule, _ in neighbours.rules if rule.weight is None]
    keys += [term.topology_key for term in (*pod.pod_affinity, *pod.pod_anti_affinity)]
    keys += [spread.topology_key for spread in pod.spread]
    return any(key != HOSTNAME for key in keys)
