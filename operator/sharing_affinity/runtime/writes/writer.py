"""Writes allocations to claims, and reports how each write ended.

An allocation takes two requests:

1. A change of the metadata adds the record with a new attempt id, and the finalizer that makes
   kube-controller-manager deallocate the claim later.
2. A change of the status adds the allocation and the reservation for the pod, provided that the claim has not
   changed since the first request. Without a consumer, kube-scheduler could deallocate the claim when another
   pod fails.

Before each request the lease is checked. The deadline of a request is never after the end of the lease. A
write without an answer is settled by :mod:`lost_writes`.

Each namespace has a limit of concurrent writes. So a slow webhook for one namespace does not delay the
others. At the rate limit, namespaces take turns, and a large allocation counts as several requests. Within a
namespace, allocations go by priority (:mod:`slots`).

Claims are raw JSON here, so that unknown fields and the nulls of opaque parameters are returned unchanged.
A stored allocation and the status of drivers are sent back only in protobuf form (:mod:`wire`).
"""

import asyncio
import json
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, replace
from functools import partial
from random import Random
from typing import Any, Final
from weakref import WeakValueDictionary

import structlog

from sharing_affinity.api import names
from sharing_affinity.api.parsing import quantity
from sharing_affinity.api.stored import marks
from sharing_affinity.api.stored import record as records
from sharing_affinity.engine import ClaimWrite, Deallocation
from sharing_affinity.kube import wire
from sharing_affinity.kube.client import MERGE_PATCH, STRATEGIC_PATCH, Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import CLAIMS, PODS
from sharing_affinity.kube.outcome import WriteOutcome
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime.writes.slots import Slots

BINDING_HINT: Final = "resourceclaims/binding"
_BYTES: Final = 4096
"""The size of an allocation, in bytes, that costs the API server as much as one more request."""

log = structlog.get_logger("writer")


@dataclass(frozen=True, slots=True)
class Result:
    """How an attempt to allocate or deallocate the claim ``uid`` ended.

    ``resource_version`` is the claim's new one, if known. ``attempt`` is the id of the attempt in the claim's
    record.
    """

    uid: str
    outcome: WriteOutcome
    message: str = ""
    resource_version: str = ""
    attempt: str = ""


