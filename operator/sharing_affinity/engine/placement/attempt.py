"""One attempt to find a node for a pod: checks nodes, searches their devices, and notes why they fail."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from typing import Final

from sharing_affinity.allocator import NodeError, Search, Solution
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.kubernetes_version import V1_38
from sharing_affinity.engine.placement import filters, ordinary
from sharing_affinity.engine.placement.candidates import affinity_problem
from sharing_affinity.engine.placement.diagnosis import judge_node
from sharing_affinity.engine.placement.pod_claims import ClaimReader, PodClaims
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import NodeVerdict
from sharing_affinity.locks import DeviceId
from sharing_affinity.nodes import Demand, Load, Neighbours
from sharing_affinity.nodes.fit import shortage
from sharing_affinity.nodes.preemption import Victims, victims_of

MAX_STEPS: Final = 200_000
"""Maximum number of devices to try on one node."""
MAX_ALL_STEPS: Final = 500_000
"""Maximum number of devices to try in one decision."""
_NO_PODS: Final = Load()


class Attempt:
    """The pod itself must not count on a node meanwhile."""

    def __init__(self, state: ClusterState, reader: ClaimReader, pod_claims: PodClaims, now: float) -> None:
        self.state, self.reader, self.pod_claims, self.now = state, reader, pod_claims, now
        self.pod = pod = pod_claims.pod
        self.volumes = state.storage.of(pod)
        self.neighbours = Neighbours(pod, state.usage, state.nodes, state.surroundings.census)
        self._amounts = sorted(Demand(pod, state.extended).amounts.items())
        self._has_history = filters.has_history(state, pod_claims)
        self._steps = MAX_ALL_STEPS
        self.verdicts: dict[str, NodeVerdict] = {}
        self.retry: list[float] = []
        self.crowded: dict[str, Node] = {}
        """Nodes that failed only a check which depends on their pods."""
        self.full: set[str] = set()
        """Nodes that would have room for the pod if other pods left."""
        self.looks_around = False
        """Whether affinity or spreading kept the pod off a node."""
        self.volumes_refused = False
        self.ordinary: dict[str, Solution] = {}
        """By node, what kube-scheduler would allocate for the pod's other claims."""
        self.is_closed: Callable[[DeviceId], object] | None = None
        """Whether a device is kept for another pod."""
        if state.plans.by_device:
            self.is_closed = lambda device: state.plans.keeping_out(pod, device, now)

    def fits(self, node: Node) -> bool:
        """Whether the pod can run on a node now, devices aside."""
        reason = filters.constraint(self.state, self.pod_claims, node)
        if reason is None and self.volumes is not None:
            reason = self.volumes.reason(node)
            self.volumes_refused |= reason is not None
        if reason is None and self._has_history:
            reason, until = filters.time_constraint(self.state, self.pod_claims, node, self.now)
            if until is not None:
                self.retry.append(until)
        if reason is None:
            reason = self._conflict(node, self.state.usage.load(node.meta.name))
            if reason is None:
                return True
            if shortage(self.pod, self._amounts, node, _NO_PODS) is None:
                self.crowded[node.name] = node
        self.verdicts[node.name] = NodeVerdict(node.name, reason)
        return False

    def fits_without(self, node: Node, pods: Iterable[Pod]) -> bool:
        """As :meth:`fits`, once these pods are gone."""
        if not self.fits(node) and node.name not in self.crowded:
            return False
        load = self.state.usage.load(node.name)
        here = [pod for pod in pods if pod.key in load.pods]
        return self._conflict(node, load.without(pod.key for pod in here), here) is None

    def _conflict(self, node: Node, load: Load, evicted: Collection[Pod] = ()) -> Finding | None:
        if self.neighbours.matter and (reason := self.neighbours.reason(node, evicted)) is not None:
            self.looks_around = True
            return reason
        reason = shortage(self.pod, self._amounts, node, load)
        if reason is not None and shortage(self.pod, self._amounts, node, _NO_PODS) is None:
            self.full.add(node.name)
        if reason is None and self.volumes is not None:
            reason = self.volumes.conflict(node, load)
            self.volumes_refused |= reason is not None
        return reason

    def victims(self, node: Node) -> Victims | None:
        """The pods that kube-scheduler would evict on a node that does not fit. ``None``: it would not."""
        usage = self.state.usage
        if not self.pod.preempts or node.name not in self.crowded or not usage.has_below(self.pod.priority):
            return None
        budgets, version = self.state.surroundings.budgets, self.state.options.kubernetes_version
        return victims_of(
            self.pod,
            usage.load(node.name),
            lambda load, evicted: self._conflict(node, load, evicted) is None,
            budgets.guarding if version >= V1_38 else budgets.of,  # before, an empty selector selects no pod
            version,
        )

    def search(self, node: Node) -> Solution | None:
        """Find devices on a node, for the operator's claims and for kube-scheduler's. Raises `Abort`."""
        state = self.state
        try:
            if self._steps <= 0:
                raise NodeError(Cause.NOT_SEARCHED())
            if self.pod_claims.others:
                self._search_ordinary(node)
            steps = min(self._steps, MAX_STEPS)
            problem = affinity_problem(
                state, self.reader, self.pod_claims, node, self.now, steps, self.is_closed
            )
            search = Search(problem, state.ledger)
            try:
                solution = search.run()
            finally:
                self._steps -= search.steps
        except NodeError as error:
            self.verdicts[node.name] = NodeVerdict(node.name, error.finding)
            return None
        if solution is None:
            self.retry.extend(problem.unsettled.values())
            self.verdicts[node.name] = judge_node(state, node, problem)
        return solution

    def _search_ordinary(self, node: Node) -> None:
        claims = self.pod_claims.others
        solution, rivals = ordinary.foresee(self.state, claims, node, MAX_STEPS)
        if solution is None:
            self.full |= rivals
            raise NodeError(Cause.ORDINARY_CLAIMS(claims=", ".join(claim.meta.name for claim in claims)))
        self.ordinary[node.name] = solution
