"""The objects of one kind and all their changes, as long as the program runs."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import aclosing
from typing import Any

from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError

Json = dict[str, Any]
Change = tuple[Json, bool]
"""An object, and whether it still exists."""
See = Callable[[Sequence[Change]], None]


async def follow(client: Client, path: str, see: See) -> None:
    """Call ``see`` with all objects, and whenever one changes or is deleted.

    A restarted API server does not have the changes just before its end. The objects are listed again then.
    ``see`` gets them all at once, because the order of the changes in between is unknown.
    """
    known: dict[str, Json] = {}
    while True:
        try:
            listed = await client.request("GET", path)
            current = {item["metadata"]["uid"]: item for item in listed.get("items") or ()}
            gone = [(known[uid], False) for uid in known.keys() - current.keys()]
            see(gone + [(item, True) for item in current.values()])
            known = current
            await _watch(client, path, listed["metadata"]["resourceVersion"], known, see)
        except ApiError, NoAnswerError:
            await asyncio.sleep(0.2)


async def _watch(client: Client, path: str, version: str, known: dict[str, Json], see: See) -> None:
    """Return, or raise `ApiError`, when the server cannot continue from the last change."""
    while True:
        params = {"watch": "1", "resourceVersion": version, "allowWatchBookmarks": "true"}
        try:
            async with aclosing(client.watch(path, params, silence=300)) as stream:
                async for event in stream:
                    if event is None:
                        continue
                    if event["type"] == "ERROR":
                        return
                    changed = event["object"]
                    version = changed["metadata"]["resourceVersion"]
                    if event["type"] == "BOOKMARK":
                        continue
                    there = event["type"] != "DELETED"
                    if there:
                        known[changed["metadata"]["uid"]] = changed
                    else:
                        known.pop(changed["metadata"]["uid"], None)
                    see([(changed, there)])
        except NoAnswerError:
            await asyncio.sleep(0.2)


async def insist(client: Client, method: str, path: str, body: Any = None, **options: Any) -> Json | None:
    """Repeat a request until the server has answered; None when the object is gone, or there already."""
    while True:
        try:
            answer: Json = await client.request(method, path, body=body, **options)
            return answer
        except ApiError as error:
            if error.status in (404, 409):
                return None
            if error.status != 429 and error.status < 500:
                raise
        except NoAnswerError:
            pass
        await asyncio.sleep(0.2)
