"""Remembers on which devices the pods of a namespace keep failing.

A failure is a pod that ends as Failed, or a container that goes into CrashLoopBackOff. A pod that succeeds
clears the device. Each namespace has its own record, so one tenant's faulty pods tell nothing about others.

The watch drops a pod that ends, and does not say how it has ended. So the leader reads it once more.
A new process remembers nothing, which costs a workload two further attempts.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.engine import durations
from sharing_affinity.engine.types import PodKey

_IN_A_ROW: Final = 2
_UNREAD: Final = 256
_RECORDS: Final = 4096
"""Maximum numbers of unread pods and of failure records. The oldest entries are dropped first."""


class EndedPod(NamedTuple):
    key: PodKey
    uid: str
    devices: Sequence[DeviceId]


class _Record(NamedTuple):
    in_a_row: int
    last_at: float


class Failures:
    def __init__(self) -> None:
        self._records: dict[tuple[str, DeviceId], _Record] = {}
        self._unread: dict[str, EndedPod] = {}

    def keeps_failing(self, namespace: str, device: DeviceId, now: float) -> bool:
        return bool(self._records) and self._count(namespace, device, now) >= _IN_A_ROW

    def _count(self, namespace: str, device: DeviceId, now: float) -> int:
        record = self._records.get((namespace, device))
        return record.in_a_row if record and now < record.last_at + durations.FAILURE_MEMORY else 0

    def note(self, namespace: str, devices: Sequence[DeviceId], now: float, *, has_failed: bool) -> None:
        for device in dict.fromkeys(devices):
            count = self._count(namespace, device, now)
            self._records.pop((namespace, device), None)
            if has_failed:
                self._records[namespace, device] = _Record(count + 1, now)
        while len(self._records) > _RECORDS:
            del self._records[next(iter(self._records))]

    def may_have_ended(self, pod: Pod, devices: Sequence[DeviceId]) -> None:
        """Queue a pod for a read of its final phase, because it may have failed on these devices.

        Call this when the pod has vanished or lost its devices. Only a bound pod that runs to completion
        counts, and not if it is known to be finished or deleted.
        """
        if devices and pod.ends_by_itself and pod.node_name and not (pod.meta.deleting or pod.finished):
            self._unread[pod.meta.uid] = EndedPod(pod.key, pod.meta.uid, devices)
            if len(self._unread) > _UNREAD:
                del self._unread[next(iter(self._unread))]

    def next_to_read(self) -> EndedPod | None:
        """Remove and return the oldest ended pod whose final phase is unknown.

        The caller reads the pod from the API server, and calls `note`.
        """
        return self._unread.pop(next(iter(self._unread))) if self._unread else None
