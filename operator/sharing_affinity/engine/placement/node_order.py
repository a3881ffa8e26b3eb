"""The nodes that a decision tries, best first.

Only nodes are tried that have a matching device for the first request, clean or locked to the same keys. The
node selector and affinity of the pod narrow the choice further.

The nominated node comes first. With packing, nodes with a compatible lock follow, then all others; otherwise
nodes come by name.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from heapq import merge
from itertools import chain
from typing import Final, NamedTuple

from sharing_affinity.api import Claim, Device, Node, Pod, ResourceSlice
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.selectors import NodeSelector
from sharing_affinity.engine.placement.pod_claims import Alternative, ClaimReader, PodClaims
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.device_index import Matches
from sharing_affinity.engine.state.node_index import NodeRooms, Wanted, has_room
from sharing_affinity.extraction import Extracted

_BACKOFF_TOPOLOGY: Final = ("topology.kubernetes.io/zone", "kubernetes.io/hostname")


@dataclass(frozen=True, slots=True)
class Fitting:
    """The nodes of an index that may have room for a request, in order."""

    nodes: NodeRooms
    wanted: Wanted

    def __iter__(self) -> Iterator[str]:
        return (name for name in self.nodes if self.nodes.has_room(name, self.wanted))

    def __contains__(self, name: object) -> bool:
        return name in self.nodes and self.nodes.has_room(str(name), self.wanted)

    def __len__(self) -> int:
        """An upper bound."""
        return len(self.nodes)


Names = Fitting | NodeRooms | Sequence[str]


class Choice(NamedTuple):
    """``packed`` nodes may need no new lock; ``open`` nodes do. ``matching`` are all nodes with a matching
    device.

    ``only`` are the nodes that the pod itself allows, because of ``why``. ``None``: the indexes do not know.
    """

    packed: tuple[Names, ...]
    open: tuple[Names, ...]
    matching: tuple[Names, ...]
    only: Collection[str] | None
    why: Finding

    def tiers(self, pack: bool) -> Iterator[tuple[str, bool]]:
        """The nodes in order, and whether each is a packed one."""
        seen: set[str] = set()
        tiers = ((self.packed, True), (self.open, False)) if pack else ((self.packed + self.open, False),)
        for names, is_packed in tiers:
            lists = [self._allowed(n) for n in names]
            for name in merge(*lists) if len(lists) > 1 else chain(*lists):
                if name not in seen:
                    seen.add(name)
                    yield name, is_packed

    def _allowed(self, names: Names) -> Iterable[str]:
        if self.only is None:
            return names
        if len(self.only) < len(names):
            return sorted(name for name in self.only if name in names)
        return (name for name in names if name in self.only)


def choose(state: ClusterState, reader: ClaimReader, pod_claims: PodClaims) -> Choice:
    """Choose the nodes for the claims of a pod."""
    only, why = _only(state, pod_claims.pod, pod_claims.allocated)
    anchor = _anchor(pod_claims)
    if anchor is None:
        # All requests are for admin access: any matching device will do.
        names = _all_nodes(state, pod_claims)
        return Choice((), (names,), (names,), only, why)
    packed: list[Names] = []
    free: list[Names] = []
    matching: list[Names] = []
    for alternative in anchor:
        for matches in alternative.matches:
            if matches.elsewhere:
                packed.append(_sharing_nodes(state, reader, pod_claims, alternative, matches))
            matching.append(matches.where.nodes)
            for (driver, extractors), openings in matches.where.openings.items():
                pool = state.pools[next(iter(matches.sets[(driver, extractors)]))]
                extraction = reader.keys_of(pod_claims, pool, alternative.claim, alternative.name)
                if isinstance(extraction, Extracted):
                    free.append(Fitting(openings.clean, alternative.spec.capacity))
                    if extraction.keys in openings.locked:
                        packed.append(Fitting(openings.locked[extraction.keys], alternative.spec.capacity))
    if any(matches.elsewhere for alternative in anchor for matches in alternative.matches):
        free = matching = [sorted(state.nodes)]
    return Choice(tuple(packed), tuple(free), tuple(matching), only, why)


def _sharing_nodes(
    state: ClusterState,
    reader: ClaimReader,
    pod_claims: PodClaims,
    alternative: Alternative,
    matches: Matches,
) -> list[str]:
    """The nodes that reach a device with a compatible lock in a pool of several nodes, such as a rack."""
    found: set[str] = set()
    for pool_id in matches.elsewhere:
        place = matches.where.places.get(pool_id)
        if place is None or not place.keys:
            continue
        pool = state.pools[pool_id]
        extraction = reader.keys_of(pod_claims, pool, alternative.claim, alternative.name)
        keys = extraction.keys if isinstance(extraction, Extracted) else None
        if (
            keys is None
            or keys not in place.keys
            or not has_room(place.keys[keys], alternative.spec.capacity)
        ):
            continue
        locked = [d for d in pool.devices if state.ledger.occupancy((*pool.id, d.name)).keys == keys]
        locations = [device.device if device.slice.per_device else device.slice for device in locked]
        for location in {id(location): location for location in locations}.values():
            found.update(_reaching(state, location))
    return sorted(found)


def _reaching(state: ClusterState, location: Device | ResourceSlice) -> Iterable[str]:
    """The nodes that reach a device, or the devices of a slice."""
    if location.all_nodes:
        return state.nodes
    selector = location.node_selector
    if selector is None:
        return (location.node_name,)
    names = _named(state, selector)
    nodes = state.nodes
    return (
        name
        for name in (nodes if names is None else names & nodes.keys())
        if selector.matches(name, nodes[name].labels)
    )


def _anchor(pod_claims: PodClaims) -> tuple[Alternative, ...] | None:
    """The first request without admin access."""
    return next(
        (
            alternatives
            for alternatives in pod_claims.alternatives
            if not any(w.spec.admin for w in alternatives)
        ),
        None,
    )


def _all_nodes(state: ClusterState, pod_claims: PodClaims) -> list[str]:
    found: set[str] = set()
    for matches in (
        m
        for alternatives in pod_claims.alternatives
        for alternative in alternatives
        for m in alternative.matches
    ):
        for pool_id in (*matches.affinity, *matches.stock):
            names = {m.node_name for m in state.pools[pool_id].members}
            if "" in names:
                return sorted(state.nodes)
            found |= names
    return sorted(found)


def _only(
    state: ClusterState, pod: Pod, allocated: Sequence[Claim]
) -> tuple[Collection[str] | None, Finding]:
    """The smallest set of nodes that an index gives for the pod's claims, node selector and affinity."""
    sets: list[tuple[Collection[str], Finding]] = []
    for claim in allocated:
        held = state.allocation_of(claim)
        node = held.node if held is not None else None
        if node is not None:
            sets.append(((node,), Cause.CLAIM_ELSEWHERE(claim=claim.meta.name)))
    reason = Cause.NODE_AFFINITY()
    sets += [(state.labelled.get(pair, ()), reason) for pair in pod.node_selector.items()]
    if pod.node_affinity is not None:
        named = _named(state, pod.node_affinity)
        if named is not None:
            sets.append((named, reason))
    return min(sets, key=lambda found: len(found[0]), default=(None, reason))


