"""Says whether a pod holds a device with sharing affinity on a group's node, so that the node must stay."""

from sharing_affinity.api import Pod
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.sharing.node_groups import NodeGroup
from sharing_affinity.engine.handle import AutoscalingHandle


def is_overhead(pod: Pod) -> bool:
    """Check whether a pod belongs to a DaemonSet or is a static pod, so that each node has such a pod."""
    return pod.controller.startswith(("DaemonSet/", "Node/"))


def has_holder(state: AutoscalingHandle, group: NodeGroup, node: str, now: float) -> bool:
    """Check whether a pod that justifies keeping a node holds a device with sharing affinity there.

    A device of a missing pool counts too, because a kubelet deletes its slices when it restarts.
    """
    for pod in state.population.usage.load(node).pods.values():
        if not (pod.claims and _is_worth_a_node(pod, group, now)):
            continue
        for device in state.devices_of(pod):
            pool = state.pools.get(device[:2])
            if pool is None or pool.affinity:
                return True
    return False


def _is_worth_a_node(pod: Pod, group: NodeGroup, now: float) -> bool:
    """Check whether a pod justifies keeping its node.

    Pods of DaemonSets, static pods and pods below the priority cutoff do not. Neither does a pod past its
    deletion time: on a dead machine, it stays until the node is removed.
    """
    overdue = pod.meta.deleting and now > (parse_time(pod.meta.deletion_time) or now)
    return not (overdue or is_overhead(pod) or pod.priority < group.priority_cutoff)
