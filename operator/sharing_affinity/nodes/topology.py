"""Required inter-pod affinity and anti-affinity, and DoNotSchedule topology spread.

The constraints of a pod are turned into counts by topology domain once (:mod:`census`). Then only the labels
of each node are needed. Further terms of a pod with very many are ignored: kube-scheduler checks them again,
so a wrong answer costs only a retry.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/scheduler/framework/plugins/interpodaffinity/filtering.go
and https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/scheduler/framework/plugins/podtopologyspread/filtering.go
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from itertools import islice, takewhile
from typing import Final, NamedTuple

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.core.affinity import Spread
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.kubernetes_version import V1_38
from sharing_affinity.nodes.census import MAX_TERMS, Census, Headcount, rules_of
from sharing_affinity.nodes.domains import HOSTNAME, Topology
from sharing_affinity.nodes.selection import NOBODY, Namespaces, Selection, selected_by
from sharing_affinity.nodes.usage import PodKey, Usage

MAX_STEPS: Final = 100_000
"""Maximum number of pods and nodes to look at for the terms of one kind. This takes tenths of a second."""
MAX_RULES: Final = 1000
"""Maximum number of different terms of other pods that count for a pod."""


class Count(NamedTuple):
    """The pods that a constraint selects, and their number in each domain."""

    selection: Selection
    topology: Topology
    pods: Headcount
    domains: Mapping[str, int]


def count(census: Census, selection: Selection, topology: Topology) -> Count:
    pods = census.headcount(selection)
    return Count(selection, topology, pods, pods.by_domain(topology))


def count_spread(census: Census, pod: Pod, spread: Spread, labels: frozenset[str], owner: str = "") -> Count:
    """Count the pods for a spread constraint, on nodes with all ``labels``.

    An empty selector has no pods before 1.38, and all of the namespace since.
    """
    requirements = spread.selector.requirements if spread.selector is not None else ()
    selection = Selection((Namespaces((pod.meta.namespace,)),), requirements, owner, ending=False)
    topology = Topology(
        spread.topology_key,
        labels,
        frozenset(pod.node_selector.items() if spread.by_affinity else ()),
        pod.node_affinity if spread.by_affinity else None,
        pod.tolerations if spread.by_taints else None,
    )
    selects = requirements or owner or (spread.selector is not None and census.version >= V1_38)
    return count(census, selection if selects else NOBODY, topology)


def fewest_pods(census: Census, counted: Count, spread: Spread) -> int:
    """Return the pods of the emptiest domain, from which the skew of a spread constraint is measured."""
    used = len(counted.domains)
    everywhere = used >= max(spread.min_domains, 1) and used == len(census.groups.by(counted.topology))
    return min(counted.domains.values()) if everywhere else 0


def affordable[T](census: Census, terms: Sequence[T]) -> Iterable[T]:
    """The terms of a pod, until counting pods for them has taken too many steps."""
    limit = census.steps + MAX_STEPS
    return takewhile(lambda _: census.steps < limit, terms[:MAX_TERMS]) if terms else ()


class _Skew(NamedTuple):
    """A spread constraint. The emptiest domain has ``least`` pods, and the pod's may have ``lead`` more."""

    counted: Count
    least: int
    lead: int


