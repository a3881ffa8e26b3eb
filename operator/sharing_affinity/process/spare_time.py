"""The one share of the time that all reports and planners have together. Decisions keep the rest.

Work is charged after it is done, and a rest follows in proportion. The clock shows elapsed time, so a process
that gets little CPU also rests longer.
"""

import threading
import time
from collections.abc import Callable
from typing import Final

SHARE: Final = 0.5
BEHIND_SHARE: Final = 0.1
"""The share of the time, and the share while changes, evaluations or pods wait for the engine."""
SLICE: Final = 0.010
"""Seconds that another thread works between two rests."""


class SpareTime:
    """Any thread may call the methods."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock, self._lock = clock, threading.Lock()
        self._owed = self._since = 0.0
        self.behind = False

    def _share(self) -> float:
        return BEHIND_SHARE if self.behind else SHARE

    def rest(self) -> float:
        """Return the seconds until the next step may begin."""
        with self._lock:
            return max(0.0, self._since + self._owed / self._share() - self._clock())

    def charge(self, began: float) -> None:
        """Count a step that has just ended."""
        with self._lock:
            paid = max(0.0, began - self._since) * self._share()
            self._owed = max(0.0, self._owed - paid) + self._clock() - began
            self._since = max(began, self._since)

    def breaks(
        self, sleep: Callable[[float], None] = time.sleep, is_wanted: Callable[[], bool] = lambda: True
    ) -> Callable[[], float]:
        """Return a function for a thread to call often. It rests after each slice, and returns the sum of
        all rests.

        A rest ends within a second if the work is no longer wanted, because Python's exit awaits the thread.
        """
        began, rested = self._clock(), 0.0

        def take_break() -> float:
            nonlocal began, rested
            if (now := self._clock()) >= began + SLICE:
                self.charge(began)
                left = self.rest()
                while left > 0 and is_wanted():
                    sleep(min(left, 1.0))
                    left -= 1.0
                began = self._clock()
                rested += began - now
            return rested

        return take_break
