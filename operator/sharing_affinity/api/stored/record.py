"""The record annotation on a claim: the devices and keys of the operator's decision.

The value is a JSON object: ``{"attempt": id, "allocationTimestamp": RFC 3339 seconds, "results": [{"request",
"driver", "pool", "device", "shareID", "keys": {name: value}}]}``. Each write has its own ``attempt``.
``results`` has an entry for each allocation result. ``shareID`` is empty for a device that is not shared, and
``keys`` for a device outside affinity pools. ``keys`` are those from configs, never the claim's namespace.
Keys from pod labels stand in ``"labelKeys"``, which a result has only if there are any. They are never
compared, so that such a key can be added and removed while devices are in use. The optional keys of a
SharingAffinitySlice that had their default stand in ``"defaultKeys"``, so that a changed default is noticed.

Before the allocation gives way to another pod, the record gets ``"releasedFrom"`` with the name of its node.
That is empty if the devices belong to no node.

Locks do not come from the record. But if the record belongs to the stored allocation, and its keys differ
from those extracted now, the device is Unreconstructable until it is drained.

An admission policy lets a replaced claim keep its record and finalizer. Refusing `kubectl replace` would stop
Argo CD's `Replace=true`.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from sharing_affinity.api.keys import KeyMap
from sharing_affinity.api.parsing.reader import shared

MAX_RECORD_LENGTH: Final = 256 * 1024
"""The API server's limit for all annotations of an object, so every stored record can be read."""


@dataclass(frozen=True, slots=True)
class RecordedResult:
    """An allocation result with its keys."""

    request: str
    driver: str
    pool: str
    device: str
    share_id: str
    keys: KeyMap
    label_keys: KeyMap = ()
    default_keys: KeyMap = ()

    @property
    def identity(self) -> tuple[str, str, str, str, str]:
        return (self.request, self.driver, self.pool, self.device, self.share_id)


@dataclass(frozen=True, slots=True)
class Record:
    """A record. ``attempt`` is empty until the writer sets it."""

    attempt: str
    timestamp: str
    results: tuple[RecordedResult, ...]
    released_from: str | None = None

    def with_attempt(self, attempt: str) -> Record:
        return replace(self, attempt=attempt)


def all_keys(result: RecordedResult) -> KeyMap:
    """Return the keys from configs and from pod labels."""
    return tuple(sorted((*result.keys, *result.label_keys)))


def encode(record: Record) -> str:
    """Encode a record. Equal records have equal bytes."""
    return json.dumps(
        {
            "attempt": record.attempt,
            "allocationTimestamp": record.timestamp,
            "results": [
                {
                    "request": r.request,
                    "driver": r.driver,
                    "pool": r.pool,
                    "device": r.device,
                    "shareID": r.share_id,
                    "keys": dict(r.keys),
                    **({"labelKeys": dict(r.label_keys)} if r.label_keys else {}),
                    **({"defaultKeys": dict(r.default_keys)} if r.default_keys else {}),
                }
                for r in record.results
            ],
            **({} if record.released_from is None else {"releasedFrom": record.released_from}),
        },
        separators=(",", ":"),
        ensure_ascii=False,
    )


def decode(text: str) -> Record | None:
    """Decode a record. Returns ``None`` if the annotation is invalid."""
    if len(text) > MAX_RECORD_LENGTH:
        return None
    try:
        raw = json.loads(text)
    except ValueError, RecursionError:
        return None
    if not isinstance(raw, dict) or not isinstance(raw.get("results"), list):
        return None
    attempt, timestamp = raw.get("attempt", ""), raw.get("allocationTimestamp", "")
    if not isinstance(attempt, str) or not isinstance(timestamp, str):
        return None
    results = []
    for entry in raw["results"]:
        result = _decode_result(entry)
        if result is None:
            return None
        results.append(result)
    node = raw.get("releasedFrom")
    return Record(attempt, shared(timestamp), tuple(results), node if isinstance(node, str) else None)


def _decode_result(entry: Any) -> RecordedResult | None:
    if not isinstance(entry, dict):
        return None
    request, driver, pool, device, share = (
        entry.get(name, "") for name in ("request", "driver", "pool", "device", "shareID")
    )
    if not all(isinstance(field, str) for field in (request, driver, pool, device, share)):
        return None
    keys = _decode_keys(entry.get("keys", {}))
    of_labels = _decode_keys(entry["labelKeys"]) if "labelKeys" in entry else ()
    defaults = _decode_keys(entry["defaultKeys"]) if "defaultKeys" in entry else ()
    if keys is None or of_labels is None or defaults is None:
        return None
    return RecordedResult(
        shared(request), shared(driver), shared(pool), shared(device), share, keys, of_labels, defaults
    )


def _decode_keys(keys: Any) -> KeyMap | None:
    if not isinstance(keys, dict) or not all(isinstance(value, str) for value in keys.values()):
        return None
    return tuple(sorted([(shared(name), shared(value)) for name, value in keys.items()]))


def matches(record: Record, timestamp: str, results: Sequence[tuple[str, str, str, str, str]]) -> bool:
    """Whether a record belongs to an allocation: both have the same timestamp and results.

    ``results`` are (request, driver, pool, device, shareID) of the allocation, in any order.
    """
    return record.timestamp == timestamp and sorted(r.identity for r in record.results) == sorted(results)
