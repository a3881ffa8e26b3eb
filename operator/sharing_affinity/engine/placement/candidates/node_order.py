"""Finds the candidate nodes of a pod from the indexes.

Only nodes are tried that have a matching device for the first request, clean or locked to the same keys. The
node selector and affinity of the pod narrow the choice further. A request that can only join a lock, by its
strategy or a lock limit, takes the place of the first request, and clean devices do not count for it. For a
pod with several devices, a sieve leaves out the nodes with too few usable devices.

Without scoring, the first node by name that fits wins. With scoring, :mod:`sample` draws from these lists.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from heapq import merge
from itertools import chain
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.affinity.extraction import Extracted
from sharing_affinity.affinity.pools import PoolDevice
from sharing_affinity.allocator.sieve import Sieve, Wish
from sharing_affinity.api import Claim, KeyMap, Node, Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.parsing.selectors import NodeSelector
from sharing_affinity.engine.placement.candidates.headroom import limit_on
from sharing_affinity.engine.placement.candidates.node_lists import Fitting, Names, Narrowed, Tier
from sharing_affinity.engine.placement.claims.pod_claims import Alternative, ClaimReader, PodClaims
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.device_index import Matches
from sharing_affinity.engine.state.devices.node_index import has_room, with_preferred
from sharing_affinity.nodes.domains import HOSTNAME, ZONE

_NOT_SELECTED: Final = Cause.NODE_AFFINITY()
_BACKOFF_TOPOLOGY: Final = (ZONE, HOSTNAME)


class Supply(NamedTuple):
    """The candidate nodes for one alternative of a device request.

    ``packed`` nodes have a device with a compatible lock, and ``open`` nodes have an unused device. On an
    open node the request locks at least ``devices`` devices. Requests with the same ``lock`` may share them.
    """

    way: Alternative
    packed: Tier
    open: Tier
    lock: frozenset[tuple[str, KeyMap]]
    devices: int
    only_joins: bool = False
    """Whether the request needs a lock that exists already."""
    liked: Tier = Tier((), None)
    """The ``packed`` nodes with a device whose claims all have one of the request's preferred key values."""
    preferred_keys: int = 0
    is_limited: bool = False
    """Whether a lock limit applies to all devices of the request."""

    def narrowed(self, passes: Callable[[str], bool]) -> Supply:
        """Return a copy that keeps a node with a compatible lock only if ``passes`` is true for its name.

        The nodes with an unused device are not filtered, because the sample draws from the others first.
        """
        return self._replace(packed=Narrowed(self.packed, passes), liked=Narrowed(self.liked, passes))


class Choice(NamedTuple):
    """The candidate nodes of a pod.

    On ``packed`` nodes the pod may need no new lock; on ``open`` nodes it does. ``matching`` are all nodes
    with a matching device.

    ``only`` are the nodes that the pod's spec and allocated claims allow, or ``None`` if the indexes cannot
    tell. ``why`` is the reason to report for all other nodes.
    """

    packed: tuple[Names, ...]
    open: tuple[Names, ...]
    matching: tuple[Names, ...]
    only: Collection[str] | None
    why: Finding
    supplies: Sequence[Sequence[Supply]] = ()
    """The candidate nodes of each request, and within a request of each alternative."""
    only_joins: bool = False
    """Whether the candidate nodes come from a request that can only join an existing lock."""
    sieve: Sieve | None = None

    def tiers(self, pack: bool) -> Iterator[tuple[str, bool]]:
        """Yield the name of each candidate node once, with whether it has a compatible lock.

        With ``pack``, the nodes with such a lock come first. Otherwise the order is by name, and the flag is
        always false.
        """
        seen: set[str] = set()
        tiers = ((self.packed, True), (self.open, False)) if pack else ((self.packed + self.open, False),)
        for names, is_packed in tiers:
            lists = [self._allowed(n) for n in names]
            for name in merge(*lists) if len(lists) > 1 else chain(*lists):
                if name not in seen:
                    seen.add(name)
                    if self.sieve is None or self.sieve[name]:
                        yield name, is_packed

    def _allowed(self, names: Names) -> Iterable[str]:
        if self.only is None:
            return names
        if len(self.only) < len(names):
            return sorted(name for name in self.only if name in names)
        return (name for name in names if name in self.only)


