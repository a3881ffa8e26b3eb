"""Finds the unbound pods of lower priority whose devices a refused pod can have."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Container, Iterable
from itertools import chain
from typing import NamedTuple

from sharing_affinity.api import Claim, Node, Pod
from sharing_affinity.api.marks import is_only_guard
from sharing_affinity.engine.features.preemption.holders import Holder
from sharing_affinity.engine.features.preemption.outcome import Outcome, devices_of, without
from sharing_affinity.engine.features.preemption.plans import Plan, rank
from sharing_affinity.engine.placement.candidates.node_order import choose
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.workloads.objects import service_of
from sharing_affinity.locks import DeviceId


class Room(NamedTuple):
    """What a pod gets on ``node`` without these holders. ``devices`` include theirs."""

    node: str
    holders: tuple[Holder, ...]
    devices: tuple[DeviceId, ...]


def is_revocable(state: ClusterState, claim: Claim) -> bool:
    """Check that kube-scheduler has to write a claim before it binds a pod, or will have to."""
    if (assumption := state.assumed.get(claim.meta.uid)) is not None:
        return assumption.guarded and not assumption.doubtful
    return is_only_guard(claim.reserved_for)


def yielding(state: ClusterState, claims: Iterable[Claim], waiter: Pod) -> list[Holder]:
    """Select the claims that give way to a pod."""
    table = state.reservations
    moved = {one.owner for one in table.with_places}

    def stays(pod: Pod) -> bool:
        plan = table.by_waiter.get(pod.key)
        has_cost_others = (isinstance(plan, Plan) and not plan.yields(waiter)) or service_of(pod) in moved
        return bool(pod.priority >= waiter.priority or pod.node_name or pod.group or has_cost_others)

    found = []
    for claim in (
        one for one in claims if is_revocable(state, one) and state.ledger.devices_of(one.meta.uid)
    ):
        pods = state.live_pods(claim)
        if pods and not any(map(stays, pods)):
            found.append(Holder(claim, tuple(pods), (), known=True))
    return found


def by_node(attempt: Attempt) -> dict[str, list[Claim]]:
    """Find the claims that may give way on each node that a pod can use, the node with the least important
    first. There can be thousands, so this looks at one pod of each, and leaves the rest to `room_on`."""
    state, priority, lower = attempt.state, attempt.pod.priority, []
    for key in dict.fromkeys(chain(state.guarded, (one.key for one in state.assumed.values()))):
        users = state.pods_of_claim.get(key)
        if users and (pod := state.pods[min(users)]).priority < priority:
            lower.append((rank(pod), key))
    found: dict[str | None, list[Claim]] = {}
    for _, key in sorted(lower, reverse=True):
        if (allocation := state.allocation_of(claim := state.claims[key])) is not None:
            found.setdefault(allocation.node, []).append(claim)
    if not found:
        return {}
    choice, remote = choose(state, attempt.reader, attempt.pod_claims), found.pop(None, [])
    allowed = set[str]().union(*choice.matching)
    names = dict.fromkeys((*filter(None, found), *(sorted(allowed) if remote else ())))
    usable = (name for name in names if name in allowed and (choice.only is None or name in choice.only))
    return {name: [*found.get(name, ()), *remote] for name in usable}


def room_on(attempt: Attempt, node: Node, claims: Iterable[Claim], taken: Container[str] = ()) -> Room | None:
    """Find the fewest holders to give way, as kube-scheduler finds victims: all leave, and then as many as
    possible return, the most important first. The ``taken`` claims give way to others. Raises `Abort`."""
    if attempt.fixed(node) is not None:
        return None
    units: dict[frozenset[str], list[Holder]] = {}
    holders = yielding(attempt.state, (one for one in claims if one.meta.uid not in taken), attempt.pod)
    for holder in sorted(holders, key=_importance):
        units.setdefault(frozenset(pod.meta.uid for pod in holder.pods), []).append(holder)
    if not units or (best := without(attempt, node, holders)) is None:
        return None

    def play(gone: Iterable[list[Holder]]) -> Outcome | None:
        found = without(attempt, node, chain(*gone))
        return found if found is not None and found.costs_no_more(best) else None

    # Two shortcuts come first, because a node can have a hundred holders.
    every = list(units.values())
    leaving = every[bisect_left(range(1, len(every)), True, key=lambda first: not play(every[first:])) :]
    outcome = play(leaving) or best
    near = [unit for unit in leaving if _devices(attempt.state, unit) & devices_of(outcome.solution)]
    if smaller := play(near):
        leaving, outcome = near, smaller
    for unit in leaving:
        if smaller := play(fewer := [one for one in leaving if one is not unit]):
            leaving, outcome = fewer, smaller
    gone = tuple(chain(*leaving))
    return Room(node.name, gone, tuple(sorted(_devices(attempt.state, gone) | devices_of(outcome.solution))))


def _devices(state: ClusterState, holders: Iterable[Holder]) -> set[DeviceId]:
    return {device for holder in holders for device in state.ledger.devices_of(holder.claim.meta.uid)}


def _importance(holder: Holder) -> tuple[int, str, tuple[str, str]]:
    return min(map(rank, holder.pods))
