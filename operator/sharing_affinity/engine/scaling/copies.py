"""Packs pods onto copies of samples: first where a device has the pod's lock, then where one is clean."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.placement.fit import NodeFit
from sharing_affinity.engine.scaling.constraints import Required, one_of
from sharing_affinity.engine.scaling.offers import Lock, Offers
from sharing_affinity.engine.scaling.sample_devices import DeviceSearch, SampleDevices
from sharing_affinity.engine.scaling.samples import Sample
from sharing_affinity.locks import DeviceId, Hold, Ledger
from sharing_affinity.nodes.domains import ZONE
from sharing_affinity.nodes.population import Population
from sharing_affinity.nodes.topology import looks_beyond_host

_MISSES: Final = 8
"""A copy counts as full after it has refused this many kinds of pods. So the work is linear in the pods."""


@dataclass(slots=True, eq=False)
class Copy:
    """A planned node. The real one has to meet ``required``."""

    sample: Sample
    node: Node
    required: Required
    driver: str
    ledger: Ledger
    pods: list[Pod] = field(default_factory=list)
    requests: Counter[str] = field(default_factory=Counter)


class Copies:
    """The copies of one group."""

    def __init__(self, name: str, sample_devices: SampleDevices, population: Population) -> None:
        self._name, self._sample_devices, self._population = name, sample_devices, population
        self.all: list[Copy] = []
        self._locked: dict[Lock, dict[Copy, int]] = {}
        self._clean: dict[Copy, int] = {}
        """The copies that are not known to be full, each with its number of refusals."""

    def candidates(self, offers: Offers) -> Iterator[Copy]:
        """Yield the copies to try. When the caller asks for the next, the last one has refused a pod."""
        for copies in (*(self._locked.get(lock, {}) for lock in offers.locks()), self._clean):
            for copy in tuple(copies):
                offer = offers.by_sample.get(copy.sample)
                if offer is not None and offer.required <= copy.required:
                    yield copy
                    if copy in copies:
                        copies[copy] += 1
                        if copies[copy] >= _MISSES:
                            del copies[copy]

    def add(self, pod: Pod, offers: Offers, copy: Copy, search: DeviceSearch | None = None) -> bool:
        """Put a pod on a copy if it fits there. ``search`` replaces that of the offer."""
        fit, offer = offers.fit_of(pod, self._population), offers.by_sample[copy.sample]
        if fit.reason(copy.node) or not _zone(fit, copy.node) <= copy.required:
            return False
        if (holds := (search or offer.search).run(copy.ledger)) is not None:
            copy.required |= offer.required
            self._put(pod, fit, copy, holds)
        return holds is not None

    def open(self, pod: Pod, offers: Offers) -> Copy | None:
        """Put a pod on a new copy of the smallest sample that it fits on."""
        population = self._population
        for sample, offer in offers.by_sample.items():
            node, overhead = sample.copy(f"new node {len(self.all)} of {self._name}")
            population.add_node(node, overhead)
            population.attach(node, sample.csi_node)
            if (fit := offers.fit_of(pod, population)).reason(node) is None:
                ledger = self._sample_devices.ledger(sample.equipment)
                copy = Copy(sample, node, offer.required | _zone(fit, node), offer.holds[0][0][0], ledger)
                self.all.append(copy)
                self._clean[copy] = 0
                self._put(pod, fit, copy, offer.holds)
                return copy
            population.remove_node(node)
        return None

    def _put(self, pod: Pod, fit: NodeFit, copy: Copy, holds: list[tuple[DeviceId, Hold]]) -> None:
        copy.pods.append(pod)
        for name, amount in fit.amounts(copy.node):
            copy.requests[name] += amount
        copy.ledger.place(str(len(copy.pods)), holds)
        self._population.usage.assign(pod, copy.node.name)
        for device, hold in holds:
            if hold.share_id:
                self._locked.setdefault((device[0], hold.keys or ()), {}).setdefault(copy, 0)
        if set(copy.ledger.devices()).issuperset(self._sample_devices.shared_devices(copy.sample.equipment)):
            self._clean.pop(copy, None)


def _zone(fit: NodeFit, node: Node) -> Required:
    """Require the zone of a copy if the neighbours of a pod make it matter."""
    matters = fit.neighbours.matter and ZONE in node.labels and looks_beyond_host(fit.pod, fit.neighbours)
    return one_of(ZONE, [node.labels[ZONE]]) if matters else frozenset()
