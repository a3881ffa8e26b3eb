"""Plans for pods that need a kind of node that their group has not had yet.

Such a node has other labels, is larger, or is in a zone that suits the pod's neighbours. Its devices are
unknown, so all pods that need one kind ask for one node together.
"""

from collections.abc import Collection
from dataclasses import dataclass, field

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Cause
from sharing_affinity.engine.features.node_groups.constraints import Constraints, one_of
from sharing_affinity.engine.features.node_groups.planning.offers import Offers
from sharing_affinity.engine.features.node_groups.planning.planned_locks import PlannedLocks
from sharing_affinity.engine.features.node_groups.samples import blank
from sharing_affinity.engine.types import PodKey
from sharing_affinity.nodes import Neighbours
from sharing_affinity.nodes.domains import ZONE
from sharing_affinity.nodes.node_fit import NodeFit
from sharing_affinity.nodes.population import Population
from sharing_affinity.nodes.topology import looks_beyond_host


@dataclass(slots=True)
class UnseenKind:
    """A kind of node that the group has not had. ``pods`` has the pods that need it, with their requests."""

    constraints: Constraints
    larger: bool
    pods: dict[PodKey, tuple[Pod, dict[str, int]]] = field(default_factory=dict)

    def requests(self) -> dict[str, int]:
        """Return the ask pod's requests: for each resource, the smallest request among the pods.

        So if any of the pods fits on a node, the ask pod fits too.
        """
        amounts = [own for _, own in self.pods.values()]
        common = (name for name in amounts[0] if all(name in own for own in amounts))
        return {name: min(own[name] for own in amounts) for name in common}


class Unseen:
    """The kinds of nodes that one group needs, but has not had yet. ``zones`` are the cluster's zones."""

    def __init__(self, population: Population, zones: set[str], locks: PlannedLocks) -> None:
        self._population, self._zones, self._locks = population, zones, locks
        self.kinds: dict[tuple[Constraints, frozenset[str]], UnseenKind] = {}

    def add(self, pod: Pod, offers: Offers) -> bool:
        """Record that a pod needs a kind of node that the group has not had, if such a node may help the pod.

        Returns whether the pod was recorded. Pods that need the same kind share one requested node.
        """
        fit, node = offers.fit.of(pod), blank(offers.group.node_selector)
        if fit.volumes and fit.volumes.is_taken:
            return False
        if constraints := self._constraints(fit, offers):
            if (constraints, offers.short_of) not in self.kinds:
                if not self._locks.allows_node(pod):
                    return False
                self._locks.add_unseen(pod)
            new = UnseenKind(constraints, bool(offers.short_of))
            kind = self.kinds.setdefault((constraints, offers.short_of), new)
            kind.pods[pod.key] = pod, dict(fit.amounts(node))
            self._population.usage.assign(pod, node.name)  # in no topology domain, but it has its volumes
        return bool(constraints)

    def count(self, pods: Collection[PodKey]) -> int:
        return sum(key in kind.pods for kind in self.kinds.values() for key in pods)

    def withdraw(self, pods: Collection[PodKey]) -> None:
        for kind in self.kinds.values():
            for key in pods:
                kind.pods.pop(key, None)
        self.kinds = {key: kind for key, kind in self.kinds.items() if kind.pods}

    def _constraints(self, fit: NodeFit, offers: Offers) -> Constraints:
        if not (offers.unseen or offers.short_of or offers.by_sample):
            return ()
        neighbours, labels = fit.neighbours, dict(offers.group.node_selector)
        if not self._zones or not looks_beyond_host(fit.pod, neighbours):
            return offers.constraints if not offers.by_sample and _suits(neighbours, labels) else ()
        suitable = {zone for zone in self._zones if _suits(neighbours, {ZONE: zone, **labels})}
        suitable -= {sample.node.labels.get(ZONE) for sample in offers.by_sample}
        if suitable == self._zones:
            return offers.constraints
        return tuple(required | one_of(ZONE, suitable) for required in offers.constraints if suitable)


def _suits(neighbours: Neighbours, labels: dict[str, str]) -> bool:
    """Check whether a new node with these labels may satisfy a pod's inter-pod affinity and spreading.

    The real node may have more labels.
    """
    reason = neighbours.reason(blank(labels))
    return reason is None or reason.cause is Cause.SPREAD_LABEL
