"""What the Pending pods of a cluster add to ``locks``: closed devices, and holders that never started.

Pods are listed again and not watched, because the ClusterRole sharing-affinity-view may only list them.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any, Final

from sharing_affinity.api import parse_pod
from sharing_affinity.engine import Engine, PodKey, PoolLocks
from sharing_affinity.engine.types import Options, makes_plans
from sharing_affinity.inspection import leadership, preemption, unstarted_holders
from sharing_affinity.locks import DeviceId
from sharing_affinity.manifests.workloads.workload import valid
from sharing_affinity.runtime.kube import kinds, snapshot
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.errors import ApiError, NoAnswerError

_PAUSE: Final = 2.0
_SHARE: Final = 0.1
"""Minimum seconds between two lists, and their maximum share of the time."""


class PendingPods:
    """``namespace`` is read if the caller may not list all pods. ``unseen`` then says so."""

    def __init__(self, client: Client, namespace: str, engine: Engine) -> None:
        self._client, self._namespace, self._engine = client, namespace, engine
        self._waiters: dict[DeviceId, PodKey] = {}
        self.unstarted: unstarted_holders.Unstarted = {}
        self.unseen: list[dict[str, Any]] = []

    async def read(self, options: Options) -> None:
        """Read the pods, unless there can be no plan and no holder. Raises `ApiError`, `NoAnswerError`."""
        claims = [claim for claim in self._engine.inventory().claims if claim.allocation is not None]
        means = ["devices may be closed for pods that are not seen here"] if makes_plans(options) else []
        means += ["holders that never started may not be marked"] if claims else []
        if not means:
            self._waiters, self.unstarted, self.unseen = {}, {}, []
            return
        sight = await snapshot.look(self._client, [kinds.PODS], self._namespace, "status.phase=Pending")
        unbound = (raw for raw in sight.objects if not raw["spec"].get("nodeName"))
        self._waiters = preemption.waiters(unbound) if makes_plans(options) else {}
        bound = valid(parse_pod, (raw for raw in sight.objects if raw["spec"].get("nodeName")))
        self.unstarted = unstarted_holders.find(claims, bound, self._client.server_time, options.grace)
        self.unseen = [
            {"kind": kind.kind, "namespace": kind.within or None, "means": ", and ".join(means)}
            for kind in sight.unseen
        ]

    async def follow(self, changed: Callable[[], None]) -> None:
        """Read the pods again and again, until cancelled."""
        pause = _PAUSE
        while True:
            await asyncio.sleep(pause)
            before, began = (self._waiters, self.unstarted), time.monotonic()
            try:
                await self.read(await leadership.options(self._client))
            except (ApiError, NoAnswerError):
                continue  # as the watches do
            pause = max(_PAUSE, (time.monotonic() - began) / _SHARE)
            if (self._waiters, self.unstarted) != before:
                changed()

    def mark(self, table: Iterable[PoolLocks]) -> tuple[PoolLocks, ...]:
        """The lock table with the waiters of its devices."""
        return tuple(
            replace(
                pool,
                devices=tuple(
                    replace(device, closed_for=self._waiters.get((pool.driver, pool.pool, device.device)))
                    for device in pool.devices
                ),
            )
            for pool in table
        )
