"""Builds the refusal for an unschedulable pod: the reason for each node, and the events that may help."""

import heapq
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from typing import Final

from sharing_affinity.affinity.extraction import Extracted
from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Node
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.engine import hints
from sharing_affinity.engine.hints import Hint, Hints
from sharing_affinity.engine.placement.candidates.node_order import Choice
from sharing_affinity.engine.placement.claims.pod_claims import Alternative
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.refusals import outages
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import Diagnosis, NodeVerdict, Reason, Unplaced
from sharing_affinity.nodes import namespaces_around

MANY_NODES: Final = 64
"""With more full nodes than this, a refused pod is requeued when any node gets room, not only these."""
_HELD: Final = (Cause.LOCKED, Cause.UNKNOWN_LOCK, Cause.NO_CAPACITY, Cause.IN_USE, Cause.KEPT_OUT)
_EMPTIED_NODES: Final = 8
"""The most nodes on which a refused pod is tried as if they were empty."""


def diagnose(attempt: Attempt, choice: Choice, detail: int) -> Diagnosis:
    """Return why each node cannot take a refused pod.

    Up to ``detail`` of the nodes that were not tried are examined one by one. The others are only counted.
    """
    nodes, verdicts, only = attempt.state.nodes, attempt.verdicts, choice.only
    rest: dict[Finding, int] = {}
    # The nominated node has been tried in any case.
    if only is not None and (excluded := sum(n not in only and n not in verdicts for n in nodes)):
        rest[choice.why] = excluded
    left, never = _untried(attempt, choice, detail)
    if never:
        rest[Cause.NEVER_ENOUGH()] = never
    for node in left[:detail]:
        _examine(attempt, node)
    if len(left) > detail:
        rest[_nothing_to_join(attempt) if choice.only_joins else Cause.CLOSED()] = len(left) - detail
    if detail and attempt.state.down_nodes:
        outages.examine_down_nodes(attempt, detail)
    if detail and (attempt.state.terminating or attempt.state.down_nodes):
        outages.blame_stuck_holders(attempt)
    none = len(nodes) - len(verdicts) - sum(rest.values())
    if none > 0:
        rest[Cause.NO_DEVICE()] = none
    diagnosis = Diagnosis(tuple(verdicts[name] for name in sorted(verdicts)), len(nodes), tuple(rest.items()))
    is_thin = _are_thinly_used(attempt.state, diagnosis) and needs_clean_device(attempt, choice, diagnosis)
    return replace(diagnosis, thinly_used=is_thin)


def _untried(attempt: Attempt, choice: Choice, detail: int) -> tuple[list[Node], int]:
    """List the nodes that have matching devices, but no verdict yet.

    Beyond the first ``detail``, nodes that have too few devices even if they are empty are only counted.
    """
    nodes, only = attempt.state.nodes, choice.only
    withdrawing = _withdrawing(attempt.state, attempt.pod_claims.alternatives[0])
    left = [
        nodes[name]
        for name in sorted(withdrawing.union(*choice.matching))
        if name in nodes and name not in attempt.verdicts and (only is None or name in only)
    ]
    if choice.sieve is None or len(left) <= detail:
        return left, 0
    # The nodes where waiting can help decide the advice, so they are examined first.
    emptied = choice.sieve.if_emptied()
    hopeless = {node.name for node in left if not emptied[node.name]}
    hopeless -= _withdrawing(attempt.state, attempt.pod_claims.holding())
    left.sort(key=lambda node: node.name in hopeless)
    never = sum(node.name in hopeless for node in left[detail:])
    return left[: len(left) - never], never


def _examine(attempt: Attempt, node: Node) -> NodeVerdict | None:
    if attempt.fits(node) or attempt.victims(node):
        attempt.search(node)
    return attempt.verdicts.get(node.name)


def _are_thinly_used(state: ClusterState, diagnosis: Diagnosis) -> bool:
    """Check whether a driver with `Spread` has devices in a refused pod's way, and uses more than it needs.

    Whether pods may move is for the commands to find out. If the operator moves pods, its plan says more.
    """
    if state.options.move_pods or not state.spreading:
        return False
    drivers = {one.driver for node in diagnosis.nodes for one in node.devices if one.reason.cause in _HELD}
    return any(state.model_usage.of_driver(one).total.extra > 0 for one in drivers if one in state.spreading)


