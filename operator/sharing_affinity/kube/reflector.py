"""Lists and watches one kind of objects, and delivers their changes in order.

kopf and the official client are not used for this. kopf does not report objects that were deleted during a
relist, so their allocations would stay. The official client encodes every object again, and loses the relist
after a 410.

`Known` is pure: it remembers names, uids and resourceVersions, and turns lists and watch events into changes.
Deletions are derived; heartbeats, duplicate and late events are dropped. `Reflector` does the I/O and handles
all errors: connections that are cut or silent, 410, 429, 5xx, 403, kinds that are not served, lines that are
not JSON. It resumes from the last *delivered* resourceVersion, and lists again only if the server no longer
has that version. A throttled page is requested again until it comes, or until its continue token has expired.

Delivery is awaited, so a slow consumer slows down the connection instead of filling memory. `Reflector.age`
is the time since the last data from the server, bookmarks included. During a list the watch does not count as
synced, because half a list is not a consistent state.

An advisory kind that may not be listed is delivered as unseen, and one that may not be watched is listed
again and again. Both count as up to date, so that an operator with an old ClusterRole still allocates.

After an etcd restore, the server returns with an earlier state. A resumed watch does not show this; it is
silent until the new resourceVersions pass the old ones. So whenever the server was away, everything is listed
again. A list that contradicts earlier data is a `RestoredError`, which ends `Reflector.run`. If the server is
back before a request fails, it takes the Lease or a bumped revision to notice the restore at once.

kopf also exits on some errors, and the typed models of the official client lose unknown fields.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/client-go/tools/cache/reflector.go
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator
from contextlib import aclosing
from dataclasses import dataclass, replace
from random import Random
from typing import Any, Final

import structlog

from sharing_affinity.api.parsing import unseen
from sharing_affinity.api.parsing.reader import shared
from sharing_affinity.kube import heartbeats
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.decoders import decoders
from sharing_affinity.kube.errors import THROTTLED, ApiError, NoAnswerError, RestoredError
from sharing_affinity.kube.kinds import PRIORITIES, WITHOUT_PRIORITIES, Kind
from sharing_affinity.process.clock import elapsed
from sharing_affinity.process.pacing import backoff

PAGE: Final = 500
_PAGE_TIMEOUT: Final = 30.0

log = structlog.get_logger("reflector")


@dataclass(frozen=True, slots=True)
class Upsert:
    """An object was added or changed. ``raw`` is JSON with ``kind`` and ``apiVersion``.

    A pod has only the fields of `api.pod_fields`.
    """

    raw: dict[str, Any]


@dataclass(frozen=True, slots=True)
class Removal:
    """An object was deleted, or no longer matches the selector."""

    kind: str
    namespace: str
    name: str
    uid: str


@dataclass(frozen=True, slots=True)
class ListBegun:
    """A list begins. Until it ends, the state is not consistent."""


@dataclass(frozen=True, slots=True)
class ListEnded:
    """The list is complete. Its deletions came before."""


type Change = Upsert | Removal | ListBegun | ListEnded


class Known:
    """The delivered objects of one kind, and the changes that a list or event brings."""

    __slots__ = ("_contents", "_kind", "_objects", "_unlisted", "resource_version")

    def __init__(self, kind: Kind) -> None:
        self._kind = kind
        self._objects: dict[tuple[str, str], tuple[str, int]] = {}
        self._contents = heartbeats.Contents() if kind.kind in heartbeats.KINDS else None
        self._unlisted: set[tuple[str, str]] | None = None
        #: The resourceVersion of this state; 0 before the first list.
        self.resource_version = 0

    def __len__(self) -> int:
        return len(self._objects)

    def __contains__(self, key: tuple[str, str]) -> bool:
        return key in self._objects

    def begin(self) -> None:
        """A list begins, or begins again."""
        self._unlisted = set(self._objects)

    def page(self, items: list[dict[str, Any]]) -> list[Change]:
        """The changes of one page of a list. Raises `RestoredError`."""
        assert self._unlisted is not None
        changes: list[Change] = []
        for raw in items:
            meta = raw["metadata"]
            key, version = _key(meta), _version(meta["resourceVersion"])
            self._compare(key, meta["uid"], version)
            self._unlisted.discard(key)
            changes += self._upsert(raw, key, version)
        return changes

    def end(self, resource_version: str) -> list[Change]:
        """The deletions after a complete list. Raises `RestoredError`."""
        assert self._unlisted is not None
        if (version := _version(resource_version)) < self.resource_version:
            before = self.resource_version
            raise RestoredError(
                f"the list of {self._kind.plural} has resourceVersion {version}, it had {before}"
            )
        changes: list[Change] = []
        for key in [key for key in self._objects if key in self._unlisted]:
            uid, _ = self._objects.pop(key)
            changes.append(self._removal(key, uid))
        self._unlisted = None
        self.resource_version = version
        return changes

    def _compare(self, key: tuple[str, str], uid: str, version: int) -> None:
        """Everything up to the known resourceVersion was delivered, so an older object in the list must be
        known."""
        known = self._objects.get(key)
        if known == (uid, version):
            return
        if version <= self.resource_version or (known is not None and version < known[1]):
            was = "was not there" if known is None else f"had {known[1]}"
            name = "/".join(filter(None, key))
            raise RestoredError(f"{self._kind.kind} {name} has resourceVersion {version}, it {was}")

    def event(self, event: dict[str, Any]) -> list[Change]:
        """The changes of a watch event (ADDED, MODIFIED, DELETED, BOOKMARK)."""
        raw = event["object"]
        meta = raw["metadata"]
        version = _version(meta["resourceVersion"])
        changes: list[Change] = []
        if event["type"] == "DELETED":
            key = _key(meta)
            known = self._objects.get(key)
            # A late deletion concerns an earlier object of this name.
            if known is not None and known[0] == meta["uid"]:
                del self._objects[key]
                changes.append(self._removal(key, meta["uid"]))
        elif event["type"] != "BOOKMARK":
            changes = self._upsert(raw, _key(meta), version)
        self.resource_version = max(self.resource_version, version)
        return changes

    def forget(self) -> list[Change]:
        """The kind is not served any more, so all objects are deleted."""
        self.resource_version = 0
        self.begin()
        return self.end("0")

    def _removal(self, key: tuple[str, str], uid: str) -> Removal:
        if self._contents is not None:
            self._contents.forget(uid)
        return Removal(self._kind.kind, *key, uid)

    def _upsert(self, raw: dict[str, Any], key: tuple[str, str], version: int) -> list[Change]:
        meta = raw["metadata"]
        uid, known = meta["uid"], self._objects.get(key)
        changes: list[Change] = []
        if known is not None:
            if known[0] == uid:
                if version <= known[1]:
                    return []
            elif version < known[1]:
                return []
            else:
                changes.append(self._removal(key, known[0]))
        self._objects[key] = (uid, version)
        if self._contents is not None and not self._contents.changed(raw):
            return changes
        # Nothing reads these, and they are half of a decoded object.
        meta.pop("managedFields", None)
        raw["kind"], raw["apiVersion"] = self._kind.kind, self._kind.group_version
        changes.append(Upsert(raw))
        return changes


def _key(meta: dict[str, Any]) -> tuple[str, str]:
    return shared(meta.get("namespace", "")), meta["name"]


def _version(text: str) -> int:
    # Since Kubernetes 1.35, resourceVersions of one resource are decimal numbers that can be compared.
    return int(text) if text else 0


@dataclass(slots=True)
class FeedStatus:
    """The state of a watch, for people and probes."""

    synced: bool = False
    served: bool = True
    problem: str = "not read yet"
    heard_at: float | None = None
    #: When the last complete list was requested.
    listed_from: float | None = None
    lists: int = 0
    watches: int = 0
    events: int = 0
    #: The verb that the server refuses for an advisory kind.
    forbidden: str = ""


class Reflector:
    """Keeps one kind up to date while `run` runs.

    ``deliver(kind, changes)`` is awaited with each batch of changes, in order. After ``silence`` seconds
    without a byte a watch counts as dead; the server usually sends a bookmark every minute. After
    ``stale_after`` seconds without contact `fresh` is false.
    """

    def __init__(
        self,
        client: Client,
        kind: Kind,
        deliver: Callable[[Kind, list[Change]], Awaitable[None]],
        *,
        random: Random,
        silence: float = 75.0,
        stale_after: float = 100.0,
        page: int = PAGE,
        clock: Callable[[], float] = elapsed,
    ) -> None:
        self.kind = kind
        self.known = Known(kind)
        self.status = FeedStatus()
        self.silence, self.stale_after = silence, stale_after
        self._client, self._deliver, self._page = client, deliver, page
        self._random, self._clock = random, clock
        self._decoders = decoders(kind)
        #: Everything up to this resourceVersion has been delivered.
        self.delivered = 0
        #: The server was away, and may have returned with an earlier state.
        self._away = False
        #: The last watch was silent. The next list shows whether it missed anything.
        self._silent = False
        self._delivering = False
        self._watching: asyncio.Future[None] | None = None
        self._relist = asyncio.Event()
        self._listed = asyncio.Condition()

    @property
    def synced(self) -> bool:
        """Whether the last list is complete and delivered."""
        return self.status.synced

    def age(self) -> float:
        """Seconds since the last data from the server; infinite before the first."""
        return float("inf") if self.status.heard_at is None else self._clock() - self.status.heard_at

    @property
    def fresh(self) -> bool:
        """Whether decisions may depend on this watch."""
        return self.status.synced and self.age() <= self.stale_after

    @property
    def interrupted(self) -> bool:
        """Whether contact was lost, and the state is not confirmed since."""
        return not self.status.synced or bool(self.status.problem)

    async def relist(self) -> None:
        """List again, and return when the list is delivered.

        Lists are consistent reads, so the consumer then knows everything that was stored before the call.
        """
        target = self.status.lists + 1
        self.status.synced = False
        self._relist.set()
        if self._watching is not None and not self._delivering:
            self._watching.cancel()
        async with self._listed:
            await self._listed.wait_for(lambda: self.status.lists >= target and not self._relist.is_set())

    async def passed(self, resource_version: int, within: float) -> bool:
        """Wait until everything up to ``resource_version`` is delivered. Returns false after a timeout."""
        deadline = self._clock() + within
        while self.delivered < resource_version:
            if self._clock() >= deadline:
                return False
            await asyncio.sleep(0.05)
        return True

    async def run(self) -> None:
        """List and watch until cancelled. Raises `RestoredError`."""
        delays = self._fresh_backoff()
        while True:
            started, watches = self._clock(), self.status.watches
            verb = "list"
            try:
                if not self.status.synced or self._relist.is_set() or self._away:
                    await self._list()
                verb = "watch"
                if await self._watched():
                    continue
            except ApiError as error:
                self._silent = False
                if error.status == 410:
                    self.status.synced = False
                    log.info("relisting", kind=self.kind.kind, because=error.message)
                elif error.status == 404 and self.kind.optional:
                    await self._not_served()
                    delays = self._fresh_backoff()
                    await self._pause(min(60.0, 0.6 * self.stale_after))
                    continue
                elif error.status == 403 and self.kind.advisory:
                    await self._forbidden(verb)
                    await self._pause(min(next(delays), 0.6 * self.stale_after))
                    continue
                else:
                    self._trouble(str(error))
                    # The server is only busy, and was not away.
                    self._away |= error.status != THROTTLED and self.status.watches == watches
                if error.retry_after is not None:
                    await self._pause(error.pause)
                    continue
            except NoAnswerError as error:
                # A watch from a later resourceVersion than the server's is silent, without bookmarks. So is
                # that of a kind without changes, unless etcd reports its progress often.
                opened = self.status.watches > watches
                self._silent = opened and self.age() > 0.9 * self.silence
                self._away |= self._silent or not opened
                if self._silent:
                    self.status.problem = str(error)
                else:
                    self._trouble(str(error))
            else:
                # The server ends every watch after some time. Nothing is wrong, and the next watch sends what
                # happens meanwhile.
                if self._clock() - started > 1.0:
                    delays = self._fresh_backoff()
                    continue
            # Back off only if a watch fails at once.
            if self._clock() - started > (1.0 if self.status.watches > watches else 10.0):
                delays = self._fresh_backoff()
            await self._pause(next(delays))

    async def _watched(self) -> bool:
        """Watch until the server ends the watch (false) or `relist` is called (true)."""
        if self._relist.is_set():
            return True
        self._watching = asyncio.ensure_future(self._watch())
        try:
            await self._watching
        except asyncio.CancelledError:
            # Cancelled by `relist`, or from outside.
            if not self._relist.is_set():
                raise
            current = asyncio.current_task()
            if current is not None and current.cancelling():
                raise
        finally:
            self._watching.cancel()
            self._watching = None
        return self._relist.is_set()

    def _fresh_backoff(self) -> Iterator[float]:
        return backoff(self._random, first=0.1, limit=15.0)

    def _trouble(self, problem: str) -> None:
        if problem != self.status.problem:
            log.warning("feed interrupted", kind=self.kind.kind, problem=problem)
        self.status.problem = problem

    async def _pause(self, seconds: float) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._relist.wait()

    async def _not_served(self) -> None:
        if self.status.served:
            log.info("kind is not served, taken as empty", kind=self.kind.kind, api=self.kind.group_version)
        self._relist.clear()
        await self._deliver(self.kind, [ListBegun(), *self.known.forget(), *self._seen_again(), ListEnded()])
        self.status.served, self.status.synced, self.status.problem = False, True, ""
        # A list shows when the kind is served; a watch would only wait for events.
        self._away = True
        self._heard()
        await self._list_done()

    async def _forbidden(self, verb: str) -> None:
        if verb == "list":
            self._relist.clear()
            # Without UIDs, because the engine would take the objects for deleted when they return.
            hidden = [replace(gone, uid="") for gone in self.known.forget() if isinstance(gone, Removal)]
            if self.status.forbidden != verb or not self.status.synced:
                marker = Upsert(unseen.marker(self.kind.kind))
                await self._deliver(self.kind, [ListBegun(), *hidden, marker, ListEnded()])
            self.status.synced = True
            await self._list_done()
        if self.status.forbidden != verb:
            effect = "the operator may choose nodes that kube-scheduler refuses"
            log.warning(
                f"missing permission: {WITHOUT_PRIORITIES if self.kind == PRIORITIES else effect}",
                permission=f"{verb} {self.kind.resource}",
                remedy="apply the ClusterRole sharing-affinity-operator of this version",
            )
        self.status.forbidden, self.status.problem, self._away = verb, "", True
        self._heard()

    def _seen_again(self) -> list[Change]:
        if self.status.forbidden != "list":
            return []
        log.info("permission granted", permission=f"list {self.kind.resource}")
        self.status.forbidden = ""
        return [Removal(unseen.KIND, "", self.kind.kind, "")]

    async def _list(self) -> None:
        self._relist.clear()
        params = {"limit": str(self._page)}
        if self.kind.field_selector:
            params["fieldSelector"] = self.kind.field_selector
        begun = self._clock()
        answer = await self._read_page(params)
        # Until the server answers, the state is as complete as before.
        self.status.synced = False
        self.known.begin()
        await self._deliver(self.kind, [ListBegun()])
        page: asyncio.Future[Any] | None = None
        changed = False
        try:
            while True:
                self._heard()
                if more := answer["metadata"].get("continue"):
                    # The server prepares the next page while this one is delivered.
                    page = asyncio.ensure_future(self._read_further_page({**params, "continue": more}))
                for changes in _slices(self.known.page(answer.get("items") or [])):
                    changed = True
                    await self._deliver(self.kind, changes)
                    await asyncio.sleep(0)
                if not more or page is None:
                    break
                answer = await page
        finally:
            if page is not None:
                page.cancel()
        gone = self.known.end(answer["metadata"]["resourceVersion"])
        await self._deliver(self.kind, [*gone, *self._seen_again(), ListEnded()])
        self.delivered = self.known.resource_version
        if self._silent and (changed or gone):
            log.warning("feed interrupted", kind=self.kind.kind, problem=self.status.problem)
        self.status.served, self.status.problem, self.status.listed_from = True, "", begun
        self._away = self._silent = False
        if not self._relist.is_set():
            self.status.synced = True
        await self._list_done()

    async def _read_page(self, params: dict[str, str]) -> Any:
        # With a deadline, the client repeats nothing, and the status shows each refusal.
        return await self._client.request(
            "GET", self.kind.path, params=params, decoder=self._decoders.page, within=_PAGE_TIMEOUT
        )

    async def _read_further_page(self, params: dict[str, str]) -> Any:
        delays = self._fresh_backoff()
        while True:
            try:
                return await self._read_page(params)
            except ApiError as error:
                if error.status != THROTTLED:
                    raise
                self._trouble(str(error))
                await asyncio.sleep(max(error.pause, next(delays)))

    async def _list_done(self) -> None:
        async with self._listed:
            self.status.lists += 1
            self._listed.notify_all()

    async def _watch(self) -> None:
        params = {
            "watch": "1",
            "allowWatchBookmarks": "true",
            "resourceVersion": str(self.known.resource_version),
            # With a random part, so that the watches of many clients do not end at the same time.
            "timeoutSeconds": str(self._random.randint(300, 600)),
        }
        if self.kind.field_selector:
            params["fieldSelector"] = self.kind.field_selector
        stream = self._client.watch(
            self.kind.path, params, silence=self.silence, decoder=self._decoders.event
        )
        async with aclosing(stream):
            async for event in stream:
                self._heard()
                if event is None:
                    self.status.watches += 1
                    self.status.problem = self.status.forbidden = ""
                    continue
                if event["type"] == "ERROR":
                    raise _in_stream(event["object"])
                self.status.events += 1
                await self._hand_over(self.known.event(event))
                if self._relist.is_set():
                    return

    async def _hand_over(self, changes: list[Change]) -> None:
        # A relist must not interrupt the delivery, or these changes would be lost.
        if changes:
            self._delivering = True
            try:
                await self._deliver(self.kind, changes)
            finally:
                self._delivering = False
        self.delivered = self.known.resource_version

    def _heard(self) -> None:
        self.status.heard_at = self._clock()


def _in_stream(status: dict[str, Any]) -> ApiError:
    seconds = (status.get("details") or {}).get("retryAfterSeconds")
    return ApiError(
        int(status.get("code") or 500),
        str(status.get("reason") or ""),
        str(status.get("message") or "error in the watch"),
        retry_after=float(seconds) if seconds is not None else None,
    )


def _slices(changes: list[Change], size: int = 100) -> Iterator[list[Change]]:
    for start in range(0, len(changes), size):
        yield changes[start : start + size]
