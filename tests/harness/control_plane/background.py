"""Runs work beside a test, for example to create and delete pods. If the work fails, the test fails."""

import asyncio
import threading
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any

from e2e.cluster import wait_for


@asynccontextmanager
async def in_background(*loops: Coroutine[Any, Any, object]) -> AsyncIterator[list[asyncio.Task[object]]]:
    """Run the loops as tasks until the end of the block. A loop that raises or returns fails the test."""
    try:
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(loop) for loop in loops]
            yield tasks
            for task in tasks:
                task.cancel()
    except BaseExceptionGroup as errors:
        raise errors.exceptions[0] if len(errors.exceptions) == 1 else errors  # noqa: B904 - keeps its cause
    for task in tasks:
        assert task.cancelled(), f"{task.get_coro()} has ended by itself"


class Background[T](threading.Thread):
    """``with Background("load", step) as load:`` calls ``step`` with 0, 1, ... until the end of the block.

    ``results`` has the returned values. The calls end with the first exception, which is in ``problem``, and
    which the end of the block raises. ``pause`` is the time between two calls in seconds, ``patience`` the
    time for the last one.
    """

    def __init__(
        self, name: str, step: Callable[[int], T], *, pause: float = 0.0, patience: float = 120.0
    ) -> None:
        super().__init__(name=name, daemon=True)
        self._step, self._pause, self._patience = step, pause, patience
        self._ending = threading.Event()
        self.results: list[T] = []
        self.problem: BaseException | None = None

    def __enter__(self) -> Background[T]:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ending.set()
        self.join(self._patience)
        if self.problem is not None:
            raise self.problem

    def run(self) -> None:
        try:
            while not self._ending.wait(self._pause):
                self.results.append(self._step(len(self.results)))
        except BaseException as error:
            self.problem = error

    def more(self, count: int, seconds: float) -> None:
        """Wait until that many more calls have ended well, for ``seconds`` at most."""
        wanted = len(self.results) + count
        wait_for(f"{self.name} goes on", lambda: self.problem or len(self.results) >= wanted, seconds)
        assert self.problem is None
