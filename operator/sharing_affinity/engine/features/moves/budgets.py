"""Counts the evictions that PodDisruptionBudgets allow."""

from collections import Counter
from collections.abc import Collection, Iterable
from itertools import chain

from sharing_affinity.api import Pod
from sharing_affinity.api.core.surroundings import DisruptionBudget
from sharing_affinity.engine.handle import Handle


class Allowance:
    """Counts the evictions that PodDisruptionBudgets allow, after the ``promised`` pods are evicted."""

    def __init__(self, state: Handle, promised: Iterable[Pod] = ()) -> None:
        self._budgets = state.surroundings.budgets
        self._promised = self._count(promised)

    def of(self, pod: Pod) -> list[DisruptionBudget]:
        """List the PodDisruptionBudgets that the Eviction API checks for a pod. A Pending pod has none."""
        found = self._budgets.guarding(pod) if pod.phase != "Pending" else []
        return found if pod.ready or len(found) > 1 else [b for b in found if b.guards_unready]

    def obstacle(self, victims: Collection[Pod]) -> DisruptionBudget | None:
        """Return a PodDisruptionBudget that forbids evicting all these victims, or None.

        The Eviction API refuses every pod that has two budgets.
        """
        doubled = (budgets[0] for budgets in map(self.of, victims) if len(budgets) > 1)
        exceeded = (b for b, count in self._count(victims).items() if count + self._promised[b] > b.allowed)
        return next(chain(doubled, exceeded), None)

    def _count(self, pods: Iterable[Pod]) -> Counter[DisruptionBudget]:
        return Counter(b for pod in pods for b in self.of(pod) if pod.meta.name not in b.disrupted)


def against_move(state: Handle, pod: Pod, *, starts_first: bool, unready: int = 0) -> DisruptionBudget | None:
    """Return a PodDisruptionBudget for which no move of a pod begins, or None.

    A replacement that starts first is a further healthy pod by the time of the eviction. That would even
    satisfy `maxUnavailable: 0`, by which the owner forbids any eviction. ``unready`` replicas of the pod's
    workload are taken to be healthy by then.
    """
    if not starts_first:
        return Allowance(state).obstacle([pod])
    budgets = state.surroundings.budgets.guarding(pod)
    for budget in budgets:
        is_met = budget.allowed or budget.current_healthy + unready >= max(budget.desired_healthy, 1)
        if len(budgets) > 1 or budget.allows_none or not is_met:
            return budget
    return None
