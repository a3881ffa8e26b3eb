"""The nodes of a node group, and what runs on them."""

from __future__ import annotations

from typing import Final

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.node_groups import NodeGroup
from sharing_affinity.api.reader import parse_time
from sharing_affinity.api.resources import Amounts
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.nodes import Load
from sharing_affinity.pools import Pool

_REMOVAL_TAINTS: Final = ("karpenter.sh/disrupted", "ToBeDeletedByClusterAutoscaler")


def members(state: ClusterState, group: NodeGroup) -> list[Node]:
    wanted = group.node_selector.items()
    names = min((state.labelled.get(pair, ()) for pair in wanted), key=len, default=state.nodes)
    return [node for name in names if (node := state.nodes[name]).labels.items() >= wanted]


def is_leaving(node: Node) -> bool:
    """Whether a node is cordoned or being removed."""
    return node.unschedulable or node.meta.deleting or any(t.key in _REMOVAL_TAINTS for t in node.taints)


def is_overhead(pod: Pod) -> bool:
    """Whether each node has a pod like this one: that of a DaemonSet, or a static pod."""
    return pod.controller.startswith(("DaemonSet/", "Node/"))


def has_holder(state: ClusterState, node: str, now: float) -> bool:
    """Whether a pod holds a device with sharing affinity on a node. Overhead does not keep a node.

    A pool that is missing counts too, because a kubelet deletes its slices when it restarts.
    """
    for pod in state.usage.load(node).pods.values():
        if now > (parse_time(pod.meta.deletion_time) or now):
            continue
        for claim in state.claims_of(pod) if pod.claims and not is_overhead(pod) else ():
            for device in state.ledger.devices_of(claim.meta.uid):
                pool = state.pools.get(device[:2])
                if pool is None or pool.affinity:
                    return True
    return False


def room_beside(node: Node, load: Load) -> Amounts:
    """The resources that some pods leave on a node."""
    return {name: amount - load.amounts.get(name, 0) for name, amount in node.allocatable.items()}


def own_pools(state: ClusterState, node: Node) -> list[Pool]:
    """The usable pools that belong to this node alone."""
    pools = (node_pool.pool for node_pool in state.pool_cache.node_pools(node))
    return [pool for pool in pools if pool.node_name and pool.usable]


def usable_devices(pools: list[Pool], *, shared: bool) -> int:
    """Count the devices without a blocking taint: of affinity pools, or of all others."""
    devices = (device for pool in pools if pool.affinity == shared for device in pool.devices)
    return sum(not any(t.blocks_operator for t in device.taints) for device in devices)
