"""Reads the controllers and templates that the engine asks for. Allocation never waits for this.

Reads have a rate limit of their own, half of `--kube-api-qps`.
"""

import asyncio
from functools import partial
from typing import Final

import structlog

from sharing_affinity.engine import Engine
from sharing_affinity.engine.workloads.objects import Answers
from sharing_affinity.kube import workloads
from sharing_affinity.kube.client import Client
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.reporting.metrics import Metrics, PlannerLabel

BATCH: Final = 24
"""Number of objects to read before asking the engine again. It may need others first, for an eviction."""
RETRY: Final = 5.0

log = structlog.get_logger("preemption")


async def run(client: Client, controller: Controller, pacer: Pacer, metrics: Metrics) -> None:
    """Read the workload controllers and claim templates that the engine requests, until cancelled."""
    while True:
        await controller.wants_workloads.wait()
        try:
            await _read(client, controller, pacer)
        except Exception:
            log.exception("planning failed")
            metrics.count_errors(PlannerLabel.PREEMPTION)
            await asyncio.sleep(RETRY)


async def _read(client: Client, controller: Controller, pacer: Pacer) -> None:
    refs = await controller.ask(lambda engine: engine.workload_objects.most_wanted(BATCH))
    asked_at = controller.now()
    answers = await workloads.read(client, refs, pacer)
    # A missing right is logged once, by `plan_rights`.
    if failed := {str(ref): code for ref, code in answers.failed.items() if code not in (403, 404)}:
        log.warning("workloads not read, so their pods stay", statuses=failed)
    await controller.ask(partial(_note, answers, asked_at))


def _note(answers: Answers, asked_at: float, engine: Engine) -> None:
    engine.workload_objects.note(answers, asked_at)
