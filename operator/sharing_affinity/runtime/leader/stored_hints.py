"""Gives a new leader's engine the hints that the SharingAffinityPools have stored.

These are the last settings of devices, and the workloads that may return to a device (:mod:`departures`).
`Views` lists the objects anyway, and passes each page here. No lock follows from a hint, so the leader waits
for them only briefly. Hints that arrive later still count for later decisions.

* Settings that the replica has seen as a standby take priority over stored settings.
* If the last leader did not record a deallocation in the pool, the stored lock counts as the last setting.
* An incomplete pool keeps its last settings, and lists these devices as ``Unknown``.
* A deleted or edited SharingAffinityPool is written again within ``--audit-interval``. Before that, a new
  leader uses the stored content, except for damaged entries.
* A CRD that is too old drops the last settings, and the log has a warning.
* A change of ``retention`` alone causes no write, so the stored number can be outdated.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final

import structlog

from sharing_affinity.engine import Applied, Changes, Engine, PoolId
from sharing_affinity.runtime.reporting.reporter import Reporting
from sharing_affinity.runtime.writes.lost_writes import Ask

PATIENCE: Final = 3.0
"""Maximum seconds for which a new leader's first decision waits for the stored hints."""
STEP: Final = 100
"""Number of SharingAffinityPools that are passed to the engine in one call."""

log = structlog.get_logger("take-over")


class StoredHints:
    """Restores the hints from the SharingAffinityPools, once for each leadership term."""

    def __init__(self, ask: Ask, reporting: Reporting) -> None:
        self._ask, self._reporting = ask, reporting
        self._ended = asyncio.Event()
        self._problem = ""

    async def restore(self, views: Sequence[Mapping[str, Any]]) -> frozenset[PoolId]:
        """Give the engine the hints that the SharingAffinityPools ``views`` have stored.

        Returns the pools that this has changed, and queues their status for a new write.
        """
        pools: frozenset[PoolId] = frozenset()
        for start in range(0, len(views), STEP):
            pools |= await self._ask(partial(_observe, views[start : start + STEP]))
        self._reporting.changed(Changes(pools=pools))
        return pools

    def end(self, problem: str = "") -> None:
        """Wake `wait`, because all SharingAffinityPools are read, or the list has failed with ``problem``."""
        self._problem = problem
        self._ended.set()

    async def wait(self) -> None:
        """Wait until the SharingAffinityPools are read, for at most `PATIENCE` seconds."""
        try:
            async with asyncio.timeout(PATIENCE):
                await self._ended.wait()
        except TimeoutError:
            self._problem = f"the list takes more than {PATIENCE:g} s"
        if self._problem:
            log.warning(
                "allocating without the hints of SharingAffinityPools",
                problem=self._problem,
            )


def _observe(views: Iterable[Mapping[str, Any]], engine: Engine) -> frozenset[PoolId]:
    return frozenset(pool for view in views for pool in engine.observe(Applied(view)).pools)
