"""Finds the nodes of a scale-up plan that are not requested or starting yet.

Admission webhooks may change an ask pod. So a label has a hash of the pod's `Wish`, and the pod's spec is
compared only if no hash matches.
"""

from collections import deque
from collections.abc import Hashable, Iterable, Sequence

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.core.resources import Amounts
from sharing_affinity.api.parsing.selectors import NodeSelector
from sharing_affinity.api.sharing.placeholders import WISH_LABEL
from sharing_affinity.engine.features.node_groups.scale_up import Need


class Missing:
    """Pairs the needed nodes, the most urgent first, with the pending ask pods that request them.

    A node that has arrived satisfies a need, and makes its ask pod surplus.

    An ask pod matches a need with the same `Wish`, however admission has changed the pod. Otherwise it
    matches if it fits on the needed node. Its requests need not be equal, because those of the need change
    with each new pod while a node may be starting.
    """

    def __init__(self, needs: Sequence[Need], asks: Iterable[Pod]) -> None:
        self._needs = dict(enumerate(needs))
        self._asks: dict[int, Pod] = {}
        self.surplus: list[Pod] = []
        if others := self._pair_by_wish(asks):
            self._pair_by_room(others)
        self._hardest = sorted(self._needs, key=self._difficulty, reverse=True)

    def _pair_by_wish(self, asks: Iterable[Pod]) -> list[Pod]:
        """Pair needs with ask pods that are labelled with their `Wish`. Returns the other ask pods."""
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
        """Remove and return one needed node that the real ``node`` provides with its free ``room``, or None.

        The ask pod of that need becomes surplus. If ``asked`` is false, only needs without an ask pod count.
        """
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
        """Return the needed nodes that an ask pod requests, each with that pod, the most urgent first."""
        return [(self._needs[index], self._asks[index]) for index in sorted(self._asks)]

    def unasked(self) -> list[Need]:
        return [need for index, need in self._needs.items() if index not in self._asks]


def fits(selector: NodeSelector | None, requests: Amounts, node: Node, room: Amounts) -> bool:
    return (selector is None or selector.matches(node.name, node.labels)) and _within(requests, room)


def is_taken(requests: Amounts, node: Node, room: Amounts) -> bool:
    """Check whether ``requests`` would fit on the empty node, but other pods have taken the room.

    A resource that the node lacks altogether does not count: it may still come, as from a device plugin.
    """
    return not _within(requests, room) and _within(requests, node.allocatable)


def _within(requests: Amounts, room: Amounts) -> bool:
    return all(amount <= room.get(name, 0) for name, amount in requests.items() if amount)


def _size(amounts: Amounts) -> tuple[int, int]:
    return amounts.get("cpu", 0), amounts.get("memory", 0)
