"""Tentative changes that can be undone.

A search changes its state only through a transaction. Each change saves the previous value, and
:meth:`Transaction.undo` restores all values since a mark, newest first.
"""

from typing import Any, Final

_MISSING: Final = sentinel("_MISSING")


class Transaction:
    __slots__ = ("_log",)

    def __init__(self) -> None:
        self._log: list[tuple[Any, Any, Any]] = []

    def mark(self) -> int:
        """Return a mark for :meth:`undo`."""
        return len(self._log)

    def put[K, V](self, mapping: dict[K, V], key: K, value: V) -> None:
        """Set an entry."""
        self._log.append((mapping, key, mapping.get(key, _MISSING)))
        mapping[key] = value

    def append[V](self, items: list[V], value: V) -> None:
        """Add to the end of a list."""
        self._log.append((items, _MISSING, None))
        items.append(value)

    def undo(self, mark: int) -> None:
        """Undo every change since ``mark``."""
        while len(self._log) > mark:
            target, key, before = self._log.pop()
            if key is _MISSING:
                target.pop()
            elif before is _MISSING:
                del target[key]
            else:
                target[key] = before
