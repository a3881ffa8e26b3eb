"""Writes the SharingAffinityPool of each pool, and the conditions of each SharingAffinitySlice.

These views are for people; the operator never decides by them. Claim writes come first: each view is written
at most once a second, and only its last state.

`pool_status` and `slice_conditions` are pure. `Views` writes by server-side apply, so a view that was edited
or deleted is restored.
"""

from __future__ import annotations

import asyncio
import datetime
import hashlib
import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

import structlog

from sharing_affinity.api import names, quantity, reasons
from sharing_affinity.api.keys import cut
from sharing_affinity.api.reader import format_time
from sharing_affinity.api.reasons import ExtractorReason
from sharing_affinity.engine import DeviceLock, DeviceState, PoolId, PoolLocks, SliceStatus
from sharing_affinity.extraction import Failure
from sharing_affinity.runtime.kube.client import APPLY, ApiError, Client, NoAnswerError
from sharing_affinity.runtime.kube.kinds import METADATA, POOL_VIEWS, Kind
from sharing_affinity.runtime.kube.snapshot import pages
from sharing_affinity.runtime.process.pacing import Pacer

HOLDERS: Final = 16
DEVICES: Final = 1024
ROOM: Final = 600 * 1024
"""Maximum size of the devices in a view, in bytes. etcd accepts 1.5 MiB, and the API server adds managed
fields."""
VALUE: Final = 256
"""Maximum length of a lock's value in a view."""
FIELD_MANAGER: Final = "sharing-affinity"

log = structlog.get_logger("views")


def view_name(driver: str, pool: str) -> str:
    """The name of a pool's view: a readable prefix and a hash of driver and pool."""
    digest = hashlib.sha256(f"{driver}\0{pool}".encode()).hexdigest()[:10]
    readable = re.sub(r"[^a-z0-9.-]+", "-", f"{pool}-{driver}".lower())
    readable = re.sub(r"\.[.-]+|-+\.", ".", readable).strip("-.")[:200].strip("-.") or "pool"
    return f"{readable}-{digest}"


def pool_status(locks: PoolLocks) -> dict[str, Any]:
    """The ``status`` of a pool's view, without times."""
    # Held devices come first, because people look for these.
    devices = sorted(locks.devices, key=lambda device: (not device.holders, _natural(device.device)))
    states = [device.state for device in devices]
    status: dict[str, Any] = {
        "generation": locks.generation,
        "keys": [name[:63] for name, _ in locks.extractors][:256],
        "summary": cut(", ".join(filter(None, map(_summary, devices))), 1024),
        "counts": {
            "devices": len(devices),
            "clean": states.count(DeviceState.CLEAN),
            "locked": states.count(DeviceState.LOCKED),
            "blocked": states.count(DeviceState.UNRECONSTRUCTABLE) + states.count(DeviceState.UNKNOWN),
            "holders": sum(len(device.holders) for device in devices),
        },
        "devices": list(_listed(devices[:DEVICES])),
        "conditions": [make_condition(reasons.USABLE, locks.status, locks.reason, locks.message)],
    }
    if locks.node:
        status["nodeName"] = locks.node
    return status


def slice_conditions(
    status: SliceStatus, generation: int, stored: Iterable[Mapping[str, Any]] = ()
) -> list[dict[str, Any]]:
    """The conditions of a SharingAffinitySlice with this ``metadata.generation``, without times."""
    healthy = extractors_healthy(status.failures or ())
    before = failing_extractors(stored)
    if status.failures is None and before is not None and before.get("observedGeneration") == generation:
        # No claim uses the extractors now. The stored condition comes from claims before a restart, or from
        # deleted ones.
        healthy = _untimed(before)
    return [
        {**condition, "observedGeneration": generation}
        for condition in (
            make_condition(
                reasons.ACCEPTED, status.accepted, status.accepted_reason, status.accepted_message
            ),
            make_condition(reasons.JOINED, status.joined, status.joined_reason, status.joined_message),
            healthy,
        )
    ]


def extractors_healthy(failures: Sequence[Failure]) -> dict[str, Any]:
    """The condition ExtractorsHealthy."""
    if not failures:
        message = "no extractor fails on a claim"
        return make_condition(reasons.EXTRACTORS_HEALTHY, True, ExtractorReason.HEALTHY, message)
    listed = ", ".join(f"{key} ({kind})" for key, kind in failures)
    message = (
        f"extractors fail on claims, by key and kind of error: {listed}. Correct the expressions; "
        "`sharing-affinity eval` shows what they make of a claim's configuration"
    )
    return make_condition(reasons.EXTRACTORS_HEALTHY, False, ExtractorReason.EVALUATION_FAILED, message)


def failing_extractors(conditions: Iterable[Mapping[str, Any]]) -> Mapping[str, Any] | None:
    """The condition of a SharingAffinitySlice that extractors fail, or None."""
    failing = (reasons.EXTRACTORS_HEALTHY, "False")
    return next((c for c in conditions if (c.get("type"), c.get("status")) == failing), None)


