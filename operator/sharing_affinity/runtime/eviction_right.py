"""Tells an operator with ``--lock-preemption=evict`` or ``--repack`` whether it may evict.

Otherwise the missing right would show only when an important pod waits. It stops nothing else, and it can be
granted or taken away while the operator runs.
"""

from __future__ import annotations

import asyncio
from typing import Final

import structlog

from sharing_affinity.runtime import preflight
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.errors import ApiError, NoAnswerError

RIGHT: Final = "create pods/eviction"
REMEDY: Final = (
    "set the Helm value operator.lockPreemption=evict, or apply manifests/overlays/evict; "
    "for repacking, operator.repack=true or manifests/overlays/repack"
)
_WHILE_MISSING: Final = 5.0
_WHILE_GRANTED: Final = 60.0
"""Seconds between two questions."""

log = structlog.get_logger("preemption")


class EvictionRight:
    def __init__(self) -> None:
        self.missing = False

    async def follow(self, client: Client) -> None:
        """Keep `missing` up to date and log its changes, until cancelled."""
        while True:
            try:
                lacking = await preflight.missing_permissions(
                    client, [("create", "", "v1", "pods", "eviction")]
                )
            except (ApiError, NoAnswerError) as error:
                log.debug("cannot check the permission to evict", problem=str(error))
                await asyncio.sleep(_WHILE_MISSING)
                continue
            if lacking and not self.missing:
                log.warning("evictions will fail", problem=lacking[0], remedy=REMEDY)
            elif self.missing and not lacking:
                log.info("the permission to evict was granted")
            self.missing = bool(lacking)
            await asyncio.sleep(_WHILE_MISSING if lacking else _WHILE_GRANTED)
