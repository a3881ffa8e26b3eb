"""The pods for which a group has asked in vain. They go behind the others, or rest and ask for nothing."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.node_groups import Pause
from sharing_affinity.engine.scaling.scale_up import Need

_DOUBLINGS: Final = 3
_NEVER: Final = Pause()

Rank = tuple[float, int, bool]


def longer(before: Pause, timeout: int, now: float) -> Pause:
    """The pause after a further failure. The first one is as long as a trial."""
    return Pause(before.failures + 1, float(int(now) + timeout * 2 ** min(before.failures, _DOUBLINGS)))


class Rests:
    def __init__(self) -> None:
        self._by_uid: dict[str, Pause] = {}

    def begin(self, pod: Pod, timeout: int, now: float) -> Pause:
        self._by_uid[pod.meta.uid] = rest = longer(self._of(pod), timeout, now)
        return rest

    def resting(self, now: float) -> frozenset[str]:
        return frozenset(uid for uid, rest in self._by_uid.items() if now < rest.until)

    def concern(self, pods: Iterable[Pod], now: float) -> bool:
        return bool(self._by_uid) and any(now < self._of(pod).until for pod in pods)

    def rank(self, need: Need) -> Rank:
        """The lowest goes first: a need that has not failed, the most important one, a known kind of node."""
        failed = max(self._of(pod).until for pod in need.pods) if self._by_uid else 0.0
        return failed, -need.pods[0].priority, need.requests is None

    def send_back(self, pods: Iterable[Pod], now: float) -> None:
        """Rank pods behind all others, without a rest."""
        self._by_uid |= {pod.meta.uid: Pause(self._of(pod).failures, now) for pod in pods}

    def forget(self, before: float, waiting: Iterable[Pod]) -> None:
        """Forget the rests that ended long ago, unless their pods still wait."""
        if self._by_uid:
            uids = {pod.meta.uid for pod in waiting}
            self._by_uid = {u: rest for u, rest in self._by_uid.items() if rest.until > before or u in uids}

    def _of(self, pod: Pod) -> Pause:
        return self._by_uid.get(pod.meta.uid, _NEVER)
