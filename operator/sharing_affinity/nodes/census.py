"""Counts pods by node and topology domain, for affinity and spreading.

A selection of pods is counted once, when a decision first needs it. From then on each pod that comes or goes
updates the count, so the next replica finds it ready. The pods that have an affinity term are always counted,
because their terms apply to any new pod.
"""

from collections import OrderedDict
from collections.abc import Collection, Iterator, Mapping
from typing import Final, NamedTuple

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.kubernetes_version import DEFAULT_VERSION
from sharing_affinity.nodes.domains import NodeGroups, Topology
from sharing_affinity.nodes.selection import OWNER, NamespaceLabels, Selection, SelectionIndex, selected_by
from sharing_affinity.nodes.usage import PodKey, Usage, add

MAX_TERMS: Final = 100
"""Maximum number of terms of one kind that count for a pod. kube-scheduler checks the others."""
_SELECTIONS: Final = 256
_TOPOLOGIES: Final = 8
_LABELS: Final = 32
"""Limits of what is kept up to date: selections, topologies of each, and indexed labels of a namespace."""


class Rule(NamedTuple):
    """An affinity term, as it applies to later pods. ``weight`` is ``None`` for required anti-affinity."""

    selection: Selection
    topology_key: str
    weight: int | None


def rules_of(pod: Pod) -> Iterator[Rule]:
    """Yield the terms of a pod. Its required affinity attracts other pods with the weight 1."""
    for weight, term in (
        *((None, term) for term in pod.pod_anti_affinity[:MAX_TERMS]),
        *((1, term) for term in pod.pod_affinity[:MAX_TERMS]),
        *pod.preferences.pods[:MAX_TERMS],
    ):
        yield Rule(selected_by((term,), pod.meta.namespace), term.topology_key, weight)


class Headcount:
    """The number of some pods on each node. ``coming`` are those that are not bound yet, with their node."""

    __slots__ = ("_domains", "_nodes", "by_node", "coming")

    def __init__(self, nodes: Mapping[str, Node]) -> None:
        self._nodes = nodes
        self._domains: dict[Topology, dict[str, int]] = {}
        self.by_node: dict[str, int] = {}
        self.coming: dict[PodKey, str] = {}

    def by_domain(self, topology: Topology) -> Mapping[str, int]:
        """The number of pods in each domain that has any."""
        counts = self._domains.get(topology)
        if counts is None:
            if len(self._domains) >= _TOPOLOGIES:
                self._domains.clear()
            counts = self._domains[topology] = {}
            for name, count in self.by_node.items():
                if name in self._nodes:
                    add(counts, topology.group_of(self._nodes[name]), count)
        return counts

    def count(self, pod: Pod, node: str, step: int) -> None:
        add(self.by_node, node, step)
        self.count_domains(self._nodes.get(node), step)
        if step < 0:
            self.coming.pop(pod.key, None)
        elif not pod.node_name:
            self.coming[pod.key] = node

    def count_domains(self, node: Node | None, step: int) -> None:
        if node is not None:
            for topology, counts in self._domains.items():
                add(counts, topology.group_of(node), step)


class _Residents:
    """The pods of a namespace by name, and by the values of those labels that selections have asked for."""

    def __init__(self) -> None:
        self.pods: dict[str, Pod] = {}
        self.labelled: dict[str, dict[str, set[str]]] = {}

    def count(self, pod: Pod, step: int) -> None:
        if step > 0:
            self.pods[pod.meta.name] = pod
        else:
            del self.pods[pod.meta.name]
        for label in self.labelled:
            self._index(label, pod, step)

    def having(self, label: str, values: Collection[str]) -> list[Pod]:
        if label not in self.labelled:
            if len(self.labelled) >= _LABELS:
                self.labelled.clear()
            self.labelled[label] = {}
            for pod in self.pods.values():
                self._index(label, pod, 1)
        return [self.pods[name] for value in values for name in self.labelled[label].get(value, ())]

    def _index(self, label: str, pod: Pod, step: int) -> None:
        value = pod.owner if label == OWNER else pod.labels.get(label)
        if value is not None:
            names = self.labelled[label].setdefault(value, set())
            (names.add if step > 0 else names.remove)(pod.meta.name)
            if not names:
                del self.labelled[label][value]


