"""Whether a pod fits on a node, devices aside: the one chain of filters, for real and for planned nodes."""

from collections.abc import Callable, Collection, Mapping
from functools import cached_property
from typing import Final

from sharing_affinity.api import Allocation, Node, Pod
from sharing_affinity.api.core.node_features import OPTIONAL_NODE_OPERATIONS
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.kubernetes_version import KubernetesVersion
from sharing_affinity.nodes.fit import shortage, static_reason
from sharing_affinity.nodes.population import Population
from sharing_affinity.nodes.preemption import Budgets, Unit, Victims, victims_of
from sharing_affinity.nodes.topology import Neighbours
from sharing_affinity.nodes.usage import Load

_NO_PODS: Final = Load()


class NodeFit:
    """Valid until the population changes, in which the pod itself must not count.

    ``allocations`` are those of the pod's claims, by name.
    """

    def __init__(self, pod: Pod, population: Population, allocations: Mapping[str, Allocation]) -> None:
        self.pod, self._population, self._allocations = pod, population, allocations
        self.volumes = population.volumes(pod)
        self._amounts = sorted(pod.requests.items())
        self.mapped = pod.requests.keys() & population.extended.keys()
        """The pod's extended resources that a DeviceClass maps."""
        self.full: set[str] = set()
        """Nodes that would have room for the pod if other pods left."""
        self.looks_around = self.volumes_refused = False
        """Whether affinity or spreading kept the pod off a node, and whether its volumes did."""

    @cached_property
    def neighbours(self) -> Neighbours:
        return self._population.neighbours(self.pod)

    @cached_property
    def has_neighbours(self) -> bool:
        """Whether required affinity or spreading can keep the pod off a node."""
        return self._population.concerns(self.pod) and self.neighbours.matter

    def of(self, pod: Pod) -> NodeFit:
        """The filters of an equal pod, as the population is now."""
        return NodeFit(pod, self._population, self._allocations) if self._population.concerns(pod) else self

    def reason(self, node: Node) -> Finding | None:
        """Why the pod cannot run on a node now."""
        return self.fixed(node) or self.beside(node)

    def fixed(self, node: Node) -> Finding | None:
        """Why the pod cannot run on a node, whatever pods leave it."""
        reason = static_reason(self.pod, node)
        if reason is not None:
            return reason
        for claim, held in self._allocations.items():
            if held.node_selector is not None and not held.node_selector.matches(node.name, node.labels):
                return Cause.CLAIM_ELSEWHERE(claim=claim)
            if held.skips_node_operations and OPTIONAL_NODE_OPERATIONS not in node.features:
                return Cause.NODE_OPERATIONS()
        if self.volumes is not None:
            reason = self.volumes.problem or self.volumes.reason(node)
            self.volumes_refused |= reason is not None
        return reason

    def beside(self, node: Node, load: Load | None = None, evicted: Collection[Pod] = ()) -> Finding | None:
        """Why the pod cannot run beside the pods of a node, or beside ``load`` without the ``evicted``."""
        if self.has_neighbours and (reason := self.neighbours.reason(node, evicted)) is not None:
            self.looks_around = True
            return reason
        load = load or self._population.usage.load(node.meta.name)
        reason = self.shortage(node, load)
        if reason is not None and self.shortage(node) is None:
            self.full.add(node.name)
        if reason is None and self.volumes is not None:
            reason = self.volumes.conflict(node, load)
            self.volumes_refused |= reason is not None
        return reason

    def shortage(self, node: Node, load: Load = _NO_PODS) -> Finding | None:
        return shortage(self.pod, self.amounts(node) if self.mapped else self._amounts, node, load)

    def amounts(self, node: Node) -> list[tuple[str, int]]:
        """What the pod takes of a node's allocatable. Devices stand in for a resource that a DeviceClass
        maps, unless a device plugin offers it there."""
        return [(r, amount) for r, amount in self._amounts if r not in self.mapped or node.allocatable.get(r)]

    def preempted(
        self, node: Node, budgets: Budgets, version: KubernetesVersion, unit_of: Callable[[Pod], Unit]
    ) -> Victims | None:
        """The pods that kube-scheduler would evict on a node that fails `beside`. ``None``: it would not."""
        usage = self._population.usage
        if not self.pod.preempts or not usage.has_below(self.pod.priority):
            return None
        return victims_of(
            self.pod,
            usage.load(node.name),
            lambda load, evicted: self.beside(node, load, evicted) is None,
            budgets,
            version,
            unit_of,
        )
