"""Limits moves, so that they end. A new leader begins without this history.

1. A workload of which a move has failed is left alone for a while, which doubles with each failure. If
   a quota had no room for a further pod, `--repack` may evict the workload's pods meanwhile.
2. For an hour, no pod of a workload moves to a device that the workload was moved off.
3. Moves were *in vain* if the namespace that they served has given the device up again. After `IN_VAIN` such
   moves within an hour, no pod is moved for that namespace.
"""

from collections import Counter, deque
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.engine import durations
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.queue.backoff import Backoff

IN_VAIN: Final = 10
_DOUBLINGS: Final = 4
_QUICK_DOUBLINGS: Final = 8


class _PastMove(NamedTuple):
    begun_at: float
    workload: Ref | None
    devices: tuple[DeviceId, ...]
    waiting: Pod


class Limits:
    def __init__(self, state: Handle) -> None:
        self._state = state
        self._backoff: Backoff[Ref | None] = Backoff()
        self._over_quota: set[Ref | None] = set()
        self._reasons: dict[Ref | None, str] = {}
        self._past: deque[_PastMove] = deque()

    def note_begun(self, pod: Pod, devices: tuple[DeviceId, ...], waiting: Pod, now: float) -> None:
        """Record that a pod has begun to leave these devices for a pending pod."""
        self._past.append(_PastMove(now, workload_of(pod), devices, waiting))

    def note_failed(
        self, workload: Ref, now: float, *, is_overdue: bool, lacks_quota: bool = False, reason: str = ""
    ) -> None:
        """Record that a move has failed, or was refused. ``reason`` is the clause of its Event `MoveFailed`.

        An overdue move has kept the pending pod from other help for long, so the pause is long. Any other
        failure, such as after a scale-down or a drain, has cost little, and the move is retried soon.
        """
        self._reasons[workload] = reason
        if lacks_quota:
            self._over_quota.add(workload)
        else:
            self._over_quota.discard(workload)
        if is_overdue:
            self._backoff.begin(workload, self._state.options.reopen_after, _DOUBLINGS, now)
        else:
            self._backoff.begin(workload, durations.TAKE_BACK_RETRY, _QUICK_DOUBLINGS, now)

    def expire(self, now: float) -> None:
        self._backoff.forget(now - durations.REPACK_MOVES_WINDOW)
        self._over_quota = {one for one in self._over_quota if now < self._backoff[one].until}
        self._reasons = {one: why for one, why in self._reasons.items() if now < self._backoff[one].until}
        while self._past and self._past[0].begun_at <= now - durations.REPACK_MOVES_WINDOW:
            self._past.popleft()

    def is_left_alone(self, pod: Pod, now: float) -> bool:
        return now < self._backoff[workload_of(pod)].until

    def is_over_quota(self, pod: Pod) -> bool:
        """Check whether a workload is left alone because a quota has allowed it no further pod."""
        return bool(self._over_quota) and workload_of(pod) in self._over_quota

    def origins(self, pod: Pod) -> set[DeviceId]:
        """Return the devices that pods of this pod's workload were moved off."""
        workload = workload_of(pod)
        return {device for move in self._past if move.workload == workload for device in move.devices}

    def exhausted_namespaces(self) -> set[str]:
        """Return the namespaces for which no pod is moved now."""
        in_vain = Counter(move.waiting.meta.namespace for move in self._past if self._was_in_vain(move))
        return {namespace for namespace, count in in_vain.items() if count >= IN_VAIN}

    def _was_in_vain(self, move: _PastMove) -> bool:
        state, waiting = self._state, move.waiting
        pod = state.pods.get(waiting.key)
        if pod is not None and pod.meta.uid == waiting.meta.uid and not (pod.meta.deleting or pod.finished):
            return False
        holders = (holder for device in move.devices for holder in state.pods_on(device))
        return all(holder.meta.namespace != waiting.meta.namespace for holder in holders)
