"""Reads the controllers and templates that repacking asks for. Allocation never waits for this."""

from __future__ import annotations

from functools import partial
from typing import Final

import structlog

from sharing_affinity.engine import Engine
from sharing_affinity.engine.workloads.objects import Answers
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.kube import workloads
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.process.pacing import Pacer

BATCH: Final = 24

log = structlog.get_logger("preemption")


async def run(client: Client, controller: Controller, pacer: Pacer) -> None:
    """Serve the engine until cancelled."""
    while True:
        await controller.wants_workloads.wait()
        refs = await controller.ask(lambda engine: engine.workloads.objects.most_wanted(BATCH))
        asked_at = controller.now()
        answers = await workloads.read(client, refs, pacer)
        # A missing right is logged once, by `plan_rights`.
        if failed := {str(ref): code for ref, code in answers.failed.items() if code not in (403, 404)}:
            log.warning("workloads not read, so their pods stay", statuses=failed)
        await controller.ask(partial(_note, answers, asked_at))


def _note(answers: Answers, asked_at: float, engine: Engine) -> None:
    engine.workloads.objects.note(answers, asked_at)
