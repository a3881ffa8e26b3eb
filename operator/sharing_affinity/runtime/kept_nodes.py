"""Annotates pods so that an autoscaler does not remove nodes with locked devices.

`engine/features/node_groups/kept_nodes.py` chooses the pods.
"""

import asyncio
from typing import Final

import structlog

from sharing_affinity.api.stored import scale_down
from sharing_affinity.engine.features.node_groups.kept_nodes import Annotating, KeptNodes
from sharing_affinity.kube.client import MERGE_PATCH, Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import NODE_GROUPS, NODES, PODS
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.process.revisions import UNSEEN, Topic
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.leader.take_over import Lead

INTERVAL: Final = 1.0
SECONDS_PER_STEP: Final = 0.2
"""Seconds between two reviews of the nodes: the minimum, and the time for each step of the last review."""
RETRY: Final = 30.0
"""Seconds until the writes go on after an error."""
_TOPICS: Final = (PODS.kind, NODES.kind, NODE_GROUPS.kind, Topic.POOLS)

log = structlog.get_logger("kept nodes")


async def run(client: Client, controller: Controller, lead: Lead, pacer: Pacer) -> None:
    """Write the annotations that block a node's scale-down, as the engine requests, until cancelled."""
    seen, pause = UNSEEN, INTERVAL
    while True:
        await asyncio.sleep(pause)
        await controller.revisions.wait(seen, _TOPICS)
        seen, pause = controller.revisions.latest, INTERVAL
        if not lead.leading or controller.blind():
            continue
        kept = await controller.ask_later(lambda engine: KeptNodes(engine.node_groups))
        steps = await controller.in_steps(kept.review())
        pause = max(INTERVAL, SECONDS_PER_STEP * len(steps))
        problems = [await _write(client, lead, pacer, write) for step in steps for write in step]
        if problem := next(filter(None, problems), ""):
            log.warning("an autoscaler may remove a node with a lock", problem=problem)
            seen, pause = UNSEEN, max(pause, RETRY)


async def _write(client: Client, lead: Lead, pacer: Pacer, write: Annotating) -> str:
    """Patch the scale-down annotation of one pod. Returns an error message, or an empty string.

    A conflict is not an error: the pod's watch event starts the next review.
    """
    pod = write.pod
    body = scale_down.patch(pod.keeps_node, write.annotation, pod.meta.resource_version)
    await pacer.wait()
    try:
        if lead.leading:
            await client.request("PATCH", PODS.item(*pod.key, "status"), body=body, content_type=MERGE_PATCH)
    except (ApiError, NoAnswerError) as error:
        if not (isinstance(error, ApiError) and error.status in (404, 409)):
            return f"pod {'/'.join(pod.key)} was not annotated: {error}"
    return ""
