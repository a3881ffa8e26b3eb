"""Packs pods onto copies of samples: first where a device has the pod's lock, then where one is clean."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.scaling.constraints import Required, one_of
from sharing_affinity.engine.scaling.neighbourhood import Neighbourhood, looks_beyond_host
from sharing_affinity.engine.scaling.offers import Lock, Offers
from sharing_affinity.engine.scaling.sample_devices import SampleDevices
from sharing_affinity.engine.scaling.samples import Sample, renamed
from sharing_affinity.locks import DeviceId, Hold, Ledger
from sharing_affinity.nodes import Load, Neighbours
from sharing_affinity.nodes.domains import ZONE
from sharing_affinity.nodes.fit import shortage

_MISSES: Final = 8
"""A copy counts as full after it has refused this many kinds of pods. So the work is linear in the pods."""


@dataclass(slots=True, eq=False)
class Copy:
    """A planned node. The real one has to meet ``required``."""

    sample: Sample
    node: Node
    required: Required
    driver: str
    load: Load
    ledger: Ledger
    pods: list[Pod] = field(default_factory=list)
    requests: Counter[str] = field(default_factory=Counter)


class Copies:
    """The copies of one group."""

    def __init__(self, name: str, sample_devices: SampleDevices, neighbourhood: Neighbourhood) -> None:
        self._name, self._sample_devices, self._neighbourhood = name, sample_devices, neighbourhood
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

    def add(self, pod: Pod, offers: Offers, copy: Copy, *, with_devices: bool = True) -> bool:
        """Put a pod on a copy if it fits there."""
        if shortage(pod, offers.amounts, copy.node, copy.load) is not None:
            return False
        neighbours = self._neighbourhood.around(pod)
        if neighbours is not None and (
            neighbours.reason(copy.node) or not _zone(pod, neighbours, copy.node) <= copy.required
        ):
            return False
        holds = offers.by_sample[copy.sample].search.run(copy.ledger) if with_devices else []
        if holds is not None:
            self._put(pod, offers, copy, holds)
        return holds is not None

    def open(self, pod: Pod, offers: Offers) -> Copy | None:
        """Put a pod on a new copy of the smallest sample that its neighbours allow."""
        neighbours = self._neighbourhood.around(pod)
        for sample, offer in offers.by_sample.items():
            if neighbours is None or neighbours.reason(sample.node) is None:
                node = renamed(sample.node, f"new node {len(self.all)} of {self._name}")
                required = offer.required | _zone(pod, neighbours, node)
                ledger = self._sample_devices.ledger(sample.equipment)
                copy = Copy(sample, node, required, offer.holds[0][0][0], sample.load(), ledger)
                self.all.append(copy)
                self._clean[copy] = 0
                self._put(pod, offers, copy, offer.holds)
                return copy
        return None

    def _put(self, pod: Pod, offers: Offers, copy: Copy, holds: list[tuple[DeviceId, Hold]]) -> None:
        copy.pods.append(pod)
        copy.load.add(pod)
        copy.requests.update(dict(offers.amounts))
        copy.ledger.place(str(len(copy.pods)), holds)
        self._neighbourhood.count(pod, copy.node)
        for device, hold in holds:
            if hold.share_id:
                self._locked.setdefault((device[0], hold.keys or ()), {}).setdefault(copy, 0)
        if set(copy.ledger.devices()).issuperset(self._sample_devices.shared_devices(copy.sample.equipment)):
            self._clean.pop(copy, None)


def _zone(pod: Pod, neighbours: Neighbours | None, node: Node) -> Required:
    """Require the zone of a copy if the neighbours of a pod make it matter."""
    if neighbours is None or ZONE not in node.labels or not looks_beyond_host(pod, neighbours):
        return frozenset()
    return one_of(ZONE, [node.labels[ZONE]])
