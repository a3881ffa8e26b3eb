"""Keeps the credentials of a process current, for asyncio and for threads."""

import asyncio
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from sharing_affinity.kubeconfig import AccessError, Credentials, Entry, find


class Login:
    """Finds credentials at the first use. Reads them again after their lifetime, and after a 401.

    Token files, certificate authorities and the results of credential plugins change while a process runs.
    The previous credentials stay in use while the new ones are unusable.

    One event loop may call `credentials`, or any number of threads may call `blocking_credentials`.
    """

    def __init__(
        self,
        kubeconfig: str | Path | None = None,
        context: str | None = None,
        impersonation: Entry | None = None,
    ) -> None:
        self.kubeconfig = None if kubeconfig is None else str(kubeconfig)
        self.context, self.impersonation = context, impersonation
        self._current: Credentials | None = None
        self._read_at = 0.0
        self._thread_lock = threading.Lock()
        self._task_lock = asyncio.Lock()
        self._finding: asyncio.Task[Credentials] | None = None

    async def namespace(self) -> str:
        """Return the namespace of the kubeconfig's context, or of the pod. Raises `AccessError`."""
        return (await self.credentials()).namespace

    async def credentials(self, *, rejected: Credentials | None = None) -> Credentials:
        """Return the current credentials. Raises `AccessError` if there have never been any.

        ``rejected`` are credentials that the server refused; they are replaced at once.
        """
        async with self._task_lock:
            if current := self._still_valid(rejected):
                return current
            # In a thread, because a credential plugin may be slow. The thread outlasts the deadline of a
            # request, and the next request takes its result.
            if self._finding is None:
                self._finding = asyncio.create_task(asyncio.to_thread(self._find))
                # If no request follows, asyncio would log the error with a traceback.
                self._finding.add_done_callback(lambda task: task.cancelled() or task.exception())
            await asyncio.wait([self._finding])
            finished, self._finding = self._finding, None
            return self._renew(finished.result)

    def blocking_credentials(self, *, rejected: Credentials | None = None) -> Credentials:
        """Return the current credentials as `credentials` does, but read them in the calling thread."""
        with self._thread_lock:
            return self._still_valid(rejected) or self._renew(self._find)

    def _find(self) -> Credentials:
        return find(self.kubeconfig, self.context, self.impersonation)

    def _still_valid(self, rejected: Credentials | None) -> Credentials | None:
        current = self._current
        if current is None or current is rejected or time.monotonic() - self._read_at > current.lifetime:
            return None
        return current

    def _renew(self, read: Callable[[], Credentials]) -> Credentials:
        try:
            self._current = self._with_ssl_context(read())
        except AccessError:
            if self._current is None:
                raise
        self._read_at = time.monotonic()
        return self._current

    def _with_ssl_context(self, found: Credentials) -> Credentials:
        if found.tls is None:
            return found
        if self._current is not None and found.tls == self._current.tls:
            # aiohttp keeps a pool of connections for each SSL context.
            return replace(found, ssl_context=self._current.ssl_context)
        return replace(found, ssl_context=found.tls.context())
