"""Foresees the node that kube-scheduler gives a pod without claims. Only simulations ask for it."""

from __future__ import annotations

from math import inf

from sharing_affinity.engine.placement.claims.pod_claims import ClaimReader, PodClaims
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.scores import Scorer
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import PodKey


def ranked_nodes(state: ClusterState, reader: ClaimReader, key: PodKey) -> list[str]:
    """The nodes on which a pod fits without preemption, by score and then by name."""
    with WhatIf(state) as world:
        world.count(pod := state.pods[key], "")
        attempt = Attempt(state, reader, PodClaims(pod), inf)
        # A resource that a DeviceClass maps needs devices, unless a device plugin offers it.
        offering = (n for n in state.nodes.values() if all(map(n.allocatable.get, attempt.mapped)))
        if not (nodes := list(filter(attempt.fits, offering))):
            return []
        scores = zip(*Scorer(attempt).table(nodes, [()] * len(nodes)).values(), strict=True)
    totals = {node.name: sum(row) for node, row in zip(nodes, scores, strict=True)}
    return sorted(totals, key=lambda name: (-totals[name], name))
