"""Finds the open moves whose next step is due: to end their old pods, or to undo them.

The leader takes these steps. Another process may still work on a move that the leader has not begun, so such
a move is due only after a delay.

No rollout or scaling reaches a pod that is released from its ReplicaSet. So if a step is not taken, the pod's
owner gets an Event.
"""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves.steps import MoveStep, earliest_deadline, move_of, next_step
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.workloads.reader import Replicas

FINISH_MOVES: Final = "sharing-affinity rebalance --max-moves=0"
"""The command that finishes or undoes all open moves, and begins none."""


class DueStep(NamedTuple):
    """The released pods of one ReplicaSet, whose moves can be finished or may have to be undone."""

    released: list[Pod]
    deadline: float


@dataclass(slots=True)
class _Watch:
    """When the moves of a ReplicaSet were first seen, since when a step is due, and when to report that."""

    namespace: str
    seen_at: float
    due_since: float = inf
    report_at: float = inf


class UnfinishedMoves:
    def __init__(self, state: Handle) -> None:
        self._state = state
        self._watches: dict[frozenset[str], _Watch] = {}
        """The times of each ReplicaSet's open moves, by the UIDs of its released pods."""
        self._own: dict[str, float] = {}
        """The UIDs of the pods that this process has released, each with the time."""
        self._ended: set[str] = set()

    @property
    def has_open_moves(self) -> bool:
        return bool(self._state.workload_objects.open_moves.released)

    def note_own(self, pod: Pod, now: float) -> None:
        """Record that this process has released a pod, so that the steps of its move need no delay."""
        seen = set[str]().union(*self._watches)
        recently = now - durations.UNFINISHED_MOVE_DELAY  # the watch may not show these yet
        self._own = {uid: at for uid, at in self._own.items() if uid in seen or at > recently}
        self._own[pod.meta.uid] = now

    def review(self, now: float) -> list[DueStep]:
        """List the ReplicaSets whose open moves must now be finished or undone. Call this regularly.

        Moves that another process began are listed only after a delay. Overdue moves get an Event.
        """
        before, self._watches, due = self._watches, {}, list[DueStep]()
        for deployment, replica_set, uid, released in self._groups():
            key = frozenset(pod.meta.uid for pod in released)
            watch = self._watches[key] = before.get(key) or _Watch(deployment.namespace, now)
            moves = list(map(move_of, released))
            latest = inf if all(move.deadline for move in moves) else watch.seen_at + durations.MOVE_TIMEOUT
            replicas = self._replicas(deployment, replica_set, uid, now)
            has_step = next_step(released, replicas, latest, now).step in (MoveStep.EVICT, MoveStep.UNDO)
            # Only the ReplicaSet's status says whether a quota is why it lacks a pod.
            if not has_step and len(replicas.live) >= replicas.wanted:
                watch.due_since = watch.report_at = inf
                continue
            if watch.due_since == inf:
                watch.due_since, watch.report_at = now, now + durations.UNFINISHED_MOVE_DELAY
            if key <= self._own.keys() or now >= watch.due_since + durations.FOREIGN_MOVE_DELAY:
                due.append(DueStep(released, earliest_deadline(moves, latest)))
            if has_step and now >= watch.report_at:
                watch.report_at = now + durations.UNFINISHED_MOVE_REPEAT
                self._report(deployment, released)
        still = set[str]().union(*self._watches)
        self._ended.update(watch.namespace for key, watch in before.items() if not key <= still)
        return due

    def take_ended(self) -> set[str]:
        """Return the namespaces where a move has ended since the last call. Its old pod may have failed."""
        ended, self._ended = self._ended, set()
        return ended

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
        objects = self._state.workload_objects
        pods = objects.owned_by(uid)
        objects.controller(deployment, now - durations.UNFINISHED_MOVE_DELAY)  # its Event needs the UID
        # A scale-up whose pods a quota refuses shows in no watch.
        view, _ = objects.controller(replica_set, now - durations.WORKLOAD_READ_FRESH)
        if view is None:
            return Replicas(deployment, pods, len(pods))
        if sum(not pod.meta.deleting for pod in pods) != view.replicas:  # it may have been scaled
            objects.controller(replica_set, now - durations.MOVE_READ_FRESH)
        return Replicas(deployment, pods, view.replicas, view.min_ready)

    def _report(self, deployment: Ref, released: list[Pod]) -> None:
        for pod in released:
            message = (
                f"the move of pod {pod.meta.name} was not finished, so rollouts and scaling do not reach "
                f"this pod. Run `{FINISH_MOVES}`, or delete the pod"
            )
            self._state.events.on_pod(pod, NoticeReason.MOVE_UNFINISHED, message)
            self._state.events.on_workload(deployment, NoticeReason.MOVE_UNFINISHED, message, is_warning=True)