class Census:
    """Headcounts of the pods in ``usage``. The owner reports all changes of pods, nodes and namespaces."""

    def __init__(self, usage: Usage, nodes: Mapping[str, Node], namespaces: NamespaceLabels) -> None:
        self.nodes, self.namespaces, self._usage = nodes, namespaces, usage
        self.groups = NodeGroups(nodes)
        self.version = DEFAULT_VERSION
        """Of the kube-scheduler whose counts these are."""
        self.steps = 0
        """Grows by one for each pod that is compared with a new selection."""
        self.rule_steps = 0
        """Grows by one for each term of a counted pod that is stored, removed, or compared with a new pod."""
        self._residents: dict[str, _Residents] = {}
        self._selected: OrderedDict[Selection, Headcount] = OrderedDict()
        self._selections: SelectionIndex[tuple[Selection, Headcount]] = SelectionIndex()
        self._ruling: dict[Rule, Headcount] = {}
        self._rules: SelectionIndex[tuple[Rule, Headcount]] = SelectionIndex()

    def headcount(self, selection: Selection) -> Headcount:
        """Count the selected pods."""
        found = self._selected.pop(selection, None)
        if found is None:
            if len(self._selected) >= _SELECTIONS:
                self._forget(next(iter(self._selected)))
            found = Headcount(self.nodes)
            for pod in self._candidates(selection):
                self.steps += 1
                if selection.includes(pod, self.namespaces):
                    found.count(pod, self._usage.placements()[pod.key], 1)
            self._selections.add(selection, (selection, found))
        self._selected[selection] = found
        return found

    def rules_about(self, pod: Pod) -> Iterator[tuple[Rule, Headcount]]:
        """Yield the terms of other pods that select a pod, each with the pods that have it."""
        for rule, headcount in self._rules.near(pod):
            self.rule_steps += 1
            if rule.selection.includes(pod, self.namespaces) and self.can_judge(rule.selection):
                yield rule, headcount

    def can_judge(self, selection: Selection) -> bool:
        """Whether the namespaces are known, or their labels do not matter."""
        return bool(self.namespaces) or not selection.namespace_labels

    def _candidates(self, selection: Selection) -> Iterator[Pod]:
        wanted, anchor = selection.namespaces[0], selection.anchor
        for name in self._residents if wanted.selector else self._residents.keys() & wanted.names:
            residents = self._residents[name]
            if wanted.include(name, self.namespaces):
                if anchor is not None and anchor[0] not in residents.labelled:
                    self.steps += len(residents.pods) // 5  # indexing is that much faster than comparing
                yield from residents.pods.values() if anchor is None else residents.having(*anchor)

    def _forget(self, selection: Selection) -> None:
        self._selections.remove(selection, (selection, self._selected.pop(selection)))

    def pod_counted(self, pod: Pod, node: str, step: int) -> None:
        """A pod came to a node (1) or left it (-1)."""
        namespace = pod.meta.namespace
        residents = self._residents.get(namespace) or self._residents.setdefault(namespace, _Residents())
        residents.count(pod, step)
        if not residents.pods:
            del self._residents[namespace]
        for selection, headcount in self._selections.near(pod):
            if selection.includes(pod, self.namespaces):
                headcount.count(pod, node, step)
        if pod.pod_anti_affinity or pod.pod_affinity or pod.preferences.pods:
            for rule in rules_of(pod):
                self._count_rule(rule, pod, node, step)

    def _count_rule(self, rule: Rule, pod: Pod, node: str, step: int) -> None:
        headcount, self.rule_steps = self._ruling.get(rule), self.rule_steps + 1
        if headcount is None:
            headcount = self._ruling[rule] = Headcount(self.nodes)
            self._rules.add(rule.selection, (rule, headcount))
        headcount.count(pod, node, step)
        if not headcount.by_node:
            self._rules.remove(rule.selection, (rule, self._ruling.pop(rule)))

    def node_changed(self, name: str, before: Node | None, after: Node | None) -> None:
        self.groups.node_changed(before, after)
        rules = {rule for pod in self._usage.load(name).pods.values() for rule in rules_of(pod)}
        for headcount in (*self._selected.values(), *(self._ruling[rule] for rule in rules)):
            if count := headcount.by_node.get(name):
                headcount.count_domains(before, -count)
                headcount.count_domains(after, count)

    def namespace_changed(self, name: str) -> None:
        if name in self._residents:
            for selection in [s for s in self._selected if s.namespace_labels]:
                self._forget(selection)
