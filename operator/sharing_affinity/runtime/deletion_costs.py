"""Writes the pod-deletion-cost annotation of pods that opt in, within the spare API rate limit.

Deletion costs are opt-in, by an annotation. They cost a write for each pod, and a scale-down no longer keeps
the replicas spread.
"""

import asyncio
from functools import partial
from typing import Any, Final

import structlog

from sharing_affinity.api import Pod
from sharing_affinity.api.core.replicas import DELETION_COST
from sharing_affinity.engine import Applied, Engine
from sharing_affinity.kube.client import JSON_PATCH, Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import PODS
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime.controller import Controller

GATHER: Final = 0.5
"""Seconds between two rounds of writes. Pods that start together then get their deletion costs together."""
RETRY: Final = 30.0
_PATH: Final = "/metadata/annotations/" + DELETION_COST.replace("/", "~1")

log = structlog.get_logger("deletion-costs")


async def run(client: Client, controller: Controller, pacer: Pacer) -> None:
    """Write missing pod deletion costs until cancelled. A failure for one workload delays no other."""
    resting: dict[str, float] = {}
    while True:
        await controller.wants_costs.wait()
        await asyncio.sleep(GATHER)
        resting = {owner: until for owner, until in resting.items() if controller.now() < until}
        for owner in await controller.ask(lambda engine: tuple(engine.workload_objects.lacking_costs)):
            if owner not in resting and not await _write_all(client, controller, pacer, owner):
                resting[owner] = controller.now() + RETRY


async def _write_all(client: Client, controller: Controller, pacer: Pacer, owner: str) -> bool:
    failures: dict[str, str] = {}
    for pod, cost in await controller.ask(lambda engine: engine.rollouts.costs.missing(owner)):
        await pacer.wait()
        if not controller.wants_costs.is_set():
            break
        try:
            path = PODS.item(*pod.key, "status")
            raw = await client.request("PATCH", path, body=_patch(pod, cost), content_type=JSON_PATCH)
        except (ApiError, NoAnswerError) as error:
            status = error.status if isinstance(error, ApiError) else 0
            if status != 404:
                failures["/".join(pod.key)] = str(error)
            if status not in (404, 422):
                break
        else:
            await controller.ask(partial(_show, raw, controller.now()))
    if failures:
        name, problem = failures.popitem()
        log.warning("deletion cost not written", pod=name, problem=problem)
        return False
    return True


def _patch(pod: Pod, cost: int) -> list[dict[str, Any]]:
    """Return a JSON patch that sets the pod's deletion cost, and fails if the pod already has a cost.

    Other changes of the pod, such as the kubelet's, cause no conflict.
    """
    return [
        {"op": "test", "path": "/metadata/uid", "value": pod.meta.uid},
        {"op": "test", "path": _PATH, "value": None},
        {"op": "add", "path": _PATH, "value": str(cost)},
    ]


def _show(raw: dict[str, Any], now: float, engine: Engine) -> None:
    """Pass a patched pod to the engine, so that the next round knows its cost even if the watch lags."""
    engine.observe(Applied(raw), now)
