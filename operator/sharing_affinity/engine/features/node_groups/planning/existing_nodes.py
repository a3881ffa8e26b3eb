"""Plans pending pods on existing nodes first, so that a scale-up plan need not wait for an idle queue.

A pod may have been refused although it fits: a device was freed during its back-off, or the taint of a new
device is too young. The planned pods of a node count in the real state only while that node is tried.
"""

from collections.abc import Collection, Hashable, Iterable
from functools import partial

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.features.node_groups.planning.planned_locks import PlannedLocks, clean_among
from sharing_affinity.engine.features.node_groups.planning.waiting import first_waiting, still_waits
from sharing_affinity.engine.handle import AutoscalingHandle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.filters.ordinary import tentative_holds
from sharing_affinity.engine.types import PodKey
from sharing_affinity.nodes.population import Population


class ExistingNodes:
    """Plans pending pods on the existing nodes that have room for them.

    ``population`` is the plan's own copy of the cluster's pods and nodes. Planned ones are added to it.
    """

    def __init__(self, state: AutoscalingHandle, population: Population, now: float) -> None:
        self.state, self.population = state, population
        self.locks = PlannedLocks(state, now)
        self._soon = state.options.soon(now)
        self.planned: dict[str, list[tuple[Pod, list[tuple[DeviceId, Hold]]]]] = {}
        self._unfit: dict[Hashable, set[str]] = {}
        """The nodes that failed kube-scheduler's filters, by the fields of a pod that these filters read."""

    def nodes_for(self, pods: Iterable[Pod]) -> list[str] | None:
        """Return the nodes with a device that may have room for these equal pods, the best node last.

        Raises `NotReady`.
        """
        pod = first_waiting(self.state, pods)
        return self.state.placer.attempt(pod.key, self._soon, self._choose) if pod is not None else None

    def _choose(self, attempt: Attempt) -> list[str]:
        unfit = self._unfit.get(_filtered_by(attempt.pod), ())
        choice = self.state.placer.choose(attempt.pod_claims)
        return [name for name, _ in choice.tiers(pack=True) if name not in unfit][::-1]

    def place(self, pod: Pod, name: str) -> bool:
        """Plan a pod on a node if it fits there. Raises `NotReady`."""
        work = partial(self._place, self.state.nodes[name]) if name in self.state.nodes else None
        return bool(work and self.state.placer.attempt(pod.key, self._soon, work))

    def _place(self, node: Node, attempt: Attempt) -> bool:
        pod, pod_claims = attempt.pod, attempt.pod_claims
        concerned = self.population.concerns(pod)
        with self.state.scenario() as world:
            for earlier, holds in self.planned.get(node.name, ()):
                if still_waits(self.state, earlier):
                    world.count(earlier, node.name)
                    world.hold(f"planned/{earlier.meta.uid}", holds)
            attempt = attempt.again(population=self.population) if concerned else attempt
            if not attempt.fits(node):
                if not (concerned or attempt.retry or pod_claims.allocated):
                    self._unfit.setdefault(_filtered_by(pod), set()).add(node.name)
                return False
            if (solution := attempt.search(node)) is None:
                return False
            holds = list(tentative_holds(pod_claims.ours, solution))
            clean = list(clean_among(holds, self.state.ledger))
        if not self.locks.allows(pod, clean):
            return False
        self.locks.add(pod, node.name, holds)
        self.planned.setdefault(node.name, []).append((pod, holds))
        self.population.usage.assign(pod, node.name)
        return True

    def withdraw(self, name: str, pods: Collection[PodKey]) -> None:
        """Remove pods from the plan for the existing node ``name``."""
        self.planned[name] = [(pod, holds) for pod, holds in self.planned[name] if pod.key not in pods]
        for unfit in self._unfit.values():
            unfit.discard(name)


def _filtered_by(pod: Pod) -> Hashable:
    requests, selector = frozenset(pod.requests.items()), frozenset(pod.node_selector.items())
    return requests, selector, pod.node_affinity, pod.tolerations, pod.host_ports, pod.features
