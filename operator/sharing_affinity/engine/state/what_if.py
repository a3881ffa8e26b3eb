"""Simulates changes of the cluster, and undoes them.

The changes are made in the real state, so a simulation sees the same as a decision would, and nothing is
copied. The changes requeue no pod. No event may be observed before they are undone.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from functools import partial
from typing import Self

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.parsing.meta import ObjectMeta
from sharing_affinity.engine.reservations.exemptions import KEPT
from sharing_affinity.engine.reservations.table import Place
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import Placed


def any_share() -> str:
    """Return a dummy share ID for a simulated allocation. An empty ID would take the whole device."""
    return "share"


class WhatIf:
    """Makes simulated changes to the cluster state.

    The end of its ``with`` block undoes them, newest first.
    """

    __slots__ = ("_state", "_undo")

    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self._undo: list[Callable[[], object]] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.undo()

    def undo(self) -> None:
        while self._undo:
            self._undo.pop()()

    def keep(self, outer: WhatIf | None = None) -> None:
        """Keep the changes made so far until ``outer`` is undone.

        Without ``outer``, keep them permanently.
        """
        undo, self._undo = self._undo, []
        if outer is not None:
            outer.adopt(undo)

    def adopt(self, undo: list[Callable[[], object]]) -> None:
        """Take over the steps that undo the changes of an inner simulation."""
        self._undo += undo

    def count(self, pod: Pod, node: str) -> str:
        """Simulate that a pod uses the resources of ``node``, or of no node. Returns its previous node."""
        usage = self._state.usage
        if (before := usage.placements().get(pod.key, "")) != node:
            counted = usage.load(before).pods.get(pod.key, pod)  # ``pod`` may be an older view
            self._undo.append(partial(usage.assign, counted, before))
            usage.assign(pod, node)
        return before

    def hold(self, uid: str, holds: Iterable[tuple[DeviceId, Hold]]) -> frozenset[DeviceId]:
        """Simulate that a claim holds exactly these devices. Returns the devices whose holders changed."""
        self._undo.append(partial(self._place, uid, self._state.ledger.holds_of(uid)))
        return self._place(uid, holds)

    def _place(self, uid: str, holds: Iterable[tuple[DeviceId, Hold]]) -> frozenset[DeviceId]:
        self._state.holders.selections.changed(uid)
        return self._state.touch(self._state.ledger.place(uid, holds))

    def leave(self, pod: Pod, claims: Iterable[Claim]) -> set[DeviceId]:
        """Simulate that a pod leaves its node, and these claims their devices. Returns the devices."""
        self.count(pod, "")
        return {device for claim in claims for device in self.hold(claim.meta.uid, ())}

    def arrive(
        self, pod: Pod, node: str, claims: Iterable[Claim], holds: Collection[tuple[DeviceId, Hold]]
    ) -> None:
        """Simulate that a pod runs on a node, and that each of its claims gets its part of ``holds``."""
        self.count(pod, node)
        for claim in claims:
            self.hold(claim.meta.uid, [held for held in holds if held[1].uid == claim.meta.uid])

    def keep_room(self, places: Iterable[Place]) -> None:
        """Simulate the room that is reserved on nodes, as pods that cannot be preempted."""
        for pod, node, _ in places:
            meta = ObjectMeta(pod.meta.namespace, f"{pod.meta.name}/kept/{node}", "", "")
            self.count(replace(pod, meta=meta, node_name=node, priority=1 << 31, claims=()), node)

    def keep_shares(self, shares: Iterable[tuple[DeviceId, Hold]]) -> None:
        """Count reserved shares of devices as allocated during a search. The device index is not updated."""
        self._undo.append(partial(self._state.ledger.drop, KEPT))
        self._state.ledger.place(KEPT, shares)

    def limit(self, namespace: str, limits: Mapping[str, int]) -> None:
        """Simulate other lock limits for a namespace. Drivers without lock limits are skipped."""
        known = self._state.lock_limits
        for driver in limits.keys() & known.keys():
            self._undo.append(partial(known.__setitem__, driver, before := known[driver]))
            known[driver] = replace(before, namespaces={**before.namespaces, namespace: limits[driver]})

    def invent(self, claim: Claim, uid: str) -> Claim:
        """Copy a claim under a new UID, for a simulation.

        No event deletes the copy, so the undo forgets its extractor failures.
        """
        self._undo.append(partial(self._state.extractor_health.forget, uid))
        return replace(claim, meta=replace(claim.meta, uid=uid))

    def assume(self, placed: Placed) -> None:
        self._undo += (partial(self._state.release_assumption, write.uid) for write in placed.writes)
        self._state.assume_placed(placed)

    def add(self, kind: str, view: Pod | Claim, now: float) -> None:
        """Simulate the creation of a pod or claim. Its name must not be in use."""
        route = self._state.routes[kind]
        self._undo.append(partial(route.remove, view.meta.key, now))
        route.apply(view, now)