def keep_times(
    wanted: list[dict[str, Any]], stored: Iterable[Mapping[str, Any]], now: str
) -> list[dict[str, Any]]:
    """Add a lastTransitionTime to ``wanted``: the stored one if the status is the same."""
    known = {condition.get("type"): condition for condition in stored}
    result = []
    for condition in wanted:
        before = known.get(condition["type"])
        same = before is not None and before.get("status") == condition["status"]
        time = before.get("lastTransitionTime") if same and before is not None else None
        result.append({**condition, "lastTransitionTime": time or now})
    return result


def make_condition(kind: str, status: bool, reason: str, message: str) -> dict[str, Any]:
    return {
        "type": kind,
        "status": "True" if status else "False",
        "reason": reason or "Unknown",
        "message": cut(message, 32768),
    }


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


def _summary(device: DeviceLock) -> str:
    if not device.holders:
        return ""
    if device.state is DeviceState.LOCKED:
        lock = " ".join(f"{key}={cut(value, 40)}" for key, value in device.keys)
        return f"{device.device} {lock} ({len(device.holders)})"
    return f"{device.device} {device.state.value} ({len(device.holders)})"


def _listed(devices: Iterable[DeviceLock]) -> Iterator[dict[str, Any]]:
    """As many devices as fit into a view."""
    room = ROOM
    for device in devices:
        view = _device(device)
        room -= len(json.dumps(view))
        if room < 0:
            return
        yield view


def _device(device: DeviceLock) -> dict[str, Any]:
    view: dict[str, Any] = {
        "name": device.device,
        "state": device.state.value,
        "holderCount": len(device.holders),
        "holders": [
            {
                "namespace": holder.namespace,
                "name": holder.name,
                "uid": holder.uid,
                "request": holder.request,
                **({"shareID": holder.share_id} if holder.share_id else {}),
            }
            for holder in device.holders[:HOLDERS]
        ],
    }
    if device.reason:
        view["message"] = cut(device.reason, 1024)
    if device.state is DeviceState.LOCKED:
        view["lock"] = {key: cut(value, VALUE) for key, value in device.keys}
    if device.capacity:
        view["capacity"] = {name: total for name, _, total in device.capacity[:64]}
        view["freeCapacity"] = {
            name: _free(consumed, total) for name, consumed, total in device.capacity[:64]
        }
    return view


def _free(consumed: str, total: str) -> str:
    left = quantity.parse(total) - quantity.parse(consumed)
    zero = quantity.from_int(0)
    return str(left if left > zero else zero)


def _natural(text: str) -> list[tuple[int, int | str]]:
    return [(0, int(part)) if part.isdecimal() else (1, part) for part in re.split(r"(\d+)", text) if part]


class Views:
    """Writes views while this replica leads. `show_pools` and `show_slice` take the states."""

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
        self._work = asyncio.Event()

    def show_pools(self, wanted: Iterable[PoolId], table: Iterable[PoolLocks]) -> None:
        """Show the pools ``wanted``. A pool that is not in the table was deleted."""
        present = {(locks.driver, locks.pool): locks for locks in table}
        for pool in wanted:
            self._pools[pool] = present.get(pool)
        self._work.set()

    def show_slice(
        self, name: str, uid: str, generation: int, stored: Mapping[str, Any], status: SliceStatus
    ) -> None:
        """Show a SharingAffinitySlice. ``stored`` is its current status."""
        self._slices[name] = (uid, generation, stored, status)
        self._work.set()

    def lead(self, present: Iterable[PoolId]) -> None:
        """This replica is the leader now, and gets all states again. ``present`` are the pools that exist."""
        # A write of the last term may still be in progress. If it fails, its state goes to the old queue.
        self._pools, self._slices = {}, {}
        self._unread = frozenset(present)
        self._work.set()

    async def run(self) -> None:
        """Write views until cancelled. Without leadership the queue is dropped, because a new leader shows
        everything again."""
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
        """Read the stored views, so that only changed ones are written. Views of deleted pools go."""
        stored: dict[PoolId, Any] = {}
        try:
            # As a whole, the views of a large cluster would fill the memory and block the control loop.
            async for page in pages(self._client, POOL_VIEWS):
                for view in page["items"]:
                    stored[view["spec"]["driver"], view["spec"]["pool"]] = view.get("status") or {}
        except (ApiError, NoAnswerError) as error:
            log.debug("views not read", problem=str(error))
            return False
        if self._unread is not present:  # a new term has begun
            return False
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
        if before is not None and _timeless(before) == status:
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
        if [_untimed(condition) for condition in known] == wanted and cost == status.estimated_cost:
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


def _timeless(status: Mapping[str, Any]) -> dict[str, Any]:
    return {**status, "conditions": [_untimed(condition) for condition in status["conditions"]]}


def _untimed(condition: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in condition.items() if key != "lastTransitionTime"}
