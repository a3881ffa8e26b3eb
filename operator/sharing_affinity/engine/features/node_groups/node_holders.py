"""Says whether a node of a node group has a holder, and so has to stay."""

from __future__ import annotations

from sharing_affinity.api import Pod
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.sharing.node_groups import NodeGroup
from sharing_affinity.engine.handle import Handle


def is_overhead(pod: Pod) -> bool:
    """Whether each node has a pod like this one: that of a DaemonSet, or a static pod."""
    return pod.controller.startswith(("DaemonSet/", "Node/"))


def has_holder(state: Handle, group: NodeGroup, node: str, now: float) -> bool:
    """Whether a pod that is worth a node holds a device with sharing affinity there.

    A pool that is missing counts too, because a kubelet deletes its slices when it restarts.
    """
    for pod in state.usage.load(node).pods.values():
        if not (pod.claims and _is_worth_a_node(pod, group, now)):
            continue
        for device in state.devices_of(pod):
            pool = state.pools.get(device[:2])
            if pool is None or pool.affinity:
                return True
    return False


def _is_worth_a_node(pod: Pod, group: NodeGroup, now: float) -> bool:
    """On a dead machine, a pod stays past its deletion time until the node is removed."""
    overdue = pod.meta.deleting and now > (parse_time(pod.meta.deletion_time) or now)
    return not (overdue or is_overhead(pod) or pod.priority < group.priority_cutoff)