def needs_clean_device(attempt: Attempt, choice: Choice, diagnosis: Diagnosis, further: int = 0) -> bool:
    """Check whether a refused pod would start on some node, if no other pod held its devices.

    Up to ``further`` nodes that the diagnosis has only counted are examined, until the answer is known.
    """
    if choice.only_joins:
        return False
    verdicts: Iterator[NodeVerdict] = iter(diagnosis.nodes)
    if further > 0:
        nodes = sorted(_untried(attempt, choice, further)[0][:further], key=lambda node: node.name)
        examined = filter(None, (_examine(attempt, node) for node in nodes))
        verdicts = heapq.merge(verdicts, examined, key=lambda verdict: verdict.node)
    held = (one for one in verdicts if any(device.reason.cause in _HELD for device in one.devices))
    for verdict in islice(held, _EMPTIED_NODES):
        with suppress(Abort, NodeError):
            if attempt.fits_if_empty(attempt.state.nodes[verdict.node], search=True):
                return True
    return False


def _nothing_to_join(attempt: Attempt) -> Finding:
    headroom = attempt.headroom
    if headroom is None or attempt.pod_claims.ours[-1].only_joins:
        return Cause.NOTHING_TO_JOIN()
    return headroom.finding(min(headroom.limits, key=headroom.left))


def not_accepted(attempt: Attempt) -> Unplaced | None:
    """Return a refusal if no pool accepts the key values of a request, and else None.

    In that case, the reasons of the single nodes would only mislead.
    """
    if not any(driver.accepted_values for driver in attempt.state.pool_cache.drivers.values()):
        return None
    pod_claims = attempt.pod_claims
    for ways in pod_claims.alternatives:
        found = [
            keys for way in ways if not way.spec.admin for _, _, keys in attempt.reader.keyed(pod_claims, way)
        ]
        refusals = [keys for keys in found if isinstance(keys, Finding)]
        if refusals and not any(isinstance(keys, Extracted) for keys in found):
            return Unplaced(Reason.CLAIM_ERROR, refusals[0], claim=pod_claims.ours[ways[0].claim].meta.name)
    return None


def _withdrawing(state: ClusterState, ways: Iterable[Alternative]) -> set[str]:
    """Return the nodes with devices that are in use but no longer published, and may match these requests."""
    pools = state.withdrawals.by_pool()
    classes = [way.device_class for way in ways if way.device_class]
    drivers = {
        driver
        for driver in {driver for driver, _ in pools}
        if any(state.device_index.may_match(known, driver) for known in classes)
    }
    return {state.pools[i].node_name for i in pools if i[0] in drivers and i in state.pools}


def awaited(attempt: Attempt) -> Hints:
    """Return the queueing hints of a refused pod: the events after which it is tried again."""
    state, pod_claims = attempt.state, attempt.pod_claims
    found: set[Hint] = {hints.NODES}
    if attempt.volumes is not None:
        found.add(hints.VOLUMES)
        if attempt.volumes_refused:
            found.add(hints.room_on(hints.ANYWHERE))
    if pod_claims.others or attempt.mapped:
        found.add(hints.ORDINARY_POOLS)
    if attempt.looks_around:
        around = {hints.ANYWHERE} if state.usage.is_repelling else namespaces_around(pod_claims.pod)
        found |= {hints.neighbours(namespace) for namespace in around}
    named = attempt.full if len(attempt.full) <= MANY_NODES else (hints.ANYWHERE,)
    found |= {hints.room_on(node) for node in named}
    short: list[str] = []
    if attempt.headroom is not None:
        least = attempt.headroom.without_exemptions()
        short = least.short()
        found.update(least.awaited())
    for way in pod_claims.holding():
        for matches, pool, keys in attempt.reader.keyed(pod_claims, way):
            pools = matches.sets[pool.driver, pool.extractors]
            if isinstance(keys, Extracted) and matches.where.could_serve(way.spec.capacity, pools):
                found.add(hints.shrunk(pool.driver, keys.keys))
                joins = keys.keys and pod_claims.ours[way.claim].only_joins
                if joins or pool.driver in short:
                    found.add(hints.locked(pool.driver, keys.keys))
                # A closed device that opens again gives this hint too.
                if not joins or state.reservations.by_device:
                    found.add(hints.unlocked(pool.driver))
    return frozenset(found)
