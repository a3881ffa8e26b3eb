"""Prepares a new leader for its first decision, by reading all claims and the stored hints.

The lease of the previous leader has expired, so it starts no new writes. A write that it has started may
still succeed, but only on a claim with a record that announces the write. The engine counts the devices of
such records as held, so the new leader can allocate everything else at once. :mod:`lost_writes` settles these
records.

If this process was the leader before, its earlier writes are cancelled, because another replica may have
allocated since.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import Protocol

import structlog

from sharing_affinity.engine import Engine, PoolId
from sharing_affinity.kube.kinds import CLAIMS
from sharing_affinity.kube.reflector import Reflector
from sharing_affinity.runtime.leader.stored_hints import StoredHints
from sharing_affinity.runtime.reporting.reporter import Reporting
from sharing_affinity.runtime.writes.claim_writes import ClaimWrites
from sharing_affinity.runtime.writes.lost_writes import Ask

log = structlog.get_logger("take-over")


class Lead(Protocol):
    """What the control loop reads of leader election: whether this replica leads, its term, since when."""

    @property
    def leading(self) -> bool: ...

    @property
    def term(self) -> int: ...

    @property
    def since(self) -> float: ...


class TakeOver:
    """Prepares a new leader to allocate: cancels its old writes, and reads all claims and stored hints.

    `done` is true once this has finished for the current term.
    """

    def __init__(
        self,
        lead: Lead,
        ask: Ask,
        writes: ClaimWrites,
        reporting: Reporting,
        feeds: Sequence[Reflector],
        wall: Callable[[], float],
    ) -> None:
        self._lead, self._ask, self._writes = lead, ask, writes
        self._reporting, self._feeds, self._wall = reporting, feeds, wall
        self._term = 0
        self._task: asyncio.Task[None] | None = None
        self._stopped = False

    @property
    def done(self) -> bool:
        return self._term == self._lead.term

    def follow(self) -> None:
        """Start the task that prepares this replica to allocate as the new leader.

        Does nothing if that task is running, has finished for the current term, or was stopped.
        """
        if not self.done and not self._stopped and (self._task is None or self._task.done()):
            self._task = asyncio.ensure_future(self._take_over(self._lead.term))

    def stop(self) -> None:
        """Cancel a running take-over, and start no other."""
        self._stopped = True
        if self._task is not None:
            self._task.cancel()

    async def _take_over(self, term: int) -> None:
        claims = next(feed for feed in self._feeds if feed.kind is CLAIMS)
        while any(not feed.synced for feed in self._feeds):
            await asyncio.sleep(0.05)
            if not self._leads(term):
                return
        await self._writes.abandon()
        # No other replica has led since that list was requested, and this process has not written before.
        if self._term or (claims.status.listed_from or 0.0) <= self._lead.since:
            await claims.relist()
        await self._read_views(term)
        pools, unsettled = await self._ask(lambda engine: _begin(engine, self._wall()))
        if self._leads(term):
            self._term = term
            self._reporting.lead(pools)
            log.info("allocating", term=term, unsettled=unsettled)

    async def _read_views(self, term: int) -> None:
        """Start listing the stored SharingAffinityPools, from which a new leader gets hints.

        Waits for the list, briefly, only if some pool keeps its setting, or has keys from pods.
        """
        pools, has_hints = await self._ask(_pools)
        if self._leads(term):
            hints = StoredHints(self._ask, self._reporting)
            self._reporting.read_views(pools, hints)
            if has_hints:
                await hints.wait()

    def _leads(self, term: int) -> bool:
        return self._lead.leading and self._lead.term == term


def _pools(engine: Engine) -> tuple[tuple[PoolId, ...], bool]:
    keeps_setting = any(pool.keeps_setting for pool in engine.reports.pools.values())
    return engine.reports.affinity_pools(), keeps_setting or engine.state.has_keys_from_pods()


def _begin(engine: Engine, now: float) -> tuple[tuple[tuple[str, str], ...], int]:
    engine.state.pending.renew()
    engine.resume_plans(now)
    return engine.reports.affinity_pools(), len(engine.state.unsettled())
