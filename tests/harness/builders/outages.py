"""Nodes that are down, and pods that do not end."""

from sharing_affinity.api.parsing.reader import format_time

TOLERANT = {"tolerations": [{"operator": "Exists"}]}


def taints(name="unreachable", effects=("NoSchedule", "NoExecute")):
    return [{"key": f"node.kubernetes.io/{name}", "effect": effect} for effect in effects]


def set_taints(world, node, found):
    """Returns the changes of the engine."""
    return world.show({**world.objects["Node", "", node], "spec": {"taints": found}})


def hang(world, pod, overdue):
    """Let a pod be Terminating, ``overdue`` seconds after the end of its grace period."""
    raw = world.objects["Pod", "default", pod]
    world.show(
        {**raw, "metadata": {**raw["metadata"], "deletionTimestamp": format_time(world.now - overdue)}}
    )
