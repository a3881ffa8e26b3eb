"""Writes the SharingAffinityPool of each pool, and the conditions of each SharingAffinitySlice.

These *views* are for users to read. A new leader takes only hints from them: the last settings of devices,
and the workloads that may return to a device. It writes no view before it has done so. Claim writes come
first: each view is written at most once a second, and only its last state.

`Views` writes by server-side apply, so a view that was edited or deleted is restored.
"""

import asyncio
import datetime
import hashlib
import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Any, Final, Protocol

import structlog

from sharing_affinity.api import names, reasons
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.stored import way_back
from sharing_affinity.engine import PoolId, PoolLocks, SliceStatus
from sharing_affinity.kube.client import APPLY, Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import METADATA, POOL_VIEWS, Kind
from sharing_affinity.kube.snapshot import pages
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime.reporting import view_settings
from sharing_affinity.runtime.reporting.statuses import keep_times, pool_status, slice_conditions, untimed

FIELD_MANAGER: Final = "sharing-affinity"

log = structlog.get_logger("views")


def view_name(driver: str, pool: str) -> str:
    """Return the name of a SharingAffinityPool: a readable prefix and a hash of driver and pool."""
    digest = hashlib.sha256(f"{driver}\0{pool}".encode()).hexdigest()[:10]
    readable = re.sub(r"[^a-z0-9.-]+", "-", f"{pool}-{driver}".lower())
    readable = re.sub(r"\.[.-]+|-+\.", ".", readable).strip("-.")[:200].strip("-.") or "pool"
    return f"{readable}-{digest}"


async def apply_status(
    client: Client,
    kind: Kind,
    name: str,
    status: Mapping[str, Any],
    uid: str = "",
    manager: str = FIELD_MANAGER,
) -> None:
    """Write the status of a cluster-scoped object by server-side apply."""
    await client.request(
        "PATCH",
        kind.item("", name, "status"),
        params={"fieldManager": manager, "force": "true"},
        content_type=APPLY,
        body={
            "apiVersion": kind.group_version,
            "kind": kind.kind,
            # With the uid, so that writing the status does not create a deleted object again.
            "metadata": {"name": name, **({"uid": uid} if uid else {})},
            "status": status,
        },
    )


class Restorer(Protocol):
    """Receives the stored SharingAffinityPools that have hints; see :mod:`stored_hints`."""

    async def restore(self, views: Sequence[Mapping[str, Any]]) -> Collection[PoolId]: ...

    def end(self, problem: str = "") -> None: ...


