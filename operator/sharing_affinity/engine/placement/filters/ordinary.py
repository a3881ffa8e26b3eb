"""Predicts the devices that kube-scheduler will allocate from ordinary pools.

kube-scheduler allocates the ordinary claims of a pod only after the operator has placed the pod. Until then,
the devices that these claims need count as taken. They are searched for each time, because kube-scheduler may
hand them out in another order. An extended resource that a DeviceClass maps is such a claim too, on each node
where no device plugin offers it.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/scheduler/framework/plugins/dynamicresources/dynamicresources.go
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.allocator import NodeError, Problem, Search, Solution
from sharing_affinity.allocator.budget import Budget
from sharing_affinity.allocator.impossible import impossible_constraint
from sharing_affinity.api import Claim, Node, Pod
from sharing_affinity.api.dra.lenient import lenient_claim
from sharing_affinity.api.sharing.extended_resources import claim_for_resource
from sharing_affinity.engine.placement.candidates.devices import ordinary_problem
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.what_if import WhatIf

_MAX_RIVALS: Final = 256
_RIVAL_STEPS: Final = 1000
"""Limits for the pods that were placed earlier: their number, and the devices to try for each."""


def for_resources(state: ClusterState, pod: Pod, node: Node) -> list[Claim]:
    """Build the implicit claims for a pod's extended resources that no device plugin offers on a node.

    Each claim has the name of its resource.
    """
    return [
        claim_for_resource(pod.meta.uid, name, state.extended[name], pod.requests[name])
        for name in sorted(pod.requests.keys() & state.extended.keys())
        if not node.allocatable.get(name)
    ]


def foresee(
    state: ClusterState, claims: tuple[Claim, ...], node: Node, budget: Budget
) -> tuple[Solution | None, set[str]]:
    """Predict kube-scheduler's devices for claims on a node, after it has served the pods placed earlier.

    Returns the devices or None, and the nodes of the earlier pods that compete for them. Raises `NodeError`.
    """
    problem = ordinary_problem(state, claims, node)
    if (solution := budget.search(problem, state.ledger)) is None:
        if (never := impossible_constraint(problem)) is not None:
            raise NodeError(never)
        return None, set()
    is_network = _is_network(problem)
    if not is_network and (elsewhere := _sharing_nodes(state, claims) - {node.name}):
        return None, elsewhere
    rivals = set()
    with WhatIf(state) as world:
        for theirs, there in islice(_coming(state, None if is_network else node), _MAX_RIVALS):
            with suppress(NodeError):
                earlier = ordinary_problem(state, theirs, there)._replace(max_steps=_RIVAL_STEPS)
                found = Search(earlier, state.ledger).run()
                holds = list(tentative_holds(theirs, found)) if found else []
                for uid in {hold.uid for _, hold in holds} - {claim.meta.uid for claim in claims}:
                    rivals.add(there.name)
                    world.hold(uid, [held for held in holds if held[1].uid == uid])
        return budget.search(problem, state.ledger) if rivals else solution, rivals


def _is_network(problem: Problem) -> bool:
    """Check whether any candidate device is in a pool that several nodes reach."""
    leaves = (leaf for claim in problem.requests for request in claim for leaf in request)
    return any(not candidate.pool.node_name for leaf in leaves for candidate in leaf.candidates)


def _sharing_nodes(state: ClusterState, claims: Sequence[Claim]) -> set[str]:
    """Return the nodes of the pods that are placed but not yet bound, and that use one of these claims."""
    coming = state.usage.coming
    return {coming[key] for c in claims for key in coming.keys() & state.pods_of_claim.get(c.key, set())}


def _coming(state: ClusterState, node: Node | None) -> Iterator[tuple[tuple[Claim, ...], Node]]:
    """Yield the unallocated claims and the node of each pod that is placed but not yet bound.

    With ``node``, only the pods of that node count.
    """
    coming = state.usage.coming
    for key in sorted(coming if node is None else coming.keys() & state.usage.load(node.name).pods.keys()):
        if (there := state.nodes.get(coming[key])) is not None:
            pod = state.usage.load(there.name).pods[key]  # it may only be supposed
            own = (claim for claim in state.open_claims(pod) if not state.ledger.devices_of(claim.meta.uid))
            implied = for_resources(state, pod, there)
            implied = [] if implied and _has_claim(state, pod, there) else implied
            if claims := (*map(lenient_claim, own), *implied):
                yield claims, there


def _has_claim(state: ClusterState, pod: Pod, node: Node) -> bool:
    """Check whether kube-scheduler has allocated a claim for a pod's extended resources on a node.

    The pod's spec does not name that claim, so it is found by its owner.
    """
    uids = (uid for here in state.pool_cache.node_pools(node) for uid in state.ledger.claims_in(here.pool.id))
    keys = {(hold.namespace, hold.claim) for uid in uids for _, hold in state.ledger.holds_of(uid)}
    unnamed = filter(None, map(state.claims.get, keys - state.pods_of_claim.keys()))
    return any(claim.owner_pod == pod.meta.uid for claim in unnamed)


def tentative_holds(claims: Sequence[Claim], solution: Solution) -> Iterator[tuple[DeviceId, Hold]]:
    """Yield the devices and shares that the claims would hold if the result of a search were allocated."""
    for claim, results in zip(claims, solution.results, strict=True):
        for one in (one for one in results if not one.leaf.spec.admin):
            share = "foreseen" if one.share else ""
            hold = Hold(claim.meta.uid, *claim.key, one.leaf.name, share, one.consumed, one.keys)
            yield one.candidate.id, hold
