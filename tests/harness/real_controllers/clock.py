"""Counts beats, and tells the current resourceVersion. `record` says what a beat is."""

import asyncio
import time
from itertools import count

from harness.control_plane.operator import MERGE
from harness.real_controllers.pace import BEAT
from harness.week.feed import insist

_MAPS = "/api/v1/namespaces/default/configmaps"


class Clock:
    """The fields are those of `Record`, which all histories share."""

    def __init__(self, client, operator):
        self.beats, self.times, self.operator_starts = [], [], []
        self._client, self._operator, self._numbers = client, operator, count()
        self._beaten = asyncio.Condition()

    async def run(self):
        await insist(self._client, "POST", _MAPS, {"metadata": {"name": "clock"}})
        while True:
            await self._operator.answer()
            self.beats.append(await self.version())
            self.times.append(time.monotonic())
            async with self._beaten:
                self._beaten.notify_all()
            await asyncio.sleep(BEAT)

    async def version(self):
        body = {"data": {"number": str(next(self._numbers))}}
        stored = await insist(self._client, "PATCH", f"{_MAPS}/clock", body, content_type=MERGE)
        return int(stored["metadata"]["resourceVersion"])

    async def wait(self, beats, until=lambda: False):
        """Wait for some beats, or until a condition holds."""
        end = len(self.beats) + beats
        async with self._beaten:
            await self._beaten.wait_for(lambda: len(self.beats) >= end or until())
