"""The nodes of a node group, and what runs on them."""

from typing import NamedTuple

from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import Node
from sharing_affinity.api.core.nodes import DOWN_TAINTS, NOT_READY, REMOVAL_TAINTS
from sharing_affinity.api.core.resources import Amounts
from sharing_affinity.api.dra.cordons import CORDON
from sharing_affinity.api.sharing.node_groups import NodeGroup
from sharing_affinity.api.sharing.placeholders import ASK, KEEP
from sharing_affinity.engine.features.node_groups.feature import NodeGroups, is_placeholder
from sharing_affinity.engine.features.node_groups.node_holders import is_overhead
from sharing_affinity.engine.handle import AutoscalingHandle
from sharing_affinity.nodes import Load


def members(state: AutoscalingHandle, group: NodeGroup) -> list[Node]:
    wanted = group.node_selector.items()
    names = min((state.labelled.get(pair, ()) for pair in wanted), key=len, default=state.nodes)
    return [node for name in names if (node := state.nodes[name]).labels.items() >= wanted]


def is_leaving(node: Node) -> bool:
    """Whether a node is cordoned or being removed."""
    return node.unschedulable or is_being_removed(node)


def is_being_removed(node: Node) -> bool:
    return node.meta.deleting or any(t.key in REMOVAL_TAINTS for t in node.taints)


def is_bare(state: AutoscalingHandle, node: Node) -> bool:
    """Whether a node has published no device with sharing affinity, as while it starts."""
    published = any(pool.affinity and pool.devices for pool in own_pools(state, node))
    return not published and not has_withdrawn(state, node)


def has_withdrawn(state: AutoscalingHandle, node: Node) -> bool:
    """Whether a node has devices with sharing affinity that are in use, and not published."""
    return any(pool.id in state.withdrawals.by_pool() for pool in own_pools(state, node))


def is_out_of_service(state: AutoscalingHandle, node: Node) -> bool:
    """Check whether a node has a cordoned device, or is down after it had started.

    A new node that is only not ready yet does not count.
    """
    devices = [device for pool in own_pools(state, node) if pool.affinity for device in pool.devices]
    drained = any(taint.key == CORDON.key for device in devices for taint in device.taints)
    if drained or not node.is_down:
        return drained
    users = [pod for pod in state.population.usage.load(node.name).pods.values() if pod.claims]
    if any(taint.key in DOWN_TAINTS and taint.key != NOT_READY for taint in node.taints):
        return bool(devices or users)
    # A new node is not ready either, and its driver and DaemonSets may run before it is.
    return any(pod.phase == "Running" and not is_overhead(pod) for pod in users)


def not_coming(state: AutoscalingHandle, groups: NodeGroups, group: NodeGroup) -> set[str]:
    """Return the group's nodes that cannot be the requested new nodes of a scale-up.

    These nodes have published devices, have no keep pod, and are older than every ask pod. A newer node may
    be a requested node that still lacks a driver.
    """
    kept = {pod.node_name for pod in groups.placeholders(group.name, KEEP)}
    asked = min((pod.meta.created for pod in groups.placeholders(group.name, ASK)), default=None)
    earlier = (node for node in members(state, group) if asked is None or node.meta.created < asked)
    return {node.name for node in earlier if node.name not in kept and not is_bare(state, node)}


def room_beside(node: Node, load: Load) -> Amounts:
    """Return the allocatable resources of a node that remain beside the pods of ``load``."""
    return {name: amount - load.amounts.get(name, 0) for name, amount in node.allocatable.items()}


def room_left(state: AutoscalingHandle, node: Node) -> Amounts:
    """Return the free resources of a node, without counting the requests of placeholder pods."""
    load = state.population.usage.load(node.name)
    return room_beside(node, load.without(key for key, pod in load.pods.items() if is_placeholder(pod)))


def own_pools(state: AutoscalingHandle, node: Node) -> list[Pool]:
    """The usable pools that belong to this node alone."""
    pools = (node_pool.pool for node_pool in state.pool_cache.node_pools(node))
    return [pool for pool in pools if pool.node_name and pool.usable]


def usable_devices(pools: list[Pool], *, shared: bool) -> int:
    """Count the devices without a blocking taint, in pools with sharing affinity (``shared``) or without."""
    devices = (device for pool in pools if pool.affinity == shared for device in pool.devices)
    return sum(not any(t.blocks_operator for t in device.taints) for device in devices)


class Unused(NamedTuple):
    """The state of a group's node on which no pod holds a device with sharing affinity.

    ``room`` has the node's free resources. ``bare`` means that it has published no such device yet. If all
    its devices are tainted, both ``has_devices`` and ``bare`` are false.
    """

    has_devices: bool
    room: Amounts
    bare: bool
    out_of_service: bool


def as_unused(state: AutoscalingHandle, node: Node) -> Unused:
    has_devices = usable_devices(own_pools(state, node), shared=True) > 0 or has_withdrawn(state, node)
    return Unused(has_devices, room_left(state, node), is_bare(state, node), is_out_of_service(state, node))
