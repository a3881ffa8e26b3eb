"""The pods on each node, and the resources that they use. A pod counts if it is bound or nominated, if a
claim was allocated for it there, or if holders are evicted for it there."""

from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from sharing_affinity.api import Pod
from sharing_affinity.api.core.affinity import PodAffinityTerm, Spread
from sharing_affinity.api.core.pods import HostPort
from sharing_affinity.nodes.volumes.users import VolumeUsers

type PodKey = tuple[str, str]


def add[K](counts: dict[K, int], key: K | None, step: int) -> None:
    """Change a count. Zeros are left out."""
    if key is not None:
        counts[key] = counts.get(key, 0) + step
        if not counts[key]:
            del counts[key]


def keep_sorted[K](lists: dict[K, list[Any]], key: K, item: Any, step: int) -> None:
    """Add an item to a sorted list (1), or remove it (-1). Empty lists are left out."""
    if step > 0:
        insort(lists.setdefault(key, []), item)
    elif len(items := lists[key]) > 1:
        del items[bisect_left(items, item)]
    else:
        del lists[key]


@dataclass(slots=True)
class Load:
    """The pods on one node and the sum of their requests."""

    pods: dict[PodKey, Pod] = field(default_factory=dict)
    amounts: dict[str, int] = field(default_factory=dict)
    scored_cpu: int = 0
    scored_memory: int = 0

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
        self.scored_cpu += pod.scored_requests[0]
        self.scored_memory += pod.scored_requests[1]
        for name, amount in pod.requests.items():
            self.amounts[name] = self.amounts.get(name, 0) + amount

    def remove(self, key: PodKey) -> Pod:
        pod = self.pods.pop(key)
        self.scored_cpu -= pod.scored_requests[0]
        self.scored_memory -= pod.scored_requests[1]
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


def label_names(constraints: Iterable[PodAffinityTerm | Spread]) -> set[str]:
    """The names of the labels that these constraints on pods select."""
    selectors = (constraint.selector for constraint in constraints)
    return {requirement.key for selector in selectors if selector for requirement in selector.requirements}


class Usage:
    """The load of each node. A pod counts on one node at most."""

    def __init__(self) -> None:
        self._loads: dict[str, Load] = {}
        self._where: dict[PodKey, str] = {}
        self._priorities: Counter[int] = Counter()
        self._repelling = 0
        self.volume_users = VolumeUsers()
        self.coming: dict[PodKey, str] = {}
        """The pods that are not bound yet, with their nodes."""
        self.followers: list[Callable[[Pod, str, int], None]] = []
        """Called with a pod and the node that it came to (1) or left (-1)."""
        self.repelled_labels: Counter[str] = Counter()
        """The names of the labels that required anti-affinity of counted pods selects."""

    def load(self, node: str) -> Load:
        return self._loads.get(node, _EMPTY)

    def assign(self, pod: Pod, node: str) -> str:
        """Count a pod on a node, or on none. Returns the node that has more room now, or an empty name."""
        key = pod.key
        before = self._where.get(key, "")
        if before:
            counted = self._loads[before].pods[key]
            if before == node and counted is pod:
                return ""
            same = before == node and counted.requests == pod.requests
            self._remove(key, before)
        else:
            same = True
        if node:
            if node not in self._loads:
                self._loads[node] = Load()
            self._loads[node].add(pod)
            self._where[key] = node
            if not pod.node_name:
                self.coming[key] = node
            self._count(pod, node, 1)
        return "" if same else before

    def drop(self, key: PodKey) -> str:
        """Remove a pod. Returns its node, or an empty name."""
        node = self._where.get(key, "")
        if node:
            self._remove(key, node)
        return node

    def _remove(self, key: PodKey, node: str) -> None:
        load = self._loads[node]
        pod = load.remove(key)
        if not load.pods:
            del self._loads[node]
        del self._where[key]
        self.coming.pop(key, None)
        self._count(pod, node, -1)

    def _count(self, pod: Pod, node: str, step: int) -> None:
        add(self._priorities, pod.priority, step)
        self.volume_users.count(pod, node if step > 0 else "")
        if pod.pod_anti_affinity:
            self._repelling += step
            for name in label_names(pod.pod_anti_affinity):
                add(self.repelled_labels, name, step)
        for follow in self.followers:
            follow(pod, node, step)

    def has_below(self, priority: int) -> bool:
        """Whether any counted pod has a lower priority."""
        return min(self._priorities, default=priority) < priority

    @property
    def is_repelling(self) -> bool:
        """Whether any counted pod has required anti-affinity."""
        return bool(self._repelling)

    def placements(self) -> Mapping[PodKey, str]:
        return self._where


_EMPTY = Load()
