"""Allocations that the watch does not show yet, and writes whose outcome is unknown."""

from collections.abc import Mapping
from dataclasses import dataclass

from sharing_affinity.api import Allocation, Claim, Record
from sharing_affinity.engine.types import ClaimWrite, PodKey

type ClaimKey = tuple[str, str]


@dataclass(frozen=True, slots=True)
class Assumption:
    """An allocation that the watch does not show yet. ``confirmed_at`` is the resourceVersion of the
    successful write."""

    key: ClaimKey
    pod: PodKey
    allocation: Allocation
    record: Record
    guarded: bool = False
    confirmed: bool = False
    confirmed_at: str = ""
    doubtful: bool = False
    """Whether the write got no answer: the allocation may have been stored, and may still be."""

    def is_stored_in(self, claim: Claim) -> bool:
        """Check whether an observed claim has this assumed allocation, with the same recorded keys."""
        stored = claim.record
        return stored is not None and (claim.allocation, stored.timestamp, stored.results) == (
            self.allocation,
            self.record.timestamp,
            self.record.results,
        )


class Assumptions:
    """Stores the allocations that the watch does not show yet, and the writes with an unknown outcome.

    Only `ClaimTracker` changes this object.
    """

    def __init__(self, claims: Mapping[ClaimKey, Claim]) -> None:
        self._claims = claims
        self.assumed: dict[str, Assumption] = {}
        self.open_records: dict[str, ClaimKey] = {}
        """Unallocated claims with a record, by UID."""
        self.ended: dict[str, str] = {}
        """By claim, the last attempt whose write can no longer succeed."""

    def allocation_of(self, claim: Claim) -> Allocation | None:
        """Return the allocation of a claim, observed or assumed."""
        if claim.allocation is not None:
            return claim.allocation
        assumption = self.assumed.get(claim.meta.uid)
        return assumption.allocation if assumption is not None else None

    def lost(self, uid: str) -> Record | None:
        """Return the record of a claim's allocation write, if this replica sent it and got no answer."""
        assumption = self.assumed.get(uid)
        return assumption.record if assumption is not None and assumption.doubtful else None

    def awaits(self, write: ClaimWrite) -> bool:
        """Check whether the claim of ``write`` is still assumed because of that write, and no later one."""
        assumption = self.assumed.get(write.uid)
        return assumption is not None and assumption.record is write.record

    def unsettled(self) -> dict[str, ClaimKey]:
        """Return the claims whose allocation write has an unknown outcome (:meth:`is_unsettled`), by UID."""
        doubtful = {uid: a.key for uid, a in self.assumed.items() if a.doubtful}
        recorded = {
            uid: key for uid, key in self.open_records.items() if self.is_unsettled(self._claims[key])
        }
        return doubtful | recorded

    def is_unsettled(self, claim: Claim) -> bool:
        """Check whether the claim may still get an allocation from a write with an unknown outcome."""
        if claim.allocation is not None:
            return False
        assumption = self.assumed.get(claim.meta.uid)
        if assumption is not None:
            return assumption.doubtful
        record = claim.record
        if record is None or record.released_from is not None:
            return False
        return self.ended.get(claim.meta.uid) != record.attempt