class Views:
    """Writes SharingAffinityPools and the conditions of SharingAffinitySlices while this replica leads.

    `show_pools` and `show_slice` queue the writes.
    """

    def __init__(
        self,
        client: Client,
        *,
        pacer: Pacer,
        wall: Callable[[], datetime.datetime],
        leading: Callable[[], bool],
        interval: float = 1.0,
    ) -> None:
        self._client, self._pacer, self._wall = client, pacer, wall
        self._leading = leading
        self._interval = interval
        self._pools: dict[PoolId, PoolLocks | None] = {}
        self._slices: dict[str, tuple[str, int, Mapping[str, Any], SliceStatus]] = {}
        self._written: dict[PoolId, dict[str, Any]] = {}
        self._conditions: dict[str, tuple[Sequence[Mapping[str, Any]], int | None]] = {}
        self._unread: frozenset[PoolId] | None = None
        """The pools that existed when this replica became the leader, until it has read the stored views."""
        self._restorer: Restorer | None = None
        self._work = asyncio.Event()

    def show_pools(self, wanted: Iterable[PoolId], table: Iterable[PoolLocks]) -> None:
        """Queue a write of the SharingAffinityPools ``wanted``.

        A pool that is not in ``table`` is deleted.
        """
        present = {(locks.driver, locks.pool): locks for locks in table}
        for pool in wanted:
            self._pools[pool] = present.get(pool)
        self._work.set()

    def show_slice(
        self, name: str, uid: str, generation: int, stored: Mapping[str, Any], status: SliceStatus
    ) -> None:
        """Queue a write of the conditions of a SharingAffinitySlice. ``stored`` is its current status."""
        self._slices[name] = (uid, generation, stored, status)
        self._work.set()

    def forget_slice(self, uid: str) -> None:
        """Forget the written conditions of a deleted SharingAffinitySlice."""
        self._conditions.pop(uid, None)

    def lead(self, present: Iterable[PoolId], restorer: Restorer | None = None) -> None:
        """Empty the write queue, and have the stored SharingAffinityPools listed before the next write.

        A new leader calls this, and then queues all states again. ``present`` are the pools that exist; the
        objects of other pools are deleted. ``restorer`` receives the objects that have hints.
        """
        # A write of the last term may still be in progress. If it fails, its state goes to the old queue.
        self._pools, self._slices = {}, {}
        self._unread = frozenset(present)
        self._restorer = restorer or self._restorer
        self._work.set()

    async def run(self) -> None:
        """Write the queued pools and slice conditions until cancelled.

        A replica that does not lead drops the queue, because a new leader queues everything again.
        """
        while True:
            await self._work.wait()
            self._work.clear()
            if self._unread is not None and not await self._read(self._unread):
                await asyncio.sleep(self._interval)
                self._work.set()
                continue
            pools, slices = self._pools, self._slices
            for pool in list(pools):
                await asyncio.sleep(0)  # most views have not changed, and building them takes time
                if pools is not self._pools:  # a new term has begun
                    break
                locks = pools.pop(pool)
                if not self._leading():
                    continue
                try:
                    await self._pool(pool, locks)
                except (ApiError, NoAnswerError) as error:
                    log.debug("view not written", pool="/".join(pool), problem=str(error))
                    pools.setdefault(pool, locks)
            for name in list(slices):
                if slices is not self._slices:
                    break
                state = slices.pop(name)
                if not self._leading():
                    continue
                try:
                    await self._slice(name, *state)
                except (ApiError, NoAnswerError) as error:
                    log.debug("conditions not written", slice=name, problem=str(error))
                    if not isinstance(error, ApiError) or error.status not in (404, 409, 422):
                        slices.setdefault(name, state)
            await asyncio.sleep(self._interval)
            if self._pools or self._slices:
                self._work.set()

    async def _read(self, present: frozenset[PoolId]) -> bool:
        """List the stored SharingAffinityPools, so that only changes are written.

        Returns whether that worked.

        Those with hints are passed to the restorer. Those whose pool is not ``present`` are queued
        for deletion.
        """
        stored: dict[PoolId, Any] = {}
        restorer = self._restorer
        try:
            # As a whole, the views of a large cluster would fill the memory and block the control loop.
            async for page in pages(self._client, POOL_VIEWS):
                for view in page["items"]:
                    stored[view["spec"]["driver"], view["spec"]["pool"]] = view.get("status") or {}
                if restorer is not None:
                    for pool in await restorer.restore([*filter(_has_hints, page["items"])]):
                        self._pools.pop(pool, None)  # this state would erase them
        except (ApiError, NoAnswerError) as error:
            log.debug("views not read", problem=str(error))
            if restorer is not None:
                restorer.end(str(error))
            return False
        if self._unread is not present:  # a new term has begun
            return False
        if restorer is not None:
            restorer.end()
        self._restorer = None
        self._written.clear()
        self._conditions.clear()
        for pool, status in stored.items():
            if pool not in present:
                self._pools.setdefault(pool, None)
            elif status.get("conditions"):
                self._written[pool] = status
        self._unread = None
        return True

    async def _pool(self, pool: PoolId, locks: PoolLocks | None) -> None:
        name = view_name(*pool)
        if locks is None:
            self._written.pop(pool, None)
            await self._delete(name)
            return
        status = pool_status(locks)
        before = self._written.get(pool)
        if before is not None and locks.reason == reasons.PoolState.INCOMPLETE:
            status = view_settings.with_unpublished(status, before)
        if before is not None and view_settings.is_same(_timeless(before), status):
            return
        stored: list[Mapping[str, Any]] = before["conditions"] if before is not None else []
        if before is None:
            await self._pacer.wait()
            made = await self._client.request(
                "PATCH",
                POOL_VIEWS.item("", name),
                params={"fieldManager": FIELD_MANAGER, "force": "true"},
                content_type=APPLY,
                body={
                    "apiVersion": names.API_VERSION,
                    "kind": names.POOL_KIND,
                    "metadata": {"name": name},
                    "spec": {"driver": pool[0], "pool": pool[1]},
                },
            )
            stored = (made.get("status") or {}).get("conditions") or []
        status["conditions"] = keep_times(status["conditions"], stored, self._now())
        await self._pacer.wait()
        try:
            await apply_status(self._client, POOL_VIEWS, name, status)
        except ApiError:
            # The view may have been deleted, and is created again then.
            self._written.pop(pool, None)
            raise
        self._written[pool] = status

    async def _slice(
        self, name: str, uid: str, generation: int, stored: Mapping[str, Any], status: SliceStatus
    ) -> None:
        kept = [c for c in stored.get("conditions") or () if c.get("type") in reasons.SLICE_CONDITIONS]
        known, cost = self._conditions.get(uid, (kept, stored.get("estimatedCost")))
        wanted = slice_conditions(status, generation, known)
        if [untimed(condition) for condition in known] == wanted and cost == status.estimated_cost:
            return
        conditions = keep_times(wanted, known, self._now())
        content: dict[str, Any] = {"conditions": conditions}
        if status.estimated_cost is not None:
            content["estimatedCost"] = min(status.estimated_cost, 2**63 - 1)
        await self._pacer.wait()
        await apply_status(self._client, METADATA, name, content, uid)
        self._conditions[uid] = (conditions, status.estimated_cost)
        while len(self._conditions) > 10_000:
            self._conditions.pop(next(iter(self._conditions)))

    async def _delete(self, name: str) -> None:
        await self._pacer.wait()
        try:
            await self._client.request("DELETE", POOL_VIEWS.item("", name))
        except ApiError as error:
            if error.status != 404:
                raise

    def _now(self) -> str:
        return format_time(self._wall().timestamp())


def _has_hints(view: Mapping[str, Any]) -> bool:
    """Check for last settings or ways back in a SharingAffinityPool. A copy under another name has none."""
    spec, status = view["spec"], view.get("status") or {}
    has_ways_back = any(way_back.FIELD in device for device in status.get("devices") or ())
    has_any = view_settings.HASH in status or has_ways_back
    return has_any and view["metadata"]["name"] == view_name(spec["driver"], spec["pool"])


def _timeless(status: Mapping[str, Any]) -> dict[str, Any]:
    return {**status, "conditions": [untimed(condition) for condition in status["conditions"]]}
