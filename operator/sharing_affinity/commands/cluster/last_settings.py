"""Reads the setting that each unused device last had. Only the SharingAffinityPools store these settings.

They are hints, so a command also answers without them. They are read only if some pool has ``keepsSetting``.
"""

from collections.abc import Iterable
from dataclasses import replace

from sharing_affinity.api import names
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.commands.cluster.reader import Sight
from sharing_affinity.kube import kinds, snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError


async def add(client: Client, sight: Sight) -> Sight:
    """Return ``sight`` with the SharingAffinityPools, which store the last settings, added to its objects.

    If they cannot be read, their kind is added to ``unseen`` instead. ``sight`` stays as it is if no driver
    has ``keepsSetting``.
    """
    if not _any_keeps_setting(sight.objects):
        return sight
    try:
        views = await snapshot.read(client, [kinds.POOL_VIEWS])
    except ApiError, NoAnswerError:
        return replace(sight, unseen=(*sight.unseen, kinds.POOL_VIEWS))
    return replace(sight, objects=[*sight.objects, *views])


def _any_keeps_setting(objects: Iterable[JSON]) -> bool:
    return any(
        raw["kind"] in (names.DRIVER_KIND, names.SLICE_KIND) and raw["spec"].get("keepsSetting")
        for raw in objects
    )
