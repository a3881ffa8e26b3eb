"""Claims for devices that belong to no node. A new node brings none of these, but may reach them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from sharing_affinity.allocator import Abort
from sharing_affinity.api import Claim, Node, Pod
from sharing_affinity.engine.placement.claims.pod_claims import ClaimReader
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.state.cluster_state import ClusterState

_ANY_TIME: Final = float("inf")


def is_remote(state: ClusterState, claim: Claim) -> bool:
    """Whether devices match a claim, and none of them belongs to a node. Raises `NotReady`."""
    found = False
    for request in claim.requests:
        for _, spec in request.alternatives():
            if (device_class := state.classes.get(spec.device_class)) is not None:
                for pool_id in state.device_index.matches(device_class, spec).verdicts:
                    if state.pools[pool_id].node_name:
                        return False
                    found = True
    return found


def has_room(state: ClusterState, pod: Pod, claims: Sequence[Claim], node: Node) -> bool:
    """Whether one pod could have these claims on a node that does not exist. Raises `NotReady`."""
    reader = ClaimReader(state)
    pod_claims = reader.sort(pod, claims)
    try:
        return (
            pod_claims is not None and Attempt(state, reader, pod_claims, _ANY_TIME).search(node) is not None
        )
    except Abort:
        return False
    finally:
        state.pool_cache.forget_node(node.name)
