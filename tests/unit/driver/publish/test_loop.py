"""The loop that keeps objects up to date survives every error."""

import threading
from collections.abc import Callable, Iterator, Mapping
from unittest.mock import Mock

import pytest

from affinity_driver.kube import ApiError
from affinity_driver.publish import loop
from affinity_driver.publish.loop import Loop
from e2e.cluster import PATIENCE, wait_for

SLICES = "/apis/example.com/v1/slices"
DOWN = ApiError(503, "ServiceUnavailable", "down")


class Watched:
    """An API server's watches: each ends by ``error``, if there is one, and shows one object otherwise."""

    def __init__(self, error: Exception | None) -> None:
        self.error = error
        self.times = 0
        self._open = threading.Event()

    def watch(self, path: str, query: Mapping[str, str], seconds: int) -> Iterator[str]:
        self.times += 1
        if self.error is not None:
            raise self.error
        yield "ADDED"
        self._open.wait(PATIENCE)

    def close(self) -> None:
        self._open.set()


def started(api: Watched, sync: Callable[[], float]) -> Loop:
    made = Loop(api, "test", sync, {SLICES: ""}, lambda error, times: None)  # type: ignore[arg-type]
    made.start()
    return made


def test_the_loop_survives_many_failures(monkeypatch: pytest.MonkeyPatch) -> None:
    """A server that is away for a day, or a right that is granted after one."""
    monkeypatch.setattr(loop, "MAX_BACKOFF", 0.0)
    api = Watched(DOWN)
    many = 1100  # the first power of two that no float holds is the 1024th
    passes: list[int] = []
    good = threading.Event()

    def sync() -> float:
        passes.append(1)
        if len(passes) <= many:
            raise DOWN
        good.set()
        return 60.0

    made = started(api, sync)
    assert good.wait(PATIENCE), f"the loop ended after {len(passes)} passes"
    wait_for("watches to be tried again for as long", lambda: api.times > many)
    made.stop()
    made.join(PATIENCE)


def test_a_watch_survives_unexpected_errors() -> None:
    api = Watched(ValueError("unexpected"))
    passes = threading.Semaphore(0)

    def sync() -> float:
        passes.release()
        return 60.0

    made = started(api, sync)
    assert passes.acquire(timeout=PATIENCE)
    wait_for("the watch to fail", lambda: api.times > 0)
    api.error = None
    assert passes.acquire(timeout=PATIENCE), "the watch ended, and changes go unnoticed"
    made.stop()
    api.close()
    made.join(PATIENCE)


@pytest.mark.parametrize("part", ["pass", "watch"])
def test_a_throttled_loop_waits_for_retry_after(part: str) -> None:
    throttled = ApiError(429, "TooManyRequests", "later")
    throttled.retry_after = 32.0

    def sync() -> float:
        raise throttled

    made = Loop(Watched(throttled), "test", sync, {SLICES: ""}, lambda error, times: None)
    made._stopping = Mock(is_set=Mock(side_effect=[False, True]))
    made._wake = Mock()
    made._run() if part == "pass" else made._watch(SLICES)
    assert made._stopping.wait.call_args_list[0].args == (32.0,)
