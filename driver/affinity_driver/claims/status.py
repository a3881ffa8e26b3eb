"""The entries in ``status.devices`` of a claim (KEP-4817); pure.

They tell the claim's owner whether a device is ready, what it is set up for, or why it was refused. They
never name another claim.
"""

import json
from collections.abc import Callable, Sequence

from affinity_driver.errors import HardwareError, IncompatibleError, PrepareError
from affinity_driver.json_types import JsonObject
from affinity_driver.state.prepared import PreparedClaim, Share

MAX_MESSAGE = 1024
REFUSALS: dict[type[PrepareError], str] = {IncompatibleError: "Incompatible", HardwareError: "HardwareFailed"}
"""Errors that are reported, and the reason of the condition. Others end by themselves or with a retry."""
_Condition = tuple[str, str, str]
"""Status, reason and message."""


def prepared_entries(
    driver: str, claim: PreparedClaim, report: Callable[[Share], JsonObject]
) -> list[JsonObject]:
    """The entries of a prepared claim, without times."""
    made = []
    for share in claim.holders_first:
        entry = _entry(
            driver, share, ("True", "Prepared", "the device is set up for this claim"), _lock(share)
        )
        made.append({**entry, **report(share)})
    return _distinct(made)


def refused_entries(driver: str, claim: PreparedClaim, error: PrepareError) -> list[JsonObject]:
    """The entries of a claim that was refused, without times."""
    ready = ("False", REFUSALS[type(error)], str(error))
    lock = ("False", "NotPrepared", "the claim holds no device")
    return _distinct([_entry(driver, share, ready, lock) for share in claim.shares])


def identity(entry: JsonObject) -> tuple[str, str, str, str]:
    """The key of an entry, which is also that of an allocation result."""
    return (entry["driver"], entry["pool"], entry["device"], entry.get("shareID") or "")


def timed(entries: Sequence[JsonObject], existing: Sequence[JsonObject], now: str) -> list[JsonObject]:
    """``entries`` with ``lastTransitionTime``: ``now`` if the status of a condition has changed."""
    times = {
        (identity(entry), condition["type"], condition["status"]): condition["lastTransitionTime"]
        for entry in existing
        for condition in entry.get("conditions") or ()
    }

    def since(entry: JsonObject, condition: JsonObject) -> str:
        return str(times.get((identity(entry), condition["type"], condition["status"]), now))

    return [
        {**entry, "conditions": [{**c, "lastTransitionTime": since(entry, c)} for c in entry["conditions"]]}
        for entry in entries
    ]


def _lock(share: Share) -> _Condition:
    if share.admin:
        return ("False", "AdminAccess", "admin access holds no device")
    if not share.lock:
        return ("False", "NoKeys", "the device has no affinity keys")
    return ("True", "Locked", ", ".join(f"{key}={json.dumps(share.lock[key])}" for key in sorted(share.lock)))


def _entry(driver: str, share: Share, ready: _Condition, lock: _Condition) -> JsonObject:
    entry: JsonObject = {"driver": driver, "pool": share.pool, "device": share.device}
    if share.share_id is not None:
        entry["shareID"] = share.share_id
    entry["conditions"] = [
        {"type": name, "status": status, "reason": reason, "message": message[:MAX_MESSAGE]}
        for name, (status, reason, message) in (("Ready", ready), ("AffinityLocked", lock))
    ]
    return entry


def _distinct(entries: Sequence[JsonObject]) -> list[JsonObject]:
    """The first entry for each key: several requests with admin access can share a dedicated device."""
    return list({identity(entry): entry for entry in reversed(entries)}.values())[::-1]
