"""Recognises the changes of a healthy pod's start that need no decision.

These are the pod's creation while its claims are not generated yet, and what follows from its placement: both
writes, the nomination and the bind. A turn of the control loop costs more than applying such a change. So
they wait a moment and share a turn. No other change overtakes them, and no decision is made without them.
"""

from collections import OrderedDict
from collections.abc import Iterable, Mapping
from typing import Any, Final

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import Decided, Placed
from sharing_affinity.kube.reflector import Change, Upsert

EXPECTED: Final = 10.0
"""Seconds after a placement in which updates of its pod and claims are routine."""
_RESULT: Final = {"Pod": ("spec", "nodeName"), "ResourceClaim": ("status", "allocation")}


class Routine:
    def __init__(self) -> None:
        self.placed: OrderedDict[str, float] = OrderedDict()
        """The UIDs of the pods and claims of recent placements, with their times. The oldest is first."""

    def follow(self, decided: Iterable[Decided], now: float) -> None:
        """Remember the pods and claims that were just placed, so that their next updates count as routine."""
        while self.placed and next(iter(self.placed.values())) <= now - EXPECTED:
            self.placed.popitem(last=False)
        for decision in (one.decision for one in decided):
            if isinstance(decision, Placed):
                for uid in (decision.pod_uid, *(write.uid for write in decision.writes)):
                    self.placed.setdefault(uid, now)
            elif decision.finding is not None and decision.finding.cause is Cause.EARLIER_BINDS:
                self.placed.clear()  # this pod waits for just these binds

    def __contains__(self, change: Change) -> bool:
        if not isinstance(change, Upsert):
            return False
        return change.raw["metadata"].get("uid") in self.placed or _awaits_claims(change.raw)


def superseded(changes: Mapping[int, Change]) -> set[int]:
    """Return the indexes of the updates in ``changes`` that can be skipped.

    An update of an unbound pod or unallocated claim can be skipped if a later one shows that object bound or
    allocated.
    """
    found, done = set(), set()
    for index in sorted(changes, reverse=True):
        change = changes[index]
        assert isinstance(change, Upsert)
        if _field(change.raw, *_RESULT[change.raw["kind"]]):
            done.add(change.raw["metadata"]["uid"])
        elif change.raw["metadata"]["uid"] in done:
            found.add(index)
    return found


def _awaits_claims(raw: Mapping[str, Any]) -> bool:
    if raw["kind"] != "Pod" or _field(raw, "status", "resourceClaimStatuses"):
        return False
    return any("resourceClaimTemplateName" in entry for entry in _field(raw, "spec", "resourceClaims") or ())


def _field(raw: Mapping[str, Any], part: str, name: str) -> Any:
    return (raw.get(part) or {}).get(name)
