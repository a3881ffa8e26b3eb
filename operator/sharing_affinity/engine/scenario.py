"""Simulates that pods leave their devices, and that pods are placed. All planners use this one class."""

from collections.abc import Callable
from dataclasses import replace

from sharing_affinity.affinity.extraction import Extracted
from sharing_affinity.api import KeyMap, Node
from sharing_affinity.engine.evaluations import catch_up
from sharing_affinity.engine.placement.candidates.node_order import choose
from sharing_affinity.engine.placement.filters.attempt import Attempt, IsExcluded, LiveAttempt
from sharing_affinity.engine.placement.filters.ordinary import tentative_holds
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.placement.ranking.node_choice import best_fitting
from sharing_affinity.engine.relocation import Mover, NewPlace
from sharing_affinity.engine.reservations.view import Override, View
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.workloads.successors import as_pending

type Placing = Callable[[Attempt], Winner | None]
"""Chooses a node and devices, or returns None if the pod fits nowhere."""


def best(attempt: Attempt) -> Winner | None:
    """Choose the place that the operator would choose."""
    return best_fitting(attempt, choose(attempt.state, attempt.reader, attempt.pod_claims))


def on_node(node: Node, attempt: Attempt) -> Winner | None:
    """Choose devices on this node."""
    solution = attempt.search(node) if attempt.fits(node) else None
    return Winner(node, solution) if solution else None


def locks_of(attempt: Attempt) -> set[tuple[str, KeyMap]]:
    """Return the locks that a pod's requests need, each as a driver and its key values."""
    claims = attempt.pod_claims
    keyed = (one for way in claims.holding() for one in attempt.reader.keyed(claims, way))
    return {(pool.driver, found.keys) for _, pool, found in keyed if isinstance(found, Extracted)}


class Scenario(WhatIf):
    """A `WhatIf` that can also place pods. Its methods raise `Abort` and `NotReady`.

    Reservations count as they are at the time ``now``. Cool-downs are over, and new fences have settled.
    """

    __slots__ = ("_placer",)

    def __init__(self, state: ClusterState, placer: Placer) -> None:
        super().__init__(state)
        self._placer = placer

    def attempt(
        self,
        mover: Mover,
        now: float,
        is_excluded: IsExcluded | None = None,
        *,
        priority: int | None = None,
        overrides: tuple[Override, ...] = (),
    ) -> Attempt | None:
        """Begin a scheduling attempt for a pending pod, or for the replacement of a pod that has left.

        The pod gets no ``is_excluded`` device. Against reservations, ``priority`` counts instead of the pod's
        own, and the ``overrides`` say which it ignores. Returns None if the operator would not place the pod.
        """
        state, reader, pod = self._state, self._placer.reader, as_pending(mover.pod)
        catch_up(state, list(reader.signatures(mover.claims)), pod.meta.namespace)
        if (pod_claims := self._placer.supposed(pod, mover.claims)) is None:
            return None
        ranked = pod if priority is None else replace(pod, priority=priority)
        view = View(state.reservations, ranked, now, overrides)
        self.keep_room(view.places)
        return LiveAttempt(state, reader, pod_claims, state.options.soon(now), view, is_excluded)

    def catch_up(self, attempt: Attempt) -> None:
        """Update the device index for an attempt that began before the last simulated changes."""
        signatures = list(attempt.reader.signatures(attempt.pod_claims.ours))
        catch_up(self._state, signatures, attempt.pod.meta.namespace)

    def take(self, mover: Mover, attempt: Attempt, winner: Winner) -> NewPlace:
        """Simulate that a pod gets the node and the devices which its ``attempt`` has found."""
        pod_claims, node = attempt.pod_claims, winner.node.name
        holds = tuple(tentative_holds(pod_claims.ours, winner.solution))
        ordinary = tentative_holds(pod_claims.others, attempt.ordinary[node]) if pod_claims.others else ()
        self.arrive(attempt.pod, node, mover.claims, (*holds, *ordinary))
        return NewPlace(mover, node, holds)

    def place(self, mover: Mover, now: float, placing: Placing = best) -> NewPlace | None:
        """Simulate that a pod without devices starts where ``placing`` chooses. None: it fits nowhere."""
        attempt = self.attempt(mover, now)
        if attempt is None or (winner := placing(attempt)) is None:
            return None
        return self.take(mover, attempt, winner)
