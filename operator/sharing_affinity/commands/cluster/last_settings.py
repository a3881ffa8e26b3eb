"""Reads the last settings of clean devices, which only the SharingAffinityPools have.

They are hints, so a command also answers without them. A cluster in which no pool keeps its setting is not
asked.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from sharing_affinity.api import names
from sharing_affinity.commands.cluster.reader import Sight
from sharing_affinity.kube import kinds, snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.simulator.simulation import JSON


async def add(client: Client, sight: Sight) -> Sight:
    """Add the SharingAffinityPools after all other objects, or else note that they are unseen."""
    if not _any_keeps_setting(sight.objects):
        return sight
    try:
        views = await snapshot.read(client, [kinds.POOL_VIEWS])
    except (ApiError, NoAnswerError):
        return replace(sight, unseen=(*sight.unseen, kinds.POOL_VIEWS))
    return replace(sight, objects=[*sight.objects, *views])


def _any_keeps_setting(objects: Iterable[JSON]) -> bool:
    return any(
        raw["kind"] in (names.DRIVER_KIND, names.SLICE_KIND) and raw["spec"].get("keepsSetting")
        for raw in objects
    )
