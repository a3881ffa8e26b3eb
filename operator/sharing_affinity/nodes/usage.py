"""The pods on each node, and the resources that they use. A pod counts if it is bound, nominated, or if a
claim was allocated for it there.

Pods with equal labels are counted together, because a cluster has many pods but few kinds of them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.affinity import PodAffinityTerm, Spread
from sharing_affinity.api.core_objects import HostPort

PodKey = tuple[str, str]


@dataclass(slots=True)
class Load:
    """The pods on one node and the sum of their requests."""

    pods: dict[PodKey, Pod] = field(default_factory=dict)
    amounts: dict[str, int] = field(default_factory=dict)

    def without(self, keys: Iterable[PodKey]) -> Load:
        """A copy without some pods."""
        gone = set(keys)
        rest = Load()
        for key, pod in self.pods.items():
            if key not in gone:
                rest.add(pod)
        return rest

    def add(self, pod: Pod) -> None:
        self.pods[pod.key] = pod
        for name, amount in pod.requests.items():
            self.amounts[name] = self.amounts.get(name, 0) + amount

    def remove(self, key: PodKey) -> Pod:
        pod = self.pods.pop(key)
        for name, amount in pod.requests.items():
            left = self.amounts[name] - amount
            if left:
                self.amounts[name] = left
            else:
                del self.amounts[name]
        return pod

    @property
    def ports(self) -> tuple[HostPort, ...]:
        return tuple(port for pod in self.pods.values() for port in pod.host_ports)


class Kind(NamedTuple):
    """What matters to other pods: namespace, labels, anti-affinity, and whether the pod is being deleted."""

    namespace: str
    labels: frozenset[tuple[str, str]]
    repels: tuple[PodAffinityTerm, ...]
    ending: bool


def label_names(constraints: Iterable[PodAffinityTerm | Spread]) -> set[str]:
    """The names of the labels that these constraints on pods select."""
    selectors = (constraint.selector for constraint in constraints)
    return {requirement.key for selector in selectors if selector for requirement in selector.requirements}


def kind_of(pod: Pod) -> Kind:
    return Kind(pod.meta.namespace, frozenset(pod.labels.items()), pod.pod_anti_affinity, pod.meta.deleting)


Found = tuple[Kind, Mapping[str, int]]
"""Pods of one kind, with their number by node."""


class Usage:
    """The load of each node. A pod counts on one node at most."""

    def __init__(self) -> None:
        self._loads: dict[str, Load] = {}
        self._where: dict[PodKey, str] = {}
        self._kinds: dict[str, dict[Kind, Counter[str]]] = {}
        """By namespace and kind, how many pods are on each node."""
        self._repelling: dict[Kind, Counter[str]] = {}
        self.repelled_labels: Counter[str] = Counter()
        """The names of the labels that required anti-affinity of counted pods selects."""

    def load(self, node: str) -> Load:
        return self._loads.get(node, _EMPTY)

    def assign(self, pod: Pod, node: str) -> str:
        """Count a pod on a node, or on none. Returns the node that has more room now, or an empty name."""
        key = pod.key
        before = self._where.get(key, "")
        if before:
            same = before == node and self._loads[before].pods[key].requests == pod.requests
            self._remove(key, before)
        else:
            same = True
        if node:
            self._loads.setdefault(node, Load()).add(pod)
            self._where[key] = node
            kind = kind_of(pod)
            counts = self._kinds.setdefault(key[0], {}).setdefault(kind, Counter())
            counts[node] += 1
            if kind.repels and kind not in self._repelling:
                self._repelling[kind] = counts
                self.repelled_labels.update(label_names(kind.repels))
        return "" if same else before

    def drop(self, key: PodKey) -> str:
        """Remove a pod. Returns its node, or an empty name."""
        node = self._where.get(key, "")
        if node:
            self._remove(key, node)
        return node

    def _remove(self, key: PodKey, node: str) -> None:
        load = self._loads[node]
        kind = kind_of(load.remove(key))
        if not load.pods:
            del self._loads[node]
        del self._where[key]
        here = self._kinds[key[0]]
        counts = here[kind]
        counts[node] -= 1
        if not counts[node]:
            del counts[node]
        if not counts:
            del here[kind]
            if self._repelling.pop(kind, None) is not None:
                self.repelled_labels -= Counter(label_names(kind.repels))
            if not here:
                del self._kinds[key[0]]

    @property
    def is_repelling(self) -> bool:
        """Whether any counted pod has required anti-affinity."""
        return bool(self._repelling)

    def around(self, pod: Pod, namespaces: Iterable[str] | None = None) -> Iterator[Found]:
        """The other pods in some namespaces, or in all, by kind and node."""
        for namespace in self._kinds if namespaces is None else dict.fromkeys(namespaces):
            yield from self._others(pod, self._kinds.get(namespace, {}))

    def repelling(self, pod: Pod) -> Iterator[Found]:
        """The other pods with required anti-affinity."""
        return self._others(pod, self._repelling)

    def _others(self, pod: Pod, kinds: Mapping[Kind, Counter[str]]) -> Iterator[Found]:
        node = self._where.get(pod.key, "")
        own = kind_of(self._loads[node].pods[pod.key]) if node else None
        for kind, counts in kinds.items():
            yield kind, +(counts - Counter({node: 1})) if kind == own else counts

    def placements(self) -> Mapping[PodKey, str]:
        return self._where


_EMPTY = Load()