def _named(state: ClusterState, selector: NodeSelector) -> set[str] | None:
    """The nodes that a selector can match, if every term has an `In` that an index answers."""
    found: set[str] = set()
    for term in selector.terms:
        names = [r.values for r in term.fields if r.key == "metadata.name" and r.operator == "In"]
        labels = [r for r in term.expressions if r.operator == "In"]
        if names:
            found.update(names[0])
        elif labels:
            for value in labels[0].values:
                found.update(state.labelled.get((labels[0].key, value), ()))
        elif term.fields or term.expressions:
            return None
    return found


def ordered(state: ClusterState, pod: Pod, choice: Choice, now: float) -> Iterator[tuple[Node, bool]]:
    """The nodes to try, and whether each is a packed one. Nodes that refused the pod, and their neighbours,
    come last."""
    nodes = state.nodes
    first = pod.nominated_node
    if first in nodes:
        yield nodes[first], False
    names: Iterator[tuple[str, bool]] = (
        (n, packed) for n, packed in choice.tiers(state.options.scoring) if n != first and n in nodes
    )
    failed = state.node_backoff.of(pod)
    if failed:
        domains = _excluded_domains(state, pod, now)
        listed = list(names)
        listed.sort(
            key=lambda entry: (
                failed[entry[0]].times if entry[0] in failed else 0,
                _is_near(nodes[entry[0]], domains),
            )
        )
        names = iter(listed)
    for name, packed in names:
        yield nodes[name], packed


def _excluded_domains(state: ClusterState, pod: Pod, now: float) -> set[tuple[str, str]]:
    """The zones and hosts of excluded nodes."""
    excluded = state.node_backoff.of(pod)
    return {
        (key, state.nodes[name].labels[key])
        for name, exclusion in excluded.items()
        if name in state.nodes and now < exclusion.until
        for key in _BACKOFF_TOPOLOGY
        if key in state.nodes[name].labels
    }


def _is_near(node: Node, domains: set[tuple[str, str]]) -> bool:
    return any((key, node.labels.get(key)) in domains for key in _BACKOFF_TOPOLOGY)
