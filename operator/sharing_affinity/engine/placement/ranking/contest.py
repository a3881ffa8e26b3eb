"""Finds the feasible node with the best `Rank` for a pod, with as few device searches as possible.

Searching a node's devices costs far more than scoring it. So each node is first ranked by an optimistic
estimate from the device index, and only the best node is searched. If the result is worse than the estimate,
the nodes are ranked again. Among equal nodes, the first by name wins.

A replica takes an unused device only to spread while all of these hold:

1. Its workload is on fewer nodes than --spread-devices.
2. The share --clean-reserve of the devices stays unused (:mod:`packing`).
3. No pending pod needs the device (:mod:`demand`).

With LeastAllocated or MostAllocated, free CPU can outweigh a pod's preferences, as in kube-scheduler. A node
then only has to meet them as well as the node with the best total score. That does not apply while rule 1
holds for a further replica, or if the driver keeps its setting.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import Any, Final, NamedTuple

from sharing_affinity.allocator import Solution, preference
from sharing_affinity.api import Claim, Node
from sharing_affinity.engine.placement.candidates.node_order import Choice
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking import packing
from sharing_affinity.engine.placement.ranking.demand import Demand
from sharing_affinity.engine.placement.ranking.rank import BEFORE_WASTE, Rank, if_locks_were_free
from sharing_affinity.engine.placement.ranking.sample import ALL_NODES, Sample
from sharing_affinity.engine.placement.ranking.scores import Scorer, Table
from sharing_affinity.engine.placement.ranking.warmth import NOTHING, Warmth, Ways, starts, warmth_of
from sharing_affinity.engine.placement.ranking.waste import is_unlimited
from sharing_affinity.engine.types import NodeScore, PodKey, Waste
from sharing_affinity.nodes import static_reason

MAX_COMPARED: Final = 16
"""Maximum number of further nodes to search because an estimate of a node's devices was too optimistic."""
_WARM: Final = 2
"""Nodes to add to a sample for their loaded settings; fourfold for pods with preferences or many devices."""
_NAME: Final = attrgetter("meta.name")


class Winner(NamedTuple):
    """The chosen node, the pod's devices there, and the victims that kube-scheduler will preempt."""

    node: Node
    solution: Solution
    victims: tuple[PodKey, ...] = ()
    avoided: str = ""
    """The node that was the first choice, but was passed over because pods fail to start on its device."""


@dataclass(slots=True, eq=False)
class _Entry:
    """The inputs of one node's `Rank`. They are optimistic estimates until its devices are searched."""

    node: Node
    ways: Ways
    choices: tuple[int, ...]  # for each firstAvailable, the index of the subrequest that gets devices
    takes_clean: bool
    locks: int
    agreement: int
    scores: tuple[int, int, int] = 0, 0, 0  # missed preferences, PodTopologySpread, and the total
    solution: Solution | None = None
    failed: bool = False
    needed: bool = False
    waste: Waste | None = None
    warmth: Rank | None = None
    rank: Rank = NOTHING


