"""Finds the volumes or storage capacities that a node can reach, without a look at those of other nodes."""

from bisect import bisect_left, insort
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from sharing_affinity.api import Node
from sharing_affinity.api.parsing.selectors import NodeSelector, Term

type _Label = tuple[str, str] | None
"""A label that a node needs to match a term. ``None``: the term names none."""


def reaches(node: Node, selector: NodeSelector | None) -> bool:
    """Match the node affinity of a volume. Kubernetes ignores ``matchFields`` there."""
    return selector is None or any(
        (term.expressions or term.fields) and all(label.matches(node.labels) for label in term.expressions)
        for term in selector.terms
    )


@dataclass(slots=True, eq=False)
class Shelf[T]:
    """The objects with one node selector, from small to large."""

    selector: NodeSelector | None
    labels: tuple[_Label, ...]
    items: list[T] = field(default_factory=list)


class ReachIndex[T]:
    """Shelves by StorageClass and node label. ``order`` gives the size and the unique name of an object."""

    def __init__(self, order: Callable[[T], tuple[int, str]]) -> None:
        self._order = order
        self._shelves: dict[tuple[str, NodeSelector | None], Shelf[T]] = {}
        self._by_label: dict[tuple[str, _Label], list[Shelf[T]]] = {}

    def add(self, storage_class: str, selector: NodeSelector | None, item: T) -> None:
        shelf = self._shelves.get((storage_class, selector))
        if shelf is None:
            terms = selector.terms if selector is not None else (Term((), ()),)
            labels = {label for term in terms for label in self._rarest(storage_class, term)}
            shelf = self._shelves[storage_class, selector] = Shelf(selector, tuple(labels))
            for label in labels:
                self._by_label.setdefault((storage_class, label), []).append(shelf)
        insort(shelf.items, item, key=self._order)

    def remove(self, storage_class: str, selector: NodeSelector | None, item: T) -> None:
        shelf = self._shelves[storage_class, selector]
        del shelf.items[bisect_left(shelf.items, self._order(item), key=self._order)]
        if not shelf.items:
            del self._shelves[storage_class, selector]
            for label in shelf.labels:
                self._by_label[storage_class, label].remove(shelf)
                if not self._by_label[storage_class, label]:
                    del self._by_label[storage_class, label]

    def shelves(self, storage_class: str, node: Node) -> Iterator[Shelf[T]]:
        """Find the shelves that a node reaches. One with several terms can come twice."""
        for label in (None, *node.labels.items()):
            for shelf in self._by_label.get((storage_class, label), ()):
                if reaches(node, shelf.selector):
                    yield shelf

    def at_least(self, shelf: Shelf[T], size: int) -> Iterator[T]:
        first = bisect_left(shelf.items, (size, ""), key=self._order)
        return map(shelf.items.__getitem__, range(first, len(shelf.items)))

    def _rarest(self, storage_class: str, term: Term) -> list[_Label]:
        """Choose the labels with the fewest shelves: of zone and host, the host."""
        choices: list[list[_Label]] = [
            [(label.key, value) for value in label.values]
            for label in term.expressions
            if label.operator == "In"
        ]
        return min(
            choices or [[None]],
            key=lambda labels: sum(len(self._by_label.get((storage_class, label), ())) for label in labels),
        )
