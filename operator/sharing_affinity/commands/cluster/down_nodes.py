"""Finds out which nodes are down, also for callers who may not list nodes.

Such callers learn it from the SharingAffinityPools. That needs a running operator, and works only for pools
of one node.
"""

from dataclasses import replace

from sharing_affinity.api.core.nodes import UNREACHABLE
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.engine.types import NODE_DOWN
from sharing_affinity.kube import kinds
from sharing_affinity.kube.client import Client


async def nodes(client: Client) -> list[JSON]:
    """List all nodes. If the caller may not, return the nodes that the operator reports as down.

    Raises `ApiError`, `NoAnswerError`.
    """
    sight = await ClusterReader(client).look([kinds.NODES])
    return await reported(client) if sight.unseen else sight.objects


async def reported(client: Client) -> list[JSON]:
    """Build a Node object for each node that a SharingAffinityPool reports as down."""
    _, views = await ClusterReader(client).visible(replace(kinds.POOL_VIEWS, optional=True))
    names = {
        status["nodeName"]
        for status in (view.get("status") or {} for view in views)
        if status.get("nodeName")
        and any(device.get("message", "").startswith(NODE_DOWN) for device in status.get("devices") or ())
    }
    return [
        {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": name, "uid": name, "labels": {"kubernetes.io/hostname": name}},
            "spec": {"taints": [{"key": UNREACHABLE, "effect": "NoSchedule"}]},
        }
        for name in sorted(names)
    ]
