"""Packs pods onto planned nodes: first where a device has the pod's lock, then where one is clean."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from typing import Final

from sharing_affinity.affinity.locks import DeviceId, Hold, Ledger
from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.features.node_groups.constraints import Required, one_of
from sharing_affinity.engine.features.node_groups.planning.offers import Lock, Offers
from sharing_affinity.engine.features.node_groups.planning.planned_locks import PlannedLocks, clean_among
from sharing_affinity.engine.features.node_groups.sample_devices import DeviceSearch, SampleDevices
from sharing_affinity.engine.features.node_groups.samples import Sample
from sharing_affinity.engine.state.pod_groups import GroupKey
from sharing_affinity.engine.types import PodKey
from sharing_affinity.nodes.domains import ZONE
from sharing_affinity.nodes.node_fit import NodeFit
from sharing_affinity.nodes.population import Population
from sharing_affinity.nodes.topology import looks_beyond_host

_MISSES: Final = 8
"""A node counts as full after it has refused this many kinds of pods. So the work is linear in the pods."""


@dataclass(slots=True, eq=False)
class PlannedNode:
    """A node that the plan would add, like ``sample``. The real node has to meet ``required``.

    ``number`` is its position among the group's planned nodes, from 0.
    """

    number: int
    sample: Sample
    node: Node
    required: Required
    driver: str
    ledger: Ledger
    pods: list[Pod] = field(default_factory=list)
    amounts: dict[PodKey, list[tuple[str, int]]] = field(default_factory=dict)
    gang: GroupKey | None = None
    only: DeviceSearch | None = None
    """The device search that all pods of the node share, or None once its pods differ."""

    def requests(self) -> dict[str, int]:
        total: dict[str, int] = {}
        for amounts in self.amounts.values():
            for name, amount in amounts:
                total[name] = total.get(name, 0) + amount
        return total


class PlannedNodes:
    """The planned nodes of one group."""

    def __init__(
        self, name: str, sample_devices: SampleDevices, population: Population, locks: PlannedLocks
    ) -> None:
        self._name, self._sample_devices, self._population = name, sample_devices, population
        self._locks = locks
        self.all: list[PlannedNode] = []
        self.of: dict[PodKey, PlannedNode] = {}
        self._locked: dict[Lock, dict[PlannedNode, int]] = {}
        self._clean: dict[PlannedNode, int] = {}
        """The nodes that are not known to be full, each with its number of refusals."""

    def candidates(self, offers: Offers) -> Iterator[PlannedNode]:
        """Yield the planned nodes to try for a pod: first with the pod's lock, then with a clean device.

        If the caller asks for the next node, the last one counts as having refused the pod. A node with too
        many refusals is no longer yielded.
        """
        for listed in (*(self._locked.get(lock, {}) for lock in offers.locks()), self._clean):
            for planned in tuple(listed):
                offer = offers.by_sample.get(planned.sample)
                if offer is not None and planned.pods and offer.required <= planned.required:
                    yield planned
                    if planned in listed:
                        listed[planned] += 1
                        if listed[planned] >= _MISSES:
                            del listed[planned]

    def add(self, pod: Pod, offers: Offers, planned: PlannedNode, search: DeviceSearch | None = None) -> bool:
        """Put a pod on a planned node, and return whether it fits. ``search`` replaces the offer's search."""
        fit, offer = offers.fit.of(pod), offers.by_sample[planned.sample]
        if fit.reason(planned.node) or not _zone(fit, planned.node) <= planned.required:
            return False
        if search is None and planned.only is offer.search:
            holds = offer.search.after(len(planned.pods))
        elif (holds := (search or offer.search).run(planned.ledger)) is not None:
            planned.only = None
        if holds is None or not self._locks.allows(pod, clean_among(holds, planned.ledger)):
            return False
        planned.required |= offer.required
        self._put(pod, fit, planned, holds)
        return True

    def open(self, pod: Pod, offers: Offers) -> PlannedNode | None:
        """Plan a new node for a pod, like the smallest sample that the pod fits on. Returns it, or None."""
        if not self._locks.allows_node(pod):
            return None
        population = self._population
        for sample, offer in offers.by_sample.items():
            ledger = self._sample_devices.ledger(sample.equipment)
            if not self._locks.allows(pod, clean_among(offer.holds, ledger)):
                continue
            node, overhead = sample.new_node(f"new node {len(self.all)} of {self._name}")
            population.add_node(node, overhead)
            population.attach(node, sample.csi_node)
            if (fit := offers.fit.of(pod)).reason(node) is None:
                required, driver = offer.required | _zone(fit, node), offer.holds[0][0][0]
                planned = PlannedNode(
                    len(self.all), sample, node, required, driver, ledger, only=offer.search
                )
                self.all.append(planned)
                self._clean[planned] = 0
                self._put(pod, fit, planned, offer.holds)
                return planned
            population.remove_node(node)
        return None

    def withdraw(self, pods: Collection[PodKey]) -> None:
        """Remove the pods that were planned last, and the planned nodes that were added only for them."""
        for key in pods:
            if (planned := self.of.pop(key, None)) is not None:
                planned.pods.pop()
                del planned.amounts[key]
                planned.ledger.drop(str(key))
                self._clean[planned] = 0
        while self.all and not self.all[-1].pods:
            planned = self.all.pop()
            self._population.remove_node(planned.node)
            del self._clean[planned]

    def _put(self, pod: Pod, fit: NodeFit, planned: PlannedNode, holds: list[tuple[DeviceId, Hold]]) -> None:
        planned.pods.append(pod)
        self.of[pod.key] = planned
        planned.amounts[pod.key] = fit.amounts(planned.node)
        self._locks.add(pod, planned.node.name, holds)
        planned.ledger.place(str(pod.key), holds)
        self._population.usage.assign(pod, planned.node.name)
        for device, hold in holds:
            if hold.share_id:
                self._locked.setdefault((device[0], hold.keys or ()), {}).setdefault(planned, 0)
        if set(planned.ledger.devices()).issuperset(self._sample_devices.shared(planned.sample.equipment)):
            self._clean.pop(planned, None)


def _zone(fit: NodeFit, node: Node) -> Required:
    """Return a requirement for the node's zone, if inter-pod affinity or spreading makes the zone matter."""
    matters = fit.has_neighbours and ZONE in node.labels and looks_beyond_host(fit.pod, fit.neighbours)
    return one_of(ZONE, [node.labels[ZONE]]) if matters else frozenset()
