"""Chooses among the nodes that fit a pod: by kube-scheduler's scores, :mod:`warmth` and :mod:`packing`.

A device search costs far more than a score. So each node enters with the devices that the index promises, and
only a node that would win is searched. If the search finds less, the nodes are ranked again.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import compress
from math import inf
from operator import attrgetter
from typing import Final, NamedTuple

from sharing_affinity.allocator import Solution, preference
from sharing_affinity.api import Claim, Node
from sharing_affinity.engine.placement.candidates.node_order import Supply
from sharing_affinity.engine.placement.claims.pod_claims import Alternative
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking import packing
from sharing_affinity.engine.placement.ranking.demand import Demand
from sharing_affinity.engine.placement.ranking.sample import ALL_NODES
from sharing_affinity.engine.placement.ranking.scores import Scorer, Table
from sharing_affinity.engine.placement.ranking.warmth import NOTHING, Cost, Warmth, starts, warmth_of
from sharing_affinity.engine.placement.ranking.waste import Gauge, is_unlimited
from sharing_affinity.engine.types import NodeScore, PodKey, Waste
from sharing_affinity.nodes import static_reason

MAX_COMPARED: Final = 16
"""Maximum number of nodes to search only because they may need fewer new locks."""
_WARM: Final = 2
"""Nodes to add from each list of `Warmth.draw`. Four times as many for preferences, or several devices."""
_NAME: Final = attrgetter("meta.name")


class Winner(NamedTuple):
    node: Node
    solution: Solution
    victims: tuple[PodKey, ...] = ()
    avoided: str = ""
    """The node whose device would have won, if pods started on it."""


@dataclass(slots=True, eq=False)
class _Entry:
    """A node with the best choices that it may give. Once it has a ``solution``, the choices are exact."""

    node: Node
    choices: tuple[int, ...]
    solution: Solution | None = None
    failed: bool = False
    needed: bool = False
    """Whether pending pods need the clean devices of the node."""
    waste: Waste | None = None
    opens: bool | None = None
    """Whether the pod needs a clean device there. ``None``: this and ``locks`` are not known yet."""
    locks: int = 0
    cost: Cost | None = None


class Contest:
    """Ranks nodes for one pod. ``supplies`` has the nodes of each alternative of each request.

    ``last`` names a node that loses to all others that differ only in their waste."""

    def __init__(
        self, attempt: Attempt, scorer: Scorer, supplies: Sequence[Sequence[Supply]], last: str = ""
    ) -> None:
        self._attempt, self._scorer, self._supplies, self._last = attempt, scorer, supplies, last
        claims = attempt.pod_claims
        listed = [r.first_available for claim in claims.ours for r in claim.requests]
        self._listed = list(compress(supplies, listed))
        self._first_ways = [(r[0], ways[0]) for r, ways in zip(claims.alternatives, supplies, strict=True)]
        self._hoped = tuple(0 for claim in claims.others for r in claim.requests if r.first_available)
        self._settled = tuple(self._allocated_choices())
        self._batch, self._compared = 1, 0
        limit, used = attempt.state.options.spread_devices, len(scorer.replicas)
        # Waste draws even the first replica to a node in use, which may be the only one for a pending pod.
        first = scorer.gauge and scorer.spread and scorer.spreads_by_default
        self._limited = bool(limit and (used or first) and attempt.state.options.packing)
        self._spreads = not self._limited or used < limit
        self._demand = Demand(attempt)
        self._warmth = warmth_of(attempt, supplies) if attempt.state.last_settings.by_pool else None
        self._corrected = 0
        """How many searches found worse last settings than the index promised."""
        self._drawn = 0 if len(attempt.state.nodes) > ALL_NODES else inf
        """Nodes are drawn again at this many corrections. A small cluster has all its nodes scored."""
        self.agreements: dict[str, int] = {}
        """By node, the points for preferred keys that :meth:`scores` found."""
        self.costs: dict[str, Cost] = {}
        """By node, the costs in settings that it found."""

    def winner(self, nodes: Iterable[Node]) -> Winner | None:
        """The best of these nodes that has devices for the pod. Among equals, the first by name."""
        state, prefers = self._attempt.state, bool(self._attempt.pod_claims.preferred)
        entries = list(map(self._enter, sorted(nodes, key=_NAME)))
        while entries := [entry for entry in entries if not entry.failed]:
            if self._warmth is not None and self._drawn <= self._corrected:
                entries = self._with_warm(entries, self._warmth)
            table = self._table(entries)
            order = self._order(entries, table)
            best = self._confirm([entries[index] for index in order])
            if best is not None and (best.solution.new_locks or prefers) and state.options.packing:
                spreads = self._spreads and bool(self._scorer.spread) and not entries[order[0]].needed
                spreads = spreads and packing.keeps_reserve(state, self._attempt.pod, best.solution)
                if spreads and self._limited and (rival := self._demand.rival(best.node, best.solution)):
                    for entry in entries:
                        entry.needed |= static_reason(rival, entry.node) is None
                    continue
                stated_spread = not self._scorer.spreads_by_default
                allowed = packing.rivals(table, order[0], stated_spread=stated_spread, reserve=spreads)
                rivals = [entries[index] for index in order if index in allowed]
                best = self._most_preferred(rivals) if prefers else self._fewest_locks(rivals)
            if best is not None:
                return best
        return None

    def _with_warm(self, entries: list[_Entry], warmth: Warmth) -> list[_Entry]:
        """Add the nodes whose last settings suit best, which a sample may lack. Each correction adds more."""
        scorer, pod = self._scorer, self._attempt.pod
        if self._attempt.state.node_backoff.of(pod) or not any(map(self._new_locks, entries)):
            return entries
        self._drawn = self._corrected + 1
        prefers = scorer.attractions or pod.preferences.nodes or not scorer.spreads_by_default
        known = {entry.node.meta.name: entry for entry in entries}
        for node in warmth.draw(_WARM * (4 if prefers or warmth.size > 1 else 1)):
            known.setdefault(node.meta.name, self._enter(node))
        return [known[name] for name in sorted(known)]

    def _cost(self, entry: _Entry) -> Cost:
        """What the pod costs in settings on a node. Before the search, the least that is possible."""
        if entry.cost is None:
            self._new_locks(entry)
            if self._warmth is None or (self._warmth.size == 1 and not entry.opens):
                return NOTHING
            may_join = self._warmth.size > 1 or len(self._first_ways) > 1
            entry.cost = self._warmth.promised(entry.node, self._ways(entry), may_join=may_join)
        return entry.cost

    def _order(self, entries: Sequence[_Entry], table: Table) -> list[int]:
        """The indexes of the entries, the best first."""
        if len(entries) == 1:
            return [0]
        if self._scorer.gauge is not None:
            return self._by_waste(entries, table, self._scorer.gauge)
        totals = list(map(sum, zip(*table.values(), strict=True)))
        order = sorted(range(len(entries)), key=totals.__getitem__, reverse=True)
        if self._limited and self._spreads:
            wishes = packing.wishes(table)
            order.sort(key=lambda i: (wishes[i][0], not entries[i].needed, wishes[i][1]), reverse=True)
        if self._warmth is not None:
            stated = packing.stated(table, stated_spread=not self._scorer.spreads_by_default)
            spread = table.get("PodTopologySpread") if self._spreads else None
            costs = list(map(self._cost, entries))
            order.sort(
                key=lambda i: (-stated[i], entries[i].needed, costs[i].cold, spread and -spread[i], costs[i])
            )
        return order

    def _by_waste(self, entries: Sequence[_Entry], table: Table, gauge: Gauge) -> list[int]:
        """Waste counts after what the pod states, cold starts, default spreading, new locks and retention."""
        stated = packing.stated(table, stated_spread=not self._scorer.spreads_by_default)
        nothing, best = [0] * len(entries), max(stated)
        spread, storage = table.get("PodTopologySpread", nothing), table.get("VolumeBinding", nothing)
        saves_nothing = all(is_unlimited(*way) for way in self._first_ways)
        equals: dict[tuple[bool, int, int, int, tuple[int, ...], float, float], list[int]] = {}
        has_costs = self._warmth is not None
        for index, entry in enumerate(entries):
            if stated[index] == best:  # others can win only after a failed search, which ranks all again
                locks, replicas = self._new_locks(entry), self._scorer.replicas.get(entry.node.meta.name, 0)
                # Beyond its limit, default spreading only chooses among the devices that are in use.
                sharing = (1,) if entry.opens or saves_nothing else (0, -spread[index], replicas)
                cold, spared, retention, _ = self._cost(entry) if has_costs else NOTHING
                apart = -spread[index] if self._spreads else 0
                standing = entry.needed, cold, apart, locks, sharing, spared, retention
                equals.setdefault(standing, []).append(index)

        def waste_of(index: int) -> tuple[float, ...]:
            entry = entries[index]
            if entry.waste is None:
                entry.waste = gauge.waste(entry.node, self._ways(entry))
            is_last = entry.node.meta.name == self._last
            total = entry.waste.total + (entry.cost.waste if entry.cost else 0)
            return is_last, total, -spread[index], -storage[index], entry.waste.free

        order: list[int] = []
        fewest = inf
        for (_, _, _, locks, _, _, _), indexes in sorted(equals.items()):
            # Later nodes win only by fewer locks, or by preferred keys. The others need no estimate.
            if len(indexes) > 1 and (locks < fewest or self._attempt.pod_claims.preferred):
                indexes.sort(key=waste_of)
            order, fewest = order + indexes, min(fewest, locks)
        return order + [index for index, score in enumerate(stated) if score < best]

    def _ways(self, entry: _Entry) -> list[tuple[Alternative, Supply]]:
        """The alternative of each request that the index promises on a node."""
        if not self._listed:
            return self._first_ways
        indexes = [_first_way(ways, entry.node.name) for ways in self._supplies]
        requests = zip(indexes, self._attempt.pod_claims.alternatives, self._supplies, strict=True)
        return [(request[index], ways[index]) for index, request, ways in requests]

    def _fewest_locks(self, order: Sequence[_Entry]) -> Winner | None:
        """As `_confirm`, for the first entry among those with the fewest new locks."""
        while True:
            if self._compared >= MAX_COMPARED:
                order = [entry for entry in order if entry.solution is not None]
            locks = {entry: self._new_locks(entry) for entry in order}
            best = self._confirm(sorted(order, key=locks.__getitem__))
            if best is None or best.solution.new_locks <= min(locks.values()):
                return best
            self._compared += 1

    def _most_preferred(self, order: Sequence[_Entry]) -> Winner | None:
        """As `_fewest_locks`, also by preferred keys. The search ends at a node that none can beat."""
        spare = self._attempt.spare
        points = sum(max(way.preferred_keys * way.devices for way in ways) for ways in self._supplies)
        perfect = preference.rank(preference.FULL * points, 0, spare=spare)
        liked = [way.liked for ways in self._supplies for way in ways]
        found: list[tuple[tuple[int, int], int, Winner]] = []
        for index, entry in sorted(
            enumerate(order), key=lambda e: all(e[1].node.name not in t for t in liked)
        ):
            if entry.solution is None and not self._search(entry) and not entry.failed:
                return None
            if (solution := entry.solution) is not None:
                rank = preference.rank(solution.agreement, solution.new_locks, spare=spare)
                found.append((rank, index, Winner(entry.node, solution)))
                if rank <= perfect:
                    break
        return min(found)[2]

    def _confirm(self, order: Sequence[_Entry]) -> Winner | None:
        """Return the first entry, unless a search finds less than was promised.

        After each disappointment twice as many are searched, so that the nodes are not ranked too often.
        """
        first = order[0]
        unsearched = [entry for entry in order if entry.solution is None] if first.solution is None else []
        kept = [self._search(entry) for entry in unsearched[: self._batch]]
        if first.solution is not None and all(kept):
            return Winner(first.node, first.solution)
        self._batch *= 2
        return None

    def scores(self, nodes: Iterable[Node]) -> list[NodeScore]:
        """Search and score all these nodes, for people to read."""
        entries = [entry for entry in map(self._enter, nodes) if self._search(entry) or not entry.failed]
        if warmth := self._warmth:
            self.costs = {e.node.name: warmth.found(e.node, e.solution) for e in entries if e.solution}
        table = self._table(entries) if entries else {}
        self.agreements = {e.node.name: e.solution.agreement for e in entries if e.solution is not None}
        return [
            NodeScore(
                entry.node.name,
                {plugin: column[i] for plugin, column in table.items()},
                self._new_locks(entry),
                self._scorer.gauge.waste(entry.node, self._ways(entry)) if self._scorer.gauge else None,
                starts(self._attempt.state, entry.solution)[1] if self._warmth and entry.solution else 0,
            )
            for i, entry in enumerate(entries)
        ]

    def is_as_wished(self, winner: Winner, rival: Contest, other: Winner) -> bool:
        """Whether a winner is as good in what the pod states as that of another contest."""
        choices = [rival._choices_at(*other[:2]), self._choices_at(*winner[:2])]
        table = self._scorer.table([other.node, winner.node], choices)
        return 1 in packing.rivals(table, 0, stated_spread=not self._scorer.spreads_by_default, reserve=False)

    def _table(self, entries: Sequence[_Entry]) -> Table:
        return self._scorer.table([entry.node for entry in entries], [entry.choices for entry in entries])

    def _enter(self, node: Node) -> _Entry:
        promised = tuple(_first_way(ways, node.name) for ways in self._listed) if self._listed else ()
        return _Entry(node, self._settled + promised + self._hoped)

    def _new_locks(self, entry: _Entry) -> int:
        """How many devices the pod locks on a node. Before the search, the least number that is possible."""
        if entry.opens is None:
            name = entry.node.meta.name
            opened = {way.lock: way.devices for _, way in self._ways(entry) if name not in way.packed}
            entry.opens = bool(opened)
            opened.pop(frozenset(), None)  # a request without keys locks nothing
            entry.locks = sum(opened.values())
        return entry.locks if entry.solution is None else entry.solution.new_locks

    def _search(self, entry: _Entry) -> bool:
        """Replace the promise of an entry by the result of a search. Returns whether its scores stand."""
        attempt, promise = self._attempt, entry.choices
        entry.solution = attempt.search(entry.node)
        entry.failed = entry.solution is None
        if entry.solution is not None and promise:
            entry.choices = self._choices_at(entry.node, entry.solution)
        if (
            self._warmth is not None
            and self._corrected < MAX_COMPARED
            and self._costs_more(entry, self._warmth)
        ):
            self._corrected += 1
            return False
        return not entry.failed and entry.choices == promise

    def _costs_more(self, entry: _Entry, warmth: Warmth) -> bool:
        """Replace the promised cost of an entry by that of its solution, if that is higher."""
        if entry.solution is None:
            return True
        promised = self._cost(entry)
        entry.cost = max(promised, warmth.found(entry.node, entry.solution))
        return entry.cost > promised

    def _choices_at(self, node: Node, solution: Solution) -> tuple[int, ...]:
        claims = self._attempt.pod_claims
        ordinary = _choices(claims.others, self._attempt.ordinary[node.name]) if self._hoped else ()
        return self._settled + _choices(claims.ours, solution) + ordinary

    def _allocated_choices(self) -> Iterator[int]:
        for claim in self._attempt.pod_claims.allocated:
            allocation = self._attempt.state.allocation_of(claim)
            yield from _indexes(
                claim, {result.request for result in allocation.results} if allocation else set()
            )


def _first_way(ways: Sequence[Supply], node: str) -> int:
    return next((index for index, way in enumerate(ways) if node in way.packed or node in way.open), 0)


def _choices(claims: Sequence[Claim], solution: Solution) -> tuple[int, ...]:
    return tuple(
        index
        for claim, results in zip(claims, solution.results, strict=True)
        for index in _indexes(claim, {chosen.leaf.name for chosen in results})
    )


def _indexes(claim: Claim, allocated: set[str]) -> Iterator[int]:
    """Yield, for each firstAvailable of a claim, the index of the alternative that has devices."""
    for request in claim.requests:
        if request.first_available:
            yield from (i for i, (name, _) in enumerate(request.alternatives()) if name in allocated)
