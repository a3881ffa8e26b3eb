"""Reads whether ended pods with shared devices failed or succeeded (`engine/state/failures.py`).

This needs no right to `get` pods, because it lists them by name.
"""

import asyncio
from dataclasses import replace
from typing import Final

import structlog

from sharing_affinity.engine.state.failures import EndedPod
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import CLAIMS, PODS
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.process.revisions import UNSEEN
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.leader.take_over import Lead

INTERVAL: Final = 0.5
"""Minimum seconds between two rounds of reads. A Job waits ten seconds before it replaces a failed pod."""

log = structlog.get_logger("ended pods")


async def run(client: Client, controller: Controller, lead: Lead, pacer: Pacer) -> None:
    """Tell the engine whether each ended pod with shared devices failed or succeeded, until cancelled.

    The leader reads the pod's final phase from the API server.
    """
    seen = UNSEEN
    while True:
        await asyncio.sleep(INTERVAL)
        await controller.revisions.wait(seen, (PODS.kind, CLAIMS.kind))
        seen = controller.revisions.latest
        while lead.leading and not controller.blind():
            ended = await controller.ask_later(lambda engine: engine.state.failures.next_to_read())
            if ended is None:
                break
            await pacer.wait()
            try:
                await _read(client, controller, ended)
            except (ApiError, NoAnswerError) as error:
                log.debug("pod not read", pod="/".join(ended.key), problem=str(error))


async def _read(client: Client, controller: Controller, ended: EndedPod) -> None:
    namespace, name = ended.key
    path = replace(PODS, within=namespace).path
    page = await client.request("GET", path, params={"fieldSelector": f"metadata.name={name}"})
    phases = [raw["status"].get("phase") for raw in page["items"] if raw["metadata"]["uid"] == ended.uid]
    if phases not in (["Failed"], ["Succeeded"]):
        return
    has_failed, now = phases == ["Failed"], controller.now()
    await controller.ask(
        lambda engine: engine.state.failures.note(namespace, ended.devices, now, has_failed=has_failed)
    )
    if has_failed:
        log.info("pod failed", pod=f"{namespace}/{name}", devices=["/".join(one) for one in ended.devices])
