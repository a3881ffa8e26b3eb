"""Restarts the only operator, which several histories share."""

import threading
from contextlib import ExitStack, contextmanager

from harness.control_plane.operator import running


class Outages:
    """The operator is down while all histories of a batch are in `outage`."""

    def __init__(self, kubeconfig, *flags):
        self._arguments, self._stack = (kubeconfig, *flags), ExitStack()

    def __enter__(self):
        self._start()
        return self

    def __exit__(self, *_):
        self._stack.close()

    def begin_batch(self, histories):
        self._down = threading.Barrier(histories, self._stack.close)
        self._up = threading.Barrier(histories, self._start)

    @contextmanager
    def outage(self):
        self._down.wait()
        yield
        self._up.wait()

    def give_up(self):
        """Let the other histories end, after one has failed."""
        self._down.abort()
        self._up.abort()

    def _start(self):
        self._stack.enter_context(running(*self._arguments))
