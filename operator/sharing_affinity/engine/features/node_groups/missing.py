"""The nodes that a plan needs, less those that are under way.

Admission may change an ask pod. So a label has a hash of the wish, and the spec counts only if no hash
matches.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterable, Sequence

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.core.resources import Amounts
from sharing_affinity.api.parsing.selectors import NodeSelector
from sharing_affinity.api.sharing.placeholders import WISH_LABEL
from sharing_affinity.engine.features.node_groups.scale_up import Need


class Missing:
    """Pairs needs, the most urgent first, with pending ask pods. A node that has come takes a need, and frees
    its ask pod.

    An ask pod stands for a need with its wish, whatever admission made of the pod. Otherwise its requests
    need not equal those of its need. They change with each pod that comes, and a node may be starting.
    """

    def __init__(self, needs: Sequence[Need], asks: Iterable[Pod]) -> None:
        self._needs = dict(enumerate(needs))
        self._asks: dict[int, Pod] = {}
        self.surplus: list[Pod] = []
        if others := self._pair_by_wish(asks):
            self._pair_by_room(others)
        self._hardest = sorted(self._needs, key=self._difficulty, reverse=True)

    def _pair_by_wish(self, asks: Iterable[Pod]) -> list[Pod]:
        """Returns the other ask pods."""
        marked: dict[str, deque[Pod]] = {}
        for pod in asks:
            marked.setdefault(pod.labels.get(WISH_LABEL, ""), deque()).append(pod)
        if marked:
            for index, need in self._needs.items():
                if pods := marked.get(need.wish.mark()):
                    self._asks[index] = pods.popleft()
        return [pod for pods in marked.values() for pod in pods]

    def _pair_by_room(self, asks: Iterable[Pod]) -> None:
        needs = self._needs
        kinds: dict[NodeSelector | None, dict[Hashable, deque[int]]] = {}
        for index in sorted(needs.keys() - self._asks.keys(), key=lambda i: (_size(needs[i].room), i)):
            rooms = kinds.setdefault(needs[index].wish.nodes, {})
            rooms.setdefault(frozenset(needs[index].room.items()), deque()).append(index)
        for pod in sorted(asks, key=lambda pod: _size(pod.requests), reverse=True):
            for indexes in kinds.get(pod.node_affinity, {}).values():
                if indexes and _within(pod.requests, needs[indexes[0]].room):
                    self._asks[indexes.popleft()] = pod
                    break
            else:
                self.surplus.append(pod)

    def _difficulty(self, index: int) -> tuple[bool, bool, tuple[int, int]]:
        wish = self._needs[index].wish
        return index not in self._asks, wish.nodes is not None, _size(wish.requests)

    def take(self, node: Node, room: Amounts, *, asked: bool = True) -> Need | None:
        """Remove a need that a node satisfies. Without ``asked``, only one that has no ask pod."""
        for position, index in enumerate(self._hardest):
            if index in self._asks and not asked:
                break
            need = self._needs[index]
            if fits(*need.wish, node, room) and not is_taken(need.requests or {}, node, room):
                del self._hardest[position], self._needs[index]
                if index in self._asks:
                    self.surplus.append(self._asks.pop(index))
                return need
        return None

    def asked(self) -> list[tuple[Need, Pod]]:
        """The needs that have an ask pod, the most urgent first."""
        return [(self._needs[index], self._asks[index]) for index in sorted(self._asks)]

    def unasked(self) -> list[Need]:
        return [need for index, need in self._needs.items() if index not in self._asks]


def fits(selector: NodeSelector | None, requests: Amounts, node: Node, room: Amounts) -> bool:
    return (selector is None or selector.matches(node.name, node.labels)) and _within(requests, room)


def is_taken(requests: Amounts, node: Node, room: Amounts) -> bool:
    """Whether other pods have taken room that a node had. What it lacks may still come, as from a plugin."""
    return not _within(requests, room) and _within(requests, node.allocatable)


def _within(requests: Amounts, room: Amounts) -> bool:
    return all(amount <= room.get(name, 0) for name, amount in requests.items() if amount)


def _size(amounts: Amounts) -> tuple[int, int]:
    return amounts.get("cpu", 0), amounts.get("memory", 0)