class Contest:
    """Ranks the feasible nodes for one pod. ``failing`` names a node with a device on which no pod starts."""

    def __init__(self, attempt: Attempt, choice: Choice, failing: str = "") -> None:
        state, claims, scorer = attempt.state, attempt.pod_claims, Scorer(attempt)
        self._attempt, self._scorer, self._choice, self._failing = attempt, scorer, choice, failing
        self._listed = [r.first_available for claim in claims.ours for r in claim.requests]
        self._first_ways = [(r[0], s[0]) for r, s in zip(claims.alternatives, choice.supplies, strict=True)]
        self._hoped = tuple(0 for claim in claims.others for r in claim.requests if r.first_available)
        self._settled = tuple(self._allocated_choices())
        self._batch, self._compared, self._corrected, self._drawn = 1, 0, 0, 0
        limit, used = state.options.spread_devices, len(scorer.replicas)
        # Waste draws even the first replica to a node in use, which may be the only one for a pending pod.
        self._limited = bool(limit and (used or scorer.gauge) and scorer.spread and scorer.spreads_by_default)
        self._spreads = bool(scorer.spread) and (not self._limited or used < limit)
        self._demand = Demand(attempt)
        self._warmth = warmth_of(attempt, choice.supplies) if state.last_settings.by_pool else None
        self._by_total = not (scorer.gauge or self._warmth or (self._limited and self._spreads))
        self._sharing_saves = bool(scorer.gauge) and not all(is_unlimited(*way) for way in self._first_ways)

    def winner(self) -> Winner | None:
        """Return the best node that has devices for the pod. In a large cluster, a sample is ranked first."""
        for nodes in Sample(self._attempt, self._scorer, self._choice).batches():
            entries = list(map(self._estimate, sorted(nodes, key=_NAME)))
            while entries := [entry for entry in entries if not entry.failed]:
                if self._warmth is not None and self._drawn <= self._corrected:
                    entries = self._with_warm(entries, self._warmth)
                best = self._choose(entries) if len(entries) > 1 else self._confirm(entries)
                if best is not None and best.solution is not None:
                    return Winner(best.node, best.solution)
        return None

    def ranked(self, nodes: Iterable[Node]) -> Iterator[tuple[Rank, NodeScore]]:
        """Yield the exact rank and scores of each of these nodes that has devices, for ``-o wide``."""
        entries = list(map(self._estimate, sorted(nodes, key=_NAME)))
        entries = [entry for entry in entries if self._search(entry) or not entry.failed]
        for entry in entries:
            entry.waste = self._scorer.gauge.waste(entry.node, entry.ways) if self._scorer.gauge else None
        self._choose(entries)
        table = self._table(entries)
        for index, entry in enumerate(entries):
            scores = {plugin: column[index] for plugin, column in table.items()}
            cold = starts(self._attempt.state, entry.solution)[1] if self._warmth and entry.solution else 0
            yield entry.rank, NodeScore(entry.node.name, scores, entry.locks, entry.waste, cold)

    def meets_preferences(self, winner: Winner, other: Winner) -> bool:
        """Check that ``winner`` scores at least as well as ``other`` in the preferences of the pod's spec."""
        choices = [self._choices_at(one.node, one.solution) for one in (other, winner)]
        table = self._scorer.table([other.node, winner.node], choices)
        return 1 in packing.rivals(table, 0, stated_spread=not self._scorer.spreads_by_default, reserve=False)

    def _rank(self, entry: _Entry) -> Rank:
        """Build the sort key of a node from its scores, and from what is known of its devices so far."""
        missed, spread, total = entry.scores
        if not self._attempt.state.options.packing:
            return Rank(total_score=-total)
        if missed:
            return Rank(pod_preferences=missed, total_score=-total)
        scorer, name, waste = self._scorer, entry.node.meta.name, entry.waste
        warmth = self._warmth_on(entry, self._warmth) if self._warmth else NOTHING
        shares = self._sharing_saves and not entry.takes_clean
        return Rank(
            preferred_keys_before_locks=-entry.agreement if entry.agreement and self._attempt.spare else 0,
            new_locks=entry.locks,
            preferred_keys=-entry.agreement,
            needed_by_pending_pod=entry.needed,
            cold_starts=warmth.cold_starts,
            early_spread=-spread if self._spreads and not self._by_total else 0,
            shares_no_device=not shares,
            spread_on_shared_devices=(-spread, scorer.replicas.get(name, 0)) if shares else (0, 0),
            last_whole_node=warmth.last_whole_node,
            scarce_model=warmth.scarce_model,
            replaced_setting=warmth.replaced_setting,
            reused_setting=warmth.reused_setting,
            failing_device=name == self._failing and scorer.gauge is not None,
            waste=warmth.waste + (waste.total if waste else 0),
            spread=-spread if scorer.gauge else 0,
            total_score=-total,
            free_devices=waste.free if waste else 0,
        )

    def _choose(self, entries: Sequence[_Entry]) -> _Entry | None:
        """Score and rank nodes, and return the best. None: an estimate was wrong, so call this again."""
        attempt, table, stated_spread = (
            self._attempt,
            self._table(entries),
            not self._scorer.spreads_by_default,
        )
        stated = packing.stated(table, stated_spread=stated_spread)
        totals = list(map(sum, zip(*table.values(), strict=True)))
        spread = table.get("PodTopologySpread") or [0] * len(entries)
        enough = stated[totals.index(max(totals))] if self._by_total else max(stated)
        for index, entry in enumerate(entries):
            entry.scores = max(enough - stated[index], 0), spread[index], totals[index]
            entry.rank = self._rank(entry)
        if not attempt.state.options.packing or not (self._spreads or self._by_total):
            return self._best(entries)
        leader = self._best(entries, attrgetter("total_score") if self._by_total else if_locks_were_free)
        if leader is None or leader.solution is None or not (leader.locks or attempt.pod_claims.preferred):
            return leader
        if self._spreads and not leader.needed and packing.keeps_reserve(attempt, leader.solution):
            if self._limited and (pending := self._demand.rival(leader.node, leader.solution)):
                for entry in entries:
                    entry.needed |= static_reason(pending, entry.node) is None
                return self._choose(entries)
            rivals = packing.rivals(table, entries.index(leader), stated_spread=stated_spread, reserve=True)
            for index in set(range(len(entries))) - rivals:
                entries[index].rank = entries[index].rank._replace(crowds_replicas=True)
        return self._best(entries)

    def _best(self, entries: Sequence[_Entry], key: Callable[[Rank], Any] | None = None) -> _Entry | None:
        """Search the devices of the first node in rank order, until a node is still first after its search.

        ``key`` replaces that order. Returns None if a search shows that the nodes must be scored again.
        """
        by_rank = attrgetter("rank") if key is None else lambda entry: key(entry.rank)
        while True:
            first = min(entries, key=by_rank).rank[BEFORE_WASTE]
            tied = [entry for entry in entries if entry.rank[BEFORE_WASTE] == first]
            for entry in tied if len(tied) > 1 else ():
                if entry.waste is None and self._scorer.gauge is not None:
                    entry.waste = self._scorer.gauge.waste(entry.node, entry.ways)
                    entry.rank = self._rank(entry)
            best = self._confirm(sorted(entries, key=by_rank))
            if best is None or best.rank[BEFORE_WASTE] <= first:
                return best
            self._compared += 1
            if self._compared > MAX_COMPARED and not self._attempt.pod_claims.preferred:
                entries = [entry for entry in entries if entry.solution is not None]

    def _confirm(self, order: Sequence[_Entry]) -> _Entry | None:
        """Search the devices of the first node, and return it. None: the nodes must be scored again.

        After each None, twice as many nodes are searched at once, which limits the rounds of scoring.
        """
        unsearched = [entry for entry in order if entry.solution is None] if order[0].solution is None else []
        if False in [self._search(entry) for entry in unsearched[: self._batch]]:
            self._batch *= 2
            return None
        return order[0]

    def _estimate(self, node: Node) -> _Entry:
        """Estimate the best devices that a node may give the pod, from the device index alone."""
        name, claims, ways, choices = (
            node.meta.name,
            self._attempt.pod_claims,
            self._first_ways,
            self._settled,
        )
        if any(self._listed):
            ways = []
            for listed, request, own in zip(
                self._listed, claims.alternatives, self._choice.supplies, strict=True
            ):
                index = next((i for i, one in enumerate(own) if name in one.packed or name in one.open), 0)
                ways.append((request[index], own[index]))
                choices += (index,) if listed else ()
        clean = {own.lock: own.devices for _, own in ways if name not in own.packed}
        locks = sum(clean.values()) - clean.get(frozenset(), 0)  # a request without keys locks nothing
        agreement = 0
        # Several requests can also agree with each other, on any node.
        if claims.preferred and (len(ways) > 1 or name in ways[0][1].liked):
            agreement = preference.FULL * sum(own.preferred_keys * own.devices for _, own in ways)
        return _Entry(node, ways, choices + self._hoped, bool(clean), locks, agreement)

    def _search(self, entry: _Entry) -> bool:
        """Replace a node's estimates by the result of a device search. False: score all nodes again."""
        solution = entry.solution = self._attempt.search(entry.node)
        if solution is None:
            entry.failed, self._corrected = True, min(self._corrected + 1, MAX_COMPARED)
            return False
        if (entry.locks, entry.agreement) != (solution.new_locks, solution.agreement):
            entry.locks, entry.agreement = solution.new_locks, solution.agreement
            entry.rank = self._rank(entry)._replace(crowds_replicas=entry.rank.crowds_replicas)
        if estimated := entry.choices:
            entry.choices = self._choices_at(entry.node, solution)
        if self._warmth is not None and self._corrected < MAX_COMPARED:
            found = self._warmth.found(entry.node, solution)
            if found > self._warmth_on(entry, self._warmth):
                entry.warmth, self._corrected = found, self._corrected + 1
                return False
        return entry.choices == estimated

    def _with_warm(self, entries: list[_Entry], warmth: Warmth) -> list[_Entry]:
        """Add nodes to a sample whose unused devices have the pod's setting loaded, or a rarely used one."""
        scorer, state, pod = self._scorer, self._attempt.state, self._attempt.pod
        if len(state.nodes) <= ALL_NODES or state.node_backoff.of(pod) or not any(e.locks for e in entries):
            return entries
        self._drawn = self._corrected + 1  # each wrong estimate adds further nodes
        prefers = scorer.attractions or pod.preferences.nodes or not scorer.spreads_by_default
        known = {entry.node.meta.name: entry for entry in entries}
        for node in warmth.draw(_WARM * (4 if prefers or warmth.size > 1 else 1)):
            known.setdefault(node.meta.name, self._estimate(node))
        return [known[name] for name in sorted(known)]

    def _warmth_on(self, entry: _Entry, warmth: Warmth) -> Rank:
        """Return the fields of a node's rank that depend on the settings loaded on its unused devices."""
        if entry.warmth is None and (entry.takes_clean or warmth.size != 1):
            entry.warmth = warmth.estimate(entry.node, entry.ways)
        return entry.warmth or NOTHING

    def _table(self, entries: Sequence[_Entry]) -> Table:
        return self._scorer.table([entry.node for entry in entries], [entry.choices for entry in entries])

    def _choices_at(self, node: Node, solution: Solution) -> tuple[int, ...]:
        claims = self._attempt.pod_claims
        ordinary = _choices(claims.others, self._attempt.ordinary[node.name]) if self._hoped else ()
        return (*self._settled, *_choices(claims.ours, solution), *ordinary)

    def _allocated_choices(self) -> Iterator[int]:
        for claim in self._attempt.pod_claims.allocated:
            if allocation := self._attempt.state.allocation_of(claim):
                yield from _indexes(claim, {result.request for result in allocation.results})


def _choices(claims: Sequence[Claim], solution: Solution) -> Iterator[int]:
    for claim, results in zip(claims, solution.results, strict=True):
        yield from _indexes(claim, {chosen.leaf.name for chosen in results})


def _indexes(claim: Claim, allocated: set[str]) -> Iterator[int]:
    """Yield, for each firstAvailable of a ResourceClaim, the index of the subrequest that got devices."""
    for request in claim.requests:
        if request.first_available:
            yield from (i for i, (name, _) in enumerate(request.alternatives()) if name in allocated)
