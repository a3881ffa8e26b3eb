"""Jobs for claims that can outlive the kubelet's call.

The kubelet cancels a call after 45 seconds and repeats it later, but hardware cannot be left half
programmed. So each claim has a job in another thread, and the call waits for it until its deadline. A
repeated call joins the running job. A prepare after an unprepare, or the reverse, starts a new job when the
last one is done.
"""

import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor, wait

MAX_JOBS = 1024
"""More than a node has claims: those that wait for a device block no others. Threads are reused."""


class ClaimJobs[T]:
    """Runs one job at a time for each claim UID, in order."""

    def __init__(self) -> None:
        self._guard = threading.Lock()
        self._last: dict[str, tuple[str, Future[T]]] = {}
        self._pool = ThreadPoolExecutor(MAX_JOBS, thread_name_prefix="claim")

    def submit(self, operation: str, uid: str, work: Callable[[], T]) -> Future[T]:
        """Start ``work``, or join the claim's last job if it is the same operation."""
        future: Future[T] = Future()
        with self._guard:
            last, before = self._last.get(uid, ("", None))
            if before is not None and last == operation:
                return before
            self._last[uid] = (operation, future)
        self._pool.submit(self._run, uid, future, work, before)
        return future

    def drain(self, seconds: float) -> bool:
        """Wait for all jobs; False if some are not done in time."""
        with self._guard:
            last = [future for _, future in self._last.values()]
        return not wait(last, timeout=seconds).not_done

    def _run(self, uid: str, future: Future[T], work: Callable[[], T], before: Future[T] | None) -> None:
        if before is not None:
            wait([before])
        try:
            result = work()
        except BaseException as error:
            self._forget(uid, future)
            future.set_exception(error)
        else:
            self._forget(uid, future)
            future.set_result(result)

    def _forget(self, uid: str, future: Future[T]) -> None:
        with self._guard:
            if self._last[uid][1] is future:
                del self._last[uid]
