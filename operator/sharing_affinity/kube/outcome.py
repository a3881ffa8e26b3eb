"""How a write to a claim can end."""

from enum import Enum


class WriteOutcome(Enum):
    """The result of a write. For all but `WRITTEN` and `UNKNOWN` it is certain that the operator's allocation
    is not stored."""

    WRITTEN = "written"
    #: The claim has changed since the decision.
    CONFLICT = "conflict"
    #: The claim was deleted, or has another uid.
    GONE = "gone"
    #: Another allocator has allocated the claim.
    TAKEN = "taken"
    #: The API server refuses this allocation; the message says why.
    REJECTED = "rejected"
    #: A permission is missing, so no allocation will succeed.
    FORBIDDEN = "forbidden"
    #: The API server dropped fields of the allocation, because a feature gate is off. The allocation was
    #: cleared again.
    DROPPED = "dropped"
    #: The server is overloaded or away, or the devices were withdrawn. Nothing was allocated.
    RETRY = "retry"
    #: The lease has expired. Nothing was written.
    NO_LEASE = "no lease"
    #: There was no answer: the allocation may have been stored, or may still be.
    UNKNOWN = "unknown"
