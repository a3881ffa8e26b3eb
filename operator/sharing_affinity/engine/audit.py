"""Compares the allocations in memory with a list of claims from the API server.

Also finds bound pods whose claim is allocated for another node.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, Final

from sharing_affinity.api import BadObject, Claim, Node, Pod, parse_claim
from sharing_affinity.api.dra.claims import parse_held_claim
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine import durations
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.holders import recorded_devices
from sharing_affinity.engine.state.versions import older
from sharing_affinity.engine.types import Notice

STEP: Final = 200
"""Claims to look at in one step, which takes about 10 ms."""
_GLANCES: Final = 1000
"""Objects to look at in one step if they are parsed already."""


def _parse(claims: Iterable[Mapping[str, Any]]) -> dict[str, Claim]:
    found = {}
    for raw in claims:
        try:
            claim: Claim | None = parse_claim(raw)
        except BadObject:
            claim = parse_held_claim(raw)
        if claim is not None:
            found[claim.meta.uid] = claim
    return found


def audit(
    state: ClusterState, claims: Iterable[Mapping[str, Any]], version: str = "", step: int = STEP
) -> Iterator[tuple[str, ...]]:
    """Compare the allocations in memory with listed claims. Yield a line for each claim that differs.

    The lines come in batches, one for each ``step`` claims.

    Not compared are assumed claims, and claims that changed after ``version``, the resourceVersion of the
    list. So memory may change between two steps.
    """
    listed: set[str] = set()
    rest = iter(claims)
    while chunk := list(islice(rest, step)):
        parsed = _parse(chunk)
        listed.update(parsed)
        yield tuple(
            line
            for uid, claim in sorted(parsed.items())
            for line in _compare(state, uid, claim, _known(state, claim), version)
        )
    unlisted = sorted(set(state.ledger.claims()) - listed)
    known = {claim.meta.uid: claim for claim in state.claims.values()} if unlisted else {}
    for start in range(0, len(unlisted), step):
        yield tuple(
            line
            for uid in unlisted[start : start + step]
            # Skip claims that were deleted since.
            if state.ledger.devices_of(uid)
            for line in _compare(state, uid, None, known.get(uid), version)
        )


def _known(state: ClusterState, listed: Claim) -> Claim | None:
    known = state.claims.get(listed.key)
    return known if known is not None and known.meta.uid == listed.meta.uid else None


def _compare(
    state: ClusterState, uid: str, listed: Claim | None, known: Claim | None, version: str
) -> Iterator[str]:
    if uid in state.assumed or _changed_since(state, known, listed, version):
        return
    expected = _results(state, listed) if listed is not None else ()
    actual = _held(state, uid)
    if expected != actual:
        yield f"claim {uid}: the list says {list(expected)}, memory says {list(actual)}"


def _changed_since(state: ClusterState, known: Claim | None, listed: Claim | None, version: str) -> bool:
    """Check whether a claim was changed, created or deleted after the API server listed all claims.

    ``known`` is the claim in memory, and ``listed`` the one in the list. ``version`` is the resourceVersion
    of the list.
    """
    if known is None:
        return listed is not None and state.versions.is_dead("ResourceClaim", listed.meta.uid)
    return older(listed.meta.resource_version if listed is not None else version, known.meta.resource_version)


def _results(state: ClusterState, claim: Claim) -> tuple[tuple[str, ...], ...]:
    """Return the devices that a claim should hold according to its allocation, or to a write in flight."""
    results = claim.allocation.results if claim.allocation is not None else ()
    held = [(r.driver, r.pool, r.device, r.share_id) for r in results if not r.admin]
    if claim.record is not None and state.is_unsettled(claim):
        held += recorded_devices(claim, claim.record)
    return tuple(sorted(held))


def _held(state: ClusterState, uid: str) -> tuple[tuple[str, ...], ...]:
    found = []
    for device in set(state.ledger.devices_of(uid)):
        found += [
            (*device, hold.share_id) for hold in state.ledger.occupancy(device).holds if hold.uid == uid
        ]
    return tuple(sorted(found))


def newly_misplaced(state: ClusterState, now: float) -> Iterator[Notice]:
    """Yield a notice for each newly bound pod whose claim is allocated for another node.

    A pod is checked only after a delay, so that the watch of claims can catch up.
    """
    for key, since in list(state.elsewhere.items()):
        if now >= since + durations.BOUND_POD_REPAIR_DELAY:
            del state.elsewhere[key]
            if not (pod := state.pods[key]).finished:
                yield from _misplaced(pod, state.nodes.get(pod.node_name), state.claims)


def misplaced_steps(
    all_nodes: Iterable[Node], all_claims: Sequence[Claim], all_pods: Sequence[Pod]
) -> Iterator[list[Notice]]:
    """Find the bound pods with a claim that is allocated for another node.

    Works in short steps. Each step yields the warning Events for the pods that it has found, often none.
    """
    nodes = {node.name: node for node in all_nodes}
    claims: dict[tuple[str, str], Claim] = {}
    for start in range(0, len(all_claims), _GLANCES):
        claims |= {claim.key: claim for claim in all_claims[start : start + _GLANCES]}
        yield []
    for start in range(0, len(all_pods), _GLANCES):
        pods = (pod for pod in all_pods[start : start + _GLANCES] if pod.claims and not pod.finished)
        yield [notice for pod in pods for notice in _misplaced(pod, nodes.get(pod.node_name), claims)]


def _misplaced(pod: Pod, node: Node | None, claims: Mapping[tuple[str, str], Claim]) -> Iterator[Notice]:
    for entry in pod.claims:
        claim = claims.get((pod.meta.namespace, entry.claim))
        selector = claim.allocation.node_selector if claim is not None and claim.allocation else None
        if node is not None and selector is not None and not selector.matches(node.name, node.labels):
            text = (
                f"it runs on {node.name}, but claim {entry.claim} is allocated for another node; "
                "delete the pod"
            )
            yield Notice(NoticeReason.MISPLACED, "Pod", *pod.key, text, pod.meta.uid)
