"""The client for writes to claims. It refuses to write if the decision behind a write may be outdated.

The lease is checked by the local clock before each write (`writer`). That is not enough in two cases:

* **etcd was restored from a backup.** Devices are held by claims that memory does not know. Therefore nothing
  is written while a watch is interrupted: the next list shows the contradiction, which ends the process. If
  the API server was not restarted, its watches continue. Then the answer to a write is the first sign: its
  resourceVersion is lower than one that was seen before. An allocation takes two writes, and the first one
  allocates nothing.
* **The machine was paused**, with its clocks, and another replica is the leader now. The answer to the first
  write contains the server's time. If the last renewal is too old by that time, the second write waits for
  another renewal, or for the news that the lease is lost. If the pause comes between the two writes, the new
  leader has counted the devices of the claim's record as held, or has changed the claim.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import Any, Protocol, override

from sharing_affinity.kube import wire
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import NoAnswerError, RestoredError
from sharing_affinity.kube.kinds import CLAIMS
from sharing_affinity.kube.reflector import Reflector
from sharing_affinity.kubeconfig.login import Login
from sharing_affinity.process.clock import elapsed


class Lease(Protocol):
    """What `ClaimsClient` reads of leader election to tell whether this replica still holds the Lease."""

    @property
    def leading(self) -> bool: ...

    @property
    def renewed(self) -> float: ...

    def outlived(self, server_time: float) -> bool: ...


class ClaimsClient(Client):
    """An API client that refuses to write if the Lease may be lost, or the watches may be outdated.

    Reads are not restricted. ``failed`` ends this process. It is set when a write shows that the API server
    went back to an earlier state. Once it is set, nothing is written.
    """

    def __init__(
        self,
        login: Login,
        *,
        lease: Lease,
        feeds: Sequence[Reflector],
        failed: asyncio.Future[None],
        clock: Callable[[], float] = elapsed,
    ) -> None:
        super().__init__(login)
        self._lease, self._feeds, self._failed, self._clock = lease, feeds, failed, clock

    @override
    async def request(self, method: str, path: str, **options: Any) -> Any:
        """Send an API request, and return the decoded response.

        If a written claim comes back with a resourceVersion that the watch has already passed, etcd was
        restored from a backup. Then ``failed`` gets a `RestoredError`, which ends the process.
        """
        delivered = next((feed.delivered for feed in self._feeds if feed.kind is CLAIMS), 0)
        answer = await super().request(method, path, **options)
        if method != "GET" and "/resourceclaims/" in path:
            version, before = _version(answer), _version(options["body"])
            # The answer to a write without an effect has the previous version.
            if version != before and int(version) <= delivered and not self._failed.done():
                sign = f"a claim was written at resourceVersion {version}, after {delivered} had been read"
                self._failed.set_exception(RestoredError(sign))
        return answer

    @override
    async def exchange(self, method: str, path: str, data: bytes | None = None, **options: Any) -> bytes:
        """Send an API request and return the response body, unless it is a write that is not safe now.

        A write raises `NoAnswerError`, and is not sent, if the Lease has run out, a watch is interrupted, or
        the process is about to end.
        """
        if method != "GET":
            await self._leading()
            if self._failed.done():
                raise NoAnswerError("this process is about to end", sent=False)
            if interrupted := [feed.kind.kind for feed in self._feeds if feed.interrupted]:
                raise NoAnswerError(f"the watch of {', '.join(interrupted)} is interrupted", sent=False)
        return await super().exchange(method, path, data, **options)

    async def _leading(self) -> None:
        asked = self._clock()
        while self._lease.outlived(self.server_time) and self._lease.renewed <= asked:
            if not self._lease.leading:
                raise NoAnswerError("the lease ran out while this machine was paused", sent=False)
            await asyncio.sleep(0.05)


def _version(claim: Any) -> str:
    if isinstance(claim, bytes):
        return wire.read_metadata(claim).resource_version
    return str(claim["metadata"]["resourceVersion"])
