"""Reads a cluster once, with the rights of the caller. Used by commands, not by the operator.

`read` lists kinds and returns raw objects. `look` lists what the caller may see, and reports what is missing.
`follow` keeps an engine up to date.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterable
from dataclasses import dataclass, replace
from random import Random
from typing import Any

from sharing_affinity.api.kubernetes_version import KubernetesVersion, version_of_server
from sharing_affinity.api.parsing.unseen import marker
from sharing_affinity.engine import Applied, Changes, Engine, Gone
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import (
    BUDGETS,
    CLAIMS,
    DRIVERS,
    METADATA,
    NAMESPACES,
    NODE_GROUPS,
    POD_GROUPS,
    SERVICES,
    SLICES,
    STORAGE,
    TAINT_RULES,
    VOLUME_CLAIMS,
    VOLUMES,
    Kind,
)
from sharing_affinity.kube.reflector import PAGE, Change, ListBegun, ListEnded, Reflector, Upsert

#: The kinds that the lock table depends on.
LOCK_KINDS = (SLICES, METADATA, DRIVERS, TAINT_RULES, CLAIMS)
_DEFINITION_PAUSE = 5.0
_NO_STORAGE = frozenset({"configMap", "downwardAPI", "emptyDir", "hostPath", "projected", "secret"})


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


async def read(client: Client, kinds: Iterable[Kind]) -> list[dict[str, Any]]:
    """List all objects of these kinds, with ``kind`` and ``apiVersion``. Raises `ApiError`,
    `NoAnswerError`."""

    lists = await asyncio.gather(*(_listed(client, kind) for kind in await served(client, kinds)))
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


@dataclass(frozen=True, slots=True)
class Sight:
    """The objects that a caller may see, the kinds as they were listed (perhaps in one namespace only), and
    the kinds that are missing or incomplete."""

    objects: list[dict[str, Any]]
    kinds: tuple[Kind, ...]
    unseen: tuple[Kind, ...]


async def look(client: Client, kinds: Iterable[Kind], namespace: str, fields: str = "") -> Sight:
    """As `read`, but without the kinds that the caller may not list. For namespaced kinds, ``namespace``
    alone is tried as well. Advisory kinds are listed only if a pod depends on them. Before the
    installation, our own kinds have no objects. Raises `ApiError` for other errors."""

    async def seen(kind: Kind) -> tuple[Kind | None, list[dict[str, Any]]]:
        tries = [kind, replace(kind, within=namespace)] if kind.namespaced else [kind]
        for attempt in tries:
            try:
                return attempt, await _listed(client, attempt, fields)
            except ApiError as error:
                if error.status != 403:
                    raise
        # A caller without the right gets 403 also for a kind that does not exist.
        return kind if kind.optional and not await serves(client, kind) else None, []

    kinds = tuple(replace(kind, optional=True) if kind == METADATA else kind for kind in kinds)
    asked = await served(client, (kind for kind in kinds if not kind.advisory))
    found = await asyncio.gather(*map(seen, asked))
    pods = [raw["spec"] for _, objects in found for raw in objects if raw["kind"] == "Pod"]
    advisory = await served(client, (kind for kind in _advisory_for(pods) if kind in kinds))
    asked += advisory
    found += await asyncio.gather(*map(seen, advisory))
    unseen = [kind or wanted for wanted, (kind, _) in zip(asked, found, strict=True) if kind is not wanted]
    # The objects of its own namespace are enough for a pod, except for storage capacity.
    unknown = [kind for kind in unseen if not kind.within or kind.kind == "CSIStorageCapacity"]
    markers = [marker(kind.kind) for kind in unknown if kind.advisory or kind in (VOLUMES, VOLUME_CLAIMS)]
    return Sight(
        [raw for _, objects in found for raw in objects] + markers,
        tuple(kind for kind, _ in found if kind is not None),
        tuple(unseen),
    )


def _advisory_for(pods: list[dict[str, Any]]) -> list[Kind]:
    pending = [spec for spec in pods if spec.get("resourceClaims") and not spec.get("nodeName")]
    kinds = [NAMESPACES, SERVICES, BUDGETS, NODE_GROUPS] if pending else []
    if any("schedulingGroup" in spec for spec in pending):
        kinds.append(POD_GROUPS)
    if any(_NO_STORAGE.isdisjoint(volume) for spec in pending for volume in spec.get("volumes") or ()):
        kinds += STORAGE
    return kinds


def settle(engine: Engine) -> None:
    """Run all extractions that locks wait for."""
    while engine.extract(100):
        pass
    engine.settle()


async def _until_served(client: Client, kind: Kind) -> None:
    """Wait for a definition, and then a moment for the roles that are installed with it."""
    is_served = False
    while not is_served:
        with contextlib.suppress(ApiError, NoAnswerError):
            is_served = await serves(client, kind)
        await asyncio.sleep(_DEFINITION_PAUSE)


async def follow(
    client: Client, engine: Engine, kinds: Iterable[Kind], now: float, *, ordinary: bool = False
) -> AsyncIterator[None]:
    """Keep ``engine`` up to date with the cluster. Yields after each change, when the state is consistent.
    With ``ordinary``, changes outside of affinity pools count too. Raises `ApiError`, `RestoredError`."""
    changed = asyncio.Event()
    listing = {kind.kind for kind in kinds}

    async def deliver(kind: Kind, changes: list[Change]) -> None:
        seen = Changes()
        for change in changes:
            match change:
                case ListBegun():
                    listing.add(kind.kind)
                case ListEnded():
                    listing.discard(kind.kind)
                    changed.set()
                case Upsert(raw):
                    seen = engine.observe(Applied(raw), now)
                case _:
                    seen = engine.observe(Gone(change.kind, change.namespace, change.name, change.uid), now)
            if ordinary or seen.pools or seen.slices:
                changed.set()

    async def feed(kind: Kind) -> None:
        # For a kind that does not exist yet, most callers get 403. Its list would never end.
        if kind.optional and not await serves(client, kind):
            listing.discard(kind.kind)
            changed.set()
            await _until_served(client, kind)
            await _listed(client, kind)  # raises if the caller may not see it
        await Reflector(client, kind, deliver, random=Random()).run()

    tasks = [asyncio.create_task(feed(kind)) for kind in kinds]
    for task in tasks:
        task.add_done_callback(lambda _: changed.set())
    try:
        while True:
            await changed.wait()
            for task in tasks:
                if task.done():
                    task.result()
            # Changes come in bursts: one claim causes several events.
            await asyncio.sleep(0.1)
            if listing:
                changed.clear()
                continue
            changed.clear()
            settle(engine)
            yield
    finally:
        for task in tasks:
            task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.gather(*tasks, return_exceptions=True)
