"""Tracks the unfinished moves that are stored in pods, and the destination of each pending replacement.

An old pod is either released (`api/stored/moves.py`) or evicted (`api/stored/evictions.py`). Nothing is
reserved for its replacement, because tenants can store moves too.

An evicted pod soon goes, so its move is remembered. Every replica follows the pods, so a new leader knows it
too. A new process does not, and places the replacement like any other pod.
"""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.api.stored.evictions import PlannedEviction
from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.engine.types import PodKey
from sharing_affinity.nodes import Usage

_EVICTIONS: Final = 256
"""The most evictions to remember. A controller may never replace its pod."""


@dataclass(slots=True)
class Eviction:
    """A pod that was evicted for a move.

    ``replacement`` is the UID of the first pod that its controller has created since.
    """

    old: Pod
    planned: PlannedEviction
    replacement: str = ""


class OpenMoves:
    def __init__(self) -> None:
        self.released: dict[Ref, dict[PodKey, Pod]] = {}
        """The pods that were released from their ReplicaSet for a move, by Deployment."""
        self.evictions: dict[str, Eviction] = {}
        """The evictions whose replacement is not bound yet, by the UID of the controller."""

    def follow(self, before: Pod | None, pod: Pod | None) -> None:
        """Update the open moves after a pod was added, changed or deleted."""
        if before is not None and before.move is not None:
            deployment = deployment_of_released(before)
            del self.released[deployment][before.key]
            if not self.released[deployment]:
                del self.released[deployment]
        if pod is not None and pod.move is not None:
            self.released.setdefault(deployment_of_released(pod), {})[pod.key] = pod
        if before is not None and before.replica.eviction is not None and _begins_to_end(before, pod):
            self._remember(Eviction(before, before.replica.eviction))
        if self.evictions and pod is not None and (eviction := self.evictions.get(pod.owner_uid)):
            if not (eviction.replacement or pod.node_name):
                eviction.replacement = pod.meta.uid
            elif eviction.replacement == pod.meta.uid and pod.node_name:
                del self.evictions[pod.owner_uid]

    def _remember(self, eviction: Eviction) -> None:
        self.evictions[eviction.old.owner_uid] = eviction
        if len(self.evictions) > _EVICTIONS:
            del self.evictions[next(iter(self.evictions))]

    def released_beside(self, pod: Pod) -> Collection[Pod]:
        """List the pods of this pod's Deployment that were released from their ReplicaSet for a move."""
        workload = workload_of(pod) if self.released else None
        return self.released.get(workload, {}).values() if workload else ()

    def destination_of(self, pod: Pod, usage: Usage) -> Destination | None:
        """Return the destination of the move in which a pending pod may replace a released pod.

        Returns None if there is no such move, or if a replacement is at the destination already.
        """
        for old in self.released_beside(pod):
            move = old.move
            if move is None or move.destination is None or move.replica_set_uid != pod.owner_uid:
                continue
            there = usage.load(move.destination.node).pods.values()
            siblings = (one for one in there if one.owner_uid == pod.owner_uid and not one.meta.deleting)
            if move.is_new(pod.meta.uid) and not any(move.is_new(one.meta.uid) for one in siblings):
                return move.destination
        return None

    def eviction_before(self, pod: Pod) -> Eviction | None:
        """Return the eviction for a move whose evicted pod is replaced by this pending ``pod``, or None."""
        eviction = self.evictions.get(pod.owner_uid)
        return eviction if eviction is not None and eviction.replacement == pod.meta.uid else None


def _begins_to_end(before: Pod, pod: Pod | None) -> bool:
    return not before.meta.deleting and (pod is None or pod.meta.deleting or pod.meta.uid != before.meta.uid)


def deployment_of_released(pod: Pod) -> Ref:
    assert pod.move is not None
    return Ref("Deployment", pod.meta.namespace, pod.move.deployment)
