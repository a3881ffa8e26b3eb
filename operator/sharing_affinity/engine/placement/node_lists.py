"""Sorted lists of nodes from the indexes, which a decision reads in part and never copies."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, filterfalse
from typing import Final

from sharing_affinity.allocator.sieve import Sieve
from sharing_affinity.engine.state.node_index import NodeRooms, Wanted

_FEW: Final = 100


@dataclass(slots=True)
class Fitting:
    """The nodes of an index that may have room for a request, in order."""

    nodes: NodeRooms
    wanted: Wanted

    def __iter__(self) -> Iterator[str]:
        return (name for name in self.nodes if self.nodes.has_room(name, self.wanted))

    def __contains__(self, name: object) -> bool:
        return self.nodes.has_room(str(name), self.wanted)

    def __len__(self) -> int:
        """An upper bound."""
        return len(self.nodes)


Names = Fitting | NodeRooms | Sequence[str]


class Tier:
    """The nodes of several lists, as far as ``only`` allows them. Iteration also applies ``sieve``."""

    __slots__ = ("_only", "lists", "sieve")

    def __init__(self, lists: Sequence[Fitting | Sequence[str]], only: Collection[str] | None) -> None:
        self.lists, self._only = lists, only
        self.sieve: Sieve | None = None

    def __len__(self) -> int:
        """An upper bound."""
        return sum(map(len, self.lists))

    def __contains__(self, name: str) -> bool:
        if self._only is None or name in self._only:
            for names in self.lists:
                if (
                    names.nodes.has_room(name, names.wanted)
                    if isinstance(names, Fitting)
                    else _has(names, name)
                ):
                    return True
        return False

    def names(self, start: int, avoided: Iterable[Collection[str]] = ()) -> Iterator[str]:
        """The nodes from a position on, once round."""
        lists = [names.nodes.names if isinstance(names, Fitting) else names for names in self.lists]
        if self._only is not None and len(self._only) <= _FEW:
            lists = [sorted(self._only)]
        return self._kept(chain.from_iterable([_rotated(names, start) for names in lists]), avoided)

    def among(
        self, members: Sequence[str], start: int, avoided: Iterable[Collection[str]] = ()
    ) -> Iterator[str]:
        """As `names`, for those nodes that a sorted list has too."""
        if len(self) <= min(_FEW, len(members)):
            return (name for name in self.names(start, avoided) if _has(members, name))
        names = _rotated(members, start)
        if len(self.lists) == 1 and isinstance(only := self.lists[0], Fitting):
            names = only.nodes.among(names)  # much faster than asking each for room
        return self._kept(names, avoided)

    def _kept(self, names: Iterator[str], avoided: Iterable[Collection[str]]) -> Iterator[str]:
        for others in filter(None, avoided):
            names = filterfalse(others.__contains__, names)
        if self.sieve is not None:
            names = filter(self.sieve.__getitem__, names)
        return filter(self.__contains__, names)


class Narrowed(Tier):
    """The nodes of a tier that pass a further test."""

    __slots__ = ("_passes",)

    def __init__(self, tier: Tier, passes: Callable[[str], bool]) -> None:
        super().__init__(tier.lists, tier._only)
        self.sieve, self._passes = tier.sieve, passes

    def __contains__(self, name: str) -> bool:
        return super().__contains__(name) and self._passes(name)


def _has(names: Sequence[str], name: str) -> bool:
    index = bisect_left(names, name)
    return index < len(names) and names[index] == name


def _rotated(names: Sequence[str], start: int) -> Iterator[str]:
    first = start % len(names) if names else 0
    return map(names.__getitem__, range(first - len(names), first))
