"""Selects the unbound pods on one node that lose their devices to a preemptor.

:mod:`victims` compares the nodes. Those with the least important and youngest unbound pod are tried first.
The preemptor is waiting, so the search ends after `_FEW` nodes, unless a further node could spare a running
pod or have victims of lower priority.

A claim that pods share has the priority of the most important one, and stays if one of them has a node.
Members of a PodGroup keep their devices, and so do the pods of a workload with reserved places. A pod for
which others were evicted loses its devices only to a pod that was created since.

A pod that is being bound, for example while its volume is created, keeps its devices. Rarely, the preemptor
waits until kube-scheduler has tried the other pod: just after the first PriorityClass is created, or if that
pod has lost its devices before. In both cases, `--lock-preemption=evict` deletes the unbound pod rather than
a running pod.
"""

from bisect import bisect_left
from collections.abc import Container, Iterable
from itertools import chain
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Claim, Node, Pod
from sharing_affinity.engine.features.plans.holders import Holder
from sharing_affinity.engine.features.plans.outcome import Outcome, devices_of
from sharing_affinity.engine.features.plans.plan import Plan, rank
from sharing_affinity.engine.features.preemption.victims import (
    NODES,
    Cost,
    Option,
    PausedSearch,
    VictimSearch,
)
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.workloads.objects import service_of

_FEW: Final = 8
Candidates = dict[str | None, list[tuple[Pod, tuple[str, str]]]]
"""Unbound pods with the key of a claim, by node. None stands for devices that several nodes can use."""


def yielding(state: Handle, claims: Iterable[Claim], preemptor: Pod) -> list[Holder]:
    """Select the claims that a preemptor may deallocate: their pods are unbound and of lower priority."""
    table = state.reservations
    moved = {one.owner for one in table.with_places}

    def stays(pod: Pod) -> bool:
        plan = table.by_preemptor.get(pod.key)
        has_cost_others = (isinstance(plan, Plan) and not plan.yields(preemptor)) or service_of(pod) in moved
        return bool(pod.priority >= preemptor.priority or pod.node_name or pod.group or has_cost_others)

    revocable = (c for c in claims if c in state.revocable and state.ledger.devices_of(c.meta.uid))
    holders = (Holder(claim, tuple(state.live_pods(claim)), (), known=True) for claim in revocable)
    return [holder for holder in holders if holder.pods and not any(map(stays, holder.pods))]


def candidates_for(state: Handle, preemptor: Pod) -> Candidates:
    """Group by node the claims whose pods have devices, are not bound yet, and have a lower priority.

    The least important pod comes first. Of a shared claim, only one pod is looked at, to be quick.
    """
    lower = state.revocable.candidates(below=preemptor.priority)
    found = Candidates()
    for pod, claim, node in sorted(lower, key=lambda one: rank(one[0]), reverse=True):
        found.setdefault(node, []).append((pod, claim.key))
    return found


class UnboundSearch(VictimSearch):
    def find(self, candidates: Candidates, taken: Container[str] = ()) -> Option | None:
        """Find the pods that should lose their devices to the preemptor, among those that are not bound yet.

        ``taken`` has the UIDs of claims to skip, because other preemptors already take them.
        """
        remote = candidates.get(None, [])

        def nodes() -> list[str]:
            matching = self._matching_nodes()
            names = dict.fromkeys((*filter(None, candidates), *(sorted(matching) if remote else ())))
            return [name for name in names if name in matching]

        def least_cost(node: str) -> Cost:
            return min(self._cost((), [some[0][0]]) for some in (candidates.get(node), remote) if some)

        def on_node(node: Node, limit: Cost) -> Option | None:
            if least_cost(node.name) >= limit or self._attempt.fixed(node):
                return None
            claims = (self._state.claims.get(key) for _, key in (*candidates.get(node.name, ()), *remote))
            found = self._fewest(node, (one for one in claims if one and one.meta.uid not in taken))
            return found if found and found.cost < limit else None

        def is_enough(search: PausedSearch) -> bool:
            # Of the unbound victims, this keeps only the highest priority.
            best = search.cost._replace(unbound_victims=search.cost.unbound_victims[:2])
            return search.compared >= (_FEW if best <= least_cost(search.left[-1]) else NODES)

        return self._cheapest("give way", nodes, on_node, is_enough) if candidates else None

    def _fewest(self, node: Node, claims: Iterable[Claim]) -> Option | None:
        """Choose the fewest unbound pods that must lose their ``claims`` for the preemptor to fit on a node.

        As in kube-scheduler, all pods of lower priority are removed, and the most important ones are then
        reprieved first. Returns None if there is no such pod, or removing all of them does not help.
        """
        units: dict[frozenset[str], list[Holder]] = {}
        holders = yielding(self._state, claims, self._pod)
        for holder in sorted(holders, key=lambda holder: min(map(rank, holder.pods))):
            units.setdefault(frozenset(pod.meta.uid for pod in holder.pods), []).append(holder)
        if not units or (best := self._try(node, holders)) is None:
            return None

        def simulate(gone: Iterable[list[Holder]]) -> Outcome | None:
            found = self._try(node, chain(*gone))
            return found if found is not None and found.costs_no_more(best) else None

        # Two shortcuts come first, because a node can have a hundred unbound pods.
        every = list(units.values())
        leaving = every[
            bisect_left(range(1, len(every)), True, key=lambda first: not simulate(every[first:])) :
        ]
        outcome = simulate(leaving) or best
        near = [unit for unit in leaving if _devices(self._state, unit) & devices_of(outcome.solution)]
        if smaller := simulate(near):
            leaving, outcome = near, smaller
        for unit in leaving:
            if smaller := simulate(fewer := [one for one in leaving if one is not unit]):
                leaving, outcome = fewer, smaller
        gone, pods = tuple(chain(*leaving)), tuple(pod for unit in leaving for pod in unit[0].pods)
        devices = tuple(sorted(_devices(self._state, gone) | devices_of(outcome.solution)))
        cost = self._cost(devices, pods, outcome.preempted)
        return Option(cost, node.name, devices, outcome, pods, to_deallocate=gone)


def _devices(state: Handle, holders: Iterable[Holder]) -> set[DeviceId]:
    return {device for holder in holders for device in state.ledger.devices_of(holder.claim.meta.uid)}
