"""Finds the branches of a device search that cannot succeed, by the rules of :mod:`needs`.

Pruning changes no result, and hides no error. So the count ends before the first request that may raise an
error: if the requests before it cannot be met, the search would not have reached it.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence

from sharing_affinity.affinity.extraction import ClaimError, Extracted, SliceError
from sharing_affinity.allocator import constraints, needs
from sharing_affinity.allocator.constraints import Values
from sharing_affinity.allocator.model import Candidate, Leaf, Problem
from sharing_affinity.allocator.needs import Need, Needs, Offer, Unit
from sharing_affinity.api import names

type Seats = Callable[[Leaf, Candidate], int]
"""How many requests like this one still fit on a device."""


class Count:
    """Turns requests into needs and offers, at one moment of a search. Equal requests have one offer.

    ``chosen`` are the values that each constraint has so far, by claim and position."""

    def __init__(self, problem: Problem, seats: Seats, chosen: Mapping[tuple[int, int], Values]) -> None:
        self._problem, self._seats, self._chosen = problem, seats, chosen
        self.attributes = needs.attributes_of(problem.claims)
        self.offers: list[Offer] = []
        self._numbers: dict[Hashable, int] = {}
        self.probes = 0

    def need(self, leaf: Leaf, devices: int, candidates: Sequence[Candidate]) -> Need:
        """Describe a request for some of these devices."""
        spec = leaf.spec
        rules = needs.rules_of(self._problem.claims, leaf.claim, leaf.name, self.attributes)
        locks = {pool: self._lock(leaf, pool) for pool in {c.id[:2] for c in candidates}}
        states = frozenset((r.attribute, r.distinct, self._chosen.get((r.claim, r.number))) for r in rules)
        # Admin access takes no seat from another request.
        share = (leaf.claim, leaf.name) if spec.admin else needs.share_of(spec)
        key = (leaf.claim, share, spec.tolerations, states, frozenset(locks.items()), *map(id, candidates))
        if key not in self._numbers:
            self.probes += len(candidates)
            if (offer := frozenset(self._units(leaf, share, candidates))) not in self.offers:
                self.offers.append(offer)
            self._numbers[key] = self.offers.index(offer)
        number = self._numbers[key]
        for candidate in candidates:
            if candidate.entry.device.unsupported:  # its unknown fields may have a missing attribute
                rules = frozenset(rule for rule in rules if self._values(candidate)[rule.attribute])
        known = set(locks.values())
        lock = known.pop() if len(known) == 1 and not spec.admin else None
        return Need(frozenset([number]), max(devices, 1), rules, lock)

    def _units(self, leaf: Leaf, share: Hashable, candidates: Iterable[Candidate]) -> Iterator[Unit]:
        for candidate in candidates:
            if seats := self._seats(leaf, candidate):
                shared = leaf.spec.admin or candidate.entry.device.allow_multiple
                yield Unit(candidate.id, share if shared else None, seats, self._values(candidate))

    def _lock(self, leaf: Leaf, pool: tuple[str, str]) -> Hashable:
        extraction = self._problem.keys.get((pool, leaf.claim, leaf.name))
        return (pool[0], extraction.keys) if isinstance(extraction, Extracted) else None

    def _values(self, candidate: Candidate) -> tuple[Values, ...]:
        return needs.values_of(
            candidate.entry.device, candidate.id[0], self.attributes, self._problem.version
        )


class Pruner:
    """Judges the rest of one search."""

    def __init__(self, problem: Problem) -> None:
        self._problem = problem
        self._requests = [
            (c, r, ways) for c, claim in enumerate(problem.requests) for r, ways in enumerate(claim)
        ]
        self._raising = {(c, r) for c, r, ways in self._requests if any(map(self._may_raise, ways))}
        if self._raising and any(map(_may_be_too_many, problem.requests)):
            # A claim with too many devices ends loops early, and so decides which errors the search meets.
            self._raising = {(c, r) for c, r, _ in self._requests}

    def is_hopeless(self, count: Count) -> bool:
        """Check all requests, before any has a device."""
        return self._fails(count, [], (0, -1))

    def is_dead_end(
        self, count: Count, request: int, leaf: Leaf, devices: int, candidates: Sequence[Candidate]
    ) -> bool:
        """Check a request that still needs some of these devices, and the requests after it."""
        if (leaf.claim, request) in self._raising:
            return False
        if len(candidates) < devices:
            return True
        started = [[count.need(leaf, devices, candidates)]] if devices else []
        return self._fails(count, started, (leaf.claim, request))

    def _fails(self, count: Count, requests: list[list[Need]], after: tuple[int, int]) -> bool:
        for ways in self._following(after):
            found = [count.need(leaf, leaf.count, leaf.candidates) for leaf in ways]
            possible = [need for need in found if len(count.offers[min(need.offers)]) >= need.devices]
            if not possible:
                return True
            requests.append(possible)
        return not Needs(requests).may_be_met(count.offers)

    def _following(self, after: tuple[int, int]) -> Iterator[Sequence[Leaf]]:
        for claim, request, ways in self._requests:
            if (claim, request) > after:
                if (claim, request) in self._raising:
                    return
                yield ways

    def _may_raise(self, leaf: Leaf) -> bool:
        """Check for errors, and for negative counters, by which a refused device can become usable."""
        problem = self._problem
        rules = problem.claims[leaf.claim].constraints
        if leaf.all_devices and any(constraints.covers(rule, leaf.name) for rule in rules):
            return True
        demands = needs.Demands(leaf.spec, problem.version)
        for candidate in leaf.candidates:
            device = candidate.entry.device
            extraction = problem.keys.get((candidate.id[:2], leaf.claim, leaf.name))
            if candidate.error or isinstance(extraction, (SliceError, ClaimError)):
                return True
            if device.counters and any(n.nano < 0 for use in device.counters for n in use.counters.values()):
                return True
            if demands.on(device, candidate.id[0]) is None:
                return True
        return False


def _may_be_too_many(requests: Iterable[Sequence[Leaf]]) -> bool:
    return sum(max(leaf.count for leaf in ways) for ways in requests) > names.MAX_RESULTS_PER_CLAIM
