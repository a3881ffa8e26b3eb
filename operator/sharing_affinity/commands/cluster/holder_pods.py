"""Reads the pods that hold devices, for the commands that load only pools and claims."""

from collections.abc import Collection
from typing import Final

from sharing_affinity.api import Claim, Pod, parse_pod
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.sharing.placeholders import GROUP_LABEL
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.kube import kinds
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import Kind
from sharing_affinity.simulator.workloads.workload import valid

_NOT_FINISHED: Final = "status.phase!=Succeeded,status.phase!=Failed"
_FINISHED: Final = ("status.phase=Succeeded", "status.phase=Failed")


async def read(
    client: Client, namespace: str, claims: Collection[Claim]
) -> tuple[list[Pod], tuple[Kind, ...]]:
    """Return the pods with claims and the placeholder pods, and the kinds that the caller may not list.

    A cluster may have many finished pods. They are read only if one of the allocated ``claims`` lacks a pod.
    Raises `ApiError`, `NoAnswerError`.
    """
    sight = await ClusterReader(client).look([kinds.PODS], namespace, _NOT_FINISHED)
    wanted = (
        raw
        for raw in sight.objects
        if has_claims(raw) or GROUP_LABEL in (raw["metadata"].get("labels") or ())
    )
    pods = list(valid(parse_pod, wanted))
    missing = {uid for claim in claims for uid in claim.reserved_for} - {pod.meta.uid for pod in pods}
    if missing:
        for fields in _FINISHED:
            finished = (await ClusterReader(client).look([kinds.PODS], namespace, fields)).objects
            pods += valid(parse_pod, (raw for raw in finished if raw["metadata"]["uid"] in missing))
    return pods, sight.unseen


async def read_all(reader: ClusterReader) -> list[Pod]:
    """Return the pods with claims of all namespaces. Raises `ApiError`, `NoAnswerError`."""
    return list(valid(parse_pod, filter(has_claims, await reader.read([kinds.PODS]))))


def has_claims(raw: JSON) -> bool:
    return bool(
        raw["spec"].get("resourceClaims") or (raw.get("status") or {}).get("extendedResourceClaimStatus")
    )
