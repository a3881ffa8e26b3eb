"""Remembers the past moves of repacking, to limit further moves. No running move depends on this.

The record follows from the watch, so a standby has it too. It is lost when the process ends.
"""

from collections import deque

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.engine import durations


class PastMoves:
    def __init__(self) -> None:
        self._moved: dict[str, deque[float]] = {}
        self.origins: dict[str, frozenset[DeviceId]] = {}
        """By UID of a replacement, the devices from which its predecessors were moved."""
        self.evictions = self.freed_devices = 0
        """The numbers of evicted pods, and of devices that preemptors have got, since the last review."""

    def note(self, namespace: str, now: float) -> None:
        self.evictions += 1
        start = now - durations.REPACK_MOVES_WINDOW
        self._moved = {name: times for name, times in self._moved.items() if times[-1] > start}
        times = self._moved.setdefault(namespace, deque())
        times.append(now)
        while times[0] <= start:
            times.popleft()

    def count(self, namespace: str, now: float) -> int:
        """Count the pods of a namespace that were moved within the last hour."""
        return sum(time > now - durations.REPACK_MOVES_WINDOW for time in self._moved.get(namespace, ()))
