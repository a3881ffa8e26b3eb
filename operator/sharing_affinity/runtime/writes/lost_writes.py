"""Resolves lost writes: allocations that got no response, or that an earlier leader began to write.

The allocation may have been stored, and it may still be stored at any moment. Reading the claim rules out
only the first. Any other change of the claim rules out the second, because the lost write was made for the
resourceVersion before. `Writer.refute` makes such a change: it removes the record from the claim.

Until then the engine counts the devices of the write as held, and decides nothing about its claim. All other
claims are allocated meanwhile.

Records that nothing depends on are removed in the same way.
"""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Awaitable, Callable
from functools import partial
from random import Random
from typing import Any, Final, Protocol

import structlog

from sharing_affinity.engine import Engine
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.process.pacing import backoff
from sharing_affinity.runtime.writes.writer import Writer

OLD: Final = 5.0
"""Seconds until the record of a deallocated claim is removed. The claim is often allocated again sooner."""
OLD_AT_ONCE: Final = 4
"""Maximum number of concurrent removals of old records in a namespace. New allocations wait for them."""

log = structlog.get_logger("writes")


class Ask(Protocol):
    """A callable that runs a function with the engine, in the engine's thread, and returns its result."""

    def __call__(self, question: Callable[[Engine], Any]) -> Awaitable[Any]: ...


class LostWrites:
    """Settles the allocation writes that got no answer, by removing the record from each such claim.

    After that the write can no longer succeed, and the engine frees its devices. A claim that turns out to be
    allocated is left alone. Outdated records of deallocated claims are removed too.
    """

    def __init__(
        self, writer: Writer, ask: Ask, may_write: Callable[[], bool], clock: Callable[[], float]
    ) -> None:
        self._writer, self._ask, self._may_write, self._clock = writer, ask, may_write, clock
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._old: dict[str, str] = {}
        """The claims whose outdated record is being removed: their namespace, by claim UID."""
        self._lost = asyncio.Event()

    def add(self) -> None:
        """Signal that another allocation write got no answer, so that `run` settles it without delay."""
        self._lost.set()

    async def run(self) -> None:
        """Remove the records of lost writes and of deallocated claims, until cancelled.

        Each claim gets a task, which repeats its request until it succeeds.
        """
        try:
            await self._run()
        finally:
            for task in self._tasks.values():
                task.cancel()

    async def _run(self) -> None:
        seen: dict[str, float] = {}
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(1.0):
                    await self._lost.wait()
            if not self._may_write():
                await asyncio.sleep(0.1)
                continue
            self._lost.clear()
            unsettled, old = await self._ask(
                lambda engine: (engine.state.unsettled(), engine.state.old_records())
            )
            seen = {uid: seen.get(uid, self._clock()) for uid in old}
            for uid, (namespace, name) in unsettled.items():
                self._start(uid, namespace, name)
            busy = Counter(self._old.values())
            for uid, (namespace, name) in old.items():
                if self._clock() - seen[uid] > OLD and busy[namespace] < OLD_AT_ONCE and uid not in self._old:
                    busy[namespace] += 1
                    self._old[uid] = namespace
                    self._start(uid, namespace, name)

    def _start(self, uid: str, namespace: str, name: str) -> None:
        if uid not in self._tasks:
            self._tasks[uid] = asyncio.create_task(self._settle(uid, namespace, name))

    async def _settle(self, uid: str, namespace: str, name: str) -> None:
        delays, logged = backoff(Random(uid), first=0.1, limit=30.0), ""
        try:
            while self._may_write():
                try:
                    # The answer may come late, when the claim has been written again.
                    lost = await self._ask(lambda engine: engine.state.lost(uid))
                    if await self._writer.refute(namespace, name, uid):
                        await self._ask(partial(Engine.refuted, uid=uid, lost=lost))
                    return
                except (ApiError, NoAnswerError) as error:
                    if logged != str(error):
                        logged = str(error)
                        write = log.debug if uid in self._old else log.warning
                        write("record not removed", claim=f"{namespace}/{name}", problem=logged)
                    await asyncio.sleep(next(delays))
        finally:
            del self._tasks[uid]
            self._old.pop(uid, None)