def choose(state: ClusterState, reader: ClaimReader, pod_claims: PodClaims, now: float = inf) -> Choice:
    """Look up the candidate nodes for a pod's claims in the indexes. No node is filtered or ranked yet.

    Without ``now``, lock limits may exclude fewer nodes.
    """
    only, why = allowed_nodes(state, pod_claims.pod, pod_claims.allocated)
    requests = pod_claims.alternatives
    supplies = [[_supply(reader, pod_claims, way, only, now) for way in ways] for ways in requests]
    anchor = next((i for i, request in enumerate(requests) if not any(w.spec.admin for w in request)), None)
    if anchor is None:
        # All requests are for admin access: any matching device will do.
        names = _all_nodes(state, pod_claims)
        return Choice((), (names,), (names,), only, why, supplies)
    only_joins = False
    if state.lock_limits or pod_claims.ours[-1].only_joins:  # such claims are the last ones
        joining = [i for i, ways in enumerate(supplies) if all(way.only_joins for way in ways)]
        anchor, only_joins = (joining[0], True) if joining else (anchor, False)
    packed: list[Names] = []
    free: list[Names] = []
    matching: list[Names] = []
    anywhere = False
    for supply in supplies[anchor]:
        packed += supply.packed.lists
        free += supply.open.lists
        for matches in supply.way.matches:
            matching.append(matches.where.nodes)
            anywhere |= bool(matches.elsewhere)
    if anywhere:
        matching = [sorted(state.nodes)] if only_joins else free
    sieve = None
    if len(requests) > 1 or pod_claims.ours[0].constraints or any(way.spec.count > 1 for way in requests[0]):
        wishes = [[_wish(reader, pod_claims, way) for way in ways] for ways in filter(is_local, requests)]
        sieve = Sieve(pod_claims.ours, wishes, state.options.kubernetes_version, state.device_index.offers)
        for supply in chain.from_iterable(supplies):
            supply.packed.sieve = supply.open.sieve = sieve
    return Choice(tuple(packed), tuple(free), tuple(matching), only, why, supplies, only_joins, sieve)


def is_local(ways: Sequence[Alternative]) -> bool:
    """Check that a request matches only devices of single-node pools, and asks for no admin access."""
    return not any(way.spec.admin or any(m.elsewhere for m in way.matches) for way in ways)


def _wish(reader: ClaimReader, pod_claims: PodClaims, way: Alternative) -> Wish:
    found = reader.keyed(pod_claims, way)
    keys = {(pool.driver, pool.extractors): one.keys for _, pool, one in found if isinstance(one, Extracted)}
    return Wish(way.claim, way.name, way.spec, way.matches[0].where.stocks if way.matches else {}, keys)


def _supply(
    reader: ClaimReader,
    pod_claims: PodClaims,
    alternative: Alternative,
    only: Collection[str] | None,
    now: float,
) -> Supply:
    state, spec, locks = reader.state, alternative.spec, set()
    if spec.admin:  # admin access neither sets nor joins a lock
        return Supply(alternative, Tier([], only), Tier([], only), frozenset(), max(spec.count, 1))
    packed: list[Fitting | Sequence[str]] = []
    free: list[Fitting | Sequence[str]] = []
    sets_locks = takes_clean = not pod_claims.ours[alternative.claim].only_joins
    for matches in alternative.matches:
        for extractors, pools in matches.sets.items():
            pool = state.pools[next(iter(pools))]
            extraction = reader.keys_of(pod_claims, pool, alternative.claim, alternative.name)
            if not isinstance(extraction, Extracted):
                continue
            if extraction.keys:
                locks.add((pool.driver, extraction.keys))
            may_lock = sets_locks or _may_be_clean(reader, pod_claims, pool.driver, extraction.keys)
            takes_clean |= may_lock
            if (openings := matches.where.openings.get(extractors)) is not None:
                if may_lock:
                    free.append(Fitting(openings.clean, spec.capacity))
                if extraction.keys in openings.locked:
                    packed.append(Fitting(openings.locked[extraction.keys], spec.capacity))
        if matches.elsewhere:
            packed.append(_sharing_nodes(reader, pod_claims, alternative, matches))
            free = [sorted(state.nodes)] if takes_clean else free
    only_joins = not takes_clean and bool(locks)
    supply = Supply(
        alternative, Tier(packed, only), Tier(free, only), frozenset(locks), max(spec.count, 1), only_joins
    )
    if state.lock_limits and locks:
        supply = _within_limits(state, pod_claims.pod.meta.namespace, supply, now)
    if not pod_claims.preferred:
        return supply
    liked, preferred_keys = _liked_nodes(reader, pod_claims, alternative)
    return supply._replace(liked=Tier(liked, only), preferred_keys=preferred_keys)


