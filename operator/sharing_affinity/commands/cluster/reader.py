"""Lists the objects of a cluster for a command, each kind once.

The checks of a command share one `ClusterReader`, so they see the same objects, and must not change them.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterable
from dataclasses import dataclass, replace
from random import Random
from typing import Final

from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.unseen import marker
from sharing_affinity.engine import Applied, Changes, Engine, Gone
from sharing_affinity.engine.loading import settle
from sharing_affinity.kube import kinds, snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError, unless_forbidden
from sharing_affinity.kube.kinds import Kind
from sharing_affinity.kube.reflector import Change, ListBegun, ListEnded, Reflector, Upsert

_DEFINITION_PAUSE: Final = 5.0
_NO_STORAGE: Final = frozenset({"configMap", "downwardAPI", "emptyDir", "hostPath", "projected", "secret"})


@dataclass(frozen=True, slots=True)
class Sight:
    """The result of listing several kinds with the caller's permissions.

    ``kinds`` are the kinds that were listed, perhaps in only one namespace. ``unseen`` are the kinds that are
    missing or incomplete in ``objects``.
    """

    objects: list[JSON]
    kinds: tuple[Kind, ...]
    unseen: tuple[Kind, ...]


class ClusterReader:
    """Lists objects from the API server, and caches each list.

    All methods raise `ApiError` and `NoAnswerError`. Their argument ``fields`` is a field selector.
    """

    def __init__(self, client: Client) -> None:
        self.client = client
        self._lists: dict[tuple[str, str, str], list[JSON]] = {}

    async def read(self, wanted: Iterable[Kind], fields: str = "") -> list[JSON]:
        """List all objects of the ``wanted`` kinds that match the field selector ``fields``.

        Lists are cached.
        """
        lists = await asyncio.gather(*(self._list(kind, fields) for kind in wanted))
        return [raw for objects in lists for raw in objects]

    async def _list(self, kind: Kind, fields: str) -> list[JSON]:
        if (key := (kind.resource, kind.within, fields)) not in self._lists:
            try:
                self._lists[key] = await snapshot.read(self.client, [replace(kind, optional=False)], fields)
            except ApiError as error:
                if error.status != 404 or not kind.optional:
                    raise
        return self._lists.get(key, [])

    async def visible(
        self, kind: Kind, namespace: str = "", fields: str = ""
    ) -> tuple[Kind | None, list[JSON]]:
        """List a kind in the whole cluster or, if that is forbidden, only in ``namespace``.

        Returns the kind with the scope that was listed, and the objects. The kind is None if both lists are
        forbidden.
        """
        narrower = (
            [replace(kind, within=namespace)] if namespace and kind.namespaced and not kind.within else []
        )
        for attempt in (kind, *narrower):
            if (objects := await unless_forbidden(self._list(attempt, fields))) is not None:
                return attempt, objects
        # A caller without the right gets 403 also for a kind that does not exist.
        (served,) = await snapshot.served(self.client, [kind])
        return kind if kind.optional and not await snapshot.serves(self.client, served) else None, []

    async def look(
        self, wanted: Iterable[Kind], namespace: str = "", fields: str = "", *, running: bool = False
    ) -> Sight:
        """List the objects of these kinds that the caller may see, and note the kinds that are incomplete.

        A kind that is forbidden in the whole cluster is listed only in ``namespace``. Advisory kinds, such as
        Services and volumes, are listed only if a pod with claims depends on them. Without ``running``, such
        a pod must be pending too, since others may move for it. The operator's own kinds count as empty
        before the installation.
        """
        wanted = [replace(kind, optional=True) if kind == kinds.METADATA else kind for kind in wanted]
        asked = await snapshot.served(self.client, (kind for kind in wanted if not kind.advisory))
        found = await asyncio.gather(*(self.visible(kind, namespace, fields) for kind in asked))
        pods = [raw["spec"] for _, objects in found for raw in objects if raw["kind"] == "Pod"]
        pods = [spec for spec in pods if spec.get("resourceClaims")]
        if not running and all(spec.get("nodeName") for spec in pods):
            pods = []
        advisory = await snapshot.served(
            self.client, (kind for kind in _advisory_for(pods) if kind in wanted)
        )
        found += await asyncio.gather(*(self.visible(kind, namespace, fields) for kind in advisory))
        pairs = zip((*asked, *advisory), found, strict=True)
        unseen = [kind or whole for whole, (kind, _) in pairs if kind is not whole]
        # The objects of its own namespace are enough for a pod, except for storage capacity.
        unknown = [kind for kind in unseen if not kind.within or kind.kind == "CSIStorageCapacity"]
        marked = (kind for kind in unknown if kind.advisory or kind in (kinds.VOLUMES, kinds.VOLUME_CLAIMS))
        return Sight(
            [raw for _, objects in found for raw in objects] + [marker(kind.kind) for kind in marked],
            tuple(kind for kind, _ in found if kind is not None),
            tuple(unseen),
        )


def _advisory_for(pods: list[JSON]) -> list[Kind]:
    needed = (
        [kinds.NAMESPACES, kinds.SERVICES, kinds.BUDGETS, kinds.QUOTAS, kinds.NODE_GROUPS] if pods else []
    )
    if any("schedulingGroup" in spec for spec in pods):
        needed.append(kinds.POD_GROUPS)
    if any(_NO_STORAGE.isdisjoint(volume) for spec in pods for volume in spec.get("volumes") or ()):
        needed += kinds.STORAGE
    return needed


async def _until_served(client: Client, kind: Kind) -> None:
    """Wait until the API server serves a kind, and a moment longer for the roles that come with its CRD."""
    is_served = False
    while not is_served:
        with contextlib.suppress(ApiError, NoAnswerError):
            is_served = await snapshot.serves(client, kind)
        await asyncio.sleep(_DEFINITION_PAUSE)


async def follow(
    client: Client, engine: Engine, watched: Iterable[Kind], now: float, *, ordinary: bool = False
) -> AsyncIterator[None]:
    """Watch the ``watched`` kinds, and apply their changes to ``engine``.

    Yields when all lists are complete, and then after each burst of changes to affinity pools. With
    ``ordinary``, any change counts.
    """
    changed = asyncio.Event()
    listing = {kind.kind for kind in watched}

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
        if kind.optional and not await snapshot.serves(client, kind):
            listing.discard(kind.kind)
            changed.set()
            await _until_served(client, kind)
            await snapshot.read(client, [kind])  # raises if the caller may not see it
        await Reflector(client, kind, deliver, random=Random()).run()

    tasks = [asyncio.create_task(feed(kind)) for kind in watched]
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
