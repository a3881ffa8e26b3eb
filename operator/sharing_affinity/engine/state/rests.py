"""Pauses after failures, each twice as long as the one before."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

_LONGEST: Final = 16
"""The longest rest, as a multiple of the first."""


class Rests:
    def __init__(self, first: float) -> None:
        self._first = first
        self._rests: dict[Hashable, tuple[float, int]] = {}
        """The end of each rest, and its multiple."""

    def begin(self, key: Hashable, now: float) -> float:
        """Returns the length. Failures are forgotten when the longest rest has passed without another."""
        self._rests = {k: rest for k, rest in self._rests.items() if now < rest[0] + self._first * _LONGEST}
        times = min(2 * self._rests.get(key, (0.0, 0))[1] or 1, _LONGEST)
        self._rests[key] = (now + self._first * times, times)
        return self._first * times

    def until(self, key: Hashable) -> float:
        return self._rests.get(key, (float("-inf"), 0))[0]

    def next_end(self, now: float) -> float | None:
        return min((until for until, _ in self._rests.values() if until > now), default=None)

    def clear(self) -> None:
        self._rests.clear()
