"""Required inter-pod affinity and anti-affinity, and DoNotSchedule topology spread.

Namespace label selectors, minDomains and matchLabelKeys are ignored, and so are further terms of a pod with
very many. kube-scheduler checks them again, so a wrong answer costs only a retry.

The constraints of a pod are turned into topology domains once. Then only the labels of each node are needed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.affinity import PodAffinityTerm, Spread
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.nodes.fit import is_repelled, selects
from sharing_affinity.nodes.usage import Found, Usage

MAX_STEPS: Final = 100_000
"""Maximum number of kinds of pods and nodes to look at for one pod, which takes a few hundredths of a
second."""


@dataclass(frozen=True, slots=True)
class _Spread:
    """A spread constraint: the pods that count by domain. ``own`` is 1 if the pod itself counts."""

    key: str
    counts: Mapping[str, int]
    own: int
    max_skew: int


class Neighbours:
    """The constraints between one pod and all others."""

    def __init__(self, pod: Pod, usage: Usage, nodes: Mapping[str, Node]) -> None:
        self._pod, self._usage, self._nodes = pod, usage, nodes
        self._steps = MAX_STEPS
        self._wanted, self._anywhere = self._find_wanted()
        self._unwanted = [
            (term.topology_key, self._domains(term, self._selected(term)))
            for term in pod.pod_anti_affinity
            if self._is_judged(term)
        ]
        self._repelled = set(self._find_repelled())
        self._spread = list(self._find_spread())

    def reason(self, node: Node) -> Finding | None:
        """Why the pod cannot run on a node."""
        for key, domains in self._wanted:
            domain = node.labels.get(key)
            if domain is None or not (self._anywhere or domain in domains):
                return Cause.POD_AFFINITY()
        for key, domains in self._unwanted:
            if node.labels.get(key) in domains:
                return Cause.POD_ANTI_AFFINITY()
        for key, repelled in self._repelled:
            if node.labels.get(key) == repelled:
                return Cause.EXISTING_ANTI_AFFINITY()
        for spread in self._spread:
            domain = node.labels.get(spread.key)
            if domain is None:
                return Cause.SPREAD_LABEL()
            least = min(spread.counts.values(), default=0)
            if spread.counts.get(domain, 0) + spread.own - least > spread.max_skew:
                return Cause.SPREAD()
        return None

    def _is_judged(self, term: PodAffinityTerm) -> bool:
        return not term.namespace_labels and self._steps > 0

    def _find_wanted(self) -> tuple[list[tuple[str, frozenset[str]]], bool]:
        """For each affinity term, the domains with a pod that all terms select.

        The second value is true if the pod can go anywhere, because it is the first of a group that selects
        itself.
        """
        pod = self._pod
        terms = [term for term in pod.pod_affinity if self._is_judged(term)]
        if not terms:
            return [], False
        own = pod.meta.namespace
        matching = [
            (kind, counts)
            for kind, counts in self._selected(terms[0])
            if all(_selects(term, own, kind.namespace, dict(kind.labels)) for term in terms[1:])
        ]
        wanted = [(term.topology_key, self._domains(term, matching)) for term in terms]
        first = not any(domains for _, domains in wanted)
        return wanted, first and all(_selects(term, own, own, pod.labels) for term in terms)

    def _find_repelled(self) -> Iterator[tuple[str, str]]:
        """The domains that the anti-affinity of other pods excludes."""
        pod = self._pod
        for kind, counts in self._usage.repelling(pod):
            for term in kind.repels:
                self._steps -= 1
                if self._is_judged(term) and _selects(term, kind.namespace, pod.meta.namespace, pod.labels):
                    for domain in self._domains(term, [(kind, counts)]):
                        yield term.topology_key, domain

    def _domains(self, term: PodAffinityTerm, found: Iterable[Found]) -> frozenset[str]:
        domains = set()
        for _, counts in found:
            self._steps -= len(counts)
            for name in counts:
                node = self._nodes.get(name)
                if node is not None and term.topology_key in node.labels:
                    domains.add(node.labels[term.topology_key])
        return frozenset(domains)

    def _selected(self, term: PodAffinityTerm) -> Iterator[Found]:
        """The other pods that a term selects."""
        namespaces = None if term.all_namespaces else term.namespaces or (self._pod.meta.namespace,)
        for kind, counts in self._usage.around(self._pod, namespaces):
            self._steps -= 1
            if term.selector is not None and term.selector.matches(dict(kind.labels)):
                yield kind, counts

    def _find_spread(self) -> Iterator[_Spread]:
        pod, nodes = self._pod, self._nodes
        keys = {spread.topology_key for spread in pod.spread}
        # A node counts only if it has the keys of all constraints.
        labelled = [n for n in nodes.values() if keys <= n.labels.keys()] if keys else []
        for spread in pod.spread:
            if self._steps <= 0:
                return
            self._steps -= len(labelled)
            key, selector = spread.topology_key, spread.selector
            among = {n.name for n in labelled if _counts(spread, pod, n)}
            totals = {nodes[name].labels[key]: 0 for name in among}
            for kind, counts in self._usage.around(pod, (pod.meta.namespace,)):
                self._steps -= 1
                if kind.ending or selector is None or not selector.matches(dict(kind.labels)):
                    continue
                for name, count in counts.items():
                    if name in among:
                        totals[nodes[name].labels[key]] += count
            own = selector is not None and selector.matches(pod.labels)
            yield _Spread(key, totals, int(own), spread.max_skew)


def namespaces_around(pod: Pod) -> frozenset[str]:
    """The namespaces whose pods matter for the constraints of a pod. An empty name stands for all."""
    found = {pod.meta.namespace} if pod.spread else set()
    for term in (*pod.pod_affinity, *pod.pod_anti_affinity):
        everywhere = term.all_namespaces or term.namespace_labels
        found.update(("",) if everywhere else term.namespaces or (pod.meta.namespace,))
    return frozenset(found)


def _selects(term: PodAffinityTerm, owner: str, namespace: str, labels: Mapping[str, str]) -> bool:
    """Whether a term of a pod in the namespace ``owner`` selects a pod."""
    if not term.all_namespaces and namespace not in (term.namespaces or (owner,)):
        return False
    return term.selector is not None and term.selector.matches(labels)


def _counts(spread: Spread, pod: Pod, node: Node) -> bool:
    """Whether a node counts for a spread constraint, by its inclusion policies."""
    if spread.by_affinity and not selects(pod, node):
        return False
    return not (spread.by_taints and is_repelled(pod, node))
