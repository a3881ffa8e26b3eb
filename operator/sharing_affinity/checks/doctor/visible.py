"""Reads objects for those checks of ``sharing-affinity doctor`` that need more rights than most callers have.

Such a check goes on with what is visible, and one finding names the rest.
"""

from __future__ import annotations

from sharing_affinity.checks.doctor.autoscalers import Json
from sharing_affinity.checks.verdicts import UNKNOWN, Finding
from sharing_affinity.engine import Applied, Engine, Options
from sharing_affinity.pools import Pool
from sharing_affinity.runtime.kube import kinds, snapshot
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.errors import ApiError
from sharing_affinity.runtime.kube.kinds import Kind


class Visible:
    """Gives ``None`` for what the API server refuses, and remembers the resource."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.unseen: list[str] = []

    async def all(self, kind: Kind) -> list[Json] | None:
        try:
            # A caller without the right gets 403 also for a kind that does not exist.
            if kind.optional and not kind.other_versions and not await snapshot.serves(self._client, kind):
                return []
            return list(await snapshot.read(self._client, (kind,)))
        except ApiError:
            self.unseen.append(kind.resource)
            return None

    async def selected(self, kind: Kind, fields: str) -> list[Json] | None:
        try:
            return [raw async for page in snapshot.pages(self._client, kind, fields) for raw in page["items"]]
        except ApiError:
            self.unseen.append(kind.resource)
            return None

    async def named(self, kind: Kind, name: str, namespace: str = "") -> list[Json] | None:
        try:
            found = await snapshot.get(self._client, kind.item(namespace, name))
        except ApiError:
            self.unseen.append(f"{kind.resource}/{name}")
            return None
        return [found] if found else []

    async def pools(self, driver: str | None, options: Options) -> list[Pool] | None:
        engine = Engine(options)
        for kind in (kinds.SLICES, kinds.METADATA, kinds.DRIVERS, kinds.TAINT_RULES):
            if (objects := await self.all(kind)) is None:
                return None
            for raw in objects:
                engine.observe(Applied(raw))
        return [pool for pool in engine.published()[1] if driver in (None, pool.driver)]

    def gaps(self, check: str) -> list[Finding]:
        """Name what was refused, if anything."""
        found = f"not all was checked: cannot read {', '.join(self.unseen)}"
        remedy = "ask an administrator who has ClusterRole sharing-affinity-admin"
        return [Finding(check, UNKNOWN, found, remedy)] if self.unseen else []
