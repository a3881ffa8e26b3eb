"""Finds the moves that were begun and that no process continues, as after `rebalance` was killed.

No rollout or scaling reaches a pod that is released from its ReplicaSet. So the pod's owner gets an Event.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from math import inf

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves.steps import MoveStep, next_step
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.types import Notice
from sharing_affinity.engine.workloads.reader import Replicas


@dataclass(slots=True)
class _Watch:
    """When the moves of a ReplicaSet were first seen, and when to report them if they do not advance."""

    seen_at: float
    report_at: float = inf


class UnfinishedMoves:
    def __init__(self, state: Handle) -> None:
        self._state = state
        self._watches: dict[frozenset[str], _Watch] = {}
        """The times of each ReplicaSet's open moves, by the UIDs of its released pods."""

    @property
    def has_open_moves(self) -> bool:
        return bool(self._state.workload_objects.open_moves.released)

    def review(self, now: float) -> list[Notice]:
        """Return the Events that are due. Call this regularly while moves are open."""
        before, self._watches, notices = self._watches, {}, list[Notice]()
        for deployment, replica_set, uid, released in self._groups():
            key = frozenset(pod.meta.uid for pod in released)
            watch = self._watches[key] = before.get(key) or _Watch(now)
            moves = [pod.move for pod in released if pod.move]
            deadline = inf if all(move.deadline for move in moves) else watch.seen_at + durations.MOVE_TIMEOUT
            replicas = self._replicas(deployment, replica_set, uid, now)
            if next_step(moves, replicas, deadline, now).step not in (MoveStep.EVICT, MoveStep.UNDO):
                watch.report_at = inf
            elif now < watch.report_at:
                watch.report_at = min(watch.report_at, now + durations.UNFINISHED_MOVE_DELAY)
            else:
                watch.report_at = now + durations.UNFINISHED_MOVE_REPEAT
                notices += self._notices(deployment, released)
        return notices

    def _groups(self) -> Iterator[tuple[Ref, Ref, str, list[Pod]]]:
        """Yield each ReplicaSet with released pods, as (Deployment, ReplicaSet, its UID, released pods)."""
        for deployment, pods in self._state.workload_objects.open_moves.released.items():
            groups: dict[tuple[str, str], list[Pod]] = defaultdict(list)
            for pod in pods.values():
                assert pod.move is not None
                groups[pod.move.replica_set, pod.move.replica_set_uid].append(pod)
            for (name, uid), released in groups.items():
                yield deployment, Ref("ReplicaSet", deployment.namespace, name), uid, released

    def _replicas(self, deployment: Ref, replica_set: Ref, uid: str, now: float) -> Replicas:
        """Return the pods and the desired replica count of a ReplicaSet.

        Until the ReplicaSet is read, the desired count is the number of its pods.
        """
        objects, since = self._state.workload_objects, now - durations.UNFINISHED_MOVE_DELAY
        pods = objects.owned_by(uid)
        objects.controller(deployment, since)  # its Event needs the UID
        view, _ = objects.controller(replica_set, since)
        if view is None:
            return Replicas(deployment, pods, len(pods))
        return Replicas(deployment, pods, view.replicas, view.min_ready)

    def _notices(self, deployment: Ref, released: list[Pod]) -> Iterator[Notice]:
        view = self._state.workload_objects.views.get(deployment)
        for pod in released:
            message = (
                f"the move of pod {pod.meta.name} was not finished, so rollouts and scaling do not reach "
                "this pod. Run `sharing-affinity rebalance` again, or delete the pod"
            )
            yield Notice(NoticeReason.MOVE_UNFINISHED, "Pod", *pod.key, message, pod.meta.uid)
            if view is not None:
                yield Notice(NoticeReason.MOVE_UNFINISHED, *deployment, message, view.meta.uid)
