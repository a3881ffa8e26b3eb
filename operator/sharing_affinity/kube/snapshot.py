"""Reads objects once, without a watch."""

import asyncio
from collections.abc import AsyncIterator, Iterable
from dataclasses import replace
from typing import Any

from sharing_affinity.api.kubernetes_version import KubernetesVersion, version_of_server
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.kinds import (
    Kind,
)
from sharing_affinity.kube.reflector import PAGE


async def kubernetes_version(client: Client) -> KubernetesVersion:
    """The version that an engine for this cluster has to follow. Raises `ApiError`, `NoAnswerError`."""
    return version_of_server(await client.request("GET", "/version"))


async def served(client: Client, kinds: Iterable[Kind]) -> tuple[Kind, ...]:
    """The kinds in the versions of this server: Kubernetes 1.36 has only beta DeviceTaintRules. Raises
    `ApiError`, `NoAnswerError`."""
    return tuple([await _in_served_version(client, kind) if kind.other_versions else kind for kind in kinds])


async def _in_served_version(client: Client, kind: Kind) -> Kind:
    for version in (kind.group_version, *kind.other_versions):
        if await serves(client, candidate := replace(kind, group_version=version)):
            return candidate
    return kind


async def serves(client: Client, kind: Kind) -> bool:
    """Whether the server has a kind in its version. Raises `ApiError`, `NoAnswerError`."""
    try:
        answer = await client.request("GET", f"/apis/{kind.group_version}")
    except ApiError as error:
        if error.status != 404:
            raise
        return False
    return any(resource["name"] == kind.plural for resource in answer["resources"])


async def get(client: Client, path: str) -> dict[str, Any] | None:
    """Read one object, or ``None`` if it does not exist. Raises `ApiError`, `NoAnswerError`."""
    try:
        found: dict[str, Any] = await client.request("GET", path)
    except ApiError as error:
        if error.status != 404:
            raise
        return None
    return found


async def read(client: Client, kinds: Iterable[Kind], fields: str = "") -> list[dict[str, Any]]:
    """List all objects of these kinds, with ``kind`` and ``apiVersion``. Raises `ApiError`,
    `NoAnswerError`."""
    lists = await asyncio.gather(*(_listed(client, kind, fields) for kind in await served(client, kinds)))
    return [raw for objects in lists for raw in objects]


async def pages(client: Client, kind: Kind, fields: str = "") -> AsyncIterator[dict[str, Any]]:
    """List one kind consistently, page by page. ``fields`` is a field selector. Raises `ApiError`,
    `NoAnswerError`."""
    params = {"limit": str(PAGE)} | ({"fieldSelector": fields} if fields else {})
    while True:
        page = await client.request("GET", kind.path, params=params)
        yield page
        if not (more := page["metadata"].get("continue")):
            return
        params["continue"] = more


async def _listed(
    client: Client, kind: Kind, fields: str = "", *, again: bool = True
) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = []
    typed = {"kind": kind.kind, "apiVersion": kind.group_version}
    try:
        async for page in pages(client, kind, fields):
            found += [{**item, **typed} for item in page.get("items") or []]
    except ApiError as error:
        if error.status == 410 and again:  # the continue token has expired while the server was busy
            return await _listed(client, kind, fields, again=False)
        if error.status != 404:
            raise
        if not kind.optional:
            missing = f"the API server does not serve {kind.plural} of {kind.group_version}"
            raise ApiError(404, error.reason, f"{missing}; is sharing affinity installed?") from error
    return found
