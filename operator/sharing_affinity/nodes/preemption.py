"""Predicts which pods kube-scheduler evicts on a node, and how much it minds.

An allocation leaves kube-scheduler only one node to preempt on. So the operator has to choose the node that
kube-scheduler would have chosen.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/scheduler/framework/plugins/defaultpreemption/default_preemption.go
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable
from itertools import chain
from math import inf
from typing import NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.core.surroundings import DisruptionBudget
from sharing_affinity.api.kubernetes_version import DEFAULT_VERSION, V1_38, KubernetesVersion
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.nodes.usage import Load, PodKey

type Budgets = Callable[[Pod], Iterable[DisruptionBudget]]
"""Gives the budgets that select a pod."""
type Unit = tuple[Pod, ...]
"""The pods that kube-scheduler evicts together, on whatever nodes they run."""


class Victims(NamedTuple):
    """The pods to evict, the most important first. ``violations`` of them exceed a PodDisruptionBudget."""

    pods: tuple[Pod, ...] = ()
    violations: int = 0

    @property
    def harm(self) -> tuple[float, ...]:
        """A sort key: kube-scheduler takes the node with the least harm."""
        if not self.pods:
            return (0, -inf, 0, 0, 0)
        highest = self.pods[0].priority
        priorities = sum(pod.priority + 2**31 for pod in self.pods)
        earliest = min(parse_time(pod.started) or inf for pod in self.pods if pod.priority == highest)
        return self.violations, highest, priorities, len(self.pods), -earliest


def victims_of(
    pod: Pod,
    load: Load,
    fits: Callable[[Load, Collection[Pod]], bool],
    budgets: Budgets,
    version: KubernetesVersion = DEFAULT_VERSION,
    unit_of: Callable[[Pod], Unit] = lambda pod: (pod,),
) -> Victims | None:
    """Find the victims on a node where the pod does not fit now. ``None``: evictions do not help.

    All pods of lower priority are removed, and then as many as possible return. ``fits`` gets the pods of the
    node that stay and those that do not. Before 1.38, no budget protects a pod without labels.
    """
    evicted = {key: other for key, other in load.pods.items() if other.priority < pod.priority}
    if not evicted or not fits(staying := load.without(evicted), evicted.values()):
        return None
    distinct = {unit[0].key: unit for unit in map(unit_of, evicted.values())}
    units = sorted(distinct.values(), key=lambda unit: _importance(unit, version))
    protected = _protected((one for one in chain(*units) if one.labels or version >= V1_38), budgets)
    for unit in sorted(units, key=lambda unit: protected.isdisjoint(one.key for one in unit)):
        here = [one.key for one in unit if one.key in evicted]
        for key in here:
            staying.add(evicted.pop(key))
        if not fits(staying, evicted.values()):
            evicted |= {key: staying.remove(key) for key in here}
    pods = tuple(chain(*(unit for unit in units if any(one.key in evicted for one in unit))))
    return Victims(pods, sum(one.key in protected for one in pods))


def ranked(pods: Iterable[Pod], violations: int = 0) -> Victims:
    """Victims in the order that `Victims.harm` needs."""
    return Victims(tuple(sorted(pods, key=lambda pod: _importance((pod,), DEFAULT_VERSION))), violations)


def _importance(unit: Unit, version: KubernetesVersion) -> tuple[object, ...]:
    """A sort key: higher priority first, then members of a PodGroup, more pods, and an earlier start.

    Since 1.38 the lower UID wins among equal pods; before, their order is undefined.
    """
    first = min(unit, key=lambda pod: (not pod.started, pod.started))
    name = first.meta.uid if version >= V1_38 else first.key
    return -first.priority, not first.group, -len(unit), not first.started, first.started, name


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
