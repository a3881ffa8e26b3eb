"""Tracks the objects that relate pods to each other: namespaces, Services, budgets, quotas and priorities."""

from collections import Counter
from collections.abc import Collection, Mapping
from typing import override

from sharing_affinity.api import Pod
from sharing_affinity.api.core.quotas import Quota, parse_quota
from sharing_affinity.api.core.surroundings import (
    DisruptionBudget,
    Namespace,
    PriorityClass,
    Service,
    parse_disruption_budget,
    parse_namespace,
    parse_priority_class,
    parse_service,
)
from sharing_affinity.engine import hints
from sharing_affinity.engine.state.nodes import NodeTracker
from sharing_affinity.engine.state.routes import Route
from sharing_affinity.engine.types import Changes
from sharing_affinity.nodes import Usage
from sharing_affinity.nodes.callbacks import weakly
from sharing_affinity.nodes.census import Census
from sharing_affinity.nodes.selection import NAME_LABEL, Namespaces, Selection, SelectionIndex


class Selecting[T: (Service, DisruptionBudget)]:
    """An index of the Services or PodDisruptionBudgets by the pods that they select.

    They only rank nodes, so their changes requeue no pod. A change adds its namespace to ``touched``.
    """

    def __init__(self, touched: set[str]) -> None:
        self._touched = touched
        self._objects: dict[tuple[str, str], tuple[Selection, T]] = {}
        self._index: SelectionIndex[tuple[str, str]] = SelectionIndex()

    def of(self, pod: Pod) -> list[T]:
        """Return the Services or PodDisruptionBudgets that select a pod, sorted by name.

        As in kube-scheduler, an empty selector selects no pod.
        """
        near = (self._objects[key][1] for key in sorted(self._index.near(pod)))
        return [found for found in near if found.selector.matches(pod.labels)]

    def apply(self, view: T, now: float) -> Changes:
        key = (view.meta.namespace, view.meta.name)
        changes = self.remove(key, now)
        if view.selector.requirements:
            selection = Selection((Namespaces(key[:1]),), view.selector.requirements)
            self._objects[key] = (selection, view)
            self._index.add(selection, key)
        return changes

    def remove(self, key: tuple[str, str], _now: float) -> Changes:
        self._touched.add(key[0])
        if key in self._objects:
            self._index.remove(self._objects.pop(key)[0], key)
        return Changes()


class Budgets(Selecting[DisruptionBudget]):
    def __init__(self, touched: set[str]) -> None:
        super().__init__(touched)
        self._whole: dict[str, dict[str, DisruptionBudget]] = {}
        """The budgets that select all pods, by namespace and name."""

    def guarding(self, pod: Pod) -> list[DisruptionBudget]:
        """Return the budgets that the Eviction API applies to a pod."""
        return [*self.of(pod), *self._whole.get(pod.meta.namespace, {}).values()]

    @override
    def apply(self, view: DisruptionBudget, now: float) -> Changes:
        changes = super().apply(view, now)
        if view.selects_all:
            self._whole.setdefault(view.meta.namespace, {})[view.meta.name] = view
        return changes

    @override
    def remove(self, key: tuple[str, str], now: float) -> Changes:
        if self._whole.get(key[0], {}).pop(key[1], None) and not self._whole[key[0]]:
            del self._whole[key[0]]
        return super().remove(key, now)


class Quotas:
    """The ResourceQuotas of each namespace. They only limit moves, so their changes requeue no pod."""

    def __init__(self, touched: set[str]) -> None:
        self._touched = touched
        self._by_namespace: dict[str, dict[str, Quota]] = {}
        self.counted: dict[tuple[str, str], tuple[int, Counter[str]]] = {}
        """For a quota without a status: the number of all pods when its use was counted, and that use."""

    def of(self, namespace: str) -> Collection[Quota]:
        return self._by_namespace.get(namespace, {}).values()

    def apply(self, view: Quota, now: float) -> Changes:
        changes = self.remove(view.meta.key, now)
        self._by_namespace.setdefault(view.meta.namespace, {})[view.meta.name] = view
        return changes

    def remove(self, key: tuple[str, str], _now: float) -> Changes:
        self._touched.add(key[0])
        self.counted.pop(key, None)
        if self._by_namespace.get(key[0], {}).pop(key[1], None) and not self._by_namespace[key[0]]:
            del self._by_namespace[key[0]]
        return Changes()


class SurroundingsTracker:
    """Applies the events of namespaces, Services, PodDisruptionBudgets, ResourceQuotas and PriorityClasses.

    Also keeps the pod counts in `census` in step with pods and nodes.
    """

    def __init__(self, nodes: NodeTracker, usage: Usage) -> None:
        self._namespaces: dict[str, Mapping[str, str]] = {}
        self.touched: set[str] = set()
        """The namespaces in which a Service, a budget or a quota has changed. The reader empties the set."""
        self.services: Selecting[Service] = Selecting(self.touched)
        self.budgets, self.quotas = Budgets(self.touched), Quotas(self.touched)
        self.priority_classes: set[str] = set()
        """The names of the PriorityClasses, without the built-in ones.

        Only those may start with ``system-``.
        """
        self.shunned = nodes.shunned
        self.census = Census(usage, nodes.nodes, self._namespaces)
        usage.followers.append(weakly(self.census.pod_counted))
        nodes.followers.append(self.census.node_changed)

    def routes(self) -> dict[str, Route]:
        return {
            "Namespace": Route(parse_namespace, self._apply_namespace, self._remove_namespace),
            "Service": Route(parse_service, self.services.apply, self.services.remove),
            "PodDisruptionBudget": Route(parse_disruption_budget, self.budgets.apply, self.budgets.remove),
            "ResourceQuota": Route(parse_quota, self.quotas.apply, self.quotas.remove),
            "PriorityClass": Route(parse_priority_class, self._apply_priority, self._remove_priority),
        }

    def _apply_priority(self, view: PriorityClass, _now: float) -> Changes:
        if not view.meta.name.startswith("system-"):
            self.priority_classes.add(view.meta.name)
        return Changes()

    def _remove_priority(self, key: tuple[str, str], _now: float) -> Changes:
        self.priority_classes.discard(key[1])
        return Changes()

    def _apply_namespace(self, namespace: Namespace, _now: float) -> Changes:
        name = namespace.meta.name
        labels = {**namespace.labels, NAME_LABEL: name}
        if self._namespaces.get(name) == labels:
            return Changes()
        self._namespaces[name] = labels
        return self._relabelled(name)

    def _remove_namespace(self, key: tuple[str, str], _now: float) -> Changes:
        self._namespaces.pop(key[1], None)
        self.touched.discard(key[1])
        return self._relabelled(key[1])

    def _relabelled(self, name: str) -> Changes:
        self.census.namespace_changed(name)
        return Changes(frozenset({hints.neighbours(hints.ANYWHERE)}))
