"""The client of commands. Like kubectl, it waits for a person who logs in and for a busy server.

The operator's client does neither, because its writes must end before its Lease does.
"""

from __future__ import annotations

import asyncio
from typing import Any, Final

from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.errors import ApiError

RETRIES: Final = 10
"""How often client-go repeats a request."""


class CommandClient(Client):
    """Repeats a request when the server answers with ``Retry-After``."""

    async def exchange(self, method: str, path: str, data: bytes | None = None, **options: Any) -> bytes:
        """See `Client.exchange`. The deadline applies to each attempt, and starts after the login."""
        await self.login.credentials()
        for _ in range(RETRIES):
            try:
                return await super().exchange(method, path, data, **options)
            except ApiError as error:
                if error.retry_after is None or (error.status != 429 and error.status < 500):
                    raise
                await asyncio.sleep(min(self.timeout, error.retry_after))
        return await super().exchange(method, path, data, **options)
