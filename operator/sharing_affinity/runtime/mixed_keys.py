"""Reports devices whose claims have different affinity keys, with Events on their pods and a metric.

The leader asks the engine when it begins to lead, and when claims or pools have changed. So a new leader also
reports devices that were mixed before it led.
"""

import asyncio
from typing import Final

from sharing_affinity.engine import Notice
from sharing_affinity.kube.kinds import CLAIMS
from sharing_affinity.process.revisions import UNSEEN, Topic
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.leader.take_over import Lead
from sharing_affinity.runtime.reporting.metrics import Metrics

INTERVAL: Final = 2.0
"""Minimum seconds between two searches for devices with mixed keys."""
REPEAT: Final = 600.0
"""Seconds until an Event is written again. The API server deletes Events after an hour."""


async def run(controller: Controller, lead: Lead, metrics: Metrics) -> None:
    """Report devices whose claims have different affinity keys, until cancelled."""
    reported: dict[Notice, float] = {}
    seen = UNSEEN
    while True:
        await asyncio.sleep(INTERVAL)
        await controller.revisions.wait(seen, (CLAIMS.kind, Topic.POOLS))
        seen, latest = UNSEEN, controller.revisions.latest
        if not lead.leading:
            metrics.mixed_devices.set(0)
        # While claims are listed again, the engine has former and present holders side by side.
        elif not controller.blind():
            found = await controller.ask_later(lambda engine: engine.reports.mixed_devices())
            now = controller.now()
            metrics.mixed_devices.set(len(found))
            reported = {notice: at for notice, at in reported.items() if now - at < REPEAT}
            new = {notice: now for device in found for notice in device.notices if notice not in reported}
            controller.tell(new)
            reported |= new
            if not found:
                seen = latest
