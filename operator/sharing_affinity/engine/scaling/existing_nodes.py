"""Gives waiting pods the room that existing nodes have, so that a plan need not wait for an idle queue.

A pod may have been refused although it fits: a device was freed during its back-off, or the taint of a new
device is too young. The planned pods of a node count in the real state only while that node is tried.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import NamedTuple

from sharing_affinity.allocator import Abort
from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.placement.attempt import Attempt
from sharing_affinity.engine.placement.node_order import choose
from sharing_affinity.engine.placement.ordinary import tentative_holds
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.placement.pod_claims import PodClaims
from sharing_affinity.engine.scaling.waiting import first_waiting, still_waits
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.locks import DeviceId, Hold


class _Planned(NamedTuple):
    pod: Pod
    holds: list[tuple[DeviceId, Hold]]


class ExistingNodes:
    def __init__(self, state: ClusterState, placer: Placer, now: float) -> None:
        self._state, self._placer = state, placer
        self._soon = now + max(state.options.cool_down, state.options.fence_settle)
        self.planned: dict[str, list[_Planned]] = {}
        self._unfit: dict[Hashable, set[str]] = {}
        """The nodes that failed the filters, by what these filters read of a pod."""

    def nodes_for(self, pods: Iterable[Pod]) -> list[str]:
        """The nodes with a device that may have room for equal pods, the best last. Raises `NotReady`."""
        pod_claims = self._open(first_waiting(self._state, pods))
        if pod_claims is None:
            return []
        unfit = self._unfit.get(_filtered_by(pod_claims.pod), ())
        choice = choose(self._state, self._placer.reader, pod_claims)
        return [name for name, _ in choice.tiers(pack=True) if name not in unfit][::-1]

    def place(self, pod: Pod, name: str) -> bool:
        """Plan a pod on a node if it fits there. Raises `NotReady`."""
        node, pod_claims = self._state.nodes.get(name), self._open(pod)
        if node is None or pod_claims is None:
            return False
        with self._with_planned(node), suppress(Abort):
            attempt = Attempt(self._state, self._placer.reader, pod_claims, self._soon)
            if not attempt.fits(node):
                if not (
                    attempt.neighbours.matter or attempt.volumes or attempt.retry or pod_claims.allocated
                ):
                    self._unfit.setdefault(_filtered_by(pod), set()).add(name)
            elif (solution := attempt.search(node)) is not None:
                results = zip(pod_claims.ours, solution.results, strict=True)
                holds = [hold for claim, chosen in results for hold in tentative_holds(claim, chosen)]
                self.planned.setdefault(name, []).append(_Planned(pod, holds))
                return True
        return False

    def _open(self, pod: Pod | None) -> PodClaims | None:
        pod_claims = self._placer.reader.open(pod.key) if pod is not None else None
        if not isinstance(pod_claims, PodClaims) or self._placer.extraction_problem(pod_claims):
            return None
        return pod_claims

    @contextmanager
    def _with_planned(self, node: Node) -> Iterator[None]:
        state = self._state
        with ExitStack() as undo:
            for pod, holds in self.planned.get(node.name, ()):
                if still_waits(state, pod):
                    undo.callback(state.usage.drop, pod.key)
                    state.usage.assign(pod, node.name)
                    undo.callback(state.ledger.drop, tag := f"planned/{pod.meta.uid}")
                    state.ledger.place(tag, holds)
            yield


def _filtered_by(pod: Pod) -> Hashable:
    requests, selector = frozenset(pod.requests.items()), frozenset(pod.node_selector.items())
    return requests, selector, pod.node_affinity, pod.tolerations, pod.host_ports, pod.features
