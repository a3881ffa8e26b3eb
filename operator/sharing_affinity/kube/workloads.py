"""Reads single controllers and ResourceClaimTemplates, for the operator and for commands."""

import asyncio
from collections.abc import Iterable
from typing import Any, Final
from urllib.parse import quote

from sharing_affinity.api.apps.controllers import VERSIONS, Ref
from sharing_affinity.engine.workloads.objects import BY_UID, Answers
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import THROTTLED, ApiError, NoAnswerError, unless_forbidden
from sharing_affinity.kube.kinds import CRON_JOBS, TEMPLATES, Kind
from sharing_affinity.process.pacing import Pacer

KINDS: Final = {
    **{kind: Kind(kind, version, f"{kind.lower()}s", namespaced=True) for kind, version in VERSIONS.items()},
    TEMPLATES.kind: TEMPLATES,
}
WORKLOADS: Final = (*map(KINDS.__getitem__, VERSIONS), CRON_JOBS)
"""The kinds that make pods."""
AT_ONCE: Final = 8


async def read(client: Client, refs: Iterable[Ref], pacer: Pacer | None = None) -> Answers:
    """Nothing is raised. Once the server does not answer, or stays throttled, the remaining objects fail
    without a request. The kinds of other projects are left out."""
    found: dict[Ref, dict[str, Any]] = {}
    failed = dict.fromkeys((ref for ref in refs if ref.kind in KINDS or ref.kind == BY_UID), 0)
    todo = iter(tuple(failed))

    async def work() -> None:
        for ref in todo:
            if pacer is not None:
                await pacer.wait()
            try:
                raw = await (_find(client, ref.name) if ref.kind == BY_UID else _get(client, ref))
            except ApiError as error:
                failed[ref] = error.status
                if error.status == THROTTLED:
                    return
            except NoAnswerError:
                return
            else:
                found[ref] = raw
                del failed[ref]

    await asyncio.gather(*(work() for _ in range(AT_ONCE)))
    return Answers(dict(sorted(found.items())), failed)


async def list_all(client: Client) -> list[dict[str, Any]]:
    """List the workloads of all kinds that the client may list. Raises `ApiError`, `NoAnswerError`."""
    lists = await asyncio.gather(*(unless_forbidden(snapshot.read(client, [kind])) for kind in WORKLOADS))
    return [raw for found in lists for raw in found or ()]


async def _get(client: Client, ref: Ref) -> dict[str, Any]:
    path = KINDS[ref.kind].item(ref.namespace, quote(ref.name, safe=""))  # an owner may have any name
    return {**await client.request("GET", path), "kind": ref.kind}


async def _find(client: Client, uid: str) -> dict[str, Any]:
    """A new leader needs this if no pod is left of a controller in a stored plan."""
    for kind in ("StatefulSet", "ReplicationController", "ReplicaSet"):
        async for page in snapshot.pages(client, KINDS[kind]):
            for raw in page.get("items") or ():
                if raw["metadata"]["uid"] == uid:
                    return {**raw, "kind": kind}
    raise ApiError(404, "NotFound", f"no controller has the UID {uid}")


def unread(answers: Answers) -> list[Kind]:
    """The kinds of the objects that may exist, and were not read."""
    failed = {ref.kind for ref, status in answers.failed.items() if status != 404}
    return [kind for name, kind in KINDS.items() if name in failed]
