"""Importing this gives `sharing_affinity.nodes.Usage` its released methods."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.core.affinity import PodAffinityTerm
from sharing_affinity.deprecated.forwarding import add_member
from sharing_affinity.nodes import Usage


class Kind(NamedTuple):
    """What matters to other pods: namespace, labels, anti-affinity, and whether the pod is being deleted."""

    namespace: str
    labels: frozenset[tuple[str, str]]
    repels: tuple[PodAffinityTerm, ...]
    ending: bool


def kind_of(pod: Pod) -> Kind:
    return Kind(pod.meta.namespace, frozenset(pod.labels.items()), pod.pod_anti_affinity, pod.meta.deleting)


Found = tuple[Kind, Mapping[str, int]]
"""Pods of one kind, with their number by node."""


def _placed(self: Usage, namespaces: Iterable[str] | None = None) -> Iterator[tuple[Pod, str]]:
    wanted = None if namespaces is None else set(namespaces)
    for key, node in self.placements().items():
        if wanted is None or key[0] in wanted:
            yield self.load(node).pods[key], node


def _around(self: Usage, pod: Pod, namespaces: Iterable[str] | None = None) -> Iterator[Found]:
    kinds: dict[Kind, Counter[str]] = {}
    for other, node in _placed(self, namespaces):
        if other.key != pod.key:
            kinds.setdefault(kind_of(other), Counter())[node] += 1
    return iter(kinds.items())


def _repelling(self: Usage, pod: Pod | None = None) -> Iterator[object]:
    if pod is not None:
        return (found for found in _around(self, pod) if found[0].repels)
    return ((other, node) for other, node in _placed(self) if other.pod_anti_affinity)


add_member(Usage, "placed", _placed, "placements")
add_member(Usage, "around", _around, "placements")
add_member(Usage, "repelling", _repelling, "Neighbours")
