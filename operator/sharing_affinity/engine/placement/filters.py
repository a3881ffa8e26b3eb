"""Why a pod cannot use a node, whatever devices the node has.

The rules that kube-scheduler has as well are in :mod:`sharing_affinity.nodes`.
"""

from __future__ import annotations

from sharing_affinity.api import Node
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.node_features import OPTIONAL_NODE_OPERATIONS
from sharing_affinity.engine.placement.pod_claims import PodClaims
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.storage import PodVolumes
from sharing_affinity.nodes import static_reason


def constraint(
    state: ClusterState, pod_claims: PodClaims, node: Node, volumes: PodVolumes | None = None
) -> Finding | None:
    """Why the pod cannot use a node: its constraints, its volumes, or claims allocated elsewhere."""
    reason = static_reason(pod_claims.pod, node)
    if reason is not None:
        return reason
    for claim in pod_claims.allocated:
        held = state.allocation_of(claim)
        selector = held.node_selector if held is not None else None
        if selector is not None and not selector.matches(node.name, node.labels):
            return Cause.CLAIM_ELSEWHERE(claim=claim.meta.name)
        if held is not None and held.skips_node_operations and OPTIONAL_NODE_OPERATIONS not in node.features:
            return Cause.NODE_OPERATIONS()
    return None if volumes is None else volumes.problem or volumes.reason(node)


def has_history(state: ClusterState, pod_claims: PodClaims) -> bool:
    """Whether `time_constraint` can exclude any node."""
    for claim in pod_claims.ours:
        if claim.meta.uid in state.node_backoff.cleared or state.tied_to(claim, pod_claims.pod.key):
            return True
    return bool(state.node_backoff.of(pod_claims.pod))


def time_constraint(
    state: ClusterState, pod_claims: PodClaims, node: Node, now: float
) -> tuple[Finding | None, float | None]:
    """Why the pod cannot use a node for a while, and until when."""
    for claim in pod_claims.ours:
        cleared = state.node_backoff.cleared.get(claim.meta.uid)
        if cleared is not None and now < cleared.until and cleared.node != node.name:
            return Cause.COOL_DOWN(), cleared.until
        if state.tied_to(claim, pod_claims.pod.key) not in ("", node.name):
            return Cause.SHARED_ELSEWHERE(), None
    if node.name == pod_claims.pod.nominated_node:
        return None, None
    exclusion = state.node_backoff.of(pod_claims.pod).get(node.name)
    if exclusion is not None and now < exclusion.until:
        return Cause.REFUSED_BEFORE(), exclusion.until
    return None, None
