"""Decides when kube-scheduler gets a claim that matches both the operator's devices and ordinary devices.

kube-scheduler gets the claim if its firstAvailable names ordinary devices first, or if the operator has no
device for it. In both cases an ordinary device has to be free on a node that fits the pod.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import takewhile
from typing import Final

from sharing_affinity.api import Node
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine import durations
from sharing_affinity.engine.placement.claims.pod_claims import Alternative, ClaimReader, PodClaims
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.node_index import is_used_up

MAX_ORDINARY: Final = 64
"""Maximum number of nodes to search for free ordinary devices."""


def can_serve(reader: ClaimReader, pod_claims: PodClaims, now: float, *, last_resort: bool) -> bool:
    """Check whether kube-scheduler can allocate all claims of a pod from ordinary devices.

    With ``last_resort``, nodes that need preemption count too, and the result is true if there are too many
    nodes to search.
    """
    if not all(map(_reaches_ordinary, pod_claims.alternatives)):
        return False
    every = PodClaims(pod_claims.pod, (), (*pod_claims.ours, *pod_claims.others), pod_claims.allocated)
    attempt = Attempt(reader.state, reader, every, now)
    nodes = _nodes_with_room(reader.state, pod_claims.alternatives[0])
    fitting = (node for node in nodes if attempt.fits(node) or (last_resort and attempt.victims(node)))
    for searched, node in enumerate(fitting):
        if searched >= MAX_ORDINARY:
            return last_resort
        if attempt.search(node) is not None:
            return True
    return False


def has_declined(state: ClusterState, pod_claims: PodClaims, now: float) -> bool:
    """Check whether kube-scheduler has had enough time for a pod and still reports it as unschedulable.

    The cause may be one that only kube-scheduler sees.
    """
    allocations = filter(None, map(state.allocation_of, pod_claims.allocated))
    since = parse_time(max([pod_claims.pod.meta.created, *(found.timestamp for found in allocations)]))
    had_time = since is not None and now >= since + durations.HAND_OVER_RECHECK
    return had_time and pod_claims.pod.refusal is not None


def _reaches_ordinary(alternatives: Sequence[Alternative]) -> bool:
    return any(matches.stock for alternative in alternatives for matches in alternative.matches)


def ordinary_first(pod_claims: PodClaims) -> PodClaims | None:
    """Move the claims whose firstAvailable lists ordinary devices first to kube-scheduler's claims.

    Returns a changed copy of ``pod_claims``, or None if the pod has no such claim.
    """
    left = {
        request[0].claim
        for request in pod_claims.alternatives
        if len(request) > 1
        and _reaches_ordinary(list(takewhile(lambda way: not any(m.affinity for m in way.matches), request)))
    }
    if left:
        left -= {request[0].claim for request in pod_claims.alternatives if not _reaches_ordinary(request)}
    if not left:
        return None
    kept = [index for index in range(len(pod_claims.ours)) if index not in left]
    return replace(
        pod_claims,
        ours=tuple(pod_claims.ours[index] for index in kept),
        others=(*pod_claims.others, *(pod_claims.ours[index] for index in sorted(left))),
        alternatives=tuple(
            tuple(way._replace(claim=kept.index(way.claim)) for way in request)
            for request in pod_claims.alternatives
            if request[0].claim in kept
        ),
        keys={},
    )


def _nodes_with_room(state: ClusterState, request: Sequence[Alternative]) -> Iterator[Node]:
    """Yield the nodes that may reach an ordinary device with room for a request."""
    seen: set[str] = set()
    for matches in (matches for alternative in request for matches in alternative.matches):
        for pool in (state.pools[pool_id] for pool_id in matches.stock):
            matching = (device for device in pool.listed if device.name in matches.verdicts[pool.id])
            used = ((state.ledger.occupancy((*pool.id, device.name)), device) for device in matching)
            if any(not occupancy.holds or not is_used_up(occupancy, device) for occupancy, device in used):
                names = {member.node_name for member in pool.members} - seen
                for name in sorted(state.nodes.keys() - seen if "" in names else state.nodes.keys() & names):
                    seen.add(name)
                    yield state.nodes[name]
                seen |= names
