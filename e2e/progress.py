"""Lines that show that a long step is still running. A log or a pipe gets them too."""

import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

#: Seconds of silence after which a line is printed.
SILENCE = 10.0


class Heartbeat:
    """Prints the current step and its age after each silence."""

    def __init__(self, what: str) -> None:
        self._wake = threading.Event()
        self._ended = False
        self._step = (what, time.monotonic())

    def begin(self, what: str) -> None:
        """Name the step that runs from now on."""
        self._step = (what, time.monotonic())
        self.postpone()

    def postpone(self) -> None:
        """Count the silence from now, because something else was printed."""
        self._wake.set()

    def end(self) -> None:
        """Let `run` return."""
        self._ended = True
        self._wake.set()

    def run(self) -> None:
        """Print until `end` is called."""
        while not self._ended:
            if self._wake.wait(SILENCE):
                self._wake.clear()
            else:
                what, since = self._step
                # One write, so that the line of another thread cannot split it.
                print(f"    ... {what} ({time.monotonic() - since:.0f} s)\n", end="", flush=True)


@contextmanager
def during(what: str, *, has_own_bar: bool = False) -> Iterator[Heartbeat]:
    """Show progress while the block runs. With `has_own_bar`, only the block writes to a terminal."""
    heartbeat = Heartbeat(what)
    if has_own_bar and sys.stdout.isatty():
        yield heartbeat
        return
    thread = threading.Thread(target=heartbeat.run, name="progress", daemon=True)
    thread.start()
    try:
        yield heartbeat
    finally:
        heartbeat.end()
        thread.join()
