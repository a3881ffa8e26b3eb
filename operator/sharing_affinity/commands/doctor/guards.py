"""The check of ``sharing-affinity doctor`` for guard entries that are stuck in a claim's ``reservedFor``.

A guard may rightly stay for a long time, and only the operator knows when to remove it. So the check relies
on the operator's Events.
"""

from collections.abc import AsyncIterator, Mapping
from typing import Any

from sharing_affinity.api.keys import some
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.api.stored.marks import GUARD
from sharing_affinity.checks.findings import UNKNOWN, WRONG, CheckResult
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.commands.explain.claim_creation import listed
from sharing_affinity.kube.kinds import CLAIMS, CORE_EVENTS


async def check(reader: ClusterReader) -> AsyncIterator[CheckResult]:
    """Yield a finding if Events show that the operator cannot remove its guard entry from claims.

    Yields nothing unless the caller can see a claim with a guard.
    """
    guarded = {
        claim["metadata"]["uid"]: claim
        for claim in (await reader.visible(CLAIMS))[1]
        if any(entry["uid"] == GUARD for entry in claim["status"].get("reservedFor") or ())
    }
    if not guarded:
        return
    events = await listed(reader.client, CORE_EVENTS, "", f"reason={NoticeReason.ALLOCATION_REJECTED}")
    if events is None:
        found = "cannot be checked without the permission to list Events"
        yield CheckResult("guards", UNKNOWN, found, "ask a cluster administrator")
        return
    stuck = sorted(
        {
            "{namespace}/{name}".format_map(claim["metadata"])
            for event in events
            if (claim := guarded.get(event["involvedObject"].get("uid"))) and _reports_guard(event, claim)
        }
    )
    if stuck:
        found = f"the operator cannot remove {GUARD} from claims, so they keep their devices: {some(stuck)}"
        yield CheckResult("guards", WRONG, found, 'look for "follow-up failed" in the log of the operator')


def _reports_guard(event: Mapping[str, Any], claim: Mapping[str, Any]) -> bool:
    """Check whether an Event is about the guard of the claim's current allocation, not an earlier one."""
    last = (event.get("series") or {}).get("lastObservedTime") or event.get("eventTime") or ""
    since = (claim["status"].get("allocation") or {}).get("allocationTimestamp") or ""
    return GUARD in event.get("message", "") and last >= since
