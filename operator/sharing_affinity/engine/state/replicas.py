"""The pods with claims of each controller, and what repacking has done to them.

All of it follows from the watch, so a standby knows it too. The history ends with the process.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.engine.types import PodKey
from sharing_affinity.locks import DeviceId

HOUR: Final = 3600.0


class Replicas:
    def __init__(self, pods: Mapping[PodKey, Pod]) -> None:
        self._pods = pods
        self._by_owner: dict[str, dict[PodKey, None]] = {}
        self._unreplaced: set[str] = set()
        """The controllers that have made no pod since one was moved. A quota may keep them from it."""
        self._moved: dict[str, deque[float]] = {}
        self.origins: dict[str, frozenset[DeviceId]] = {}
        """By UID of a replacement, the devices from which its predecessors were moved."""

    def follow(self, before: Pod | None, pod: Pod | None) -> bool:
        """A pod has changed. Returns whether it is a new replica."""
        if before and pod and (before.meta.uid, before.owner_uid) == (pod.meta.uid, pod.owner_uid):
            return False
        if before is not None and before.owner_uid and before.claims:
            self.origins.pop(before.meta.uid, None)
            del (siblings := self._by_owner[before.owner_uid])[before.key]
            if not siblings:
                del self._by_owner[before.owner_uid]
                self._unreplaced.discard(before.owner_uid)
        if pod is None or not (pod.owner_uid and pod.claims):
            return False
        self._by_owner.setdefault(pod.owner_uid, {})[pod.key] = None
        self._unreplaced.discard(pod.owner_uid)
        return True

    def of(self, owner: str) -> list[Pod]:
        """The pods of a controller that have not begun to end."""
        return [pod for pod in self.with_ending(owner) if not pod.finished and not pod.meta.deleting]

    def with_ending(self, owner: str) -> list[Pod]:
        return [self._pods[key] for key in self._by_owner.get(owner, ())]

    def is_healthy(self, owner: str) -> bool:
        """Whether all pods with a node are ready, and none is missing for the sake of repacking."""
        return owner not in self._unreplaced and all(pod.ready for pod in self.of(owner) if pod.node_name)

    def note_move(self, pod: Pod, now: float) -> None:
        self._moved = {name: times for name, times in self._moved.items() if times[-1] > now - HOUR}
        times = self._moved.setdefault(pod.meta.namespace, deque())
        times.append(now)
        while times[0] <= now - HOUR:
            times.popleft()
        if pod.owner_uid in self._by_owner:
            self._unreplaced.add(pod.owner_uid)

    def moves(self, namespace: str, now: float) -> int:
        """The number of pods that were moved within the last hour."""
        return sum(time > now - HOUR for time in self._moved.get(namespace, ()))
