"""Says which nodes and devices are no worse for a moved pod's workload than the pod's current place.

kube-scheduler's filters see the old pod too, and never look at a pod again. So a place that passes them can
still be a loss once the old pod is gone. Here, the old pod does not count. A replacement

1. keeps its node, if it has data in a hostPath;
2. leaves its workload on two nodes and in two zones, if it had them before its first move;
3. keeps its spread constraints, required or not, or at least makes no skew larger;
4. stays near the pods whose affinity only it meets;
5. gets a node that meets each kind of preference as well as the old node;
6. gets the same alternative of each `firstAvailable`;
7. gets no device with less memory (:mod:`memory`).
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from enum import StrEnum
from itertools import islice
from operator import attrgetter
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import Claim, Node, Pod
from sharing_affinity.api.core.affinity import NO_PREFERENCES, Spread
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.scores import Scorer
from sharing_affinity.engine.relocation import Mover
from sharing_affinity.engine.types import PodKey
from sharing_affinity.nodes import scores
from sharing_affinity.nodes.census import Headcount
from sharing_affinity.nodes.domains import ZONE, Topology
from sharing_affinity.nodes.fit import untolerated
from sharing_affinity.nodes.selection import Namespaces, Selection
from sharing_affinity.nodes.topology import affordable, count, count_spread, fewest_pods

_ZONES: Final = Topology(ZONE)


class Loss(StrEnum):
    """What a workload would lose in another place."""

    HOST_PATH = "its data is in a hostPath of its node"
    NODES = "all replicas would be on one node"
    ZONES = "all replicas would be in one zone"
    SPREAD = "the move would break a topology spread constraint"
    COMPANY = "another pod has an affinity to it"
    PREFERENCE = "its replacement would get a node that it prefers less"
    MEMORY = "its replacement would get a device with less memory, and its claim states no amount"
    ALTERNATIVE = "its replacement would get another alternative of firstAvailable"


class Redundancy(NamedTuple):
    """Whether the pods of a controller are on several nodes, and in several zones."""

    nodes: bool
    zones: bool


def redundancy_of(state: Handle, pod: Pod) -> Redundancy:
    replicas = _replicas(state, pod)
    return Redundancy(len(replicas.by_node) > 1, len(replicas.by_domain(_ZONES)) > 1)


def redundancy_before_move(state: Handle, released: Pod) -> Redundancy:
    """Return the redundancy that the replicas of a released pod had when its move began."""
    assert released.move is not None
    replicas = state.workload_objects.owned_by(released.move.replica_set_uid)
    names = {pod.node_name for pod in replicas if not released.move.is_new(pod.meta.uid)}
    nodes = [state.nodes[name] for name in {released.node_name, *names} if name in state.nodes]
    return Redundancy(len(nodes) > 1, len({_ZONES.group_of(node) for node in nodes}) > 1)


def _replicas(state: Handle, pod: Pod) -> Headcount:
    selection = Selection((Namespaces((pod.meta.namespace,)),), (), pod.controller, ending=False)
    return state.population.census.headcount(selection)


def has_host_data(state: Handle, pod: Pod) -> bool:
    """Check for data in a hostPath, of the pod itself or of one of its PersistentVolumes."""
    storage = state.population.storage
    for name in pod.volumes:
        claim = storage.claims.get((pod.meta.namespace, name))
        volume = storage.volumes.get(claim.volume) if claim is not None else None
        if volume is not None and volume.is_host_path and volume.node_affinity is None:
            return True
    return bool(pod.replica.local_data.host_paths)


def may_go_anywhere(state: Handle, pod: Pod) -> bool:
    """Check that nothing but its workload's two nodes and zones can make a pod stay away from a node.

    Otherwise only a simulation shows whether the pod can join other pods.
    """
    has_rules = pod.pod_affinity or pod.pod_anti_affinity or pod.spread or pod.preferences != NO_PREFERENCES
    return not (has_rules or pod.host_ports or pod.replica.host_network or has_host_data(state, pod))


def second_domain(state: Handle, pod: Pod) -> Callable[[Node], bool] | None:
    """Return a check for the nodes on which a pending replica would give its workload a second node or zone.

    The replica could not leave such a node for the other replicas. None: there is no such node.
    """
    replicas = _replicas(state, pod)
    nodes, zones = tuple(islice(replicas.by_node, 2)), tuple(islice(replicas.by_domain(_ZONES), 2))
    has_other_zone = len(zones) == 1 and len(state.population.census.groups.by(_ZONES)) > 1
    if len(nodes) != 1 and not has_other_zone:
        return None
    return lambda node: bool(_only(nodes, node.name) or _only(zones, node.labels.get(ZONE)))


def keeping_redundancy(state: Handle, replicas: Iterable[Pod]) -> set[PodKey]:
    """Choose two replicas that keep a workload in two zones, or else on two nodes, if all others move."""
    placements = state.population.usage.placements()
    keys = sorted(
        pod.key for pod in replicas if placements.get(pod.key) in state.nodes and not pod.meta.deleting
    )
    nodes = {key: state.nodes[placements[key]] for key in keys}
    for domain_of in (_ZONES.group_of, attrgetter("name")):
        if second := next((key for key in keys if domain_of(nodes[key]) != domain_of(nodes[keys[0]])), None):
            return {keys[0], second}
    return set()


class _Skew(NamedTuple):
    """The pod counts of a topology spread constraint by domain, and the most pods allowed in a domain."""

    topology: Topology
    domains: Mapping[str, int]
    limit: int
    is_within_limit: bool

    def grows(self, home: Node, node: Node) -> bool:
        old, new = self.topology.group_of(home), self.topology.group_of(node)
        if old is None or new is None:
            return old is not None
        there = self.domains.get(new, 0)
        if there <= self.domains.get(old, 0):
            return False
        return not (self.is_within_limit and there < self.limit)


class Baseline:
    """Compares other nodes with a pod's current node ``home``, to find what a move would lose.

    The pod must have left in the simulation, and ``attempt`` is the scheduling attempt of its replacement.
    All counts are copied, so the old pod may return for the search of a place beside it.
    """

    def __init__(self, state: Handle, attempt: Attempt, home: Node, redundancy: Redundancy) -> None:
        self._state, self._pod, self.home = state, attempt.pod, home
        self.keeps_node = has_host_data(state, attempt.pod)
        replicas = _replicas(state, attempt.pod)
        self.with_replicas = {home.name, *replicas.by_node} if attempt.pod.replica.host_network else set()
        """For a pod on the host's network, the nodes on which another replica has its ports."""
        self._only_node = _only(replicas.by_node, home.name) if redundancy.nodes else None
        self._only_zone = (
            _only(replicas.by_domain(_ZONES), home.labels.get(ZONE)) if redundancy.zones else None
        )
        self._skews = [*self._skews_of(self._pod.spread), *self._skews_of(self._pod.preferences.spread)]
        self._awaited_in = set(self._topologies_of_dependents(attempt))
        self._attractions = [one._replace(domains=dict(one.domains)) for one in Scorer(attempt).attractions]
        self._at_home = self._preferences(home)

    def loss(self, node: Node) -> Loss | None:
        """Return what the workload would lose if the pod moved to a node, or None.

        The devices are not compared here; `keeps_alternatives` does that.
        """
        if node.name == self.home.name:
            return None
        if self.keeps_node:
            return Loss.HOST_PATH
        if node.name == self._only_node:
            return Loss.NODES
        if self._only_zone is not None and node.labels.get(ZONE) in (self._only_zone, None):
            return Loss.ZONES
        if any(skew.grows(self.home, node) for skew in self._skews):
            return Loss.SPREAD
        if any(node.labels.get(key) != self.home.labels[key] for key in self._awaited_in):
            return Loss.COMPANY
        if any(there < here for there, here in zip(self._preferences(node), self._at_home, strict=True)):
            return Loss.PREFERENCE
        return None

    def _skews_of(self, constraints: tuple[Spread, ...]) -> Iterator[_Skew]:
        census = self._state.population.census
        keys = frozenset(one.topology_key for one in constraints)
        for spread in affordable(census, constraints):
            counted = count_spread(census, self._pod, spread, keys)
            limit = fewest_pods(census, counted, spread) + spread.max_skew
            most = max(counted.domains.values(), default=0)
            yield _Skew(counted.topology, dict(counted.domains), limit, most <= limit)

    def _topologies_of_dependents(self, attempt: Attempt) -> Iterator[str]:
        """Yield the topology keys of the pod affinities that only the moving pod satisfies in its domain."""
        census = self._state.population.census
        for rule, pods in attempt.neighbours.rules:
            topology, domain = Topology(rule.topology_key), self.home.labels.get(rule.topology_key)
            is_awaited = (rule.weight or 0) > 0 and domain in pods.by_domain(topology)
            if is_awaited and domain not in count(census, rule.selection, topology).domains:
                yield rule.topology_key

    def _preferences(self, node: Node) -> tuple[int, int, int]:
        """Score a node by node affinity, inter-pod affinity and PreferNoSchedule taints. More is better."""
        return (
            scores.matched_weight(self._pod.preferences.nodes, node),
            scores.pull(self._attractions, node.labels),
            -untolerated(self._pod.tolerations, node, ("PreferNoSchedule",)),
        )


def _only(domains: Collection[str], home: str | None) -> str | None:
    """Return the node or zone that has all other replicas. None if there are several, or it is ``home``."""
    return next(iter(domains)) if len(domains) == 1 and home not in domains else None


def keeps_alternatives(mover: Mover, holds: Iterable[tuple[DeviceId, Hold]]) -> bool:
    """Check that a replacement pod gets the same `firstAvailable` alternatives as the old pod's claims."""
    had = {claim.meta.name: _allocated_requests(claim) for claim in mover.claims if claim.allocation}
    return all(hold.claim not in had or hold.request in had[hold.claim] for _, hold in holds)


def with_its_alternatives(claim: Claim) -> Claim:
    """Return a copy of a claim with only the `firstAvailable` alternatives that it was allocated."""
    had = _allocated_requests(claim)
    requests = []
    for request in claim.requests:
        kept = tuple(one for one in request.first_available if f"{request.name}/{one.name}" in had)
        requests.append(replace(request, first_available=kept) if kept else request)
    return replace(claim, requests=tuple(requests))


def _allocated_requests(claim: Claim) -> set[str]:
    return {result.request for result in claim.allocation.results} if claim.allocation else set()
