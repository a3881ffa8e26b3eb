"""Tells the tasks beside the control loop what has changed, so that they rest while nothing does.

A task notes `Revisions.latest` before it asks the engine, and then waits for a later change of the topics
that it reads. A task that could not finish its work passes `UNSEEN`, and so does not wait.

A task polls only while it has work left or a deadline runs. The policy's parameter, and drivers and node
groups that exist, are also checked once a minute.
"""

import asyncio
import contextlib
from collections.abc import Collection, Hashable
from enum import Enum, auto
from typing import Final

UNSEEN: Final = -1


class Topic(Enum):
    """Besides these, the name of each watched kind is a topic."""

    OBJECTS = auto()
    """An object of any kind."""
    POOLS = auto()
    """An affinity pool or its holders. They also change without an event."""
    DECISIONS = auto()
    TEMPLATE_USERS = auto()
    """A pod, while a pod needs the template of an extended resource."""
    SCALE_UP = auto()
    """The plan of the missing nodes."""
    ROLE = auto()
    """Whether this replica leads, and may allocate. This concerns every task."""


class Revisions:
    """Any thread may call `changed`. All else belongs to the event loop."""

    def __init__(self) -> None:
        self.latest = 0
        self._changed_at: dict[Hashable, int] = {}
        self._waiting: dict[asyncio.Event, frozenset[Hashable]] = {}

    def note(self, topics: Collection[Hashable]) -> None:
        """Count a change of these topics."""
        if topics:
            self._changed_at |= dict.fromkeys(topics, self.latest + 1)
            self.latest += 1
            for woken, awaited in self._waiting.items():
                if not awaited.isdisjoint(topics):
                    woken.set()

    def changed(self, seen: int, topics: Collection[Hashable]) -> bool:
        """Whether one of the topics has changed since ``seen`` was the latest revision."""
        return any(self._changed_at.get(topic, 0) > seen for topic in (Topic.ROLE, *topics))

    async def wait(self, seen: int, topics: Collection[Hashable], at_most: float | None = None) -> None:
        """Return once `changed` is true, or after ``at_most`` seconds."""
        if self.changed(seen, topics):
            return
        self._waiting[woken := asyncio.Event()] = frozenset((Topic.ROLE, *topics))
        try:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(at_most):
                    await woken.wait()
        finally:
            del self._waiting[woken]
