"""A queue with lanes that take turns, so that a long lane does not delay the others.

The size of the queue is limited. If it is full, lanes with more than their share accept no new items.
"""

from collections import OrderedDict
from collections.abc import Callable, Hashable, Iterator
from dataclasses import dataclass, field


@dataclass(slots=True)
class _Lane[Item: Hashable]:
    items: OrderedDict[Item, int] = field(default_factory=OrderedDict)
    weight: int = 0


class Turns[Name: Hashable, Item: Hashable]:
    """A round-robin queue with one lane for each name.

    Each item has a weight in bytes, and ``room`` limits their sum.
    """

    def __init__(self, room: int) -> None:
        self._room = room
        self._lanes: OrderedDict[Name, _Lane[Item]] = OrderedDict()
        self._weight = 0

    def __len__(self) -> int:
        return sum(len(lane.items) for lane in self._lanes.values())

    def __bool__(self) -> bool:
        return bool(self._lanes)

    def __iter__(self) -> Iterator[Name]:
        return iter(self._lanes)

    def put(self, name: Name, item: Item, weight: int) -> Item:
        """Add an item to its lane, unless the item is queued already or the lane is full.

        Returns the item to wait for: the given item, or the last item of a full lane.
        """
        lane = self._lanes.setdefault(name, _Lane())
        if item in lane.items:
            return item
        full = self._weight + weight > self._room and lane.weight + weight > self._room / len(self._lanes)
        if full and lane.items:
            return next(reversed(lane.items))
        lane.items[item] = weight
        lane.weight += weight
        self._weight += weight
        return item

    def least(self, debt: Callable[[Name], int]) -> Name:
        """Move the first lane with the lowest ``debt`` to the front of the queue, and return its name."""
        if debt(name := next(iter(self._lanes))):
            name = min(self._lanes, key=debt)
            self._lanes.move_to_end(name, last=False)
        return name

    def first(self) -> Item:
        """Return the next item without removing it."""
        return next(iter(next(iter(self._lanes.values())).items))

    def done(self, *, turn_over: bool) -> None:
        """Remove the first item. With ``turn_over``, continue with the next lane."""
        name, lane = next(iter(self._lanes.items()))
        _, weight = lane.items.popitem(last=False)
        lane.weight -= weight
        self._weight -= weight
        if not lane.items:
            del self._lanes[name]
        elif turn_over:
            self.rotate()

    def requeue(self) -> None:
        """Move the first item to the end of its lane, and continue with the next lane."""
        items = next(iter(self._lanes.values())).items
        items.move_to_end(next(iter(items)))
        self.rotate()

    def rotate(self) -> None:
        """Move the first lane to the end, so that the next lane is served."""
        self._lanes.move_to_end(next(iter(self._lanes)))
