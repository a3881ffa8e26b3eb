"""Whether a pod fits on a node, devices aside: the one chain of filters, for real and for planned nodes.

The rules that kube-scheduler has as well are in :mod:`sharing_affinity.nodes`.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import cached_property
from typing import Final

from sharing_affinity.api import Claim, Node, Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.kubernetes_version import V1_38
from sharing_affinity.api.node_features import OPTIONAL_NODE_OPERATIONS
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.nodes import Load, Neighbours, static_reason
from sharing_affinity.nodes.fit import shortage
from sharing_affinity.nodes.population import Population
from sharing_affinity.nodes.preemption import Victims, victims_of

NO_PODS: Final = Load()


class NodeFit:
    """Valid until the population changes, in which the pod itself must not count. Of ``claims``, the
    allocated ones limit the nodes."""

    def __init__(
        self, state: ClusterState, pod: Pod, claims: Sequence[Claim], population: Population | None = None
    ) -> None:
        self._population = population = population or state.population
        self.state, self.pod, self._claims, self._usage = state, pod, claims, population.usage
        self.volumes = population.volumes(pod)
        self._amounts, self.mapped = sorted(pod.requests.items()), pod.requests.keys() & state.extended.keys()
        self.full: set[str] = set()
        """Nodes that would have room for the pod if other pods left."""
        self.looks_around = self.volumes_refused = False
        """Whether affinity or spreading kept the pod off a node, and whether its volumes did."""

    @cached_property
    def neighbours(self) -> Neighbours:
        return self._population.neighbours(self.pod)

    def reason(self, node: Node) -> Finding | None:
        """Why the pod cannot run on a node now."""
        return self.fixed(node) or self.beside(node, self._usage.load(node.name))

    def fixed(self, node: Node) -> Finding | None:
        """Why the pod cannot run on a node, whatever pods leave it."""
        reason = static_reason(self.pod, node)
        if reason is not None:
            return reason
        for claim in self._claims:
            if (held := self.state.allocation_of(claim)) is None:
                continue
            if held.node_selector is not None and not held.node_selector.matches(node.name, node.labels):
                return Cause.CLAIM_ELSEWHERE(claim=claim.meta.name)
            if held.skips_node_operations and OPTIONAL_NODE_OPERATIONS not in node.features:
                return Cause.NODE_OPERATIONS()
        if self.volumes is not None:
            reason = self.volumes.problem or self.volumes.reason(node)
            self.volumes_refused |= reason is not None
        return reason

    def beside(self, node: Node, load: Load, evicted: Collection[Pod] = ()) -> Finding | None:
        """Why the pod cannot run beside the pods of ``load``. The ``evicted`` ones have left the node."""
        if self.neighbours.matter and (reason := self.neighbours.reason(node, evicted)) is not None:
            self.looks_around = True
            return reason
        reason = self.shortage(node, load)
        if reason is not None and self.shortage(node, NO_PODS) is None:
            self.full.add(node.name)
        if reason is None and self.volumes is not None:
            reason = self.volumes.conflict(node, load)
            self.volumes_refused |= reason is not None
        return reason

    def shortage(self, node: Node, load: Load) -> Finding | None:
        return shortage(self.pod, self.amounts(node) if self.mapped else self._amounts, node, load)

    def amounts(self, node: Node) -> list[tuple[str, int]]:
        """What the pod takes of a node's allocatable. Devices stand in for a resource that a DeviceClass
        maps, unless a device plugin offers it there."""
        return [(r, amount) for r, amount in self._amounts if r not in self.mapped or node.allocatable.get(r)]

    def victims(self, node: Node) -> Victims | None:
        """The pods that kube-scheduler would evict on a node that fails `beside`. ``None``: it would not."""
        if not self.pod.preempts or not self._usage.has_below(self.pod.priority):
            return None
        budgets, version = self.state.surroundings.budgets, self.state.options.kubernetes_version
        return victims_of(
            self.pod,
            self._usage.load(node.name),
            lambda load, evicted: self.beside(node, load, evicted) is None,
            budgets.guarding if version >= V1_38 else budgets.of,  # before, an empty selector selects no pod
            version,
        )
