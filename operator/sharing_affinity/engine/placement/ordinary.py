"""Foresees what kube-scheduler allocates from ordinary pools.

kube-scheduler allocates the ordinary claims of a pod only after the operator has placed the pod. Until then,
the devices that these claims need count as taken. They are searched for each time, because kube-scheduler may
hand them out in another order.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, suppress
from itertools import islice
from typing import Final

from sharing_affinity.allocator import NodeError, Problem, Search, Solution
from sharing_affinity.allocator.model import Chosen
from sharing_affinity.api import Claim, Node, Pod
from sharing_affinity.api.lenient import lenient_claim
from sharing_affinity.engine.placement.candidates import ordinary_problem
from sharing_affinity.engine.state.cluster_state import ClusterState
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
    is_network = _is_network(problem)
    if not is_network and (elsewhere := _sharing_nodes(state, claims) - {node.name}):
        return None, elsewhere
    rivals = set()
    with ExitStack() as undo:
        for pod, there in islice(_coming(state, None if is_network else node), _MAX_RIVALS):
            for claim, results in _results(state, _open_claims(state, pod), there):
                if claim not in claims:
                    rivals.add(there.name)
                    undo.callback(state.ledger.drop, claim.meta.uid)
                    state.ledger.place(claim.meta.uid, tentative_holds(claim, results))
        return Search(problem, state.ledger).run() if rivals else solution, rivals


def _results(
    state: ClusterState, claims: tuple[Claim, ...], node: Node
) -> Iterable[tuple[Claim, Sequence[Chosen]]]:
    with suppress(NodeError):
        if solution := Search(ordinary_problem(state, claims, node, _RIVAL_STEPS), state.ledger).run():
            return zip(claims, solution.results, strict=True)
    return ()


def _is_network(problem: Problem) -> bool:
    """Whether other nodes reach some of the devices too."""
    leaves = (leaf for claim in problem.requests for request in claim for leaf in request)
    return any(not candidate.pool.node_name for leaf in leaves for candidate in leaf.candidates)


def _sharing_nodes(state: ClusterState, claims: Sequence[Claim]) -> set[str]:
    """The nodes of the placed pods that share one of these claims."""
    coming = state.usage.coming
    return {coming[key] for c in claims for key in coming.keys() & state.pods_of_claim.get(c.key, set())}


def _coming(state: ClusterState, node: Node | None) -> Iterator[tuple[Pod, Node]]:
    """Yield the placed pods with open claims on one node or on all, each with its node."""
    coming = state.usage.coming
    for key in sorted(coming if node is None else coming.keys() & state.usage.load(node.name).pods.keys()):
        if coming[key] in state.nodes and _open_claims(state, state.pods[key]):
            yield state.pods[key], state.nodes[coming[key]]


def _open_claims(state: ClusterState, pod: Pod) -> tuple[Claim, ...]:
    claims = state.claims_of(pod)
    unheld = (c for c in claims if state.allocation_of(c) is None and not state.ledger.devices_of(c.meta.uid))
    return tuple(map(lenient_claim, unheld))


def tentative_holds(claim: Claim, results: Sequence[Chosen]) -> Iterator[tuple[DeviceId, Hold]]:
    """What a claim would hold after a search."""
    for chosen in results:
        if not chosen.leaf.spec.admin:
            share = "foreseen" if chosen.share else ""
            yield (
                chosen.candidate.id,
                Hold(claim.meta.uid, *claim.key, chosen.leaf.name, share, chosen.consumed, chosen.keys),
            )
