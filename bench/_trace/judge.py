"""Replays a workload with a policy, and checks and measures its answers with no code of the product.

A placed pod must fit: CPU, memory, number of pods, GPU model and capacity, and one setting on each GPU.
A refused pod must fit on no node. It does not come back.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple, Protocol

from bench._trace.workload import MAX_PODS, WHOLE, Node, Pod, Workload

_EARLY: Final = 90
"""Refusals count up to this load, in percent. Later small pods fill the gaps, and hide them in the total."""


class ReplayError(Exception):
    """A policy gave a wrong answer, or none."""


class Place(NamedTuple):
    node: int
    gpus: tuple[int, ...]


class Policy(Protocol):
    def place(self, number: int, pod: Pod) -> Place | None:
        """Place a pod, or refuse it."""

    def remove(self, number: int, pod: Pod, place: Place) -> None:
        """Take note that a placed pod has left."""


class Host:
    """What is free on a node."""

    def __init__(self, node: Node) -> None:
        self.node, self.cpu, self.memory, self.pods = node, node.cpu, node.memory, MAX_PODS
        self.free = [WHOLE] * node.gpus
        self._settings = [""] * node.gpus

    def usable(self, pod: Pod) -> list[int] | None:
        """Return the GPUs that a pod may get, or None if the pod does not fit."""
        if pod.cpu > self.cpu or pod.memory > self.memory or not self.pods:
            return None
        if pod.models and self.node.model not in pod.models:
            return None
        gpus = [
            gpu
            for gpu, free in enumerate(self.free)
            if free == WHOLE or (free >= pod.share and self._settings[gpu] == pod.setting)
        ]
        return gpus if len(gpus) >= pod.gpus else None

    def add(self, pod: Pod, gpus: Sequence[int], count: int = 1) -> None:
        """Add a pod. A count of -1 removes it."""
        self.cpu -= count * pod.cpu
        self.memory -= count * pod.memory
        self.pods -= count
        for gpu in gpus:
            self.free[gpu] -= count * pod.share
            self._settings[gpu] = pod.setting


class Result(NamedTuple):
    """Shares and loads are in percent of the GPU capacity."""

    allocated: float
    first_refusal: float
    """The load at the first refusal, or the last load."""
    nodes_at_half: float
    refused: float
    """How many of the ``large`` pods were refused."""
    large: float
    """The pods with 8 GPUs that arrived at a load of at most 90 %."""
    curve: Sequence[float]
    """The allocated share when the load first exceeded 0 %, 1 %, and so on."""
    gpus_at_half: float = 0
    """The GPUs of the ``nodes_at_half``."""
    all_refused: float = 0
    """The pods with any number of GPUs that were refused at a load of at most 90 %."""


def replay(workload: Workload, policy: Policy) -> list[Place | None]:
    """Offer the pods one at a time. As in the operator, equal pods share a refusal until a pod leaves."""
    places: list[Place | None] = []
    refused: set[Pod] = set()
    for number, pod in enumerate(workload.pods):
        for gone in workload.leaving.get(number, ()):
            if place := places[gone]:
                policy.remove(gone, workload.pods[gone], place)
                refused.clear()
        places.append(None if pod in refused else policy.place(number, pod))
        if places[-1] is None:
            refused.add(pod)
    return places


def check(hosts: Sequence[Host], number: int, pod: Pod, place: Place) -> None:
    """Raise an error unless the pod fits in its place."""
    usable = hosts[place.node].usable(pod) if 0 <= place.node < len(hosts) else None
    if usable is None or not pod.gpus == len(place.gpus) == len(set(usable).intersection(place.gpus)):
        raise ReplayError(f"pod {number} does not fit on node {place.node} with the GPUs {place.gpus}")


def judge(workload: Workload, places: Sequence[Place | None], *, may_refuse: bool = False) -> Result:
    """Check and measure the answers. With ``may_refuse``, a policy may refuse pods that fit."""
    if len(places) != len(workload.pods):
        raise ReplayError(f"{len(places)} answers for {len(workload.pods)} pods")
    hosts, percent = [Host(node) for node in workload.nodes], workload.capacity / 100
    asked = allocated = refused = large = all_refused = 0
    first_refusal = None
    curve: list[float] = []
    used: set[int] = set()
    misfits: set[Pod] = set()
    for number, (pod, place) in enumerate(zip(workload.pods, places, strict=True)):
        for gone in workload.leaving.get(number, ()):
            asked -= workload.pods[gone].size
            if left := places[gone]:
                hosts[left.node].add(workload.pods[gone], left.gpus, -1)
                allocated -= workload.pods[gone].size
                misfits.clear()
        asked += pod.size
        load = asked / percent
        while len(curve) < load:
            curve.append(allocated / percent)
        if pod.gpus == 8 and load <= _EARLY:
            large += 1
            refused += place is None
        if place is None:
            all_refused += bool(pod.gpus) and load <= _EARLY
            if not may_refuse and pod not in misfits and any(host.usable(pod) is not None for host in hosts):
                raise ReplayError(f"pod {number} was refused, but it fits")
            misfits.add(pod)
            first_refusal = load if first_refusal is None else first_refusal
            continue
        check(hosts, number, pod, place)
        hosts[place.node].add(pod, place.gpus)
        allocated += pod.size
        if len(curve) <= 50:
            used.add(place.node)
    first_refusal = asked / percent if first_refusal is None else first_refusal
    curve.append(allocated / percent)
    gpus = sum(workload.nodes[node].gpus for node in used)
    return Result(allocated / percent, first_refusal, len(used), refused, large, curve, gpus, all_refused)
