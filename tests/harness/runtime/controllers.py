"""Controllers around an engine, without an API server."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from sharing_affinity.engine import Engine, Options
from sharing_affinity.process.clock import epoch_clock
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.reporting.metrics import Metrics


@dataclass
class Lead:
    """Whether this process leads, and since when. By default it is a standby."""

    leading: bool = False
    term: int = 0
    since: float = 0.0


class Silent:
    """Takes Events, conditions and views, and does nothing with them."""

    def __getattr__(self, _: str) -> Callable[..., bool]:
        return lambda *_args, **_more: False


def controller(engine: Engine | None = None, **given: Any) -> Controller:
    """A controller for a test to run. Without ``lead`` it never leads, and writes nothing."""
    around: dict[str, Any] = {
        "writer": None,
        **dict.fromkeys(("recorder", "conditions", "views"), Silent()),
        "lead": Lead(),
        "metrics": Metrics(),
        **given,
    }
    with suppress(RuntimeError):  # a test without an event loop
        clock = asyncio.get_running_loop().time
        around = {"clock": clock, "wall": epoch_clock(steady=clock), **around}
    return Controller(engine or Engine(Options()), **around)


async def until(condition: Callable[[], object]) -> None:
    """Let others run until ``condition`` is true; TimeoutError after a minute."""
    async with asyncio.timeout(60):
        while not condition():  # noqa: ASYNC110 - others' state
            await asyncio.sleep(0.01)
