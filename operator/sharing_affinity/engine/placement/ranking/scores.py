"""Scores the nodes that fit a pod, with those plugins of :mod:`sharing_affinity.nodes.scores` that apply.

Replicas are recognised by their owner. This gives the same pods as kube-scheduler's selectors unless they
overlap, and needs no watch or permission.

The plugins are those of Kubernetes 1.37, also on 1.36.
"""

from collections.abc import Iterator, Sequence
from math import inf
from typing import Final

from sharing_affinity.api import Node
from sharing_affinity.api.core.affinity import Spread
from sharing_affinity.api.parsing.selectors import LabelSelector
from sharing_affinity.engine.placement.claims.pod_claims import ClaimReader, PodClaims
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking import waste
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import PodKey, ScoringStrategy
from sharing_affinity.nodes import scores
from sharing_affinity.nodes.domains import HOSTNAME, ZONE, Topology
from sharing_affinity.nodes.scores import WEIGHTS, Attraction
from sharing_affinity.nodes.selection import selected_by
from sharing_affinity.nodes.topology import Count, affordable, count, count_spread

_DEFAULT_SKEWS: Final = ((HOSTNAME, 3), (ZONE, 5))
type Table = dict[str, list[int]]
"""By plugin, the weighted score of each node."""


class Scorer:
    """Scores nodes for one pod with kube-scheduler's score plugins.

    ``spreads`` is true if the pod gets the least used devices (`allocationPolicy: Spread`).
    """

    def __init__(self, attempt: Attempt, spreads: bool = False) -> None:
        self._attempt, self._pod = attempt, attempt.pod
        self._surroundings = attempt.state.surroundings
        self.spreads_by_default = not (self._pod.spread or self._pod.preferences.spread)
        self.spread = self._default_spread() if self.spreads_by_default else self._stated_spread()
        self.replicas = self.spread[0][1].pods.by_node if self.spread and self.spreads_by_default else {}
        """By node, the number of replicas that default topology spreading counts against this pod."""
        self.attractions = [found for found in self._find_attractions() if found.domains]
        self.has_preferences = bool(self.spread or self.attractions or self._pod.preferences.nodes)
        self.gauge = waste.Gauge(attempt, spreads) if waste.counts(attempt) else None
        """The estimator of wasted devices. If it is set, it replaces the scores for CPU and memory."""

    def table(self, nodes: Sequence[Node], choices: Sequence[Sequence[int]]) -> Table:
        """Return the weighted score of each node, by plugin.

        ``choices`` has, for each node, the indexes of the firstAvailable subrequests that get devices there.
        """
        pod, volumes = self._pod, self._attempt.volumes
        found: Table = {}
        found["TaintToleration"] = (
            scores.taint_toleration(pod, nodes) if self._surroundings.shunned else [100] * len(nodes)
        )
        if pod.preferences.nodes:
            found["NodeAffinity"] = scores.node_affinity(pod, nodes)
        if self.spread:
            found["PodTopologySpread"] = scores.pod_topology_spread(self.spread, nodes)
        if self.attractions:
            found["InterPodAffinity"] = scores.inter_pod_affinity(self.attractions, nodes)
        if any(choices):
            found["DynamicResources"] = scores.dynamic_resources(choices)
        if self.gauge is None:
            found |= self._resources(nodes)
        if volumes is not None:
            found["VolumeBinding"] = [volumes.score(node) for node in nodes]
        for plugin, column in found.items():
            if (weight := WEIGHTS[plugin]) != 1:
                found[plugin] = [weight * score for score in column]
        return found

    def _resources(self, nodes: Sequence[Node]) -> Table:
        pod, state = self._pod, self._attempt.state
        found: Table = {}
        loaded = [(node, state.usage.load(node.meta.name)) for node in nodes]
        most = state.options.scoring_strategy is ScoringStrategy.MOST_ALLOCATED
        found["NodeResourcesFit"] = [
            scores.node_resources_fit(pod, node, load, most) for node, load in loaded
        ]
        if "cpu" in pod.requests or "memory" in pod.requests:
            found["NodeResourcesBalancedAllocation"] = [
                scores.balanced_allocation(pod, node, load) for node, load in loaded
            ]
        return found

    def _stated_spread(self) -> list[tuple[int, Count]]:
        census, stated = self._surroundings.census, self._pod.preferences.spread
        labels = frozenset(spread.topology_key for spread in stated)
        return [(s.max_skew, count_spread(census, self._pod, s, labels)) for s in affordable(census, stated)]

    def _default_spread(self) -> list[tuple[int, Count]]:
        """Count pods for the default topology spread constraints. Returns each maxSkew with its counts.

        Pods count if they have the same controller, and if all Services of this pod select them.
        """
        pod, census = self._pod, self._surroundings.census
        services = self._surroundings.services.of(pod)
        if not services and not pod.owner:
            return []
        selector = LabelSelector(tuple(dict.fromkeys(r for s in services for r in s.selector.requirements)))
        spreads = (
            Spread(skew, key, selector, by_affinity=True, by_taints=False) for key, skew in _DEFAULT_SKEWS
        )
        return [(s.max_skew, count_spread(census, pod, s, frozenset(), pod.owner)) for s in spreads]

    def _find_attractions(self) -> Iterator[Attraction]:
        census = self._surroundings.census
        for weight, term in affordable(census, self._pod.preferences.pods):
            selection = selected_by((term,), self._pod.meta.namespace)
            if census.can_judge(selection):
                counted = count(census, selection, Topology(term.topology_key))
                yield Attraction(weight, term.topology_key, counted.domains, counted.pods.by_node)
        for rule, pods in self._attempt.neighbours.rules:
            if rule.weight is not None:
                key = rule.topology_key
                yield Attraction(rule.weight, key, pods.by_domain(Topology(key)), pods.by_node)


def ranked_nodes(state: ClusterState, reader: ClaimReader, key: PodKey) -> list[str]:
    """List the feasible nodes of a pod, the highest score first, as kube-scheduler would rank them.

    The pod's claims are ignored. Simulations use this to imitate kube-scheduler.
    """
    with WhatIf(state) as world:
        world.count(pod := state.pods[key], "")
        attempt = Attempt(state, reader, PodClaims(pod), inf)
        # A resource that a DeviceClass maps needs devices, unless a device plugin offers it.
        offering = (n for n in state.nodes.values() if all(map(n.allocatable.get, attempt.mapped)))
        if not (nodes := list(filter(attempt.fits, offering))):
            return []
        scores = zip(*Scorer(attempt).table(nodes, [()] * len(nodes)).values(), strict=True)
    totals = {node.name: sum(row) for node, row in zip(nodes, scores, strict=True)}
    return sorted(totals, key=lambda name: (-totals[name], name))