def _within_limits(state: ClusterState, namespace: str, supply: Supply, now: float) -> Supply:
    """Apply a namespace's lock limit to the candidate nodes of a request.

    If the namespace may not lock as many devices as the request needs, only the nodes with a compatible lock
    stay. Nothing changes if some matching devices have no limit.
    """
    left = 0.0
    for matches in supply.way.matches:
        for driver, extractors in matches.sets:
            if limit_on(state, namespace, driver, extractors) is None:
                return supply
            left += max(state.reservations.headroom(driver, namespace, now=now), 0)
    if left >= supply.devices:
        return supply._replace(is_limited=True)
    return supply._replace(is_limited=True, open=Tier((), None), only_joins=True)


def _liked_nodes(
    reader: ClaimReader, pod_claims: PodClaims, alternative: Alternative
) -> tuple[list[Fitting | Sequence[str]], int]:
    """Find the nodes with a device whose claims share a preferred key value with a request.

    Returns the node lists for `Supply.liked`, and the number of the request's preferred keys.
    """
    liked: list[Fitting | Sequence[str]] = []
    uid, most = pod_claims.ours[alternative.claim].meta.uid, 0
    for matches, pool, extraction in reader.keyed(pod_claims, alternative):
        preferred = pod_claims.preferred.get((pool.driver, uid, alternative.name))
        if preferred and isinstance(extraction, Extracted):
            most = max(most, len(preferred))
            if (openings := matches.where.openings.get((pool.driver, pool.extractors))) is not None:
                found = (openings.locked.get(with_preferred(extraction.keys, pair)) for pair in preferred)
                liked += (Fitting(nodes, alternative.spec.capacity) for nodes in found if nodes)
            liked.append(_sharing_nodes(reader, pod_claims, alternative, matches, preferred))
    return liked, most


def _may_be_clean(reader: ClaimReader, pod_claims: PodClaims, driver: str, keys: KeyMap) -> bool:
    """Check whether a NeverSetLock claim may get an unused device.

    That is so if the device has no affinity keys, or if another claim of the pod may set the same lock.
    """
    return not keys or any(
        reader.keys_of(pod_claims, pool, way.claim, way.name) == Extracted(keys)
        for way in pod_claims.holding()
        if not pod_claims.ours[way.claim].only_joins
        for pool, _ in reader.extractor_sets(way)
        if pool.driver == driver
    )


def _sharing_nodes(
    reader: ClaimReader,
    pod_claims: PodClaims,
    alternative: Alternative,
    matches: Matches,
    preferred: KeyMap = (),
) -> list[str]:
    """List the nodes that reach a device with a compatible lock in a multi-node pool, such as a rack.

    With ``preferred``, all claims on the device must also have one of these key values.
    """
    state, found = reader.state, set[str]()
    for pool_id in matches.elsewhere:
        place = matches.where.places.get(pool_id)
        if place is None or not place.keys:
            continue
        pool = state.pools[pool_id]
        extraction = reader.keys_of(pod_claims, pool, alternative.claim, alternative.name)
        if not isinstance(extraction, Extracted) or (keys := extraction.keys) not in place.keys:
            continue
        if not has_room(place.keys[keys], alternative.spec.capacity):
            continue
        locked = [d for d in pool.devices if state.ledger.occupancy((*pool.id, d.name)).keys == keys]
        if preferred:
            holders = ((d, state.ledger.occupancy((*pool.id, d.name)).unmixed()) for d in locked)
            locked = [device for device, present in holders if not present.isdisjoint(preferred)]
        found.update(reaching(state, locked))
    return sorted(found)


