"""Writes a Warning Event for each move of a pod that was begun and is not being finished.

The leader asks the engine when pods have changed, and regularly while a move is open.
"""

from __future__ import annotations

import asyncio
from typing import Final

from sharing_affinity.engine import Engine, Notice
from sharing_affinity.kube.kinds import PODS
from sharing_affinity.process.revisions import UNSEEN
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.leader.take_over import Lead

INTERVAL: Final = 5.0
"""Minimum seconds between two searches for unfinished moves of pods."""


async def run(controller: Controller, lead: Lead) -> None:
    """Write Warning Events for moves of pods that were begun and not finished, until cancelled."""

    def review(engine: Engine) -> tuple[list[Notice], bool]:
        return engine.unfinished_moves.review(controller.now()), engine.unfinished_moves.has_open_moves

    seen = UNSEEN
    while True:
        await asyncio.sleep(INTERVAL)
        await controller.revisions.wait(seen, (PODS.kind,))
        seen, latest = UNSEEN, controller.revisions.latest
        if lead.leading and not controller.blind():
            notices, has_open_moves = await controller.ask_later(review)
            controller.tell(notices)
            if not has_open_moves:
                seen = latest
