"""Writes the parameter of the admission policies: the DeviceClasses that match fenced devices.

The policy sharing-affinity-fence-classes refuses claims that tolerate every taint, but only for these
classes. They are the keys of a ConfigMap in the operator's namespace. Only the leader writes, and only if
the stored keys differ. It reads the ConfigMap after a change and once a minute, and so repairs one that was
edited or deleted.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Any, Final

import structlog

from sharing_affinity.engine import Engine
from sharing_affinity.engine.reports.fenced_classes import FencedClasses
from sharing_affinity.runtime.kube.client import APPLY, MERGE_PATCH, Client
from sharing_affinity.runtime.kube.errors import ApiError, NoAnswerError
from sharing_affinity.runtime.kube.kinds import CONFIG_MAPS

NAME: Final = "sharing-affinity-fenced-classes"
INTERVAL: Final = 2.0
"""Seconds between two searches."""
CHECK: Final = 60.0
"""Seconds after which the stored ConfigMap is read again."""

log = structlog.get_logger("policy-parameter")


class PolicyParameter:
    """See the module. ``ask`` and ``blind`` are the controller's."""

    def __init__(
        self,
        client: Client,
        *,
        namespace: str,
        ask: Callable[[Callable[[Engine], Any]], Awaitable[Any]],
        blind: Callable[[], list[str]],
        leading: Callable[[], bool],
    ) -> None:
        self._client, self._path = client, CONFIG_MAPS.item(namespace, NAME)
        self._ask, self._blind, self._leading = ask, blind, leading

    async def run(self) -> None:
        """Keep the ConfigMap up to date until cancelled."""
        fenced = FencedClasses()
        stored: frozenset[str] | None = None
        read_at, problem = 0.0, ""
        while True:
            await asyncio.sleep(INTERVAL)
            if self._blind():
                continue
            classes, pools = await self._ask(Engine.published)
            # In a thread, since one selector may take as long as its cost limit allows. A standby searches as
            # well: the first search takes longest, and a new leader has other work.
            wanted = await asyncio.to_thread(fenced.find, classes, pools)
            if not self._leading():
                stored = None
                continue
            if wanted == stored and time.monotonic() - read_at < CHECK:
                continue
            try:
                await self._store(wanted)
            except (ApiError, NoAnswerError) as error:
                if str(error) != problem:
                    problem = str(error)
                    log.warning("the policies' list of DeviceClasses is not up to date", problem=problem)
                await asyncio.sleep(5 * INTERVAL)
                continue
            stored, read_at, problem = wanted, time.monotonic(), ""

    async def _store(self, wanted: frozenset[str]) -> None:
        try:
            found = frozenset((await self._client.request("GET", self._path)).get("data") or {})
            content_type = MERGE_PATCH
        except ApiError as error:
            if error.status != 404:
                raise
            # RBAC can limit a create to one name only if it is a patch.
            found, content_type = frozenset(), APPLY
        change = dict.fromkeys(sorted(wanted - found), "") | dict.fromkeys(sorted(found - wanted))
        if not change and content_type == MERGE_PATCH:
            return
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": NAME}, "data": change}
        params = {"fieldManager": "sharing-affinity-operator"}
        await self._client.request("PATCH", self._path, params=params, content_type=content_type, body=body)
        log.info("DeviceClasses with fenced devices", added=len(wanted - found), removed=len(found - wanted))
