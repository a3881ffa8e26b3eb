"""The pods for which a group has asked in vain. They go behind the others, or rest and ask for nothing."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Container, Iterable, Sequence
from operator import itemgetter
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.node_groups import Pause
from sharing_affinity.api.placeholders import Wish
from sharing_affinity.engine.scaling.scale_up import Need
from sharing_affinity.engine.types import PodKey

_DOUBLINGS: Final = 3
_NEVER: Final = Pause()

Rank = tuple[float, int, bool]
_LAST: Final[Rank] = float("inf"), 0, False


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

    def displace(
        self,
        asked: Iterable[tuple[Need, Pod]],
        denied: Sequence[Need],
        overdue: Container[PodKey],
        now: float,
    ) -> dict[PodKey, Wish]:
        """Choose the ask pods that give their place to a more urgent need. ``denied`` is sorted by rank.

        An ``overdue`` one gives way to any other wish. Its pods do not rest, but go behind all others.
        """
        ranked = ((_LAST if pod.key in overdue else self.rank(need), need, pod) for need, pod in asked)
        left, swaps = [(self.rank(need), need) for need in denied], {}
        for rank, need, pod in sorted(ranked, key=itemgetter(0), reverse=True):
            better = range(bisect_left(left, rank, key=itemgetter(0)))
            if (index := next((i for i in better if left[i][1].wish != need.wish), None)) is not None:
                _, other = left.pop(index)
                swaps[pod.key] = other.wish
                if pod.key in overdue:
                    self._by_uid |= {one.meta.uid: Pause(self._of(one).failures, now) for one in need.pods}
        return swaps

    def forget(self, before: float, waiting: Iterable[Pod]) -> None:
        """Forget the rests that ended long ago, unless their pods still wait."""
        if self._by_uid:
            uids = {pod.meta.uid for pod in waiting}
            self._by_uid = {u: rest for u, rest in self._by_uid.items() if rest.until > before or u in uids}

    def _of(self, pod: Pod) -> Pause:
        return self._by_uid.get(pod.meta.uid, _NEVER)
