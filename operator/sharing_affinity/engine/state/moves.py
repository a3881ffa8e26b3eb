"""The moves of the plans that repack, and the room that is kept for them.

Pods of one controller are alike. So while a controller has fewer pods with devices than before an eviction,
each of its waiting pods is the *replacement*. It gets the place of the move and no other, and no other pod
gets that place.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.plans import StoredPlan
from sharing_affinity.engine.state.pods import PodTracker
from sharing_affinity.engine.state.replicas import Replicas
from sharing_affinity.engine.types import PodKey
from sharing_affinity.locks import DeviceId, Hold


class Mover(NamedTuple):
    """A pod that stands for its replacement, and the claims that end with it."""

    pod: Pod
    claims: tuple[Claim, ...]


class Move(NamedTuple):
    mover: Mover
    node: str
    holds: tuple[tuple[DeviceId, Hold], ...]


@dataclass(slots=True, eq=False)
class Repacking:
    """The moves of one plan, in their order."""

    waiter: PodKey
    content: StoredPlan
    awaited: dict[str, int]
    """The controllers that may miss a pod, each with the number of pods that it had."""
    origins: frozenset[DeviceId]
    moves: tuple[Move, ...] = ()
    paused: bool = False
    seen: object = None
    """What waiting pods depend on, as of the last review."""
    done: int = 0
    """The number of moves whose replacement has become ready."""


class Moves:
    def __init__(self, pods: PodTracker) -> None:
        self._pods = pods
        self.replicas = Replicas(pods.pods)
        self.active: dict[PodKey, Repacking] = {}
        self.helps: dict[PodKey, bool] = {}
        """For the refused pods that were planned for: whether repacking will serve them."""
        self.revision = 0
        """Grows with each change of a pod."""
        self.moved = self.freed = 0
        """The pods that were evicted, and the devices that waiters have got, since the last review."""

    def begin(self, waiter: PodKey, content: StoredPlan) -> Repacking:
        earlier = (self.replicas.origins.get(victim, ()) for victim in content.victims)
        origins = frozenset(content.devices).union(*earlier)
        self.active[waiter] = repacking = Repacking(waiter, content, dict(content.replicas), origins)
        return repacking

    def follow(self, before: Pod | None, pod: Pod | None) -> None:
        """A pod has changed."""
        self.revision += 1
        if self.helps and before is not None and (pod is None or pod.node_name):
            self.helps.pop(before.key, None)
        if self.replicas.follow(before, pod) and pod is not None:
            for repacking in self.active.values():
                if pod.owner_uid in repacking.awaited:
                    self.replicas.origins[pod.meta.uid] = repacking.origins

    def _lacking(self, repacking: Repacking, counts: Callable[[Pod], object]) -> list[str]:
        found = ((owner, had, self.replicas.of(owner)) for owner, had in repacking.awaited.items())
        return [owner for owner, had, pods in found if sum(1 for pod in pods if counts(pod)) < had]

    def unplaced(self, repacking: Repacking) -> list[str]:
        """The controllers whose replacement has no devices."""
        return self._lacking(repacking, lambda pod: pod.node_name or self._pods.is_served(pod))

    def unbound(self, repacking: Repacking) -> list[str]:
        return self._lacking(repacking, lambda pod: pod.node_name)

    def unready(self, repacking: Repacking) -> list[str]:
        return self._lacking(repacking, lambda pod: pod.node_name and pod.ready)

    def open(self, repacking: Repacking) -> list[Move]:
        """The moves whose replacement needs its place: those under way, and then those to come."""
        coming = [move for move in repacking.moves if self._is_to_come(repacking, move.mover.pod)]
        begun = {move.mover.pod.owner_uid: move for move in repacking.moves if move not in coming}
        return [begun[owner] for owner in self.unplaced(repacking) if owner in begun] + coming

    def _is_to_come(self, repacking: Repacking, mover: Pod) -> bool:
        pod = self._pods.pods.get(mover.key)
        alive = pod is not None and pod.meta.uid == mover.meta.uid and not (pod.meta.deleting or pod.finished)
        return alive and mover.meta.uid in repacking.content.victims

    def _going_on(self) -> Iterator[Repacking]:
        return (one for key, one in self.active.items() if not self._pods.is_served(self._pods.pods[key]))

    def _replaces(self, pod: Pod, repacking: Repacking) -> bool:
        return pod.owner_uid in repacking.awaited and pod.owner_uid in self.unplaced(repacking)

    def places_of(self, pod: Pod) -> list[Move] | None:
        """The move of a replacement; none until a new leader has found it again. None: it is another pod."""
        for repacking in self._going_on() if self.active and not pod.node_name else ():
            if self._replaces(pod, repacking):
                own = [move for move in self.open(repacking) if move.mover.pod.owner_uid == pod.owner_uid]
                return own[:1] if own or not repacking.paused else None
        return None

    def kept_from(self, pod: Pod) -> list[Move]:
        """The moves whose room a pod cannot have."""
        return [
            move
            for one in (self._going_on() if not pod.node_name else ())
            if not (one.waiter == pod.key or pod.meta.uid in one.content.victims or self._replaces(pod, one))
            for move in self.open(one)
        ]

    def wake(self, repacking: Repacking) -> None:
        """Decide again on the pods that may be replacements, and on the waiter."""
        pods = (pod for owner, _ in repacking.content.replicas for pod in self.replicas.of(owner))
        for key in (repacking.waiter, *(pod.key for pod in pods if not self._pods.is_served(pod))):
            if key in self._pods.pending:
                self._pods.pending.put(self._pods.pods[key])
