"""Lazy views of the sorted node lists in the indexes. A decision reads a part of them, and copies none."""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from heapq import merge
from itertools import chain, compress, filterfalse, repeat
from operator import ne
from typing import Final, override

from sharing_affinity.allocator.sieve import Sieve
from sharing_affinity.engine.state.devices.node_index import NodeRooms, Wanted

_FEW: Final = 100
_SHORT: Final = 8
"""Up to this length, reading a whole node list is faster than searching it by free capacity."""


@dataclass(slots=True)
class Fitting:
    """A lazy, sorted view of the names of those ``nodes`` that may have the ``wanted`` device capacity."""

    nodes: NodeRooms
    wanted: Wanted
    _many: bool = field(default=False, init=False, compare=False)

    def __iter__(self) -> Iterator[str]:
        names = self.nodes.names if (few := self.few()) is None else few
        return compress(names, map(self.nodes.has_room, names, repeat(self.wanted)))

    def few(self) -> list[str] | None:
        """Return the sorted names of the nodes that may have enough device capacity, if they are few.

        Returns None if they are many, or the whole list is short. Reading the whole list is faster then.
        """
        found = None if self._many or len(self.nodes) <= _SHORT else self.nodes.tightest(self.wanted)
        if found is not None and found[0] <= min(_FEW, len(self.nodes) // 2):
            return sorted(set(found[1]))
        self._many = True
        return None

    def from_position(self, start: int) -> Iterator[str]:
        """Iterate over the node names from index ``start`` of the whole list, and wrap around once.

        Nodes without enough device capacity may be among them.
        """
        names, few = self.nodes.names, self.few()
        return (
            rotated(names, start)
            if few is None
            else rotated(few, bisect_left(few, names[start % len(names)]))
        )

    def tightest(self, start: int) -> Iterator[str]:
        found = self.nodes.tightest(self.wanted)
        return self.from_position(start) if found is None else found[1]

    def __contains__(self, name: object) -> bool:
        return self.nodes.has_room(str(name), self.wanted)

    def __len__(self) -> int:
        """Return an upper bound for the number of nodes."""
        return len(self.nodes)


class Tier:
    """A set of candidate nodes: the union of several sorted lists, restricted to the names in ``only``.

    Iteration also skips the nodes that ``sieve`` rejects for having too few usable devices.
    """

    __slots__ = ("lists", "only", "sieve")

    def __init__(self, lists: Sequence[Fitting | Sequence[str]], only: Collection[str] | None) -> None:
        self.lists, self.only = lists, only
        self.sieve: Sieve | None = None

    def __len__(self) -> int:
        """Return an upper bound for the number of nodes."""
        return sum(map(len, self.lists))

    def __iter__(self) -> Iterator[str]:
        """Iterate over the node names in sorted order."""
        return self.kept(merge(*self.lists))

    def __contains__(self, name: str) -> bool:
        if self.only is None or name in self.only:
            for names in self.lists:
                if (
                    names.nodes.has_room(name, names.wanted)
                    if isinstance(names, Fitting)
                    else _has(names, name)
                ):
                    return True
        return False

    def names(self, start: int, avoided: Iterable[Collection[str]] = ()) -> Iterator[str]:
        """Iterate over the node names from index ``start``, wrap around once, and skip ``avoided`` nodes."""
        if self.only is not None and len(self.only) <= _FEW:
            return self.kept(rotated(sorted(self.only), start), avoided)
        lists = (n.from_position(start) if isinstance(n, Fitting) else rotated(n, start) for n in self.lists)
        return self.kept(chain.from_iterable(lists), avoided)

    def tightest(self, start: int) -> Iterator[str]:
        """Iterate over the node names of each list, least free device capacity first.

        Some may not be candidates, so filter the result with `kept`.
        """
        if self.only is not None and len(self.only) <= _FEW:
            return iter(sorted(self.only))
        lists = (n.tightest(start) if isinstance(n, Fitting) else rotated(n, start) for n in self.lists)
        return chain.from_iterable(lists)

    def among(
        self, members: Sequence[str], start: int, avoided: Iterable[Collection[str]] = ()
    ) -> Iterator[str]:
        """Iterate over the candidate nodes that are also in the sorted list ``members``.

        Begins at index ``start``, wraps around once, and skips ``avoided`` nodes.
        """
        if len(self) <= min(_FEW, len(members)):
            return (name for name in self.names(start, avoided) if _has(members, name))
        names = rotated(members, start)
        if len(self.lists) == 1 and isinstance(only := self.lists[0], Fitting):
            few = only.few()  # much faster than asking each for room
            names = only.nodes.among(names) if few is None else filter(set(few).__contains__, names)
        return self.kept(names, avoided)

    def kept(self, names: Iterable[str], avoided: Iterable[Collection[str]] = ()) -> Iterator[str]:
        """Filter ``names`` to the nodes of this set that may have enough devices and are not ``avoided``."""
        for others in filter(None, avoided):
            names = filterfalse(others.__contains__, names)
        if self.sieve is not None:
            names = filter(self.sieve.__getitem__, names)
        return filter(self.__contains__, names)


type Names = Fitting | NodeRooms | Tier | Sequence[str]


class Narrowed(Tier):
    """A set of candidate nodes (`Tier`), restricted to the names for which a further test is true."""

    __slots__ = ("_passes",)

    def __init__(self, tier: Tier, passes: Callable[[str], bool]) -> None:
        super().__init__(tier.lists, tier.only)
        self.sieve, self._passes = tier.sieve, passes

    @override
    def __contains__(self, name: str) -> bool:
        return super().__contains__(name) and self._passes(name)


def listed(names: Sequence[str], members: Sequence[str]) -> Iterator[str]:
    """Iterate over the ``names`` that are also in the sorted list ``members``, with no Python loop."""
    starts, ends = (map(find, repeat(members), names) for find in (bisect_left, bisect_right))
    return compress(names, map(ne, starts, ends, strict=True))


def _has(names: Sequence[str], name: str) -> bool:
    index = bisect_left(names, name)
    return index < len(names) and names[index] == name


def rotated(names: Sequence[str], start: int) -> Iterator[str]:
    first = start % len(names) if names else 0
    return map(names.__getitem__, range(first - len(names), first))
