"""Keeps the condition OthersAffected of each SharingAffinityDriver: which workloads wait because of it.

The condition is first written before the devices are fenced. A replay walks all pods and claims, so it runs
in a thread, has a time limit, and is repeated only as often as its duration allows.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

import structlog

from sharing_affinity.api.claim_templates import parse_templates
from sharing_affinity.api.reader import format_time
from sharing_affinity.api.reasons import OTHERS_AFFECTED, DriverReason
from sharing_affinity.engine import Engine
from sharing_affinity.engine.adoption.effects import summary, unconverted
from sharing_affinity.engine.adoption.replay import Outlook, controllers_to_read, replay
from sharing_affinity.runtime.kube import snapshot, workloads
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.errors import ApiError, NoAnswerError
from sharing_affinity.runtime.kube.kinds import DRIVERS, TEMPLATES
from sharing_affinity.runtime.reporting.driver_conditions import INTERVAL
from sharing_affinity.runtime.reporting.metrics import Metrics, Planner
from sharing_affinity.runtime.reporting.statuses import keep_times, make_condition
from sharing_affinity.runtime.reporting.views import apply_status

Ask = Callable[[Callable[[Engine], Any]], Awaitable[Any]]

FIELD_MANAGER: Final = "sharing-affinity-fence"
LIMIT: Final = 30.0
"""Maximum seconds of a replay. Expensive claims must not delay a fence for ever."""
PAUSE: Final = 20.0
SHARE: Final = 0.01
"""Minimum seconds between two replays for an unchanged object, and their maximum share of the time."""
NOTES: Final = 5
"""Maximum number of DeviceClasses in the message of a condition that is False."""

log = structlog.get_logger("others affected")


def condition(outlook: Outlook) -> dict[str, Any]:
    """The condition, without times."""
    unfinished = "" if outlook.complete else "The check did not finish; run `sharing-affinity preflight -f`. "
    if outlook.effects:
        message = unfinished + summary(outlook.effects)
        return make_condition(OTHERS_AFFECTED, True, DriverReason.WORKLOADS_AFFECTED, message)
    if unfinished:
        unknown = make_condition(OTHERS_AFFECTED, False, DriverReason.NOT_CHECKED, unfinished.strip())
        return {**unknown, "status": "Unknown"}
    notes = (f"; {unconverted(*one)}" for one in outlook.unconverted[:NOTES])
    message = "no pod, claim or template relies on kube-scheduler for these devices" + "".join(notes)
    return make_condition(OTHERS_AFFECTED, False, DriverReason.NOTHING_AFFECTED, message)


class OthersAffected:
    """``ask`` and ``now`` are the controller's. ``leading`` is asked before each write and in a replay."""

    def __init__(
        self,
        client: Client,
        ask: Ask,
        now: Callable[[], float],
        leading: Callable[[], bool],
        metrics: Metrics | None = None,
    ) -> None:
        self._client, self._ask, self._now, self._leading = client, ask, now, leading
        self._metrics = metrics
        self._due: dict[tuple[str, int], float] = {}
        """When to replay again, by UID and generation."""

    async def run(self) -> None:
        """Keep the conditions of fenced drivers up to date until cancelled."""
        while True:
            await asyncio.sleep(INTERVAL)
            statuses = await self._ask(lambda engine: engine.driver_statuses(self._now()))
            current = {(s.uid, s.generation): s.name for s in statuses if s.accepted and s.fenced}
            self._due = {key: due for key, due in self._due.items() if key in current}
            for key, name in current.items():
                if self._due.get(key, 0.0) <= self._now():
                    self._due[key] = self._now() + PAUSE
                    try:
                        await self.show(name, *key)
                    except (ApiError, NoAnswerError) as error:
                        log.debug("condition not written", driver=name, problem=str(error))

    async def show(self, name: str, uid: str, generation: int) -> str:
        """Replay and write the condition. Returns its message. Raises `ApiError`, `NoAnswerError`."""
        started = self._now()
        templates = await snapshot.read(self._client, [TEMPLATES])

        def more() -> bool:
            return self._now() < started + LIMIT and self._leading()

        try:
            inventory = await self._ask(Engine.inventory)
            refs = await asyncio.to_thread(controllers_to_read, inventory.pods)
            controllers = await workloads.read(self._client, refs)
            outlook = await asyncio.to_thread(
                replay, inventory, parse_templates(templates), {name}, more, controllers=controllers
            )
        except Exception:
            # The fence must not depend on this advice.
            log.exception("replay failed", driver=name)
            if self._metrics is not None:
                self._metrics.count_errors(Planner.ADOPTION)
            outlook = Outlook(complete=False)
        ended = self._now()
        self._due[uid, generation] = ended + max(PAUSE, (ended - started) / SHARE)
        wanted = {**condition(outlook), "observedGeneration": generation}
        stored: Mapping[str, Any] = await self._client.request("GET", DRIVERS.item("", name))
        known = (stored.get("status") or {}).get("conditions") or ()
        timed = keep_times([wanted], known, format_time(time.time()))
        if timed[0] not in known and self._leading():
            await apply_status(self._client, DRIVERS, name, {"conditions": timed}, uid, FIELD_MANAGER)
        return str(wanted["message"])
