"""Foresees what kube-scheduler allocates from ordinary pools.

kube-scheduler allocates the ordinary claims of a pod only after the operator has placed the pod. Until then,
the devices that these claims need count as taken. They are searched for each time, because kube-scheduler may
hand them out in another order.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from itertools import islice, takewhile
from typing import Final

from sharing_affinity.allocator import NodeError, Problem, Search, Solution
from sharing_affinity.api import Claim, Node, Pod
from sharing_affinity.engine.placement.candidates import ordinary_problem
from sharing_affinity.engine.placement.pod_claims import Alternative, PodClaims
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.node_index import is_used_up
from sharing_affinity.locks import DeviceId, Hold

_MAX_RIVALS: Final = 256
_RIVAL_STEPS: Final = 1000
"""Limits for the pods that were placed earlier: their number, and the devices to try for each."""


def foresee(
    state: ClusterState, claims: tuple[Claim, ...], node: Node, max_steps: int
) -> tuple[Solution | None, set[str]]:
    """Find devices for claims on a node, and the nodes of the pods that come first. Raises `NodeError`."""
    problem = ordinary_problem(state, claims, node, max_steps)
    solution = Search(problem, state.ledger).run()
    if solution is None:
        return None, set()
    own, rivals = {claim.meta.uid for claim in claims}, set()
    with ExitStack() as undo:
        for pod, there in islice(_coming(state, problem, node), _MAX_RIVALS):
            theirs = _open_claims(state, pod)
            foreseen = None
            with suppress(NodeError):
                foreseen = Search(ordinary_problem(state, theirs, there, _RIVAL_STEPS), state.ledger).run()
            for index, claim in enumerate(theirs) if foreseen is not None else ():
                assert foreseen is not None
                rivals.add(there.name)
                if claim.meta.uid not in own:
                    undo.callback(state.ledger.drop, claim.meta.uid)
                    state.ledger.place(claim.meta.uid, _holds(claim, foreseen, index))
        if not _is_network(problem) and (elsewhere := _sharing_nodes(state, claims) - {node.name}):
            return None, elsewhere
        return Search(problem, state.ledger).run() if rivals else solution, rivals


def _is_network(problem: Problem) -> bool:
    """Whether other nodes reach some of the devices too."""
    leaves = (leaf for claim in problem.requests for request in claim for leaf in request)
    return any(not candidate.pool.node_name for leaf in leaves for candidate in leaf.candidates)


def _sharing_nodes(state: ClusterState, claims: Sequence[Claim]) -> set[str]:
    """The nodes of the placed pods that share one of these claims."""
    coming = state.usage.coming
    return {coming[key] for c in claims for key in coming.keys() & state.pods_of_claim.get(c.key, set())}


def _coming(state: ClusterState, problem: Problem, node: Node) -> Iterator[tuple[Pod, Node]]:
    """Yield the placed pods whose open claims may need the same devices, with their nodes."""
    coming = state.usage.coming
    for key in sorted(
        coming if _is_network(problem) else coming.keys() & state.usage.load(node.name).pods.keys()
    ):
        if coming[key] in state.nodes and _open_claims(state, state.pods[key]):
            yield state.pods[key], state.nodes[coming[key]]


def _open_claims(state: ClusterState, pod: Pod) -> tuple[Claim, ...]:
    names = dict.fromkeys(entry.claim for entry in pod.claims)
    claims = filter(None, (state.claims.get((pod.meta.namespace, name)) for name in names))
    return tuple(
        c for c in claims if state.allocation_of(c) is None and not state.ledger.devices_of(c.meta.uid)
    )


def _holds(claim: Claim, solution: Solution, index: int) -> Iterator[tuple[DeviceId, Hold]]:
    for chosen in solution.results[index]:
        if not chosen.leaf.spec.admin:
            share = "foreseen" if chosen.share else ""
            yield (
                chosen.candidate.id,
                Hold(claim.meta.uid, *claim.key, chosen.leaf.name, share, chosen.consumed, ()),
            )


def reaches_ordinary(alternatives: Sequence[Alternative]) -> bool:
    return any(matches.stock for alternative in alternatives for matches in alternative.matches)


def ordinary_first(pod_claims: PodClaims) -> PodClaims | None:
    """Leave those claims to kube-scheduler whose firstAvailable has ordinary devices before shared ones."""
    left = {
        request[0].claim
        for request in pod_claims.alternatives
        if len(request) > 1
        and reaches_ordinary(list(takewhile(lambda way: not any(m.affinity for m in way.matches), request)))
    }
    if left:
        left -= {request[0].claim for request in pod_claims.alternatives if not reaches_ordinary(request)}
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


def nodes_with_room(state: ClusterState, request: Sequence[Alternative]) -> Iterator[Node]:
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
