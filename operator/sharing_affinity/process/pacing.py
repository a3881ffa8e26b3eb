"""Rate limits and back-off, without a clock of their own.

Claims are written at ``--kube-api-qps`` with bursts of ``--kube-api-burst``. Events, conditions and pool
views use what claims leave over, and have a small limit of their own in addition. So many Events never delay
an allocation, and views are up to date soon after a burst.
"""

import asyncio
import time
from collections.abc import Callable, Iterator
from random import Random


class TokenBucket:
    """``rate`` tokens per second, up to ``burst``. Times are in seconds of any monotonic clock."""

    __slots__ = ("_at", "_tokens", "burst", "rate")

    def __init__(self, rate: float, burst: float) -> None:
        if rate <= 0 or burst < 1:
            raise ValueError("rate must be positive and burst at least 1")
        self.rate, self.burst = rate, burst
        self._tokens = burst
        self._at: float | None = None

    def reserve(self, now: float) -> float:
        """Take a token. Returns the seconds to wait before using it."""
        self._refill(now)
        self._tokens -= 1
        return 0.0 if self._tokens >= 0 else -self._tokens / self.rate

    def take_spare(self, now: float) -> bool:
        """Take a token if half of the burst remains."""
        self._refill(now)
        if self._tokens - 1 < self.burst / 2:
            return False
        self._tokens -= 1
        return True

    def _refill(self, now: float) -> None:
        if self._at is not None:
            self._tokens = min(self.burst, self._tokens + max(0.0, now - self._at) * self.rate)
        self._at = now


class Pacer:
    """A token bucket for asyncio. Spare tokens of ``first`` are taken before its own."""

    def __init__(
        self,
        rate: float,
        burst: float,
        first: Pacer | None = None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._bucket = TokenBucket(rate, burst)
        self._first, self._clock = first, clock

    async def wait(self) -> None:
        """Wait until the next request may be sent."""
        now = self._clock()
        if self._first is not None and self._first.take_spare(now):
            return
        delay = self._bucket.reserve(now)
        if delay > 0:
            await asyncio.sleep(delay)

    def take_spare(self, now: float) -> bool:
        """Take a token for another pacer, if half of the burst remains."""
        return self._bucket.take_spare(now)

    def overtake(self) -> None:
        """Count a request that is sent at once. Later requests wait for it."""
        self._bucket.reserve(self._clock())


def backoff(random: Random, first: float = 0.5, limit: float = 30.0, factor: float = 2.0) -> Iterator[float]:
    """Endless delays in seconds: ``first``, doubled up to ``limit``, plus up to 50 % jitter."""
    delay = first
    while True:
        yield delay * (1 + random.random() / 2)
        delay = min(limit, delay * factor)
