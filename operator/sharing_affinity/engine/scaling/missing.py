"""The nodes that a plan needs, less those that are under way."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterable, Sequence

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.resources import Amounts
from sharing_affinity.api.selectors import NodeSelector
from sharing_affinity.engine.scaling.scale_up import Need


class Missing:
    """Pairs needs with pending ask pods. A node that has come takes a need, and frees its ask pod.

    The requests of an ask pod need not equal those of its need. They change with each pod that comes, and a
    node may be starting already.
    """

    def __init__(self, needs: Sequence[Need], asks: Iterable[Pod]) -> None:
        self._needs = dict(enumerate(needs))
        self._asks: dict[int, Pod] = {}
        self.surplus: list[Pod] = []
        kinds: dict[NodeSelector | None, dict[Hashable, deque[int]]] = {}
        for index in sorted(self._needs, key=lambda index: _size(needs[index].room)):
            rooms = kinds.setdefault(needs[index].wish.nodes, {})
            rooms.setdefault(frozenset(needs[index].room.items()), deque()).append(index)
        for pod in sorted(asks, key=lambda pod: _size(pod.requests), reverse=True):
            for indexes in kinds.get(pod.node_affinity, {}).values():
                if indexes and _within(pod.requests, needs[indexes[0]].room):
                    self._asks[indexes.popleft()] = pod
                    break
            else:
                self.surplus.append(pod)
        self._hardest = sorted(self._needs, key=self._difficulty, reverse=True)

    def _difficulty(self, index: int) -> tuple[bool, bool, tuple[int, int]]:
        wish = self._needs[index].wish
        return index not in self._asks, wish.nodes is not None, _size(wish.requests)

    def take(self, node: Node, room: Amounts, *, asked: bool = True) -> bool:
        """Remove a need that a node satisfies. Without ``asked``, only one that has no ask pod."""
        for position, index in enumerate(self._hardest):
            if index in self._asks and not asked:
                break
            if fits(*self._needs[index].wish, node, room):
                del self._hardest[position], self._needs[index]
                if index in self._asks:
                    self.surplus.append(self._asks.pop(index))
                return True
        return False

    def asks(self) -> list[Pod]:
        """The ask pods that have a need, the most important first."""
        return [self._asks[index] for index in sorted(self._asks)]

    def unasked(self) -> list[Need]:
        return [need for index, need in self._needs.items() if index not in self._asks]


def fits(selector: NodeSelector | None, requests: Amounts, node: Node, room: Amounts) -> bool:
    return (selector is None or selector.matches(node.name, node.labels)) and _within(requests, room)


def _within(requests: Amounts, room: Amounts) -> bool:
    return all(amount <= room.get(name, 0) for name, amount in requests.items())


def _size(amounts: Amounts) -> tuple[int, int]:
    return amounts.get("cpu", 0), amounts.get("memory", 0)
