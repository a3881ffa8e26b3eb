"""Events about current problems are written again if they were deleted or could not be written."""

import asyncio
import datetime
from collections.abc import Callable
from typing import Any, cast

import pytest
from harness.control_plane.background import in_background
from harness.runtime import virtual_time

from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.events import About
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime.reporting.events import Recorder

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


async def test_event_that_repeats_while_it_is_queued_is_written_once() -> None:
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


async def test_mixed_keys_event_is_written_first_even_when_the_queue_is_full():
    server = Server()
    recorder = recorder_for(server, lambda: 0.0)
    for number in range(1001):
        recorder.emit(About("Pod", "default", f"pod-{number}", str(number)), "NoDevice", "waits")
    recorder.emit(POD, "MixedKeys", "mixed")
    async with in_background(recorder.run()):
        await recorder.flush(5.0)

    assert server.notes[0] == "mixed"


async def test_expired_event_series_is_removed_from_memory():
    now = 0.0
    recorder = recorder_for(Server(), lambda: now)
    for reason in ("Old", "Recent", "New"):
        recorder.emit(POD, reason, "waits for a device")
        now += 400.0
    assert [reason for _, reason, _ in recorder._known] == ["Recent", "New"]


class Throttled(Server):
    """Refuses the first request after a second."""

    async def request(self, method: str, path: str, **request: Any) -> Any:
        if self.asked:
            return await super().request(method, path, **request)
        self.asked.append(method)
        await asyncio.sleep(1)
        raise ApiError(429, "TooManyRequests", "later", retry_after=20)


@pytest.mark.parametrize(
    ("meanwhile", "written"),
    [
        (lambda recorder: None, ["old"]),
        (lambda recorder: recorder.emit(POD, "NoDevice", "new"), ["new"]),
        (lambda recorder: recorder.withdraw(POD.uid), []),
    ],
    ids=["unchanged", "replaced", "solved"],
)
async def test_throttled_event_is_retried_unless_it_was_replaced_or_withdrawn(meanwhile, written) -> None:
    recorder = recorder_for(server := Throttled(), virtual_time.now)
    async with in_background(recorder.run()):
        recorder.emit(POD, "NoDevice", "old")
        await asyncio.sleep(0.5)
        meanwhile(recorder)
        await asyncio.sleep(20)
        assert len(server.asked) == 1
        await asyncio.sleep(1)
        assert server.notes == written
        assert recorder.emit(POD, "NoDevice", "old") is ("old" not in written)
