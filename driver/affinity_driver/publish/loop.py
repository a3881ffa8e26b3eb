"""A loop that keeps objects in the API server as they should be.

One thread calls ``sync``; a watch of each collection wakes it when something changes, and a resync covers
what a watch has missed. Errors never end the loop: they are logged and retried with back-off.
"""

import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass

import structlog

from affinity_driver.kube import ApiError, KubeClient

WATCH_SECONDS = 300
MAX_BACKOFF = 60.0
COALESCE = 0.05
"""Seconds between a change and the next pass, to combine changes that come together."""


@dataclass(eq=False)
class Loop:
    """Calls ``sync``, which returns the seconds until the next pass.

    ``watched`` has the field selector of each collection. ``failed`` gets each error and the number of
    failures in a row. ``calm`` returns seconds to wait in any case.
    """

    api: KubeClient
    name: str
    sync: Callable[[], float]
    watched: Mapping[str, str]
    failed: Callable[[Exception, int], None]
    calm: Callable[[], float] = lambda: 0.0

    def __post_init__(self) -> None:
        self._wake = threading.Event()
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name=self.name, daemon=True)
        self._log = structlog.get_logger(f"affinity_driver.{self.name}")

    def start(self) -> None:
        self._thread.start()
        for path in self.watched:
            name = f"watch-{path.rpartition('/')[2]}"
            threading.Thread(target=self._watch, args=(path,), name=name, daemon=True).start()

    def stop(self) -> None:
        self._stopping.set()
        self._wake.set()

    def join(self, seconds: float) -> None:
        """After ``stop``, wait for the current pass."""
        if self._thread.ident is not None:
            self._thread.join(seconds)

    def wake(self) -> None:
        self._wake.set()

    def _run(self) -> None:
        failures = 0
        while not self._stopping.is_set():
            self._wake.clear()
            try:
                pause = self.sync()
                failures = 0
            except Exception as error:
                failures += 1
                known = isinstance(error, ApiError)
                conflict = isinstance(error, ApiError) and error.code == 409 and failures < 5
                pause = 0.2 if conflict else _backoff(0.5, failures)
                self._log.warning("failed, will retry", error=str(error), seconds=pause, exc_info=not known)
                self.failed(error, failures)
                self._wait_if_throttled(error)
            if self._wake.wait(pause):
                self._stopping.wait(min(pause, 1.0) if failures else COALESCE)
            self._stopping.wait(self.calm())

    def _watch(self, collection: str) -> None:
        failures = 0
        while not self._stopping.is_set():
            try:
                # Without a resourceVersion the watch begins with all existing objects, so nothing is missed.
                query = {"fieldSelector": self.watched[collection]}
                for _ in self.api.watch(collection, query, WATCH_SECONDS):
                    failures = 0
                    if self._stopping.is_set():
                        return
                    self._wake.set()
            except Exception as error:
                failures += 1
                known = isinstance(error, ApiError)
                log = self._log.debug if known else self._log.warning
                log("watch ended", collection=collection, error=str(error), exc_info=not known)
                self._wait_if_throttled(error)
            self._stopping.wait(_backoff(0.2, failures))

    def _wait_if_throttled(self, error: Exception) -> None:
        if isinstance(error, ApiError) and error.retry_after:
            self._stopping.wait(error.retry_after)


def _backoff(first: float, failures: int) -> float:
    """``first`` seconds, doubled with each failure. The exponent is bounded, since a float is."""
    return min(MAX_BACKOFF, first * 2.0 ** min(failures, 10))
