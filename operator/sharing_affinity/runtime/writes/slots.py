"""Limits the requests that are in progress for one namespace, and chooses which one starts next.

Allocations start by the priority of their pods, and within one priority in the order of the decisions. Other
requests start in the order of their arrival. If both sorts wait, they take turns, so neither can starve.

Safety does not depend on this order: a placement waits for the writes that it relies on.
"""

import asyncio
import heapq
import itertools
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

type _Lane = list[tuple[int, int, asyncio.Future[None]]]


class Slots:
    def __init__(self, count: int) -> None:
        self._free, self._serial = count, itertools.count()
        self._allocations: _Lane = []
        self._others: _Lane = []
        self._lanes = [self._allocations, self._others]
        """The two heaps of waiting requests: allocations and others.

        The first heap gets the next free slot.
        """
        self._named: dict[str, asyncio.Future[None]] = {}
        self.at_rate_limit = asyncio.Lock()
        """Held by the one allocation of the namespace that waits for the rate limit."""

    def hurry(self, name: str) -> None:
        """Let the waiting allocation of a claim get a slot soon, whatever its priority.

        It goes first among the requests that are not allocations. ``name`` identifies the claim, as in
        `take`.
        """
        if (turn := self._named.get(name)) is not None:
            heapq.heappush(self._others, (-1, next(self._serial), turn))

    @asynccontextmanager
    async def take(self, priority: int | None = None, name: str = "") -> AsyncIterator[None]:
        """Wait for one of the namespace's request slots, and hold it during the ``async with`` block.

        Only an allocation has a ``priority``, and the ``name`` of its claim.
        """
        if self._free:
            self._free -= 1
        else:
            turn = asyncio.get_running_loop().create_future()
            lane = self._others if priority is None else self._allocations
            heapq.heappush(lane, (-(priority or 0), next(self._serial), turn))
            self._named[name] = turn
            try:
                await turn
            except asyncio.CancelledError:
                if not turn.cancelled():  # it got the slot just before
                    self._pass_on()
                raise
            finally:
                self._named.pop(name, None)
        try:
            yield
        finally:
            self._pass_on()

    def _pass_on(self) -> None:
        while lane := self._lanes[0] or self._lanes[1]:
            if not (turn := heapq.heappop(lane)[2]).done():
                turn.set_result(None)
                if lane is self._lanes[0]:
                    self._lanes.reverse()
                return
        self._free += 1
