"""Chooses the nodes that are scored for a pod.

Up to 100 nodes with matching devices, these are all that fit, as in kube-scheduler. A larger cluster gives a
sample: some nodes of each zone, and some of those that the pod prefers or does not mind, each with and
without a compatible lock, and with its preferred keys. The name of the pod says where its sample starts, so a
decision repeats.

Where :mod:`waste` counts, the sample starts with the nodes that are likely to waste little: the fullest
devices with the lock, nodes in use, and whole nodes of several types. While claims select models, it also has
nodes of the models that they need least.

For a pod that spreads over devices, it also has nodes with the least used devices that the pod can join. If
the pod prefers no node, the nodes with the least used devices are enough.

If no node of the sample has the devices, the other nodes follow in batches.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import chain, filterfalse, groupby, islice
from operator import attrgetter
from typing import Final, NamedTuple
from zlib import crc32

from sharing_affinity.api import Node
from sharing_affinity.api.parsing.selectors import Term
from sharing_affinity.engine.placement.candidates.node_lists import Tier, listed, rotated
from sharing_affinity.engine.placement.candidates.node_order import Choice, Supply, backoff_order, ordered
from sharing_affinity.engine.placement.claims.pod_claims import Alternative
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.least_used import LeastUsed
from sharing_affinity.engine.placement.ranking.scores import Scorer
from sharing_affinity.engine.types import ScoringStrategy
from sharing_affinity.nodes.domains import HOSTNAME, ZONE
from sharing_affinity.nodes.fit import untolerated
from sharing_affinity.nodes.scores import matched_weight, pull

ALL_NODES: Final = 100
"""Up to this many nodes, all are scored."""
_PLAIN: Final = 8
"""Number of nodes to take from a candidate list if only free resources decide the rank."""
_IN_USE: Final = 64
"""Maximum number of nodes with allocated devices to try."""
_SOME: Final = 3
"""Number of nodes to take from each zone, and for each preference of the pod."""
_AREAS: Final = 4
"""After this many groups of nodes (`Area`) are sampled, only groups in a further zone are added."""
_TYPES: Final = 16
"""Maximum number of node types to try."""
_LISTS: Final = 8
"""Maximum number of request alternatives, and of affinity terms, for which nodes are sampled."""


class Area(NamedTuple):
    """The key of a group of nodes: their weight in a pod's preferred node affinity, and their domains.

    ``domains`` are topology labels with their values, such as the zone.
    """

    weight: int
    domains: tuple[tuple[str, str], ...]


type _Members = list[tuple[Area, Sequence[str]]]


class _Areas(NamedTuple):
    terms: tuple[tuple[int, Term], ...]
    keys: tuple[str, ...]

    def group_of(self, node: Node) -> Area:
        domains = tuple((key, node.labels[key]) for key in self.keys if key in node.labels)
        return Area(matched_weight(self.terms, node), domains)


class Sample:
    """Draws the feasible nodes to score for a pod, in batches. No node is drawn twice."""

    def __init__(
        self, attempt: Attempt, scorer: Scorer, choice: Choice, least_used: LeastUsed | None
    ) -> None:
        self._attempt, self._scorer, self._choice = attempt, scorer, choice
        self._state, self._pod = attempt.state, attempt.pod
        self._least_used = least_used
        self._seen: set[str] = set()
        self._tainted = [self._state.surroundings.shunned]
        self._avoided: list[Collection[str]] = [*self._tainted]
        # To fill few nodes, all pods have to look at the same ones.
        fills_nodes = self._state.options.scoring_strategy is ScoringStrategy.MOST_ALLOCATED
        self._start = 0 if fills_nodes else crc32(self._pod.meta.name.encode())

    def batches(self) -> Iterator[list[Node]]:
        """Yield batches of feasible nodes: first the sample, and then all other nodes."""
        state, choice, now = self._state, self._choice, self._attempt.now
        if not state.node_backoff.of(self._pod):
            allowed = state.nodes if choice.only is None else choice.only
            small = min(len(allowed), sum(map(len, choice.matching))) <= ALL_NODES
            if self._only_packing_counts():
                yield from self._joining(choice.supplies[0][0], small)
            if not small:
                yield self._draw()
        for _, nodes in groupby(ordered(state, self._pod, choice, now), backoff_order(state, self._pod, now)):
            names = map(attrgetter("meta.name"), nodes)
            while batch := self._take(names, ALL_NODES, len(state.nodes)):
                yield batch

    def _joining(self, supply: Supply, small: bool) -> Iterator[list[Node]]:
        """Yield batches of feasible nodes that have a device with a compatible lock."""
        packed, gauge, patience = supply.packed, self._scorer.gauge, len(self._state.nodes)
        names = packed.names(self._start) if gauge is None else packed.kept(packed.tightest(self._start))
        if self._state.surroundings.shunned:
            names = filterfalse(self._has_soft_taint, names)
        if gauge is not None and not small and (batch := self._take(names, 1, patience)):
            # A pod that strands nothing on the fullest device needs no second choice.
            is_fair = gauge.takes_fair_share(batch[0], supply.way)
            yield batch if is_fair else batch + self._take(names, _SOME)
        while batch := self._take(names, ALL_NODES if small and gauge is None else _PLAIN, patience):
            yield batch

    def _only_packing_counts(self) -> bool:
        """Check whether any untainted node with a compatible lock outranks all other nodes for this pod.

        That is so for a pod with one request and no preferences or spreading. Such nodes are then tried
        first.
        """
        supplies = self._choice.supplies
        return (
            self._state.options.packing
            and self._least_used is None
            and not self._scorer.has_preferences
            and not self._pod.spread
            and not self._attempt.pod_claims.preferred
            and len(supplies) == len(supplies[0]) == 1
            and bool(supplies[0][0].lock)
            and not any(r.first_available for c in self._attempt.pod_claims.others for r in c.requests)
        )

    def _has_soft_taint(self, name: str) -> bool:
        node = self._state.nodes.get(name)
        return node is not None and untolerated(self._pod.tolerations, node, ("PreferNoSchedule",)) > 0

    def _take(self, names: Iterable[str], wanted: int, patience: int = ALL_NODES) -> list[Node]:
        """Return up to ``wanted`` of the nodes ``names`` that pass the filters and were not tried before.

        Gives up after ``patience`` nodes have failed. Once a node has passed, it gives up sooner.
        """
        found: list[Node] = []
        nodes, seen, fits = self._state.nodes, self._seen, self._attempt.fits
        for name in names:
            if name in seen or name not in nodes:
                continue
            seen.add(name)
            if fits(nodes[name]):
                found.append(nodes[name])
                patience = min(patience, 2 * wanted)
            else:
                patience -= 1
            if len(found) == wanted or patience <= 0:
                break
        return found

    def _draw(self) -> list[Node]:
        scorer = self._scorer
        ways = islice(chain.from_iterable(self._choice.supplies), _LISTS)
        tiers = [(tier, own.way, own) for own in ways for tier in (*self._joinable(own), own.open) if tier]
        least_used = self._least_used_nodes()
        tiers.sort(key=lambda one: one[0] is not least_used)
        company = [a.nodes for a in scorer.attractions if a.weight > 0 and a.key == HOSTNAME]
        company += [counted.pods.by_node for counted in self._attempt.neighbours.wanted]
        liked = [sorted(sorted(counts), key=counts.__getitem__, reverse=True) for counts in company[:_LISTS]]
        self._avoided += [a.nodes for a in scorer.attractions if a.weight < 0]
        self._avoided += [counted.pods.by_node for _, counted in scorer.spread]
        areas = self._areas() if scorer.has_preferences or self._pod.spread else []
        found: list[Node] = []
        joins = False
        if self._least_used is not None:
            found += self._take(self._least_used.nodes_of_old_pods(), _SOME)
        for tier, way, supply in tiers:
            for names in liked:
                found += self._take(filter(tier.__contains__, names), _SOME)
            in_use: list[str] = []
            some: list[Node] = []
            if scorer.gauge is not None and tier is supply.open:
                in_use = self._in_use(way)
                if not (areas and joins):  # otherwise a clean device wins only by its area
                    some = self._take(tier.kept(in_use, self._tainted), _PLAIN)
                    found += self._whole(tier, way)
                    if scorer.gauge.pressures:
                        found += self._least_scarce(tier, way, in_use)
            elif scorer.gauge is not None:
                some = self._take(tier.kept(tier.tightest(self._start), self._tainted), _SOME)
                joins = bool(some) and len(self._choice.supplies) == 1 and self._least_used is None
            found += some
            if areas:
                # With a gauge, the sample has the likely winners already.
                each = _SOME if scorer.gauge is None else 1 if joins and in_use else 2
                found += self._from_areas(tier, areas, in_use, each)
            elif len(some) < 2:
                wanted = max(_SOME, _PLAIN // len(tiers))
                calm = self._take(tier.names(self._start, self._avoided), wanted)
                found += calm or self._take(tier.names(self._start), wanted)
            if tier is least_used and any(map(self._has_no_drawback, found)):
                break
        return found

    def _least_used_nodes(self) -> Tier | None:
        """Return the nodes that outrank all others, if a pod spreads with one request and no preference."""
        scorer, supplies = self._scorer, self._choice.supplies
        prefers = scorer.attractions or self._pod.preferences.nodes or not scorer.spreads_by_default
        if self._least_used is None or prefers or self._attempt.pod_claims.others:
            return None
        if not (self._state.options.packing and len(supplies) == len(supplies[0]) == 1):
            return None
        return self._least_used.least_used_nodes(supplies[0][0])

    def _has_no_drawback(self, node: Node) -> bool:
        is_leaving = self._least_used is not None and self._least_used.is_leaving(node)
        return not (is_leaving or self._has_soft_taint(node.name))

    def _joinable(self, supply: Supply) -> Sequence[Tier]:
        """List the sets of nodes with devices in use that a request may join, most promising first."""
        if self._least_used is None:
            return supply.liked, supply.packed
        least = self._least_used.in_use(supply)[:1]
        return *(tier for _, tier in least), supply.liked, supply.packed

    def _in_use(self, way: Alternative) -> list[str]:
        fill, found = self._state.fill, []
        fill.refresh()
        for driver in _drivers(way):
            found += fill.some_in_use(driver, way.spec.count, self._start, _IN_USE)
        return found

    def _whole(self, tier: Tier, way: Alternative) -> list[Node]:
        """Draw feasible nodes without allocated devices from ``tier``, one for each of several node types.

        The types with the largest fraction of such nodes come first.
        """
        fill, found = self._state.fill, list[Node]()
        shares = {one: share for driver in _drivers(way) for one, share in fill.whole_shares(driver).items()}
        types = sorted([one for one in shares if one.devices >= way.spec.count])
        for one in sorted(types, key=shares.__getitem__, reverse=True)[:_TYPES]:
            names = islice(rotated(fill.whole[one], self._start), _PLAIN)
            found += self._take(tier.kept(names, self._tainted), 1, _SOME)
            if len(found) == _PLAIN:
                break
        return found

    def _least_scarce(self, tier: Tier, way: Alternative, in_use: Sequence[str]) -> list[Node]:
        """Draw some feasible nodes with the device models that other claims need least.

        These nodes may be a small part of the cluster.
        """
        found: list[Node] = []
        for own in filter(None, map(self._state.scarcity.pressures().get, _drivers(way))):
            found += self._take(tier.kept(sorted(in_use, key=own.on), self._tainted), 2, _SOME)
            for model in own.least()[:_LISTS]:
                names = islice(rotated(model.names, self._start), _PLAIN)
                if some := self._take(tier.kept(names, self._tainted), 1, _SOME):
                    found += some
                    break
        return found

    def _areas(self) -> _Members:
        """Group the nodes by the pod's preferences and topology domains, the most promising group first."""
        scorer, neighbours = self._scorer, self._attempt.neighbours
        keys = {ZONE, *(a.key for a in scorer.attractions), *(c.topology.key for _, c in scorer.spread)}
        keys.update(spread.topology_key for spread in self._pod.spread)
        grouping = _Areas(self._pod.preferences.nodes, tuple(sorted(keys - {HOSTNAME})))
        groups = self._state.surroundings.census.groups.by(grouping)

        def promise(area: Area) -> tuple[int, int, int, Area]:
            domains = dict(area.domains)
            pods = sum(c.domains.get(domains.get(c.topology.key, ""), 0) for _, c in scorer.spread)
            return -area.weight, -pull(scorer.attractions, domains), pods, area

        return [
            (a, groups[a]) for a in sorted(groups, key=promise) if not neighbours.is_full(dict(a.domains))
        ]

    def _from_areas(self, tier: Tier, areas: _Members, in_use: Sequence[str], each: int) -> list[Node]:
        found: list[Node] = []
        zones: list[str | None] = []
        for area, members in areas:
            zone = dict(area.domains).get(ZONE)
            if len(zones) >= _AREAS and (zone in zones or len(found) >= ALL_NODES):
                continue
            nodes = self._take(tier.kept(listed(in_use, members), self._avoided), 1) if in_use else []
            if len(nodes) < each:
                nodes += self._take(tier.among(members, self._start, self._avoided), each - len(nodes))
            nodes = nodes or self._take(tier.among(members, self._start), _SOME)
            if nodes:
                found += nodes
                zones.append(zone)
        return found


def _drivers(way: Alternative) -> list[str]:
    return sorted({driver for matches in way.matches for driver, _ in matches.sets})
