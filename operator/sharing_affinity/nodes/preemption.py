"""Predicts which pods kube-scheduler evicts on a node, and how much it minds.

An allocation leaves kube-scheduler only one node to preempt on. So the operator has to choose the node that
kube-scheduler would have chosen.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable
from math import inf
from typing import NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.kubernetes_version import DEFAULT_VERSION, V1_38, KubernetesVersion
from sharing_affinity.api.reader import parse_time
from sharing_affinity.api.surroundings import DisruptionBudget
from sharing_affinity.nodes.usage import Load, PodKey

Budgets = Callable[[Pod], Iterable[DisruptionBudget]]
"""Gives the budgets that select a pod."""


class Victims(NamedTuple):
    """The pods to evict, the most important first. ``violations`` of them exceed a PodDisruptionBudget."""

    pods: tuple[Pod, ...]
    violations: int

    @property
    def harm(self) -> tuple[float, ...]:
        """A sort key: kube-scheduler takes the node with the least harm."""
        first = self.pods[0]
        priorities = sum(pod.priority + 2**31 for pod in self.pods)
        return (
            self.violations,
            first.priority,
            priorities,
            len(self.pods),
            -(parse_time(first.started) or inf),
        )


def victims_of(
    pod: Pod,
    load: Load,
    fits: Callable[[Load, Collection[Pod]], bool],
    budgets: Budgets,
    version: KubernetesVersion = DEFAULT_VERSION,
) -> Victims | None:
    """Find the victims on a node where the pod does not fit now. ``None``: evictions do not help.

    All pods of lower priority are removed, and then as many as possible return. ``fits`` gets the pods that
    stay and those that do not. Before 1.38, no budget protects a pod without labels.
    """
    importance = _importance_then_uid if version >= V1_38 else _importance
    lower = sorted((other for other in load.pods.values() if other.priority < pod.priority), key=importance)
    evicted = {other.key: other for other in lower}
    if not lower or not fits(staying := load.without(evicted), lower):
        return None
    protected = _protected([other for other in lower if other.labels or version >= V1_38], budgets)
    for other in sorted(lower, key=lambda other: other.key not in protected):
        staying.add(evicted.pop(other.key))
        if not fits(staying, evicted.values()):
            evicted[other.key] = staying.remove(other.key)
    return Victims(tuple(other for other in lower if other.key in evicted), len(protected & evicted.keys()))


def ranked(pods: Iterable[Pod]) -> Victims:
    """Victims that exceed no budget, in the order that `Victims.harm` needs."""
    return Victims(tuple(sorted(pods, key=_importance)), 0)


def _importance(pod: Pod) -> tuple[int, bool, str, PodKey]:
    """A sort key: higher priority first, then an earlier start."""
    return -pod.priority, not pod.started, pod.started, pod.key


def _importance_then_uid(pod: Pod) -> tuple[int, bool, str, PodKey]:
    """As `_importance`. Since 1.38 the lower UID wins among equal pods; before, their order is undefined."""
    return -pod.priority, not pod.started, pod.started, (pod.meta.uid, "")


def _protected(pods: Iterable[Pod], budgets: Budgets) -> set[PodKey]:
    """The pods that exceed a budget if all are evicted in this order."""
    used: Counter[tuple[str, str]] = Counter()
    found = set()
    for pod in pods:
        for budget in budgets(pod):
            if pod.meta.name not in budget.disrupted:
                key = (budget.meta.namespace, budget.meta.name)
                used[key] += 1
                if used[key] > budget.allowed:
                    found.add(pod.key)
                    break
    return found
