"""Clocks for durations, which do not jump when the system time is set.

The operator reads the system time once at its start, and adds the elapsed time. On Linux this includes the
time for which the machine was suspended.
"""

import datetime
import sys
import time
from collections.abc import Callable


def elapsed() -> float:
    """Seconds since a fixed moment in the past."""
    if sys.platform == "win32":
        return time.monotonic()
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


def epoch_clock(
    wall: Callable[[], float] = time.time, steady: Callable[[], float] = elapsed
) -> Callable[[], float]:
    """Return a clock of seconds since the epoch that does not follow later changes of ``wall``."""
    offset = wall() - steady()
    return lambda: offset + steady()


class Budget:
    """Keeps recurring work within a share of the time. ``clock`` measures how long the work takes."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._at = self._seconds = 0.0

    def due(self, share: float, least: float = 0.0) -> float:
        """Return when the work may begin again: at ``least`` this many seconds after its last start."""
        return self._at + max(least, self._seconds / share)

    def spend[T](self, now: float, work: Callable[[float], T]) -> T:
        """Call ``work`` with ``now``, and note how long it takes."""
        began = self._clock()
        result = work(now)
        self._at, self._seconds = now, self._clock() - began
        return result


def micro_time(wall: datetime.datetime) -> str:
    """Format a time as MicroTime of the Kubernetes API."""
    return wall.astimezone(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
