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
holds for a further replica, or if the driver keeps its setting or spreads (:mod:`least_used`).

The default of --spread-devices is enough for three zones. Without a limit, the first few settings would lock
every device. Joining a lock costs no device, so it is not limited.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from operator import attrgetter
from typing import Any, Final, NamedTuple

from sharing_affinity.allocator import Solution, preference
from sharing_affinity.allocator.model import Use
from sharing_affinity.api import Claim, Node
from sharing_affinity.engine.placement.candidates.node_order import Choice, Supply
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking import packing
from sharing_affinity.engine.placement.ranking.demand import Demand
from sharing_affinity.engine.placement.ranking.least_used import least_used_of
from sharing_affinity.engine.placement.ranking.rank import BEFORE_WASTE, SPREAD_FIRST, Rank
from sharing_affinity.engine.placement.ranking.sample import ALL_NODES, Sample
from sharing_affinity.engine.placement.ranking.scores import Scorer, Table
from sharing_affinity.engine.placement.ranking.warmth import NOTHING, Warmth, starts, warmth_of
from sharing_affinity.engine.placement.ranking.waste import is_unlimited
from sharing_affinity.engine.types import NodeScore, PodKey, Waste
from sharing_affinity.nodes import static_reason

MAX_COMPARED: Final = 16
"""Maximum number of further nodes to search because an estimate of a node's devices was too optimistic."""
_WARM: Final = 2
"""Number of nodes to add to a sample for their loaded settings.

A pod with preferences or several devices gets four times as many.
"""
_NAME: Final = attrgetter("meta.name")
_RANK: Final = attrgetter("rank")
_USE: Final = attrgetter("use")
_SPREAD_FIRST: Final = attrgetter(*(f"rank.{field}" for field in SPREAD_FIRST), "rank")


class Winner(NamedTuple):
    """The chosen node, the pod's devices there, and the victims that kube-scheduler will preempt."""

    node: Node
    solution: Solution
    victims: tuple[PodKey, ...] = ()
    avoided: str = ""
    """The node that was the first choice, but was passed over because pods fail to start on its device."""
    spared: PodKey | None = None
    """A pending pod that needs the devices which were the first choice (:mod:`lookahead`)."""


@dataclass(slots=True, eq=False)
class _Entry:
    """The inputs of one node's sort key. They are optimistic until the DRA allocator has run for it."""

    node: Node
    ways: Sequence[Supply]
    choices: tuple[int, ...]  # for each firstAvailable, the index of the subrequest that gets devices
    takes_clean: bool
    locks: int
    agreement: int
    use: Use = 0, 0
    on_idle: Sequence[Supply] = ()  # the requests that take an idle device to spread
    scores: tuple[int, int, int] = 0, 0, 0  # missed preferences, PodTopologySpread, and the total
    solution: Solution | None = None
    failed: bool = False
    needed: bool = False
    crowds: bool = False
    waste: Waste | None = None
    warmth: Rank | None = None
    rank: Rank = NOTHING


