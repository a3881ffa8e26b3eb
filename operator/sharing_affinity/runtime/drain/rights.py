"""Asks for the caller's rights before a drain changes anything."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from typing import Final

from sharing_affinity.command_errors import NO_ACCESS, CommandError
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.kinds import Kind

ROLE: Final = "sharing-affinity-drain"
EVICTIONS: Final = Kind("Eviction", "v1", "pods/eviction", namespaced=True)
_REVIEWS: Final = Kind("SelfSubjectAccessReview", "authorization.k8s.io/v1", "selfsubjectaccessreviews")


async def require(client: Client, needed: Iterable[tuple[str, Kind, str]]) -> None:
    """Raise `CommandError` with each verb, kind and namespace that is denied. No namespace means all."""

    async def denied(verb: str, kind: Kind, namespace: str) -> str:
        resource, _, subresource = kind.plural.partition("/")
        group = kind.group_version.rpartition("/")[0]
        attributes = {"verb": verb, "group": group, "resource": resource, "subresource": subresource}
        review = {"spec": {"resourceAttributes": {**attributes, "namespace": namespace}}}
        answer = await client.request("POST", _REVIEWS.path, body=review)
        where = f" in namespace {namespace}" if namespace else ""
        return "" if answer["status"].get("allowed") else f"{verb} {kind.resource}{where}"

    if missing := list(filter(None, await asyncio.gather(*(denied(*right) for right in needed)))):
        problem = f"cannot {', '.join(missing)}: permission denied; nothing was changed"
        raise CommandError(f"{problem}; bind ClusterRole {ROLE}", NO_ACCESS)
