"""Sends the requests that :mod:`sharing_affinity.engine.follow_ups` asks for.

Every write to a pod is valid for one resourceVersion. So a nomination by kube-scheduler is never overwritten
or removed, and deallocations can rely on it. A failed step is not repeated here: the engine asks again.
"""

from dataclasses import replace
from typing import Any

import structlog

from sharing_affinity.api.stored import marks
from sharing_affinity.engine.types import FollowUp, Step
from sharing_affinity.kube.client import MERGE_PATCH
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import CLAIMS, PODS, Kind
from sharing_affinity.runtime.writes.lost_writes import Ask
from sharing_affinity.runtime.writes.writer import Writer, may_be_bound

log = structlog.get_logger("follow-ups")


async def follow_up(order: FollowUp, writer: Writer, ask: Ask) -> None:
    """Send the requests of one follow-up step, such as waking a pod or removing a guard. Logs the outcome."""
    about = {"step": order.step.value, "object": f"{order.namespace}/{order.name}"}
    try:
        match order.step:
            case Step.NOMINATE | Step.LABEL:
                patch = marks.marking(order.resource_version, label=order.step is Step.LABEL)
                await _unmark(order, writer, await _patch_pod(order, writer, patch))
            case Step.UNMARK:
                for pod in (await _list(writer, PODS, order.namespace, order.name))["items"]:
                    await _unmark(order, writer, pod)
            case Step.UNGUARD:
                # A driver may be about to read the claim.
                await writer.unguard(order.namespace, order.name, urgent=True)
            case Step.CHECK:
                if not await _is_unbound(order, writer):
                    return
                await ask(lambda engine: engine.follow_ups.checked(order))
    except (ApiError, NoAnswerError) as error:
        overtaken = isinstance(error, ApiError) and error.status in (404, 409)
        (log.debug if overtaken else log.warning)("follow-up failed", **about, problem=str(error))
    else:
        log.info("followed up", **about)


async def _unmark(order: FollowUp, writer: Writer, pod: Any) -> None:
    if (patch := marks.unmarking(pod)) is not None:
        await _patch_pod(order, writer, patch)


async def _is_unbound(order: FollowUp, writer: Writer) -> bool:
    """Return whether the API server still has the pod of ``order``, with no node and no nominated node.

    Also false if the resourceVersions show that pods and claims are not stored in one etcd.
    """
    pods = (await _list(writer, PODS, order.namespace, order.name))["items"]
    if not pods or pods[0]["metadata"]["uid"] != order.uid or may_be_bound(pods[0]):
        return False
    # The engine has compared resourceVersions of the pod and the claim. That is valid only if one etcd
    # stores both kinds. Then the pod's version lies between the clear and the present version of all claims.
    claims = await _list(writer, CLAIMS, order.namespace, order.claim)
    return int(order.resource_version) <= int(claims["metadata"]["resourceVersion"])


async def _list(writer: Writer, kind: Kind, namespace: str, name: str) -> Any:
    only = {"fieldSelector": f"metadata.name={name}"}
    return await writer.send(namespace, "GET", replace(kind, within=namespace).path, params=only)


async def _patch_pod(order: FollowUp, writer: Writer, patch: dict[str, Any]) -> Any:
    path = PODS.item(order.namespace, order.name, "status")
    return await writer.send(order.namespace, "PATCH", path, body=patch, content_type=MERGE_PATCH)
