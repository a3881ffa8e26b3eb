"""Limits moves, so that they end. A new leader begins without this history.

1. A workload of which a move has failed is left alone for a while, which doubles with each failure. If
   a quota had no room for a further pod, `--repack` may evict the workload's pods meanwhile.
2. For an hour, no pod of a workload moves to a device that the workload was moved off.
3. Moves were *in vain* if the namespace that they served has given the device up again. After `IN_VAIN` such
   moves within an hour, no pod is moved for that namespace.

A move is forgotten when the pod that it served has done its work, as the pod of a Job does.
"""

from collections import defaultdict, deque
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves.setbacks import Setback
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.queue.backoff import Backoff

IN_VAIN: Final = 10
_DOUBLINGS: Final = 4
_QUICK_DOUBLINGS: Final = 8


class Failure(NamedTuple):
    """The last failed move of a workload, which is left alone ``until`` a time."""

    setback: Setback
    until: float


class _PastMove(NamedTuple):
    begun_at: float
    workload: Ref | None
    devices: tuple[DeviceId, ...]
    waiting: Pod


class Limits:
    def __init__(self, state: Handle) -> None:
        self._state = state
        self._backoff: Backoff[Ref | None] = Backoff()
        self._failures: dict[Ref, Failure] = {}
        self.failed_at = -inf
        """The time of the last failure."""
        self._past: deque[_PastMove] = deque()

    def note_begun(self, pod: Pod, devices: tuple[DeviceId, ...], waiting: Pod, now: float) -> None:
        """Record that a pod has begun to leave these devices for a pending pod."""
        self._past.append(_PastMove(now, workload_of(pod), devices, waiting))

    def note_failed(
        self, workload: Ref, now: float, *, is_overdue: bool, setback: Setback = Setback.OTHER
    ) -> None:
        """Record that a move has failed, or was refused.

        An overdue move has kept the pending pod from other help for long, so the pause is long. Any other
        failure, such as after a scale-down or a drain, has cost little, and the move is retried soon.
        """
        if is_overdue:
            until = self._backoff.begin(workload, self._state.options.reopen_after, _DOUBLINGS, now)
        else:
            until = self._backoff.begin(workload, durations.TAKE_BACK_RETRY, _QUICK_DOUBLINGS, now)
        self._failures[workload], self.failed_at = Failure(setback, until), now

    def pod_changed(self, before: Pod, pod: Pod | None) -> None:
        """Forget the moves for a pod, or for another pod of its controller, if it has done its work.

        The operator's watch drops a pod when it finishes. So a pod that goes undeleted has finished.
        """
        if not (self._past and before.node_name and before.ends_by_itself) or before.meta.deleting:
            return
        if pod is None or pod.phase == "Succeeded":
            done = before.owner_uid or before.meta.uid
            self._past = deque(
                move for move in self._past if (move.waiting.owner_uid or move.waiting.meta.uid) != done
            )

    def expire(self, now: float) -> None:
        self._backoff.forget(now - durations.REPACK_MOVES_WINDOW)
        self._failures = dict(self.failures(now))
        while self._past and self._past[0].begun_at <= now - durations.REPACK_MOVES_WINDOW:
            self._past.popleft()

    def failures(self, now: float) -> list[tuple[Ref, Failure]]:
        """List the workloads that are left alone. The first is the next to be tried again."""
        current = (entry for entry in self._failures.items() if now < entry[1].until)
        return sorted(current, key=lambda entry: entry[1].until)

    def is_left_alone(self, pod: Pod, now: float) -> bool:
        return now < self._backoff[workload_of(pod)].until

    def is_over_quota(self, pod: Pod) -> bool:
        """Check whether a workload is left alone because a quota has allowed it no further pod."""
        workload = workload_of(pod) if self._failures else None
        return workload in self._failures and self._failures[workload].setback is Setback.QUOTA

    def origins(self, pod: Pod) -> set[DeviceId]:
        """Return the devices that pods of this pod's workload were moved off."""
        workload = workload_of(pod)
        return {device for move in self._past if move.workload == workload for device in move.devices}

    def exhausted_namespaces(self) -> dict[str, float]:
        """Return the namespaces for which no pod is moved now, each with the time at which that ends."""
        ends: dict[str, list[float]] = defaultdict(list)
        for move in filter(self._was_in_vain, self._past):
            ends[move.waiting.meta.namespace].append(move.begun_at + durations.REPACK_MOVES_WINDOW)
        return {namespace: times[-IN_VAIN] for namespace, times in ends.items() if len(times) >= IN_VAIN}

    def _was_in_vain(self, move: _PastMove) -> bool:
        state, waiting = self._state, move.waiting
        pod = state.pods.get(waiting.key)
        if pod is not None and pod.meta.uid == waiting.meta.uid and not (pod.meta.deleting or pod.finished):
            return False
        holders = (holder for device in move.devices for holder in state.pods_on(device))
        return all(holder.meta.namespace != waiting.meta.namespace for holder in holders)
