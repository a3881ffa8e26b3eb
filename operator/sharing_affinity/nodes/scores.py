"""The score plugins of kube-scheduler's default profile, with its rounding.

Each function gives each node 0 to 100. Most compare the nodes with each other, so they take all at once.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/scheduler/apis/config/v1/default_plugins.go
"""

from collections.abc import Mapping, Sequence
from math import log
from typing import Final, NamedTuple

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.parsing.selectors import Term
from sharing_affinity.nodes.domains import HOSTNAME
from sharing_affinity.nodes.fit import untolerated
from sharing_affinity.nodes.topology import Count
from sharing_affinity.nodes.usage import Load

WEIGHTS: Final = {
    "TaintToleration": 3,
    "NodeAffinity": 2,
    "PodTopologySpread": 2,
    "InterPodAffinity": 2,
    "DynamicResources": 2,
    "NodeResourcesFit": 1,
    "NodeResourcesBalancedAllocation": 1,
    "VolumeBinding": 1,
}
_ALTERNATIVES: Final = 8
"""The most alternatives that a request can have."""


class Attraction(NamedTuple):
    """Pods that draw a pod to their domain, or with a negative weight push it away."""

    weight: int
    key: str
    domains: Mapping[str, int]
    nodes: Mapping[str, int]


def _relative(values: Sequence[int]) -> list[int]:
    most = max(values) or 1
    return [100 * value // most for value in values]


def taint_toleration(pod: Pod, nodes: Sequence[Node]) -> list[int]:
    """Prefer fewer PreferNoSchedule taints that the pod does not tolerate."""
    taints = [untolerated(pod.tolerations, node, ("PreferNoSchedule",)) for node in nodes]
    return [100 - share for share in _relative(taints)]


def matched_weight(terms: Sequence[tuple[int, Term]], node: Node) -> int:
    return sum(weight for weight, term in terms if term.matches(node.name, node.labels))


def node_affinity(pod: Pod, nodes: Sequence[Node]) -> list[int]:
    """Prefer a larger weight of matching preferred terms."""
    return _relative([matched_weight(pod.preferences.nodes, node) for node in nodes])


def pod_topology_spread(constraints: Sequence[tuple[int, Count]], nodes: Sequence[Node]) -> list[int]:
    """Prefer domains with fewer selected pods. Each constraint comes with its maxSkew."""
    needed = constraints[0][1].topology.labels
    labelled = {node.name: node.labels for node in nodes if node.labels.keys() >= needed}
    costs = dict.fromkeys(labelled, 0.0)
    for max_skew, counted in constraints:
        key = counted.topology.key
        by_node = key == HOSTNAME
        weight = log(2 + len(labelled if by_node else {labels.get(key, "") for labels in labelled.values()}))
        for name, labels in labelled.items():
            if key in labels:
                pods = counted.pods.by_node.get(name, 0) if by_node else counted.domains.get(labels[key], 0)
                costs[name] += pods * weight + (max_skew - 1)
    rounded = {name: int(cost + 0.5) for name, cost in costs.items()}
    least, most = min(rounded.values(), default=0), max(rounded.values(), default=0)
    found = {name: 100 * (most + least - cost) // most if most else 100 for name, cost in rounded.items()}
    return [found.get(node.name, 0) for node in nodes]


def pull(attractions: Sequence[Attraction], labels: Mapping[str, str]) -> int:
    return sum(
        [weight * domains.get(labels[key], 0) for weight, key, domains, _ in attractions if key in labels]
    )


def inter_pod_affinity(attractions: Sequence[Attraction], nodes: Sequence[Node]) -> list[int]:
    """Prefer domains whose pods attract more than they repel."""
    sums = [pull(attractions, node.labels) for node in nodes]
    least = min(sums)
    span = (max(sums) - least) or 1
    return [int(100 * ((value - least) / span)) for value in sums]


def dynamic_resources(choices: Sequence[Sequence[int]]) -> list[int]:
    """Prefer earlier entries of firstAvailable. Each node comes with the index that each request gets."""
    return _relative([sum(_ALTERNATIVES - index for index in indexes) for indexes in choices])


def node_resources_fit(pod: Pod, node: Node, load: Load, most_allocated: bool) -> int:
    """Prefer a larger share of CPU and memory that stays free, or with ``most_allocated`` that is used."""
    cpu, memory = pod.scored_requests
    total = resources = 0
    for name, used in (("cpu", cpu + load.scored_cpu), ("memory", memory + load.scored_memory)):
        if size := node.allocatable.get(name):
            free = size - used if used < size else 0
            total += 100 * (size - free if most_allocated else free) // size
            resources += 1
    return total // (resources or 1)


def balanced_allocation(pod: Pod, node: Node, load: Load) -> int:
    """Prefer a node whose shares of used CPU and memory get closer with the pod. No change scores 75."""
    cores, size = node.allocatable.get("cpu"), node.allocatable.get("memory")
    if not cores or not size:
        return 75
    cpu, memory = load.amounts.get("cpu", 0), load.amounts.get("memory", 0)
    after = _balance(
        (cpu + pod.requests.get("cpu", 0)) / cores, (memory + pod.requests.get("memory", 0)) / size
    )
    return 75 + (after - _balance(cpu / cores, memory / size)) // 2


def _balance(cpu: float, memory: float) -> int:
    return int((1 - abs((cpu if cpu < 1 else 1) - (memory if memory < 1 else 1)) / 2) * 100)