class Writer:
    """Writes allocations and deallocations to claims, within the Lease and the rate limits.

    ``budget`` returns the maximum seconds for a write within the Lease (0 or less: no write). ``concurrency``
    is the limit of writes in progress for each namespace.
    """

    def __init__(
        self,
        client: Client,
        *,
        budget: Callable[[], float],
        pacer: Pacer,
        new_id: Callable[[], str],
        random: Random,
        concurrency: int = 16,
        timeout: float = 8.0,
    ) -> None:
        self._client, self._budget, self._pacer = client, budget, pacer
        self._new_id, self._random = new_id, random
        self._concurrency, self._timeout = concurrency, timeout
        self._slots: WeakValueDictionary[str, Slots] = WeakValueDictionary()

    def _slot(
        self, namespace: str, priority: int | None = None, uid: str = ""
    ) -> AbstractAsyncContextManager[None]:
        if (slots := self._slots.get(namespace)) is None:
            slots = self._slots[namespace] = Slots(self._concurrency)
        return slots.take(priority, uid)

    def hurry(self, uid: str) -> None:
        """Let the queued allocation write of the claim ``uid`` start next, because it was withdrawn.

        It then ends without a request. Until then, its devices count as held.
        """
        for slots in self._slots.values():
            slots.hurry(uid)

    async def write(
        self, order: ClaimWrite, wanted: Callable[[], bool] = lambda: True, priority: int = 0
    ) -> Result:
        """Allocate a claim: write its record and finalizer, then its allocation. Returns how that ended.

        No further request is sent once ``wanted()`` is false. ``priority`` is the pod's, and orders the
        waiting writes of a namespace.
        """
        attempt = self._new_id()
        async with self._slot(order.namespace, priority, order.uid):
            return replace(await self._write(order, attempt, wanted), attempt=attempt)

    async def _write(self, order: ClaimWrite, attempt: str, wanted: Callable[[], bool]) -> Result:
        pace = partial(self._pace, order.namespace, 1 + len(json.dumps(order.allocation)) // _BYTES)
        try:
            prepared = await self._step(lambda within: self._prepare(order, attempt, within), wanted, pace)
        except _Ended as ended:
            return Result(order.uid, ended.outcome, ended.message)
        except NoAnswerError as error:
            # The second request was not sent, so this attempt cannot allocate the claim.
            return Result(order.uid, WriteOutcome.RETRY, str(error))
        if prepared["metadata"]["uid"] != order.uid:
            return Result(order.uid, WriteOutcome.GONE)
        status = prepared.get("status") or {}
        if status.get("allocation"):
            return Result(order.uid, WriteOutcome.TAKEN)
        consumer = marks.guard_for(order.reserved_for) if order.guarded else order.reserved_for
        changed = {**status, "allocation": order.allocation, "reservedFor": [consumer]}
        tries = 0

        def put(within: float) -> Awaitable[Any]:
            nonlocal tries
            tries += 1
            return self._put_status({**prepared, "status": changed}, within)

        # aiohttp or a proxy may have repeated a request. Then the answer is about the repetition, and the
        # allocation may have been stored before.
        try:
            written = await self._step(put, wanted, pace)
        except _Ended as ended:
            doubtful = (WriteOutcome.CONFLICT, WriteOutcome.RETRY, WriteOutcome.NO_LEASE) if tries else ()
            outcome = WriteOutcome.UNKNOWN if ended.outcome in doubtful else ended.outcome
            return Result(order.uid, outcome, ended.message)
        except NoAnswerError as error:
            outcome = WriteOutcome.UNKNOWN if error.sent or tries > 1 else WriteOutcome.RETRY
            return Result(order.uid, outcome, str(error))
        return await self._judge(order, written)

    async def refute(self, namespace: str, name: str, uid: str) -> bool:
        """Remove the record and finalizer from an unallocated claim, so that no lost write can still succeed.

        Returns true if the claim has no allocation, or was deleted. Returns false, and changes nothing, if it
        has an allocation. Raises `ApiError` or `NoAnswerError` if the outcome is still unknown.
        """
        async with self._slot(namespace):
            for _ in range(10):
                found = await self._get(namespace, name)
                if found is None or found["metadata"]["uid"] != uid:
                    return True
                if (found.get("status") or {}).get("allocation"):
                    return False
                try:
                    await self._remove_record(found)
                    return True
                except ApiError as error:
                    if error.status == 404:
                        return True
                    if error.status != 409:
                        raise
            raise NoAnswerError(f"claim {namespace}/{name} changes too often")

    async def disown(self, claim: Mapping[str, Any]) -> None:
        """Remove the operator's record annotation from a claim, and keep the allocation.

        Raises `ApiError` (409 if the claim has changed) or `NoAnswerError`.
        """
        await self._drop_record(claim, list(claim["metadata"].get("finalizers") or ()))

    async def unguard(
        self, namespace: str, name: str, *, version: str = "", for_pod: bool = True, urgent: bool = False
    ) -> Any:
        """Remove the guard entry from a claim's ``reservedFor``.

        Returns the claim, or None if it had no guard.

        With ``for_pod``, the pod that the guard stands for takes its place. Raises `ApiError` or
        `NoAnswerError`. The status is 409 if ``version`` is given, and the claim no longer has that
        resourceVersion.
        """
        send, path = partial(self.send, namespace, urgent=urgent), CLAIMS.item(namespace, name)
        claim = await send("GET", path, accept=wire.MEDIA_TYPE, decoder=bytes)
        if version:
            _require_version(claim, version)
        consumers = wire.read_consumers(claim)
        kept = [entry for entry in consumers if entry["uid"] != marks.GUARD]
        if kept == consumers:
            return None
        if for_pod and not wire.is_deleted(claim):  # the API server lets none join such a claim
            kept += marks.stood_for(consumers)
        body = wire.with_consumers(claim, kept)
        return await send("PUT", f"{path}/status", body=body, content_type=wire.MEDIA_TYPE)

    async def send(
        self, namespace: str, method: str, path: str, *, urgent: bool = False, **options: Any
    ) -> Any:
        """Send one API request within the lease and the rate limits, and return the response.

        It takes one of the request slots of ``namespace``, and is not repeated. An ``urgent`` request waits
        only for other urgent ones. Raises `ApiError` or `NoAnswerError`.
        """
        async with self._slot(f"{namespace}/urgent" if urgent else namespace):
            if urgent:
                self._pacer.overtake()
            else:
                await self._pacer.wait()
            within = min(self._timeout, self._budget())
            if within <= 0:
                raise NoAnswerError("the lease does not cover a request now", sent=False)
            return await self._client.request(method, path, within=within, **options)

    async def release(self, order: Deallocation) -> Result:
        """Take the next step to deallocate a claim, and return the outcome.

        The first step removes the reservation. The second removes the allocation, the record and the
        finalizer. An allocation whose device goes to another pod is cleared in one step, and keeps its
        record.
        """
        async with self._slot(order.namespace):
            try:
                return await self._deallocate(order)
            except _Ended as ended:
                return Result(order.uid, ended.outcome, ended.message)
            except ApiError as error:
                # The allocation is cleared, but the claim has changed again. The record is removed later.
                return Result(order.uid, WriteOutcome.WRITTEN, str(error))
            except NoAnswerError as error:
                return Result(order.uid, WriteOutcome.RETRY, str(error))

    async def _deallocate(self, order: Deallocation) -> Result:
        found = await self._step(partial(self._fetch, order.namespace, order.name))
        if found is None or found["metadata"]["uid"] != order.uid:
            return Result(order.uid, WriteOutcome.GONE)
        status = found.get("status") or {}
        if found["metadata"]["resourceVersion"] != order.resource_version or not status.get("allocation"):
            return Result(order.uid, WriteOutcome.CONFLICT, "the claim has changed")
        reservations = status.get("reservedFor") or []
        gives_way, guarded = order.node is not None, bool(marks.stood_for(reservations))
        if not guarded and (gives_way or any(entry["uid"] not in order.pods for entry in reservations)):
            return Result(order.uid, WriteOutcome.CONFLICT, "the claim is in use")
        # Read the pods after the claim: a later change of a pod also changes the claim, or finds it changed.
        for uid, name in order.pods.items():
            pods = await self._step(partial(self._pods_named, order.namespace, name))
            for pod in (pod for pod in pods if pod["metadata"]["uid"] == uid):
                if _has_other_claims(pod, order.name):
                    continue
                if pod["spec"].get("nodeName") if gives_way else may_be_bound(pod):
                    return Result(order.uid, WriteOutcome.CONFLICT, f"pod {name} is being bound")
                if gives_way:
                    await self._reset_refusal(order.namespace, name, pod)
        if gives_way:
            found = await self._step(partial(self._record_deallocation, found, order))
        elif reservations:
            await self._unreserve(order)
            return Result(order.uid, WriteOutcome.WRITTEN, "reservation removed")
        written = await self._step(partial(self._clear_allocation, found))
        if not reservations:
            await self._remove_record(written)
        return Result(order.uid, WriteOutcome.WRITTEN)

    async def _unreserve(self, order: Deallocation) -> None:
        path = CLAIMS.item(order.namespace, order.name)
        claim = await self._step(partial(self._fetch_bytes, path, order.resource_version))
        await self._step(partial(self._put_bytes, f"{path}/status", wire.with_consumers(claim, ())))

    async def _clear_allocation(self, claim: Mapping[str, Any], within: float) -> Any:
        ending = ("allocation", "reservedFor", "devices")
        status = {key: value for key, value in claim["status"].items() if key not in ending}
        return await self._put_status({**claim, "status": status}, within)

    async def _reset_refusal(self, namespace: str, name: str, pod: Mapping[str, Any]) -> None:
        """Replace a pod's PodScheduled message, so that kube-scheduler's next refusal is visible.

        That refusal ends the cool-down of the pod's claim.
        """
        if (patch := marks.resetting(pod)) is not None:
            path = PODS.item(namespace, name, "status")
            send = partial(self._client.request, "PATCH", path, content_type=STRATEGIC_PATCH, body=patch)
            try:
                await self._step(lambda within: send(within=within))
            except _Ended as ended:  # a missing right must not pause allocations
                raise _Ended(WriteOutcome.CONFLICT, ended.message) from ended

    async def _record_deallocation(self, claim: Mapping[str, Any], order: Deallocation, within: float) -> Any:
        """Add the node to a claim's record before deallocating, so that a new leader keeps the cool-down."""
        meta = claim["metadata"]
        stored = records.decode((meta.get("annotations") or {}).get(names.RECORD_ANNOTATION, ""))
        noted = replace(stored or records.Record("", "", ()), released_from=order.node)
        annotations = {names.RECORD_ANNOTATION: records.encode(noted)}
        identity = (order.namespace, order.name, order.uid, order.resource_version)
        return await self._change_metadata(*identity, annotations, list(meta.get("finalizers") or ()), within)

    async def _judge(self, order: ClaimWrite, stored: Mapping[str, Any]) -> Result:
        """Return the outcome of a write, by comparing the stored and the sent allocation.

        If the API server has dropped fields, the allocation is cleared again.
        """
        version = stored["metadata"]["resourceVersion"]
        allocation = (stored.get("status") or {}).get("allocation")
        if not same_devices(order.allocation, allocation):
            return Result(order.uid, WriteOutcome.TAKEN, "allocated by somebody else", version)
        lost = missing_fields(order.allocation, allocation)
        if not lost:
            return Result(order.uid, WriteOutcome.WRITTEN, "", version)
        message = "the API server dropped " + ", ".join(lost) + ": a feature gate that is needed is off"
        log.error("fields dropped", claim=f"{order.namespace}/{order.name}", fields=lost)
        try:
            cleared = await self._step(partial(self._clear_allocation, stored))
            await self._remove_record(cleared)
        except (_Ended, ApiError, NoAnswerError) as error:
            # The allocation stays, and holds its device like any other.
            return Result(
                order.uid, WriteOutcome.WRITTEN, f"{message}; it could not be cleared: {error}", version
            )
        return Result(order.uid, WriteOutcome.DROPPED, message, version)

    async def _prepare(self, order: ClaimWrite, attempt: str, within: float) -> Any:
        record = records.encode(order.record.with_attempt(attempt))
        return await self._change_metadata(
            order.namespace,
            order.name,
            order.uid,
            order.resource_version,
            {names.RECORD_ANNOTATION: record},
            list(dict.fromkeys((*order.finalizers, names.DELETE_PROTECTION_FINALIZER))),
            within,
        )

    async def _change_metadata(
        self,
        namespace: str,
        name: str,
        uid: str,
        version: str,
        annotations: Mapping[str, str | None],
        finalizers: list[str],
        within: float,
    ) -> Any:
        """Set annotations (None removes one) and finalizers, if the claim has this uid and resourceVersion.

        This is a patch. If the server refuses it because JSON would change the claim's opaque parameters, the
        protobuf form is used.
        """
        path = CLAIMS.item(namespace, name)
        try:
            return await self._client.request(
                "PATCH",
                path,
                content_type=MERGE_PATCH,
                body={
                    "metadata": {
                        "uid": uid,
                        "resourceVersion": version,
                        "finalizers": finalizers,
                        "annotations": annotations,
                    }
                },
                within=within,
            )
        except ApiError as error:
            if (
                error.status != 422
                or "spec: Invalid value" not in str(error)
                or "immutable" not in str(error)
            ):
                raise
        claim = await self._fetch_bytes(path, version, within)
        return await self._put_bytes(path, wire.with_metadata(claim, annotations, finalizers), within)

    async def _fetch_bytes(self, path: str, version: str, within: float) -> bytes:
        claim = await self._client.exchange("GET", path, accept=wire.MEDIA_TYPE, within=within)
        _require_version(claim, version)
        return claim

    async def _put_bytes(self, path: str, claim: bytes, within: float) -> Any:
        return await self._client.request(
            "PUT", path, body=claim, content_type=wire.MEDIA_TYPE, within=within
        )

    async def _put_status(self, claim: Mapping[str, Any], within: float) -> Any:
        # The subresource changes only the status, and the server keeps the managed fields. So the rest of the
        # metadata is left out, which saves half of the bytes.
        meta = claim["metadata"]
        identity = {key: meta[key] for key in ("namespace", "name", "uid", "resourceVersion")}
        return await self._client.request(
            "PUT",
            CLAIMS.item(meta["namespace"], meta["name"], "status"),
            body={
                "apiVersion": CLAIMS.group_version,
                "kind": CLAIMS.kind,
                "metadata": identity,
                "status": claim["status"],
            },
            within=within,
        )

    async def _get(self, namespace: str, name: str) -> Any:
        await self._pacer.wait()
        return await self._fetch(namespace, name, self._timeout)

    async def _fetch(self, namespace: str, name: str, within: float) -> Any:
        try:
            return await self._client.request("GET", CLAIMS.item(namespace, name), within=within)
        except ApiError as error:
            if error.status == 404:
                return None
            raise

    async def _pods_named(self, namespace: str, name: str, within: float) -> Any:
        """Return a list with the pod of this name, if any.

        Uses `list`, because the operator may not `get` pods.
        """
        path, only = replace(PODS, within=namespace).path, {"fieldSelector": f"metadata.name={name}"}
        return (await self._client.request("GET", path, params=only, within=within))["items"]

    async def _remove_record(self, claim: Mapping[str, Any]) -> Any:
        """Remove the record and the finalizer from an unallocated claim, if the claim has not changed.

        If there is no record, the claim has changed since any lost write, and nothing has to be done.
        """
        meta = claim["metadata"]
        if names.RECORD_ANNOTATION not in (meta.get("annotations") or {}):
            return claim
        kept = [name for name in meta.get("finalizers") or () if name != names.DELETE_PROTECTION_FINALIZER]
        return await self._drop_record(claim, kept)

    async def _drop_record(self, claim: Mapping[str, Any], finalizers: list[str]) -> Any:
        meta = claim["metadata"]
        await self._pacer.wait()
        return await self._change_metadata(
            meta["namespace"],
            meta["name"],
            meta["uid"],
            meta["resourceVersion"],
            {names.RECORD_ANNOTATION: None},
            finalizers,
            self._timeout,
        )

    async def _pace(self, namespace: str, requests: int) -> None:
        """Wait until the rate limit allows ``requests`` requests.

        Only one write of a namespace waits at a time.

        The caller must hold a slot of the namespace.
        """
        async with self._slots[namespace].at_rate_limit:
            for _ in range(requests):
                await self._pacer.wait()

    async def _step(
        self,
        send: Callable[[float], Awaitable[Any]],
        wanted: Callable[[], bool] = lambda: True,
        pace: Callable[[], Awaitable[None]] | None = None,
    ) -> Any:
        """Call ``send`` with a timeout that the lease covers, and return its response.

        Waits for the rate limit first, and repeats the request up to three times after a 429. Raises `_Ended`
        with the outcome if the server refuses, the lease has no time left, or ``wanted()`` is false.
        """
        for attempt in range(4):
            await (pace or self._pacer.wait)()
            within = min(self._timeout, self._budget())
            if within <= 0:
                raise _Ended(WriteOutcome.NO_LEASE, "the lease does not cover a write now")
            if not wanted():
                why = "the devices went to kube-scheduler or another pod, or another replica has led since"
                raise _Ended(WriteOutcome.RETRY, why)
            try:
                return await send(within)
            except ApiError as error:
                if error.status != 429 or attempt == 3:
                    raise _Ended(*classify(error)) from error
                await asyncio.sleep(min(error.retry_after or 0.5, 5.0) * (1 + self._random.random() / 2))
        raise AssertionError("unreachable")


class _Ended(Exception):  # noqa: N818 - an early end, not an error
    def __init__(self, outcome: WriteOutcome, message: str) -> None:
        super().__init__(message)
        self.outcome, self.message = outcome, message


def _require_version(claim: bytes, version: str) -> None:
    """Raise a 409 `ApiError` unless the claim has this resourceVersion.

    This also detects a recreated claim.
    """
    if wire.read_metadata(claim).resource_version != version:
        raise ApiError(409, "Conflict", "the claim has changed")


def classify(error: ApiError) -> tuple[WriteOutcome, str]:
    """Return the outcome of a write, and a message, for an error from the API server."""
    text = "; ".join((error.message, *(cause for cause in error.causes if cause not in error.message)))
    if error.status == 404:
        # This is also the answer while the namespace is being deleted.
        return WriteOutcome.GONE, text
    if error.status == 409:
        return WriteOutcome.CONFLICT, text
    if error.status == 429:
        return WriteOutcome.RETRY, text
    if error.status == 403 and "is being terminated" in text:
        return WriteOutcome.GONE, text
    if error.status == 403 and ("admission webhook" in text or "denied request" in text):
        # A policy refuses this allocation; others may pass.
        return WriteOutcome.REJECTED, text
    if error.status in (401, 403) or (error.status == 422 and BINDING_HINT in text):
        # Granular authorization answers 422 instead of 403.
        return WriteOutcome.FORBIDDEN, text
    return WriteOutcome.REJECTED, text


def may_be_bound(pod: Mapping[str, Any]) -> bool:
    """Return whether a pod has a node or a nominated node, so that kube-scheduler may bind it."""
    return bool(pod["spec"].get("nodeName") or marks.nomination(pod))


def _has_other_claims(pod: Mapping[str, Any], claim: str) -> bool:
    """Return whether the pod's status names its generated claims, and the pod does not use ``claim``."""
    generated = (pod.get("status") or {}).get("resourceClaimStatuses") or ()
    entries = (*generated, *(pod["spec"].get("resourceClaims") or ()))
    return bool(generated) and all(entry.get("resourceClaimName") != claim for entry in entries)


def same_devices(sent: Mapping[str, Any], stored: Mapping[str, Any] | None) -> bool:
    """Return whether the stored and the sent allocation have the same requests, devices and shares."""
    return stored is not None and _identity(sent) == _identity(stored)


def _identity(allocation: Mapping[str, Any]) -> tuple[tuple[str | None, ...], ...]:
    results = (allocation.get("devices") or {}).get("results") or ()
    return tuple(
        tuple(result.get(field) for field in ("request", "driver", "pool", "device", "shareID"))
        for result in results
    )


def missing_fields(sent: Any, stored: Any, path: str = "allocation") -> list[str]:
    """Return the paths of the fields that were sent but not stored. Quantities are compared by value.

    A missing allocationTimestamp is accepted: then its feature gates are off, and no component uses it.
    """
    if sent == stored:
        return []
    if isinstance(sent, Mapping):
        if not isinstance(stored, Mapping):
            return [path] if sent else []
        found: list[str] = []
        for key, value in sent.items():
            if key == "parameters":
                # Opaque parameters are returned as sent, nulls included.
                if value != stored.get(key):
                    found.append(f"{path}.{key}")
            elif path == "allocation" and key == "allocationTimestamp" and stored.get(key) is None:
                continue
            else:
                found.extend(missing_fields(value, stored.get(key), f"{path}.{key}"))
        return found
    if isinstance(sent, list | tuple):
        if not sent and stored is None:
            return []
        if not isinstance(stored, list) or len(stored) != len(sent):
            return [path]
        return [
            lost
            for index, (one, other) in enumerate(zip(sent, stored, strict=True))
            for lost in missing_fields(one, other, f"{path}[{index}]")
        ]
    if sent in (None, "", False) and stored is None:
        return []
    if ".consumedCapacity." in path and isinstance(sent, str) and isinstance(stored, str):
        try:
            return [] if quantity.parse(sent) == quantity.parse(stored) else [path]
        except quantity.QuantityError:
            return [path]
    return [path]
