"""Sends the requests that :mod:`sharing_affinity.engine.features.plans.supervisor` asks for.

A failed request is not repeated here: the engine asks again. A pod is only ever evicted, never deleted, so
the API server enforces its PodDisruptionBudget.
"""

from collections.abc import Callable

import structlog

from sharing_affinity.api.stored import plans
from sharing_affinity.engine.types import Evict, PlanOrder, StorePlan
from sharing_affinity.kube.client import STRATEGIC_PATCH
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.evictions import DRY_RUN, eviction
from sharing_affinity.kube.kinds import PODS
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.runtime.writes.writer import Writer

log = structlog.get_logger("preemption")


async def send(order: PlanOrder, writer: Writer, metrics: Metrics, leads: Callable[[], bool]) -> None:
    if isinstance(order, StorePlan):
        await _store(order, writer)
    else:
        await _evict(order, writer, metrics, leads)


async def _store(order: StorePlan, writer: Writer) -> None:
    patch, pod = plans.storing(order.plan, order.resource_version), "/".join(order.pod)
    try:
        await writer.send(
            order.pod[0], "PATCH", PODS.item(*order.pod, "status"), body=patch, content_type=STRATEGIC_PATCH
        )
    except (ApiError, NoAnswerError) as error:
        overtaken = isinstance(error, ApiError) and error.status in (404, 409)
        (log.debug if overtaken else log.warning)("plan not stored", pod=pod, problem=str(error))
    else:
        devices = ["/".join(device) for device in order.plan.devices] if order.plan else []
        log.info(
            "plan stored", pod=pod, devices=devices, victims=len(order.plan.victims) if order.plan else 0
        )


async def _evict(order: Evict, writer: Writer, metrics: Metrics, leads: Callable[[], bool]) -> None:
    """Evict the victims of a preemption in order. Stop at a refusal, so that no more pods end needlessly.

    The dry runs come first, because the engine cannot know what admission refuses.
    """
    requests = [(victim, True) for victim in order.dry_run] + [(victim, False) for victim in order.victims]
    for victim, dry_run in requests:
        if not leads():
            return
        about = {"pod": f"{victim.namespace}/{victim.name}", "waiter": "/".join(order.pod)}
        path, body = eviction(*victim)
        try:
            await writer.send(victim.namespace, "POST", path, body=body, params=DRY_RUN if dry_run else None)
        except (ApiError, NoAnswerError) as error:
            status = error.status if isinstance(error, ApiError) else 0
            if status in (404, 409):
                continue  # the pod is gone, or has been replaced
            metrics.evictions.labels("refused" if status == 429 else "failed").inc()
            log.warning("pod not evicted", **about, dry_run=dry_run, problem=str(error))
            return
        if not dry_run:
            metrics.evictions.labels("evicted").inc()
            log.info("pod evicted", **about)
