"""The client of commands. Like kubectl, it waits for a person who logs in and for a busy server.

A command holds no Lease, so it repeats writes like reads.
"""

from __future__ import annotations

from typing import Any

from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import THROTTLED, ApiError


class CommandClient(Client):
    """Repeats every request that the server answers with ``Retry-After``."""

    async def exchange(self, method: str, path: str, data: bytes | None = None, **options: Any) -> bytes:
        """See `Client.exchange`. The deadline applies to each attempt, and starts after the login."""
        await self.login.credentials()
        return await super().exchange(method, path, data, **options)

    def _repeats(self, method: str, error: ApiError, within: float | None) -> bool:
        is_busy = error.retry_after is not None and (error.status == THROTTLED or error.status >= 500)
        return is_busy or super()._repeats(method, error, within)
