"""Writes a Warning Event for each open move that nobody finishes.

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
"""Minimum seconds between two reviews."""


async def run(controller: Controller, lead: Lead) -> None:
    """Report unfinished moves until cancelled."""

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
