"""Chooses the most urgent nodes to request when a group's maxNodes does not allow all needed nodes.

A gang gets all its nodes, or none that only its members would use.
"""

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Container, Iterable, Sequence
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.engine.features.node_groups.scale_up import Need
from sharing_affinity.engine.queue.backoff import Backoff
from sharing_affinity.engine.state.pod_groups import GroupKey, group_key
from sharing_affinity.engine.types import PodKey

type Rank = tuple[float, int, bool]
_LAST: Final[Rank] = float("inf"), 0, False


def rank_of(need: Need, backoff: Backoff[str]) -> Rank:
    """Return the sort key of a needed node. The lowest is requested first.

    First come needs whose pods have not failed, then higher priorities, then known kinds of nodes.
    """
    failed = max(backoff[pod.meta.uid].until for pod in need.pods) if backoff else 0.0
    return failed, -need.pods[0].priority, need.requests is None


@dataclass(slots=True)
class Places:
    """The needed nodes that get an ask pod, and the ask pods that are deleted to make room for them.

    ``displaced`` maps each deleted ask pod to its need.
    """

    granted: list[Need]
    displaced: dict[PodKey, Need] = field(default_factory=dict)


def share_out(
    free: int,
    unasked: Sequence[Need],
    asked: Iterable[tuple[Need, Pod]],
    overdue: Container[PodKey],
    backoff: Backoff[str],
) -> Places:
    """Choose which needed nodes get an ask pod, if the group's maximum allows only ``free`` more nodes.

    ``unasked`` is sorted by rank. A more urgent need displaces an ask pod with another `Wish`. Any need with
    another `Wish` displaces an ``overdue`` ask pod.
    """
    if len(unasked) <= free or free < 0:
        return Places(list(unasked[: max(0, free)]))
    ranked = [(_LAST if pod.key in overdue else rank_of(need, backoff), need, pod) for need, pod in asked]
    ranked.sort(key=itemgetter(0))
    wanted = _with_whole_gangs(
        free, [(rank_of(n, backoff), n) for n in unasked], [entry[0] for entry in ranked]
    )
    places, denied = Places([need for _, need in wanted[:free]]), wanted[free:]
    for rank, need, pod in reversed(ranked):
        better = range(bisect_left(denied, rank, key=itemgetter(0)))
        if (index := next((i for i in better if denied[i][1].wish != need.wish), None)) is not None:
            places.granted.append(denied.pop(index)[1])
            places.displaced[pod.key] = need
    return places


def _with_whole_gangs(
    free: int, unasked: Sequence[tuple[Rank, Need]], asked: Sequence[Rank]
) -> list[tuple[Rank, Need]]:
    """Filter the ranked, needed nodes ``unasked``, so that a gang requests all its nodes or none.

    A gang can have the ``free`` places below maxNodes, and those of less urgent ask pods, whose ranks are in
    ``asked``. If that is too few, the nodes that only its members would use are left out.
    """
    sizes = Counter(need.gang for _, need in unasked)
    whole: dict[GroupKey | None, bool] = {None: True}
    wanted: list[tuple[Rank, Need]] = []
    for rank, need in unasked:
        if need.gang not in whole:
            weaker = len(asked) - bisect_right(asked, rank)
            whole[need.gang] = len(wanted) + sizes[need.gang] <= free + weaker
        if whole[need.gang] or any(group_key(pod) != need.gang for pod in need.pods):
            wanted.append((rank, need))
    return wanted
