"""Keeps the engine informed of the API server's version, which can change while the operator runs.

API servers are upgraded before kube-scheduler, one at a time. So the version can change back and forth, and
kube-scheduler can be one version behind. Both are safe: only the operator allocates shared devices, consumed
capacity counts alike on every version, and every scheduler can read the results of both.

The version of kube-scheduler is not used, because managed clusters do not show it.
"""

import asyncio
from typing import Final

import structlog

from sharing_affinity.api import KubernetesVersion
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.runtime.controller import Controller

INTERVAL: Final = 15.0
"""Seconds between two requests for the API server's version."""

log = structlog.get_logger("version")


async def follow(client: Client, controller: Controller, known: KubernetesVersion) -> None:
    """Poll the API server's Kubernetes version, and pass each change to the engine, until cancelled."""
    while True:
        await asyncio.sleep(INTERVAL)
        try:
            found = await snapshot.kubernetes_version(client)
        except (ApiError, NoAnswerError) as error:
            log.debug("cannot read the version of Kubernetes", problem=str(error))
            continue
        if found != known:
            log.info("Kubernetes has another version", before=str(known), now=str(found))
            known = found
            await _tell(controller, found)


async def _tell(controller: Controller, version: KubernetesVersion) -> None:
    await controller.ask(lambda engine: engine.follow(version, controller.now()))
