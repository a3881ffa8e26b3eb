"""Events about current problems are written again if they were deleted or could not be written."""

from __future__ import annotations

import datetime
from collections.abc import Callable
from typing import Any, cast

from harness import virtual_time
from harness.background import in_background

from sharing_affinity.runtime.kube.errors import ApiError, NoAnswerError
from sharing_affinity.runtime.process.pacing import Pacer
from sharing_affinity.runtime.reporting.events import About, Recorder

POD = About("Pod", "default", "pod", "uid")


class Server:
    def __init__(self) -> None:
        self.events: set[str] = set()
        self.notes: list[str] = []
        self.asked: list[str] = []
        self.away = False

    async def request(self, method: str, path: str, **request: Any) -> Any:
        self.asked.append(method)
        if self.away:
            raise NoAnswerError("no answer in 30.0 s")
        if method == "POST":
            self.notes.append(request["body"]["note"])
            self.events.add(request["body"]["metadata"]["name"])
            return request["body"]
        if path.rpartition("/")[2] not in self.events:
            raise ApiError(404, "NotFound", "no such event")
        return {}


def recorder_for(server: Server, clock: Callable[[], float]) -> Recorder:
    return Recorder(
        cast(Any, server),
        pacer=Pacer(1000, 1000, clock=virtual_time.now),
        identity="me",
        namespace="system",
        clock=clock,
        wall=lambda: datetime.datetime.now(datetime.UTC),
        new_id=lambda: str(len(server.asked)),
    )


async def test_a_deleted_event_is_created_again() -> None:
    server, now = Server(), 0.0
    recorder = recorder_for(server, lambda: now)
    async with in_background(recorder.run()):
        for deleted in (False, False, True, False):
            if deleted:
                server.events.clear()
            recorder.emit(POD, "NoDevice", "waits for a device")
            await recorder.flush(1.0)
            now += 61.0

    assert server.asked == ["POST", "PATCH", "PATCH", "POST", "PATCH"]
    assert len(server.events) == 1


async def test_an_event_that_could_not_be_written_is_written_with_the_next_repetition() -> None:
    server, now = Server(), 0.0
    recorder = recorder_for(server, lambda: now)
    async with in_background(recorder.run()):
        for server.away in (True, False, False):
            recorder.emit(POD, "NoDevice", "waits for a device")
            await recorder.flush(1.0)
            now += 61.0

    assert server.asked == ["POST", "POST", "PATCH"]
    assert len(server.events) == 1


async def test_an_event_may_repeat_while_it_waits_to_be_written() -> None:
    """One in ten thousand pods of a busy cluster did that, and ended the operator."""
    server, times = Server(), iter((0.0, 61.0, 700.0))
    recorder = recorder_for(server, times.__next__)
    for _ in range(3):
        assert recorder.emit(POD, "NoDevice", "waits for a device")
    async with in_background(recorder.run()):
        await recorder.flush(1.0)

    assert server.notes == ["waits for a device"]


async def test_only_the_newest_of_the_waiting_events_about_a_pod_is_written() -> None:
    """The budget may be used up for minutes. What a pod waited for at first helps nobody then."""
    server = Server()
    recorder = recorder_for(server, lambda: 0.0)
    placed = About("Pod", "default", "placed", "other-uid")
    for note in ("no node", "a node without devices", "no node"):
        recorder.emit(POD, "NoDevice", note)
        recorder.emit(placed, "NoDevice", note)
    recorder.withdraw(placed.uid)
    async with in_background(recorder.run()):
        await recorder.flush(1.0)
        recorder.emit(placed, "NoDevice", "no node")
        await recorder.flush(1.0)

    assert server.notes == ["no node", "no node"]


async def test_mixed_keys_pass_a_full_queue():
    server = Server()
    recorder = recorder_for(server, lambda: 0.0)
    for number in range(1001):
        recorder.emit(About("Pod", "default", f"pod-{number}", str(number)), "NoDevice", "waits")
    recorder.emit(POD, "MixedKeys", "mixed")
    async with in_background(recorder.run()):
        await recorder.flush(5.0)

    assert server.notes[0] == "mixed"


async def test_a_series_that_has_ended_takes_no_memory():
    now = 0.0
    recorder = recorder_for(Server(), lambda: now)
    for reason in ("Old", "Recent", "New"):
        recorder.emit(POD, reason, "waits for a device")
        now += 400.0
    assert [reason for _, reason, _ in recorder._known] == ["Recent", "New"]
