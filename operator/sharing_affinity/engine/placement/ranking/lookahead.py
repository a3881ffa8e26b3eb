"""Keeps `allocationPolicy: Spread` from taking the devices that pending pods need.

The pending pods are placed on trial after the pod (:mod:`trials`). If some do not fit, it tries two more
places: the least used devices that these pods do not need, and its place with `Pack`. It takes one only if
that helps them. So selectors, partitions and CPU need no rule here. Pods of lower priority do not count.

A trial costs as much as a decision. So the pods of a long queue are only counted (:mod:`demand`), and so are
all pods while many devices are idle. Of a long queue, the first pods with several devices are still tried if
the pod takes an idle device. Pods whose selectors or keys are not evaluated yet are counted too. Waiting for
these would let one namespace hold up another.

A pod that can be moved later needs no trial, because it cannot keep another pod waiting for long. Counting
only saves most of those moves.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from functools import reduce
from heapq import merge, nsmallest
from itertools import accumulate, chain, groupby, islice
from operator import or_
from typing import Final

from sharing_affinity.allocator import device_use
from sharing_affinity.api.core.resources import Amounts
from sharing_affinity.engine.placement.claims.pod_claims import Alternative, PodClaims
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.placement.ranking.demand import IdleDemand
from sharing_affinity.engine.placement.ranking.trials import Best, Loss, TooCostlyError, Trial, Trials
from sharing_affinity.engine.state.devices.device_index import NotReady, TooManySignatures
from sharing_affinity.engine.types import PodKey, Reason

_PODS: Final = 16
"""Maximum number of other pending pods to simulate. As many pods with equal requests are added."""
_REQUESTS: Final = 16
"""A pending pod with more device requests than this is not simulated."""
_MANY_IDLE: Final = 64
"""While a pod matches more idle devices than this, the ranking alone leaves whole nodes to larger pods."""


def leaving_room(attempt: Attempt, first: Winner, best: Best) -> Winner:
    """Return the placement ``first`` of a pod that spreads, or another that lets more pending pods fit.

    ``best`` is the function that chooses a placement. The simulation changes the indexes, so each earlier
    `Choice` is out of date afterwards.
    """
    state, key = attempt.state, attempt.pod.key
    # A copy in the simulation of a rollout is not among the pods, and only asks whether it fits.
    if len(state.pending) <= (key in state.pending) or key not in state.pods:
        return first
    try:
        if state.lender.can_move(attempt.pod):
            return _Lookahead(attempt, first, best).winner_by_count()
        return _Lookahead(attempt, first, best).winner()
    except TooCostlyError:
        return first


class _Lookahead:
    def __init__(self, attempt: Attempt, first: Winner, best: Best) -> None:
        self._attempt, self._state, self._first = attempt, attempt.state, first
        self._own = self._state.wishes[attempt.pod.key]
        self._chosen = device_use.holding(first.solution.results)
        has_partitions = any(one.candidate.entry.device.counters for one in self._chosen)
        self._trials = Trials(attempt, best, has_partitions=has_partitions)
        self._counted: list[PodKey] = []

    def winner(self) -> Winner:
        attempt, winner, trials = self._attempt, self._first, self._trials
        self._find_refused()
        if not trials.refused and (self._has_many_idle_devices() or self._joins_before_long_queue()):
            return self.winner_by_count()
        self._find_undecided()
        if not (trials.undecided or trials.refused or self._counted):
            return winner
        demand = IdleDemand(attempt, self._counted, self._chosen[0])

        def after(one: Winner) -> Trial:
            return trials.after(one, demand.rival(one.node, one.solution))

        if (best := after(winner)).loss == Loss():
            return winner
        alone, is_counted = trials.after(None, None), demand.needed_devices(winner.node, winner.solution)
        harmed = [*filter(None, (alone.needs.get(one.candidate.id) for one in self._chosen)), *best.lacking]
        keeping = attempt.keeping(lambda one: one in alone.needs or is_counted(one))
        for other in (keeping, attempt.packing()):
            # More pods may fit after the place of Pack than without the pod, because a large one is refused.
            if best.loss <= alone.loss and not (other.packs and best.loss.waiting > len(trials.refused)):
                continue
            if (found := trials.place(other)) and (trial := after(found)).loss < best.loss:
                winner, best = found._replace(spared=harmed[0]), trial
        return winner

    def winner_by_count(self) -> Winner:
        """Return the pod's first placement, or another one if it takes an idle device that pending pods need.

        Their need is only counted, and not simulated.
        """
        state, first = self._state, self._first
        if self._only_joins():
            return first
        others = [key for key in state.pending.undecided() if state.wishes[key] is not self._own]
        demand = IdleDemand(self._attempt, self._competing(others), self._chosen[0])
        if (rival := demand.rival(first.node, first.solution)) is None:
            return first
        found = self._trials.place(self._attempt.keeping(demand.needed_devices(first.node, first.solution)))
        return found._replace(spared=rival.key) if found else first

    def _only_joins(self) -> bool:
        return all(self._state.ledger.occupancy(one.candidate.id).holds for one in self._chosen)

    def _joins_before_long_queue(self) -> bool:
        others = (key for key in self._state.pending.undecided() if key != self._attempt.pod.key)
        return self._only_joins() and any(islice(others, _PODS, None))

    def _has_many_idle_devices(self) -> bool:
        index = self._state.device_index
        matching = (index.matches(one.leaf.device_class, one.leaf.spec) for one in self._chosen)
        return all(sum(tally.clean for tally in one.where.tallies.values()) > _MANY_IDLE for one in matching)

    def _find_undecided(self) -> None:
        pending, wishes, trials = self._state.pending, self._state.wishes, self._trials
        undecided = [*pending.undecided()]
        # Siblings with one device cannot take each other's room by spreading.
        are_rivals = len(undecided) <= _PODS and trials.may_fit_later(self._own) and self._shares()
        alike = None if are_rivals else self._own
        if not (others := self._competing([key for key in undecided if wishes[key] is not alike])):
            return
        tried = others
        if len(others) > _PODS:
            large = set(filter(trials.may_fit_later, set(map(wishes.__getitem__, others))))
            tried = nsmallest(_PODS, (key for key in others if wishes[key] in large), key=pending.place)
            self._counted = [*{*others}.difference(tried)]
        if (found := [*self._read(tried)]) and not self._is_harmless(found, len(undecided) + 1):
            siblings = self._competing([key for key in undecided if wishes[key] is alike])
            found += self._read(nsmallest(_PODS, siblings, key=pending.place))
            trials.undecided = sorted(found, key=lambda one: pending.place(one.pod.key))

    def _find_refused(self) -> None:
        """Add refused pods to the simulation, if they would fit on the first-choice node later.

        Later means after the pods there that run to completion have ended. Only pods that need several
        devices count, unless partitions are involved.
        """
        state, trials = self._state, self._trials
        large = [
            keys
            for answer, keys, is_parked in state.pending.refused()
            if is_parked and answer.reason is Reason.NO_NODE
            if trials.may_fit_later(state.wishes[next(iter(keys))])
        ]
        if not large:
            return
        groups = filter(None, (self._competing([*islice(keys, _PODS)]) for keys in large))
        for keys in nsmallest(_PODS, groups, key=lambda keys: min(map(state.pending.place, keys))):
            if any(trials.fits_later(one, self._first.node) for one in self._read(keys[:1])):
                trials.refused += self._read(keys[: _PODS - len(trials.refused)])

    def _shares(self) -> bool:
        return any(self._state.ledger.occupancy(one.candidate.id).holds for one in self._chosen)

    def _competing(self, keys: list[PodKey]) -> list[PodKey]:
        """Select the pending pods of equal or higher priority that may need a device of the same driver."""
        state, pod = self._state, self._attempt.pod
        if not (keys := [key for key in keys if key != pod.key and state.pods[key].priority >= pod.priority]):
            return []
        drivers = {one.candidate.id[0] for one in self._chosen}
        competing = {
            wish
            for wish in set(map(state.wishes.__getitem__, keys))
            for reach, _ in wish.requests
            if (known := state.classes.get(reach.spec.device_class))
            and any(state.device_index.may_match(known, driver) for driver in drivers)
        }
        return [key for key in keys if state.wishes[key] in competing]

    def _read(self, keys: Iterable[PodKey]) -> Iterator[PodClaims]:
        """Yield the claims of these pods, if the operator would place them.

        Pods that wait for a CEL evaluation are not yielded, but added to the pods that are only counted.
        """
        state, reader = self._state, self._attempt.reader
        for key in (key for key in keys if len(state.wishes[key].requests) <= _REQUESTS):
            state.device_index.follow_holders(reader.signatures(state.open_claims(state.pods[key])))
            try:
                claims = reader.open(key)
                if not (isinstance(claims, PodClaims) and reader.would_serve(claims.pod, claims.ours)):
                    continue
                if reader.awaited(claims):
                    self._counted.append(key)
                else:
                    yield claims
            except NotReady:
                self._counted.append(key)
            except TooManySignatures:
                continue

    def _is_harmless(self, others: list[PodClaims], count: int) -> bool:
        """Check cheaply that placing this pod cannot block the pending pods ``others``.

        No simulation is needed then. The usual cases are that all pods have equal requests, or that the idle
        devices suffice for ``count`` pods.
        """
        wishes, pods = self._state.wishes, [self._attempt.pod_claims, *others]
        kinds = {wishes[claims.pod.key]: claims for claims in pods}
        reaches = {reach for wish in kinds for reach, _ in wish.requests}
        are_equal = bool(self._own.requests) and len(reaches) == 1
        if are_equal and self._shares() and not self._trials.may_fit_later(self._own):
            return True
        ways = [[*claims.holding()] for claims in kinds.values()]
        if self._trials.has_partitions or any(way.spec.mode == "All" for way in chain.from_iterable(ways)):
            return False
        devices = max(sum(way.spec.count for way in own) for own in ways)
        requests = reduce(or_, (Counter(claims.pod.requests) for claims in pods))
        return all(
            any(seats >= count for seats in accumulate(self._pods_per_node(claims, way, devices, requests)))
            for claims in kinds.values()
            for way in claims.holding()
        )

    def _pods_per_node(
        self, claims: PodClaims, way: Alternative, devices: int, requests: Amounts
    ) -> Iterator[int]:
        """Yield, for each node with idle devices for the request ``way``, how many pods would fit there.

        Each pod is assumed to need ``devices`` idle devices, and the resources ``requests``.
        """
        state, attempt = self._state, self._trials.attempt_of(claims)
        for matches in way.matches:
            for name, _ in groupby(merge(*(one.clean for one in matches.where.openings.values()))):
                seats, node = matches.where.clean_on(name) // devices, state.nodes.get(name)
                if seats and node and attempt.fits(node) and not attempt.has_neighbours:
                    used = state.usage.load(name).amounts
                    free = ((node.allocatable.get(r, 0) - used.get(r, 0)) // n for r, n in requests.items())
                    yield max(0, min((seats, *free)))
