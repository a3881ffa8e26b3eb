"""The closed devices of a cluster for ``locks``. The conditions of waiting pods name them.

Pods are listed again and not watched, because the ClusterRole sharing-affinity-view may only list them.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any, Final

from sharing_affinity.engine import PodKey, PoolLocks
from sharing_affinity.engine.types import Options, makes_plans
from sharing_affinity.inspection import leadership, preemption
from sharing_affinity.locks import DeviceId
from sharing_affinity.runtime.kube import kinds, snapshot
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.errors import ApiError, NoAnswerError

_UNBOUND: Final = "spec.nodeName=,status.phase=Pending"
_PAUSE: Final = 2.0
_SHARE: Final = 0.1
"""Minimum seconds between two lists, and their maximum share of the time."""


class ClosedDevices:
    """``namespace`` is read if the caller may not list all pods. ``unseen`` then says so."""

    def __init__(self, client: Client, namespace: str) -> None:
        self._client, self._namespace = client, namespace
        self._waiters: dict[DeviceId, PodKey] = {}
        self.unseen: list[dict[str, Any]] = []

    async def read(self, options: Options) -> None:
        """Read the plans, unless the operator makes none. Raises `ApiError`, `NoAnswerError`."""
        if not makes_plans(options):
            self._waiters, self.unseen = {}, []
            return
        sight = await snapshot.look(self._client, [kinds.PODS], self._namespace, _UNBOUND)
        self._waiters = preemption.waiters(sight.objects)
        means = "devices may be closed for pods that are not seen here"
        self.unseen = [
            {"kind": kind.kind, "namespace": kind.within or None, "means": means} for kind in sight.unseen
        ]

    async def follow(self, changed: Callable[[], None]) -> None:
        """Read the plans again and again, until cancelled."""
        pause = _PAUSE
        while True:
            await asyncio.sleep(pause)
            before, began = self._waiters, time.monotonic()
            try:
                await self.read(await leadership.options(self._client))
            except (ApiError, NoAnswerError):
                continue  # as the watches do
            pause = max(_PAUSE, (time.monotonic() - began) / _SHARE)
            if self._waiters != before:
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
