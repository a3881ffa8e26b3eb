"""Keeps autoscalers from removing a node with a locked device, if no node group protects the node.

An autoscaler sees no locks. It would evict a pod that only seems to fit on another node, and add no node for
it afterwards. So one pod of each such node gets the annotation that forbids this. That also holds where no
autoscaler is known, because one can be installed later, or run out of sight.

A node that is cordoned or being removed is not kept: the annotation would hold up Karpenter's drain.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.core.local_data import SAFE_TO_EVICT
from sharing_affinity.api.sharing.node_groups import EXPENDABLE_BELOW, KARPENTER_POOL_LABEL
from sharing_affinity.api.stored.scale_down import DO_NOT_DISRUPT
from sharing_affinity.engine.features.node_groups.feature import NodeGroups
from sharing_affinity.engine.features.node_groups.group_nodes import is_leaving
from sharing_affinity.engine.features.node_groups.node_holders import is_overhead

_NODES_PER_STEP: Final = 100


class Annotating(NamedTuple):
    """A write that gives a pod the annotation that keeps its node. An empty ``annotation`` removes it."""

    pod: Pod
    annotation: str


class KeptNodes:
    def __init__(self, groups: NodeGroups) -> None:
        self._state, self._groups = groups.state, groups

    def review(self) -> Iterator[list[Annotating]]:
        """Yield the writes that add or remove the pod annotation that forbids a node's scale-down.

        A node with a locked device and no node group needs it on one pod. Each list covers a batch of nodes,
        and events may come between two lists.
        """
        names = list(self._state.nodes)
        for first in range(0, len(names), _NODES_PER_STEP):
            nodes = filter(None, map(self._state.nodes.get, names[first : first + _NODES_PER_STEP]))
            yield [write for node in nodes for write in self._writes_for(node)]

    def _writes_for(self, node: Node) -> list[Annotating]:
        counted = self._state.population.usage.load(node.name).pods.values()
        pods = [self._state.pods[one.key] for one in counted if one.claims and one.node_name]
        pods = [pod for pod in pods if not pod.meta.deleting]
        annotation = DO_NOT_DISRUPT if KARPENTER_POOL_LABEL in node.labels else SAFE_TO_EVICT
        chosen = None
        if pods and not is_leaving(node) and not self._has_group(node):
            holders = (pod for pod in pods if self._has_lock(pod))
            chosen = min(holders, key=lambda pod: _rank(pod, annotation), default=None)
        writes = [Annotating(pod, "") for pod in pods if pod.keeps_node.ours and pod is not chosen]
        if chosen is not None and not chosen.keeps_node.keep_node(annotation):
            return [Annotating(chosen, annotation)]  # the others lose theirs afterwards
        return writes

    def _has_group(self, node: Node) -> bool:
        groups = self._groups.groups.values()
        return any(one.is_working and node.labels.items() >= one.node_selector.items() for one in groups)

    def _has_lock(self, pod: Pod) -> bool:
        if is_overhead(pod):
            return False
        for claim in self._state.claims_of(pod):
            for device, hold in self._state.ledger.holds_of(claim.meta.uid):
                pool = self._state.pools.get(device[:2])
                if pool is None or not pool.listed:  # a kubelet deletes its slices when it restarts
                    if pod.keeps_node.ours:
                        return True
                elif hold.keys != () and any(one.fenced for one in pool.listed):
                    return True
        return False


def _rank(pod: Pod, annotation: str) -> tuple[object, ...]:
    """Return the sort key that chooses which pod of a node gets the annotation that keeps the node.

    Expendable pods come last. Otherwise a pod comes first if it has the annotation already, then if its owner
    has set no other value, then if it stays longest.
    """
    return (
        pod.priority < EXPENDABLE_BELOW,
        not pod.keeps_node.keep_node(annotation),
        annotation in pod.keeps_node.present,
        pod.ends_by_itself,
        pod.meta.created,
        pod.key,
    )
