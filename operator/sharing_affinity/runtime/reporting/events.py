"""Kubernetes Events about pods and claims, which say why something is pending.

Repeated Events become one Event with a series count. Events are written after claims. While they wait, a new
Event about an object replaces the old one with the same reason; if there are still too many, some are dropped
and counted. An Event that a throttled API server refuses waits again. Reasons are stable, because people
alert on them.
"""

import asyncio
import contextlib
import datetime
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

import structlog

from sharing_affinity.api import names
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.kube.client import MERGE_PATCH, Client
from sharing_affinity.kube.errors import THROTTLED, ApiError, NoAnswerError
from sharing_affinity.kube.events import NOTE_LIMIT, About, creation, fit
from sharing_affinity.kube.kinds import EVENTS
from sharing_affinity.process.clock import micro_time
from sharing_affinity.process.pacing import Pacer

CONTROLLER: Final = "sharingaffinity.dev/operator"
_SHORTEST_PAUSE: Final = 0.1
_URGENT: Final = (NoticeReason.MIXED_KEYS, NoticeReason.EVICTED, NoticeReason.EVICTION_REFUSED)
"""Events with these reasons are written first, however many others wait."""

log = structlog.get_logger("events")


@dataclass(slots=True)
class _Series:
    name: str
    namespace: str
    count: int
    written: int
    emitted_at: float


@dataclass(frozen=True, slots=True)
class _Event:
    """An Event that waits to be written."""

    about: About
    reason: str
    note: str
    kind: str
    decision: str
    time: datetime.datetime


class Recorder:
    """Queues Events at any rate, and writes them within a rate limit."""

    def __init__(
        self,
        client: Client,
        *,
        pacer: Pacer,
        identity: str,
        namespace: str,
        clock: Callable[[], float],
        wall: Callable[[], datetime.datetime],
        new_id: Callable[[], str],
        dropped: Callable[[], None] = lambda: None,
        waiting: int = 1000,
        remembered: int = 4096,
        fold: float = 600.0,
        repeat: float = 60.0,
    ) -> None:
        self._client, self._pacer = client, pacer
        self._identity, self._namespace = identity, namespace
        self._clock, self._wall, self._new_id, self._dropped = clock, wall, new_id, dropped
        self._queue: OrderedDict[tuple[About, str], _Event] = OrderedDict()
        self._longest = waiting
        self._writing = ""
        """The UID of the object whose Event is being written, unless that is withdrawn."""
        self._work = asyncio.Event()
        self._rest = asyncio.Event()
        self._known: OrderedDict[tuple[About, str, str], _Series] = OrderedDict()
        self._remembered, self._fold, self._repeat = remembered, fold, repeat

    def emit(self, about: About, reason: str, note: str, *, warning: bool = True, decision: str = "") -> bool:
        """Queue an Event with the message ``note`` about an object. Never waits and never fails.

        ``decision`` is the id of the decision in the log. Returns false if the Event is a repetition, or was
        dropped.
        """
        note = fit(note, NOTE_LIMIT)
        key = (about, reason, note)
        series = self._known.get(key)
        now = self._clock()
        if series is not None and now - series.emitted_at < self._fold:
            series.count += 1
            if now - series.emitted_at < self._repeat:
                return False
        waiting = self._queue.get((about, reason))
        if waiting is not None and waiting.note != note:
            self._forget(waiting)
        elif waiting is None and len(self._queue) >= self._longest and reason not in _URGENT:
            self._dropped()
            return False
        kind = "Warning" if warning else "Normal"
        self._queue[about, reason] = _Event(about, reason, note, kind, decision, self._wall())
        if reason in _URGENT:
            self._queue.move_to_end((about, reason), last=False)
        self._rest.clear()
        self._work.set()
        if series is None or now - series.emitted_at >= self._fold:
            series = self._known[key] = _Series("", about.namespace or self._namespace, 1, 0, now)
        series.emitted_at = now
        self._known.move_to_end(key)
        while self._known and (
            len(self._known) > self._remembered
            or now - next(iter(self._known.values())).emitted_at > self._fold
        ):
            self._known.popitem(last=False)
        return True

    def withdraw(self, uid: str) -> None:
        """Drop the queued Events about an object, because its problem is solved."""
        if uid == self._writing:
            self._writing = ""
        for key in [key for key in self._queue if key[0].uid == uid]:
            self._forget(self._queue.pop(key))

    def _forget(self, event: _Event) -> None:
        """Forget the series of a dropped Event, so that the same text does not count as a repetition later.

        A series that was already written is kept.
        """
        key = (event.about, event.reason, event.note)
        if (series := self._known.get(key)) is not None and not series.name:
            del self._known[key]

    async def run(self) -> None:
        """Write Events until cancelled."""
        while True:
            if not self._queue:
                self._rest.set()
                self._work.clear()
            await self._work.wait()
            await self._pacer.wait()
            if not self._queue:
                continue
            _, event = self._queue.popitem(last=False)
            self._writing = event.about.uid
            try:
                await self._write(event)
            except (ApiError, NoAnswerError) as error:
                if isinstance(error, ApiError) and error.status == THROTTLED:
                    self._keep(event)
                    await asyncio.sleep(max(error.pause, _SHORTEST_PAUSE))
                    continue
                self._dropped()
                about = f"{event.about.namespace}/{event.about.name}"
                log.debug("event not written", about=about, problem=str(error))

    def _keep(self, event: _Event) -> None:
        """Put an Event whose write was throttled back at the end of the queue, unless withdrawn or replaced.

        The others go first, because the limit may apply only to this Event's namespace.
        """
        key = (event.about, event.reason)
        if self._writing == event.about.uid:
            self._queue.setdefault(key, event)
        if key not in self._queue or self._queue[key].note != event.note:
            self._forget(event)

    async def flush(self, seconds: float) -> None:
        """Wait until all queued Events are written, for at most ``seconds``."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._rest.wait()

    async def _write(self, event: _Event) -> None:
        about = event.about
        series = self._known.get((about, event.reason, event.note))
        time = micro_time(event.time)
        marked = {"annotations": {names.DECISION_ANNOTATION: event.decision}} if event.decision else {}
        if series is not None and series.name:
            try:
                await self._client.request(
                    "PATCH",
                    EVENTS.item(series.namespace, series.name),
                    content_type=MERGE_PATCH,
                    body={
                        "metadata": marked,
                        "series": {"count": max(2, series.count), "lastObservedTime": time},
                    },
                )
            except ApiError as error:
                if error.status != 404:
                    raise
                # The Event was deleted, so it is created again below.
            else:
                return
        fields = {
            "eventTime": time,
            "reportingController": CONTROLLER,
            "reportingInstance": fit(self._identity, 128),
            "action": "Allocate",
            "reason": event.reason,
            "type": event.kind,
            "note": event.note,
        }
        path, body = creation(about, about.namespace or self._namespace, self._new_id(), fields)
        body["metadata"] |= marked
        written = await self._client.request("POST", path, body=body)
        if series is not None:
            series.name = written["metadata"]["name"]