class Contest:
    """Sorts the feasible nodes for one pod, and picks the best.

    The node ``failing`` loses ties, because pods fail to start on one of its devices.
    """

    def __init__(self, attempt: Attempt, choice: Choice, failing: str = "") -> None:
        self._least_used = least_used_of(attempt, choice)
        state, claims, scorer = attempt.state, attempt.pod_claims, Scorer(attempt, bool(self._least_used))
        self._attempt, self._scorer, self._choice, self._failing = attempt, scorer, choice, failing
        requests = (request for claim in claims.ours for request in claim.requests)
        self._listed = [index for index, request in enumerate(requests) if request.first_available]
        self._first_ways = [request[0] for request in choice.supplies]
        self._assumed_choices = tuple(
            0 for claim in claims.others for r in claim.requests if r.first_available
        )
        self._settled = tuple(self._allocated_choices())
        self._batch, self._compared, self._corrected, self._drawn = 1, 0, 0, 0
        limit, used = state.options.spread_devices, len(scorer.replicas)
        # Waste draws even the first replica to a node in use, which may be the only one for a pending pod.
        self._limited = bool(limit and (used or scorer.gauge) and scorer.spread and scorer.spreads_by_default)
        self._spreads = bool(scorer.spread) and (not self._limited or used < limit)
        self._demand = Demand(attempt)
        self._warmth = warmth_of(attempt, choice.supplies) if state.last_settings.by_pool else None
        own_order = scorer.gauge or self._warmth or self._least_used
        self._by_total = not (own_order or (self._limited and self._spreads))
        self._sharing_saves = bool(scorer.gauge) and not all(map(is_unlimited, self._first_ways))

    def winner(self) -> Winner | None:
        """Return the best node that has devices for the pod. In a large cluster, a sample is ranked first."""
        for nodes in Sample(self._attempt, self._scorer, self._choice, self._least_used).batches():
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
        for entry in entries:
            self._search(entry)
        entries = [entry for entry in entries if not entry.failed]
        gauge = self._scorer.gauge
        for entry in entries:
            entry.waste = gauge.waste(entry.node, entry.ways, entry.on_idle) if gauge else None
        self._choose(entries)
        table = self._table(entries)
        for index, entry in enumerate(entries):
            scores = {plugin: column[index] for plugin, column in table.items()}
            cold = starts(self._attempt.state, entry.solution)[1] if self._warmth and entry.solution else 0
            yield self._rank(entry), NodeScore(entry.node.name, scores, entry.locks, entry.waste, cold)

    def meets_preferences(self, winner: Winner, other: Winner) -> bool:
        """Check that ``winner`` scores at least as well as ``other`` in the preferences of the pod's spec."""
        choices = [self._choices_at(one.node, one.solution) for one in (other, winner)]
        table = self._scorer.table([other.node, winner.node], choices)
        return 1 in packing.rivals(table, 0, stated_spread=not self._scorer.spreads_by_default, reserve=False)

    def is_held_back(self) -> bool:
        """Check whether `maxExtraDevices` limits a replica that `Pack` might spread to a further node."""
        is_limited = self._least_used is not None and self._least_used.is_limited
        return is_limited and self._spreads and bool(self._scorer.replicas)

    def spreads_further(self, winner: Winner, other: Winner) -> bool:
        """Check whether ``winner`` is on a node without replicas, and spreads them better than ``other``."""
        scores = self._scorer.table([winner.node, other.node], [(), ()])["PodTopologySpread"]
        return winner.node.name not in self._scorer.replicas and scores[0] > scores[1]

    def _rank(self, entry: _Entry) -> Rank:
        """Build the sort key of a node from its scores, and from what is known of its devices so far."""
        missed, spread, total = entry.scores
        if not self._attempt.state.options.packing:
            return Rank(total_score=-total)
        if missed > 0:
            return Rank(pod_preferences=missed, total_score=-total)
        scorer, name, waste = self._scorer, entry.node.meta.name, entry.waste
        warmth = self._warmth_on(entry, self._warmth) if self._warmth else NOTHING
        shares = self._sharing_saves and not entry.takes_clean
        rank = Rank.__new__(  # calling the class, or more than 15 keywords, would put them into a dict first
            Rank,
            device_use=entry.use,
            crowds_replicas=entry.crowds,
            preferred_keys_before_locks=-entry.agreement if entry.agreement and self._attempt.spare else 0,
            new_locks=entry.locks,
            preferred_keys=-entry.agreement,
            needed_by_pending_pod=entry.needed,
            early_spread=-spread if self._spreads and not self._by_total else 0,
            shares_no_device=not shares,
            spread_on_shared_devices=(-spread, scorer.replicas.get(name, 0)) if shares else (0, 0),
            failing_device=name == self._failing and scorer.gauge is not None,
            waste=warmth.waste + waste.total if waste else warmth.waste,
            spread=-spread if scorer.gauge else 0,
            total_score=-total,
            free_devices=waste.free if waste else 0,
        )
        if warmth is NOTHING:
            return rank
        return rank._replace(
            cold_starts=warmth.cold_starts,
            last_whole_node=warmth.last_whole_node,
            scarce_model=warmth.scarce_model,
            replaced_setting=warmth.replaced_setting,
            reused_setting=warmth.reused_setting,
        )

    def _with_ranks(self, entries: Sequence[_Entry]) -> Sequence[_Entry]:
        for entry in entries:
            entry.rank = self._rank(entry)
        return entries

    def _choose(self, entries: Sequence[_Entry]) -> _Entry | None:
        """Score and sort nodes, and return the best one.

        Returns None if the DRA allocator gives a node worse devices than estimated. Then call this again.
        """
        attempt, table = self._attempt, self._table(entries)
        stated_spread = not self._scorer.spreads_by_default
        stated = packing.stated(table, stated_spread=stated_spread)
        totals = list(map(sum, zip(*table.values(), strict=True)))
        spread = table.get("PodTopologySpread") or [0] * len(entries)
        enough = stated[totals.index(max(totals))] if self._by_total else max(stated)
        for index, entry in enumerate(entries):
            entry.scores, entry.crowds = (enough - stated[index], spread[index], totals[index]), False
        if not attempt.state.options.packing:
            return self._best(self._with_ranks(entries))
        if self._least_used is not None:
            # Usually the least used nodes differ first in their waste. Knowing it saves a second rank.
            least, gauge = min(map(_USE, entries)), self._scorer.gauge
            for entry in entries:
                if gauge and entry.use == least and entry.waste is None and not entry.scores[0]:
                    entry.waste = gauge.waste(entry.node, entry.ways, entry.on_idle)
            if not self._spreads:
                return self._best(self._with_ranks(entries))
        if not (self._spreads or self._by_total):
            # Usually a node without new locks wins. Then the other nodes need no rank.
            joining = [entry for entry in entries if not entry.locks and not entry.scores[0]]
            if joining and not attempt.pod_claims.preferred:
                best = self._best(self._with_ranks(joining))
                if best is None or not best.locks:
                    return best
            return self._best(self._with_ranks(entries))
        key = attrgetter("rank.total_score") if self._by_total else _SPREAD_FIRST
        leader = self._best(self._with_ranks(entries), key)
        if leader is None or leader.solution is None or not (leader.locks or attempt.pod_claims.preferred):
            return leader
        if self._spreads and not leader.needed and packing.keeps_reserve(attempt, leader.solution):
            asks_demand = self._limited and self._least_used is None  # :mod:`lookahead` checks pending pods
            if asks_demand and (pending := self._demand.rival(leader.node, leader.solution)):
                for entry in entries:
                    entry.needed |= static_reason(pending, entry.node) is None
                return self._choose(entries)
            rivals = packing.rivals(table, entries.index(leader), stated_spread=stated_spread, reserve=True)
            for index, entry in enumerate(entries):
                entry.crowds = index not in rivals
        return self._best([entry for entry in entries if not entry.crowds])

    def _best(self, entries: Sequence[_Entry], key: Callable[[_Entry], Any] = _RANK) -> _Entry | None:
        """Return the best of these nodes by ``key``, after a device search has confirmed its estimated rank.

        If the real devices rank worse, the next best node is searched. Returns None if a search changes the
        scores or rules out a node, so that all nodes need new scores.
        """
        while True:
            order = sorted(entries, key=key)
            first, alike = next(groupby(order, lambda entry: entry.rank[BEFORE_WASTE]))
            tied, is_sorted = list(alike), key is _RANK  # the entries come by name
            if len(tied) > 1 and self._scorer.gauge is not None:
                for entry in tied:
                    if entry.waste is None:
                        entry.waste = self._scorer.gauge.waste(entry.node, entry.ways, entry.on_idle)
                        entry.rank, is_sorted = self._rank(entry), False
            if not is_sorted:
                order[: len(tied)] = sorted(tied, key=lambda entry: (entry.rank, entry.node.meta.name))
            best = self._confirm(order)
            if best is None or best.rank[BEFORE_WASTE] <= first:
                return best
            self._compared += 1
            if self._compared > MAX_COMPARED:
                entries = self._promising(entries)

    def _promising(self, entries: Sequence[_Entry]) -> list[_Entry]:
        """Drop the nodes that are not worth a device search, after many estimates were too optimistic.

        A node stays if it was searched already, or may match the pod's preferred keys better than those that
        were.
        """
        searched = max(entry.agreement for entry in entries if entry.solution is not None)
        needs_clean = searched < 0 and self._attempt.spare
        return [
            entry
            for entry in entries
            if entry.solution is not None
            or (entry.agreement > searched and any(entry.node.name in way.liked for way in entry.ways))
            or (needs_clean and any(entry.node.name in way.open for way in entry.ways))
        ]

    def _confirm(self, order: Sequence[_Entry]) -> _Entry | None:
        """Search the devices of the first node in ``order``, and return the node if its scores were right.

        Otherwise return None. The next call then searches twice as many nodes, which limits the rounds of
        scoring.
        """
        if order[0].solution is not None:
            return order[0]
        unsearched = [entry for entry in order if entry.solution is None]
        scores_were_right = True
        for entry in unsearched[: self._batch]:
            if not self._search(entry):
                scores_were_right = False
        if not scores_were_right:
            self._batch *= 2
            return None
        return order[0]

    def _estimate(self, node: Node) -> _Entry:
        """Estimate the best devices that a node may give the pod, without running the DRA allocator."""
        name, ways, choices = node.meta.name, self._first_ways, self._settled
        if self._listed:
            indexes = [_first_way(request, name) for request in self._choice.supplies]
            ways = [request[index] for request, index in zip(self._choice.supplies, indexes, strict=True)]
            choices += tuple(indexes[request] for request in self._listed)
        agreement = 0
        # Several requests can also agree with each other, on any node.
        if self._attempt.pod_claims.preferred and (len(ways) > 1 or name in ways[0].liked):
            agreement = preference.FULL * sum(way.preferred_keys * way.devices for way in ways)
        if self._least_used is None:
            clean = {way.lock: way.devices if way.lock else 0 for way in ways if name not in way.packed}
            return _Entry(
                node, ways, choices + self._assumed_choices, bool(clean), sum(clean.values()), agreement
            )
        use, on_idle = self._least_used.estimate(node, ways)
        locks = 0
        for way in on_idle:
            locks, agreement = locks + (way.devices if way.lock else 0), 0
        return _Entry(
            node, ways, choices + self._assumed_choices, bool(on_idle), locks, agreement, use, on_idle
        )

    def _search(self, entry: _Entry) -> bool:
        """Run the DRA allocator for a node, and replace the estimate of its devices by the result.

        Returns False if the node has to be dropped or scored again: it has no devices for the pod, or worse
        ones than estimated, such as a later alternative of firstAvailable.
        """
        solution = entry.solution = (self._least_used or self._attempt).search(entry.node)
        if solution is None:
            entry.failed, self._corrected = True, min(self._corrected + 1, MAX_COMPARED)
            return False
        facts = solution.new_locks, solution.agreement, solution.use
        if (entry.locks, entry.agreement, entry.use) != facts:
            entry.locks, entry.agreement, entry.use = facts
            entry.rank = self._rank(entry)
        if estimated := entry.choices:
            entry.choices = self._choices_at(entry.node, solution)
        if self._warmth is not None and self._corrected < MAX_COMPARED:
            found = self._warmth.found(entry.node, solution)
            if found > self._warmth_on(entry, self._warmth):
                entry.warmth, self._corrected = found, self._corrected + 1
                return False
        return entry.choices == estimated

    def _with_warm(self, entries: list[_Entry], warmth: Warmth) -> list[_Entry]:
        """Add nodes to the sample of a large cluster, if an unused device there has the pod's setting loaded.

        Also add nodes where the pod would replace a setting that is rarely needed. Nothing is added if the
        pod would lock no device on any sampled node.
        """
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
        ordinary = _choices(claims.others, self._attempt.ordinary[node.name]) if self._assumed_choices else ()
        return (*self._settled, *_choices(claims.ours, solution), *ordinary)

    def _allocated_choices(self) -> Iterator[int]:
        for claim in self._attempt.pod_claims.allocated:
            if allocation := self._attempt.state.allocation_of(claim):
                yield from _indexes(claim, {result.request for result in allocation.results})


def _first_way(ways: Sequence[Supply], node: str) -> int:
    return next((index for index, way in enumerate(ways) if node in way.packed or node in way.open), 0)


def _choices(claims: Sequence[Claim], solution: Solution) -> Iterator[int]:
    for claim, results in zip(claims, solution.results, strict=True):
        yield from _indexes(claim, {chosen.leaf.name for chosen in results})


def _indexes(claim: Claim, allocated: set[str]) -> Iterator[int]:
    """Yield, for each firstAvailable of a ResourceClaim, the index of the subrequest that got devices."""
    for request in claim.requests:
        if request.first_available:
            yield from (i for i, (name, _) in enumerate(request.alternatives()) if name in allocated)