def reaching(state: ClusterState, devices: Iterable[PoolDevice]) -> Iterator[str]:
    """Yield the nodes that have access to these devices. A node may come several times."""
    nodes, locations = state.nodes, (one.device if one.slice.per_device else one.slice for one in devices)
    for location in {id(location): location for location in locations}.values():
        if (selector := location.node_selector) is not None:
            names = nodes if (named := _named(state, selector)) is None else named & nodes.keys()
            yield from sorted(name for name in names if selector.matches(name, nodes[name].labels))
        elif location.all_nodes:
            yield from sorted(nodes)
        else:
            yield location.node_name


def _all_nodes(state: ClusterState, pod_claims: PodClaims) -> list[str]:
    ways = chain.from_iterable(pod_claims.alternatives)
    pools = (state.pools[pool] for way in ways for matches in way.matches for pool in matches.verdicts)
    names = {member.node_name for pool in pools for member in pool.members}
    return sorted(state.nodes if "" in names else names)


def allowed_nodes(
    state: ClusterState, pod: Pod, allocated: Sequence[Claim]
) -> tuple[Collection[str] | None, Finding]:
    """Return the nodes that a pod's allocated claims, node selector or node affinity allow.

    The result is the smallest set that an index gives, or None if no index applies. It comes with the reason
    to report for all other nodes.
    """
    if not (allocated or pod.node_selector or pod.node_affinity):
        return None, _NOT_SELECTED
    sets: list[tuple[Collection[str], Finding]] = []
    for claim in allocated:
        held = state.allocation_of(claim)
        node = held.node if held is not None else None
        if node is not None:
            sets.append(((node,), Cause.CLAIM_ELSEWHERE(claim=claim.meta.name)))
    sets += [(state.labelled.get(pair, ()), _NOT_SELECTED) for pair in pod.node_selector.items()]
    if pod.node_affinity is not None:
        named = _named(state, pod.node_affinity)
        if named is not None:
            sets.append((named, _NOT_SELECTED))
    return min(sets, key=lambda found: len(found[0]), default=(None, _NOT_SELECTED))


def _named(state: ClusterState, selector: NodeSelector) -> set[str] | None:
    """Look up the nodes that a selector can match. Returns None if a term has no indexed `In` requirement."""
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


def ordered(state: ClusterState, pod: Pod, choice: Choice, now: float) -> Iterator[Node]:
    """Yield the candidate nodes: the nominated one first, and those that kube-scheduler refused last."""
    nodes, first = state.nodes, pod.nominated_node
    if first in nodes:
        yield nodes[first]
    rest = (nodes[name] for name, _ in choice.tiers(state.options.scoring) if name != first and name in nodes)
    yield from sorted(rest, key=backoff_order(state, pod, now)) if state.node_backoff.of(pod) else rest


def backoff_order(state: ClusterState, pod: Pod, now: float) -> Callable[[Node], tuple[int, bool]]:
    """Return a sort key that puts nodes last on which kube-scheduler has refused the pod.

    The key is the number of refusals on the node, and then whether its zone had a recent refusal.
    """
    if not (failed := state.node_backoff.of(pod)):
        return lambda _: (0, False)
    excluded = (state.nodes[name] for name in failed if name in state.nodes and now < failed[name].until)
    near = {(key, node.labels[key]) for node in excluded for key in _BACKOFF_TOPOLOGY if key in node.labels}
    return lambda node: (
        failed[node.name].times if node.name in failed else 0,
        not near.isdisjoint(node.labels.items()),
    )
