"""Runs `sharing-affinity` with a control loop that follows the beat of the histories.

Before each turn, the loop scales `engine/durations.py` and the flags in `_SCALED_OPTIONS` (see `pace`).
`--cool-down`, grace periods and minReadySeconds stay in seconds, for the operator and for the judges.

Each connection to the port in the log asks for a beat, and is closed when the beat is granted. A beat waits
while one of the operator's queues has not been empty for some beats. So the histories slow down until the
operator keeps up. That wait is bounded: work that is never done still misses the deadlines of the judges.
"""

import asyncio
import sys
import time
from contextlib import suppress

import structlog

from harness.real_controllers.pace import scaled
from sharing_affinity.api.apps import controllers
from sharing_affinity.cli import main
from sharing_affinity.engine import durations
from sharing_affinity.runtime import replica
from sharing_affinity.runtime.controller import Controller

_SCALED_OPTIONS = ("close_after", "reopen_after", "eviction_deadline", "grace", "bind_wait")
_UNSCALED = {
    "SCHEDULER_WAKE_DELAY", "SCHEDULER_REFUSAL_DELAY",
    "GUARD_WITHOUT_NOMINATION", "INITIAL_FOLLOW_UP_BACKOFF",
}  # fmt: skip
"""These wait for kube-scheduler. `FollowUps` begins a wait again if its length changes."""
_LONGEST_START = 60
"""A history sees the end of a move whose new pod never becomes ready. No flag sets this duration."""
_MOST_BEHIND = {"changes": 4, "pods": 8, "plans": 32, "verdicts": 16, "conditions": 16, "events": 32}
"""The beats within which each queue has to be empty once."""
_LONGEST_WAIT = 2
"""Seconds."""


class PacedController(Controller):
    def __init__(self, engine, **parts):
        super().__init__(engine, **parts)
        self._recorder, self._conditions = parts["recorder"], parts["conditions"]
        self._table = {one: getattr(durations, one) for one in {*dir(durations)} - _UNSCALED if one.isupper()}
        self._flags = {name: getattr(engine.state.options, name) for name in _SCALED_OPTIONS}
        self._beats, self._empty_at = [], dict.fromkeys(_MOST_BEHIND, 0)
        self._keeps_up = asyncio.Event()

    async def run(self):
        async with await asyncio.start_server(self._beat, "127.0.0.1", 0) as server:
            structlog.get_logger("launcher").info("paced", beats=server.sockets[0].getsockname()[1])
            await super().run()

    async def _beat(self, _, writer):
        if self._is_behind():
            self._keeps_up.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(_LONGEST_WAIT):
                    await self._keeps_up.wait()
        self._beats.append(time.monotonic())
        writer.close()

    async def _turn(self):
        """The engine's thread rests before and after a turn."""
        self._scale()
        began = self.now()
        await super()._turn()
        self._empty_at |= {name: len(self._beats) for name, left in self._queues(began).items() if not left}
        if not self._is_behind():
            self._keeps_up.set()

    def _scale(self):
        now = time.monotonic()
        for name, seconds in self._table.items():
            setattr(durations, name, scaled(seconds, self._beats, now))
        controllers.LONGEST_START = scaled(_LONGEST_START, self._beats, now)
        for name, seconds in self._flags.items():
            object.__setattr__(self._engine.state.options, name, scaled(seconds, self._beats, now))

    def _queues(self, due):
        """Tell for each queue whether it has work left."""
        conditions, now = self._conditions, time.monotonic()
        return {
            "changes": self._items,
            "pods": self._engine.state.pending.next_at() <= due,
            "plans": self._plan_turns._is_cut_short,
            "verdicts": self._engine.rollouts.stalls.owed_at() <= due,
            "conditions": any(conditions._pods[pod].due <= now for pod in conditions._open),
            "events": self._recorder._queue,
        }

    def _is_behind(self):
        return any(len(self._beats) - self._empty_at[name] > most for name, most in _MOST_BEHIND.items())


if __name__ == "__main__":
    replica.Controller = PacedController
    sys.exit(main())
