"""The credentials of the client, from a kubeconfig or from the service account of the pod."""

from __future__ import annotations

import asyncio
import ssl
import time
from dataclasses import dataclass, field

from sharing_affinity import kubeconfig as kubeconfig_file
from sharing_affinity.kubeconfig import AccessError, Entry


@dataclass(frozen=True, slots=True)
class Credentials:
    """The credentials of a kubeconfig or a pod."""

    found: kubeconfig_file.Credentials
    ssl: ssl.SSLContext | None = None
    proxy: str | None = field(default=None, repr=False)


class Login:
    """Finds credentials, and reads them again after a while and whenever the server answers 401.

    In a cluster, the kubelet rewrites the token file of the ServiceAccount. A kubeconfig may name a token
    file or a credential plugin.
    """

    def __init__(
        self, kubeconfig: str | None = None, context: str | None = None, impersonation: Entry | None = None
    ) -> None:
        self.kubeconfig, self.context, self.impersonation = kubeconfig, context, impersonation
        self._current: Credentials | None = None
        self._read_at = 0.0
        self._lock = asyncio.Lock()
        self._finding: asyncio.Task[kubeconfig_file.Credentials] | None = None

    async def namespace(self) -> str:
        """The namespace of the kubeconfig's context, or of the pod. Raises `AccessError`."""
        return (await self.credentials()).found.namespace

    async def credentials(self, *, rejected: Credentials | None = None) -> Credentials:
        """The current credentials. ``rejected`` are credentials that the server refused; they are replaced at
        once."""
        async with self._lock:
            current = self._current
            if (
                current is None
                or rejected is current
                or time.monotonic() - self._read_at > current.found.lifetime
            ):
                try:
                    current = self._current = await self._read(current)
                except AccessError:
                    if current is None:
                        raise
                self._read_at = time.monotonic()
            return current

    async def _read(self, before: Credentials | None) -> Credentials:
        # In a thread, because a credential plugin may be slow. It outlasts the deadline of a request, and the
        # next request takes its result.
        if self._finding is None:
            self._finding = asyncio.create_task(
                asyncio.to_thread(kubeconfig_file.find, self.kubeconfig, self.context, self.impersonation)
            )
            # If no request follows, asyncio would log the error with a traceback.
            self._finding.add_done_callback(lambda task: task.cancelled() or task.exception())
        await asyncio.wait([self._finding])
        finished, self._finding = self._finding, None
        found = finished.result()
        if before is not None and found.tls == before.found.tls:
            # The connection pool is kept by SSL context.
            context = before.ssl
        else:
            context = None if found.tls is None else found.tls.context()
        return Credentials(found, context, found.proxy or None)