class Neighbours:
    """The required constraints between one pod and all others.

    ``census`` has the pods of ``usage`` without this one. If it is missing, they are counted now.
    """

    def __init__(
        self, pod: Pod, usage: Usage, nodes: Mapping[str, Node], census: Census | None = None
    ) -> None:
        self._pod, self._census = pod, census or _census_around(pod, usage, nodes)
        self.rules = list(islice(self._census.rules_about(pod), MAX_RULES))
        """The terms of other pods that select this pod."""
        self.wanted = self._find_wanted()
        self._unwanted = list(self._find_unwanted())
        self._repelled = [
            (rule, pods.by_domain(Topology(rule.topology_key)))
            for rule, pods in self.rules
            if rule.weight is None
        ]
        self._skews = list(self._find_skews())
        self.matter = bool(self.wanted or self._unwanted or self._repelled or self._skews)

    def reason(self, node: Node, evicted: Collection[Pod] = ()) -> Finding | None:
        """Why the pod cannot run on a node, even if the ``evicted`` pods leave that node."""
        labels = node.labels
        if self.wanted and not self._has_company(labels, evicted):
            return Cause.POD_AFFINITY()
        for counted in self._unwanted:
            if self._left(counted, labels, evicted):
                return Cause.POD_ANTI_AFFINITY()
        for rule, domains in self._repelled:
            here = domains.get(labels[rule.topology_key], 0) if rule.topology_key in labels else 0
            if here and here > sum(theirs == rule for pod in evicted for theirs in rules_of(pod)):
                return Cause.EXISTING_ANTI_AFFINITY()
        for counted, least, lead in self._skews:
            if counted.topology.key not in labels:
                return Cause.SPREAD_LABEL()
            if self._left(counted, labels, evicted) > least + lead:
                return Cause.SPREAD()
        return None

    def is_full(self, domains: Mapping[str, str]) -> bool:
        """Whether a spread constraint excludes all nodes with these labels."""
        return any(self._left(counted, domains, ()) > least + lead for counted, least, lead in self._skews)

    def needs_bind(self, node: Node, is_binding: Callable[[PodKey], bool]) -> bool:
        """Whether kube-scheduler may refuse the node if it tries this pod before those placed earlier."""
        for counted in self.wanted:
            binding = self._binding(counted, is_binding)[node.labels[counted.topology.key]]
            if binding and binding == self._left(counted, node.labels, ()):
                return True
        for counted, _, lead in self._skews:
            here = self._left(counted, node.labels, ())
            for domain, binding in self._binding(counted, is_binding).items():
                if (
                    domain != node.labels[counted.topology.key]
                    and here > counted.domains[domain] - binding + lead
                ):
                    return True
        return False

    def _binding(self, counted: Count, is_binding: Callable[[PodKey], bool]) -> Counter[str]:
        nodes = self._census.nodes
        names = (name for key, name in counted.pods.coming.items() if name in nodes and is_binding(key))
        return Counter(d for name in names if (d := counted.topology.group_of(nodes[name])) is not None)

    def _left(self, counted: Count, labels: Mapping[str, str], evicted: Collection[Pod]) -> int:
        """The selected pods that stay in the domain of a node."""
        key = counted.topology.key
        here = counted.domains.get(labels[key], 0) if key in labels else 0
        if here and evicted:
            here -= sum(counted.selection.includes(pod, self._census.namespaces) for pod in evicted)
        return here

    def _has_company(self, labels: Mapping[str, str], evicted: Collection[Pod]) -> bool:
        """Whether the required affinity holds. The first pod of a group that selects itself needs none."""
        if any(counted.topology.key not in labels for counted in self.wanted):
            return False
        left = [self._left(counted, labels, evicted) for counted in self.wanted]
        if any(left):
            return all(left)
        first = all(counted.domains.keys() <= {labels[counted.topology.key]} for counted in self.wanted)
        return first and self.wanted[0].selection.includes(self._pod, self._census.namespaces)

    def _find_wanted(self) -> list[Count]:
        """Count the pods that all affinity terms select, for the topology of each term."""
        terms = self._pod.pod_affinity[:MAX_TERMS]
        if not terms or not self._census.can_judge(selection := selected_by(terms, self._pod.meta.namespace)):
            return []
        return [count(self._census, selection, Topology(term.topology_key)) for term in terms]

    def _find_unwanted(self) -> Iterator[Count]:
        for term in affordable(self._census, self._pod.pod_anti_affinity):
            selection = selected_by((term,), self._pod.meta.namespace)
            if self._census.can_judge(selection):
                yield count(self._census, selection, Topology(term.topology_key))

    def _find_skews(self) -> Iterator[_Skew]:
        pod, census = self._pod, self._census
        for spread in affordable(census, pod.spread):
            counted = count_spread(census, pod, spread, frozenset(s.topology_key for s in pod.spread))
            own = spread.selector is not None and spread.selector.matches(pod.labels)
            yield _Skew(counted, fewest_pods(census, counted, spread), spread.max_skew - own)


def _census_around(pod: Pod, usage: Usage, nodes: Mapping[str, Node]) -> Census:
    census = Census(usage, nodes, {})
    for key, node in usage.placements().items():
        if key != pod.key:
            census.pod_counted(usage.load(node).pods[key], node, 1)
    return census


def looks_beyond_host(pod: Pod, neighbours: Neighbours) -> bool:
    """Whether the zone of a node may matter for these constraints."""
    keys = [rule.topology_key for rule, _ in neighbours.rules if rule.weight is None]
    keys += [term.topology_key for term in (*pod.pod_affinity, *pod.pod_anti_affinity)]
    keys += [spread.topology_key for spread in pod.spread]
    return any(key != HOSTNAME for key in keys)


def namespaces_around(pod: Pod) -> frozenset[str]:
    """The namespaces whose pods matter for the constraints of a pod. An empty name stands for all."""
    found = {pod.meta.namespace} if pod.spread else set()
    for term in (*pod.pod_affinity, *pod.pod_anti_affinity):
        everywhere = term.all_namespaces or term.namespace_labels
        found.update(("",) if everywhere else term.namespaces or (pod.meta.namespace,))
    return frozenset(found)
