"""Plays a history with its features, and the steps of its round of restarts."""

import asyncio
from contextlib import suppress
from typing import Any

from harness.builders.placeholders import GROUPS, node_group
from harness.real_controllers import manifests, progress
from harness.real_controllers.bounds.judge import held_by
from harness.real_controllers.bounds.player import TeamsPlayer
from harness.real_controllers.player import PATIENCE, SKIPPED
from harness.real_controllers.record import name_of, runs
from harness.real_controllers.steps import Step
from harness.real_controllers.together import autoscaler, cards, judge

_OUTAGE = 4
"""Seconds without an operator. Most pods end within them, and their successors wait."""


class TogetherPlayer(TeamsPlayer):
    breaches = staticmethod(judge.breaches)

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._record.features, self._record.slots = self._history.features, self._history.slots
        self._autoscaler: asyncio.Task[None] | None = None
        self._adding = asyncio.Lock()

    async def clear(self) -> None:
        if self._autoscaler:
            async with self._adding:
                self._autoscaler.cancel()
            with suppress(asyncio.CancelledError):
                await self._autoscaler
            await self._send("DELETE", f"{GROUPS}/{self._namespace}")
        await super().clear()

    def _publish(self, node: str) -> None:
        if self._history.features.counters:
            cards.publish_card(self._nics, node, self._history.slots)
        else:
            super()._publish(node)

    # --- features ---

    async def share_within(self) -> None:
        await self._bound(shareWithin="Namespace")

    async def spread(self) -> None:
        await self._bound(allocationPolicy="Spread")

    async def limit_to_use(self, spare: int = 0) -> None:
        """Limit the first team to the devices that it has, and some more."""
        limit = len(held_by(self._record, self._namespace)) + spare
        await self._bound(lockLimits={"namespaces": {self._namespace: limit}})

    async def node_group(self, more: int) -> None:
        """Let the nodes be a group that may grow by some nodes."""
        group = node_group(
            self._namespace,
            deviceClassNames=[self._nics.device_class],
            nodeSelector={manifests.HISTORY: self._namespace},
            maxNodes=len(self._nodes) + more,
        )
        self._record.see(group["kind"], await self._send("POST", GROUPS, group))
        self._autoscaler = asyncio.create_task(autoscaler.add_nodes(self._record, self._clock, self._grow))

    async def _grow(self, name: str) -> None:
        async with self._adding:
            await self._do(Step("add_node", name))

    # --- restarts ---

    async def slow_end(self, name: str, seconds: float) -> str:
        """Let one running pod take long when it ends."""
        for pod in list(filter(runs, self._pods(name)))[:1]:
            self._kubelets.slow_down(pod, seconds)
        return SKIPPED

    async def min_ready(self, name: str, seconds: int) -> None:
        await self._change(name, "minReadySeconds", lambda _: seconds)

    async def delete_pods(self, name: str) -> None:
        await self._send("DELETE", f"{self._nics.path('pod')}?labelSelector=app%3D{name}")

    async def outage(self, how: str) -> None:
        await self.restart(how, _OUTAGE)

    async def until_restarted(self) -> str:
        """Wait until each workload has its pods, or cannot go on."""

        def rests(workload: dict[str, Any]) -> bool:
            record, app = self._record, name_of(workload)
            waits = progress.pending_pods(record, app) or progress.is_held_by_its_owner(record, workload)
            has_all = len(record.pods(app)) >= progress.size_of(record, workload)
            return bool(waits or has_all) and not progress.is_moving(record, app)

        await self._clock.wait(PATIENCE, lambda: all(map(rests, progress.services(self._record))))
        return SKIPPED
