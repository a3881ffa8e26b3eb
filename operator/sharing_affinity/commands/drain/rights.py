"""Asks for the caller's rights before a command changes anything."""

import asyncio
from collections.abc import Iterable
from typing import Final

from sharing_affinity.kube.access import is_allowed
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import Kind
from sharing_affinity.process.command_errors import NO_ACCESS, CommandError

ROLE: Final = "sharing-affinity-drain"
EVICTIONS: Final = Kind("Eviction", "v1", "pods/eviction", namespaced=True)


async def require(client: Client, needed: Iterable[tuple[str, Kind, str]], role: str = ROLE) -> None:
    """Check the caller's permissions, and raise `CommandError` with all that are missing."""
    if denied := await missing(client, needed):
        problem = f"cannot {', '.join(denied)}: permission denied; nothing was changed"
        raise CommandError(f"{problem}; bind ClusterRole {role}", NO_ACCESS)


async def missing(client: Client, needed: Iterable[tuple[str, Kind, str]]) -> list[str]:
    """Name the permissions that the caller lacks.

    Each permission is (verb, kind, namespace). An empty namespace means all namespaces.
    """

    async def denied(verb: str, kind: Kind, namespace: str) -> str:
        resource, _, subresource = kind.plural.partition("/")
        group = kind.group_version.rpartition("/")[0]
        allowed = await is_allowed(
            client, verb=verb, group=group, resource=resource, subresource=subresource, namespace=namespace
        )
        where = f" in namespace {namespace}" if namespace else ""
        return "" if allowed else f"{verb} {kind.resource}{where}"

    return list(filter(None, await asyncio.gather(*(denied(*right) for right in needed))))
