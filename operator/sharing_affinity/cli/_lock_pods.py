"""What the pods of a cluster add to ``locks``: reservations, and holders that never started.

Pods are listed again and not watched, because the ClusterRole sharing-affinity-view may only list them.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any, Final

from sharing_affinity.api import Pod, parse_pod
from sharing_affinity.engine import Engine, PoolLocks
from sharing_affinity.engine.reports.reservations import Reserved
from sharing_affinity.engine.types import Options, makes_plans
from sharing_affinity.inspection import leadership, reservations, unstarted_holders
from sharing_affinity.manifests.workloads.workload import valid
from sharing_affinity.runtime.kube import kinds, snapshot, workloads
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.errors import ApiError, NoAnswerError

_PAUSE: Final = 2.0
_SHARE: Final = 0.1
"""Minimum seconds between two lists, and their maximum share of the time."""
_NOT_FINISHED: Final = "status.phase!=Succeeded,status.phase!=Failed"


def _has_claims(raw: dict[str, Any]) -> bool:
    return bool(
        raw["spec"].get("resourceClaims") or (raw.get("status") or {}).get("extendedResourceClaimStatus")
    )


class LockPods:
    """``namespace`` is read if the caller may not list all pods. ``unseen`` then says so."""

    def __init__(self, client: Client, namespace: str, engine: Engine) -> None:
        self._client, self._namespace, self._engine = client, namespace, engine
        self.reserved: tuple[Reserved, ...] = ()
        self.unstarted: unstarted_holders.Unstarted = {}
        self.unseen: list[dict[str, Any]] = []

    async def read(self, options: Options) -> None:
        """Read the pods, unless there can be no plan and no holder. Raises `ApiError`, `NoAnswerError`."""
        claims = [claim for claim in self._engine.inventory().claims if claim.allocation is not None]
        means = ["devices may be closed for pods that are not seen here"] if makes_plans(options) else []
        means += ["restarts, and holders that never started, may not be shown"] if claims else []
        if not means:
            self.reserved, self.unstarted, self.unseen = (), {}, []
            return
        sight = await snapshot.look(self._client, [kinds.PODS], self._namespace, _NOT_FINISHED)
        pods, now = list(valid(parse_pod, filter(_has_claims, sight.objects))), self._client.server_time
        self.reserved = (
            await self._reserved(options, pods, now) if any(p.plan or p.meta.deleting for p in pods) else ()
        )
        self.unstarted = unstarted_holders.find(claims, pods, now, options.grace)
        self.unseen = [
            {"kind": kind.kind, "namespace": kind.within or None, "means": ", and ".join(means)}
            for kind in sight.unseen
        ]

    async def _reserved(self, options: Options, pods: Iterable[Pod], now: float) -> tuple[Reserved, ...]:
        engine = reservations.with_pods(self._engine, options, pods, now)
        objects = engine.workloads.objects
        objects.note(await workloads.read(self._client, [*objects.wanted]), float("inf"))
        return engine.reservations(now)

    async def follow(self, changed: Callable[[], None]) -> None:
        """Read the pods again and again, until cancelled."""
        pause = _PAUSE
        while True:
            await asyncio.sleep(pause)
            before, began = (self.reserved, self.unstarted), time.monotonic()
            try:
                await self.read(await leadership.options(self._client))
            except (ApiError, NoAnswerError):
                continue  # as the watches do
            pause = max(_PAUSE, (time.monotonic() - began) / _SHARE)
            if (self.reserved, self.unstarted) != before:
                changed()

    def mark(self, table: Iterable[PoolLocks]) -> tuple[PoolLocks, ...]:
        """The lock table with the waiters of its devices."""
        waiters = {one.device: one.owner[1:] for one in self.reserved if one.owner.kind == "Pod"}
        return tuple(
            replace(
                pool,
                devices=tuple(
                    replace(device, closed_for=waiters.get((pool.driver, pool.pool, device.device)))
                    for device in pool.devices
                ),
            )
            for pool in table
        )
