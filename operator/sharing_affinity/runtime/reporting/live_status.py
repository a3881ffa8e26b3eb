"""Writes the status of a driver or a node group with a heartbeat, so that a stale `Ready` is recognisable.

The heartbeat is part of the status, and has its field manager. So it vouches for the whole status.

The leader renews a heartbeat about once a minute, with one read and one write. Pools and slices have none,
because they exist for each node. Their column UPDATED shows the time in `managedFields`, which costs no
write.
"""

import math
from collections.abc import Callable, Mapping
from typing import Any, Final

from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.kube import heartbeats
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import Kind
from sharing_affinity.runtime.reporting.statuses import keep_times
from sharing_affinity.runtime.reporting.views import apply_status

HEARTBEAT: Final = 50.0
"""Seconds until the status heartbeat is due again. Callers check once a minute, so no timer is needed."""


class LiveStatus:
    """Writes the status of one object with a heartbeat, during one leadership term.

    ``now`` is the clock that schedules heartbeats, and ``wall`` provides their timestamps.
    """

    def __init__(
        self, client: Client, kind: Kind, now: Callable[[], float], wall: Callable[[], float]
    ) -> None:
        self._client, self._kind, self._now, self._wall = client, kind, now, wall
        self._written: Mapping[str, Any] | None = None
        self._due = -math.inf

    def is_shown(self, status: Mapping[str, Any]) -> bool:
        """Return whether ``status`` (without timestamps) is already stored, with a recent heartbeat."""
        return status == self._written and self._now() < self._due

    async def write(self, name: str, uid: str, status: Mapping[str, Any]) -> None:
        """Add transition times and the heartbeat, and write the status.

        Raises `ApiError`, `NoAnswerError`.
        """
        stored: Mapping[str, Any] = await self._client.request("GET", self._kind.item("", name))
        known, stamp = (stored.get("status") or {}).get("conditions") or (), format_time(self._wall())
        conditions = keep_times(status["conditions"], known, stamp)
        timed = {**status, "conditions": conditions, heartbeats.FIELD: stamp}
        now = self._now()
        await apply_status(self._client, self._kind, name, timed, uid)
        self._written, self._due = status, now + HEARTBEAT
