"""The reasons of Events and conditions, and the types of conditions.

People alert on reasons, so they never change. Each has a paragraph in docs/troubleshooting.md (a test checks
this).
"""

from enum import StrEnum
from typing import Final

ACCEPTED: Final = "Accepted"
"""Condition of a SharingAffinitySlice: all expressions compile within the cost limit. Reasons:
:class:`SliceReason`."""
JOINED: Final = "Joined"
"""Condition of a SharingAffinitySlice: its pool is complete, valid and fenced. Reasons: :class:`PoolState`
and ``Obsolete``."""
EXTRACTORS_HEALTHY: Final = "ExtractorsHealthy"
"""Condition of a SharingAffinitySlice: its extractors work for all existing claims. Reasons:
:class:`ExtractorReason`."""
USABLE: Final = "Usable"
"""Condition of a SharingAffinityPool. Reasons: :class:`PoolState`, ``Gone`` and ``DoesNotCompile``."""
FENCED: Final = "Fenced"
"""Condition of a SharingAffinityDriver: kube-scheduler does not allocate its devices."""
READY: Final = "Ready"
"""Condition of a SharingAffinityDriver: the operator allocates from all its pools. Of a
SharingAffinityNodeGroup: the operator keeps its nodes and asks for more."""
LIMITED: Final = "Limited"
"""Condition of a SharingAffinityNodeGroup: waiting pods need more nodes than its maximum."""
KEYS_CONSISTENT: Final = "KeysConsistent"
"""Condition of a SharingAffinityDriver: no device has claims whose configs give different keys."""
PODS_SEPARATED: Final = "PodsSeparated"
"""Condition of a SharingAffinityDriver: no device has pods that differ in a key. False is no fault."""
KEYS_EFFECTIVE: Final = "KeysEffective"
CHECKS_PASSED: Final = "ChecksPassed"
"""Condition of a SharingAffinityDriver: no key is known to miss the setting that it should read."""
OVERRIDDEN: Final = "Overridden"
"""Condition of a SharingAffinityDriver, there while it is True: the driver publishes extractors of its
own."""
OTHERS_AFFECTED: Final = "OthersAffected"
"""Condition of a SharingAffinityDriver: what the fence changes for workloads that exist."""
CLAIMS_ALLOCATED: Final = "sharingaffinity.dev/ClaimsAllocated"
"""Condition of a Pod, present while it is False. Reasons: :data:`POD_CONDITION_REASONS`."""
PREEMPTION: Final = "sharingaffinity.dev/Preemption"
"""Condition of a Pod for which devices are closed. Reasons: :class:`PlanReason`."""


class Reason(StrEnum):
    """Why a pod was not placed. Used in Events and in the pod's condition."""

    NO_NODE = "FailedAffinityAllocation"
    SLICE_ERROR = "SharingAffinitySliceError"
    CLAIM_ERROR = "SharingAffinityClaimError"
    MIXED_CLAIM = "SharingAffinityMixedClaim"
    UNSUPPORTED = "SharingAffinityUnsupported"
    # Only in metrics.
    NOT_OURS = "NotOurs"
    WAITING = "WaitingForClaims"
    EXTRACTION_PENDING = "ExtractionPending"


class NoticeReason(StrEnum):
    """Reasons of Events that do not come from a decision about a pod."""

    ALLOCATION_REJECTED = "AllocationRejected"
    """On a pod: the API server refuses the allocation, or the removal of a guard."""
    FENCE_BREACHED = "FenceBreached"
    """On a claim: another allocator allocated a fenced device."""
    MISPLACED = "Misplaced"
    """On a pod: its claim is allocated for another node."""
    MIXED_KEYS = "MixedKeys"
    """On a pod: its device also has holders with other keys."""
    EVICTED = "EvictedFromDevice"
    """On a pod: it was evicted for a pod of higher priority, or to be moved.

    On a workload: a drain has evicted one of its pods.
    """
    MOVING_POD = "MovingPod"
    """On a workload: one of its pods is replaced by a pod on another device."""
    REPLACES_POD = "ReplacesPod"
    """On the new pod of a move: which pod it replaces, and why."""
    MOVE_FAILED = "MoveFailed"
    """On a workload: the move of one of its pods was given up."""
    MOVE_UNFINISHED = "MoveUnfinished"
    """On a released pod and its Deployment: nobody finishes or undoes the move."""
    GAVE_WAY = "GaveWay"
    """On a pod: a pod of higher priority has taken its devices before it had a node."""
    EVICTION_REFUSED = "EvictionRefused"
    """On a pod: its victims could not be evicted in time."""
    REOPENED = "DeviceReopened"
    """On a pod: the holders of its closed device do not leave."""
    TEMPLATE_NOT_CREATED = "TemplateNotCreated"
    """On a pod: the template of its converted extended resource is missing."""


class PlanReason(StrEnum):
    """Reasons of the condition Preemption."""

    CLOSING = "DevicesClosed"
    EVICTING = "EvictingHolders"
    REPACKING = "MovingHolders"
    EVICTED = "EvictedBefore"


class PoolState(StrEnum):
    """Reasons of the conditions Joined and Usable."""

    STOCK = "Stock"
    JOINED = "Joined"
    INCOMPLETE = "Incomplete"
    INVALID = "Invalid"
    UNSUPPORTED = "Unsupported"
    UNFENCED = "Unfenced"
    FENCED_WITHOUT_METADATA = "FencedWithoutMetadata"
    MANAGED_BY_SCHEDULER = "ManagedByScheduler"
    GATE_OFF = "GateOff"
    BREACHED = "FenceBreached"


OBSOLETE: Final = "Obsolete"
"""Joined is False: slices of a newer generation have replaced this one."""
GONE: Final = "Gone"
"""Usable is False: the pool has no slices, but claims still hold its devices."""


class SliceReason(StrEnum):
    """Reasons of the condition Accepted."""

    COMPILES = "Compiles"
    DOES_NOT_COMPILE = "DoesNotCompile"
    TOO_EXPENSIVE = "TooExpensive"


class ExtractorReason(StrEnum):
    """Reasons of the condition ExtractorsHealthy."""

    HEALTHY = "Healthy"
    EVALUATION_FAILED = "EvaluationFailed"


class DriverReason(StrEnum):
    """Reasons of the conditions of a SharingAffinityDriver, beside :class:`SliceReason` and
    :class:`PoolState`."""

    TAINTED = "DevicesTainted"
    RULE_MISSING = "RuleMissing"
    RULES_NOT_SERVED = "RulesNotServed"
    POOLS_READY = "PoolsReady"
    NO_POOLS = "NoPools"
    SETTLING = "Settling"
    HELD_BACK = "AdoptionHeldBack"
    EQUAL_KEYS = "EqualKeys"
    NO_MIXED_DEVICE = "NoMixedDevice"
    MIXED_DEVICES = "MixedDevices"
    NO_UNREAD_SETTING = "NoUnreadSetting"
    UNREAD_SETTING = "UnreadSetting"
    NO_FINDINGS = "NoFindings"
    FINDINGS = "Findings"
    OWN_EXTRACTORS = "OwnExtractors"
    WORKLOADS_AFFECTED = "WorkloadsAffected"
    NOTHING_AFFECTED = "NothingAffected"
    NOT_CHECKED = "NotChecked"


class GroupReason(StrEnum):
    """Reasons of the conditions and Events of a SharingAffinityNodeGroup."""

    ACTIVE = "Active"
    OVERDUE = "NodesOverdue"
    NOT_PERMITTED = "NotPermitted"
    PAUSED = "Paused"
    REFUSED = "PlaceholderRefused"
    UNSUPPORTED = "Unsupported"
    AT_MAXIMUM = "MaxNodesReached"
    BELOW_MAXIMUM = "BelowMaxNodes"
    REQUESTED = "NodesRequested"
    PAUSE_BEGUN = "NodeGroupPaused"
    NODE_NOT_USED = "NewNodeNotUsed"
    """On a pod: it rests."""


POD_CONDITION_REASONS: Final = (
    Reason.NO_NODE,
    Reason.SLICE_ERROR,
    Reason.CLAIM_ERROR,
    Reason.MIXED_CLAIM,
    Reason.UNSUPPORTED,
    NoticeReason.ALLOCATION_REJECTED,
)
EVENT_REASONS: Final = (
    *POD_CONDITION_REASONS,
    NoticeReason.FENCE_BREACHED,
    NoticeReason.MISPLACED,
    NoticeReason.MIXED_KEYS,
    NoticeReason.EVICTED,
    NoticeReason.MOVING_POD,
    NoticeReason.REPLACES_POD,
    NoticeReason.MOVE_FAILED,
    NoticeReason.MOVE_UNFINISHED,
    NoticeReason.GAVE_WAY,
    NoticeReason.EVICTION_REFUSED,
    NoticeReason.REOPENED,
    NoticeReason.TEMPLATE_NOT_CREATED,
    GroupReason.REQUESTED,
    GroupReason.PAUSE_BEGUN,
    GroupReason.NODE_NOT_USED,
)
SLICE_CONDITIONS: Final = (ACCEPTED, JOINED, EXTRACTORS_HEALTHY)
"""The operator's conditions of a SharingAffinitySlice. Others belong to the driver."""
#: Reasons of conditions by the condition's type.
CONDITION_REASONS: Final = {
    ACCEPTED: tuple(SliceReason),
    JOINED: (*PoolState, OBSOLETE),
    EXTRACTORS_HEALTHY: tuple(ExtractorReason),
    USABLE: (*PoolState, GONE, SliceReason.DOES_NOT_COMPILE),
    FENCED: (DriverReason.TAINTED, DriverReason.RULE_MISSING, DriverReason.RULES_NOT_SERVED),
    READY: (
        DriverReason.POOLS_READY,
        DriverReason.NO_POOLS,
        DriverReason.RULE_MISSING,
        DriverReason.SETTLING,
        DriverReason.HELD_BACK,
        SliceReason.DOES_NOT_COMPILE,
        SliceReason.TOO_EXPENSIVE,
        *PoolState,
        GroupReason.ACTIVE,
        GroupReason.OVERDUE,
        GroupReason.NOT_PERMITTED,
        GroupReason.PAUSED,
        GroupReason.REFUSED,
    ),
    LIMITED: (GroupReason.AT_MAXIMUM, GroupReason.BELOW_MAXIMUM),
    KEYS_CONSISTENT: (DriverReason.EQUAL_KEYS, NoticeReason.MIXED_KEYS),
    PODS_SEPARATED: (DriverReason.NO_MIXED_DEVICE, DriverReason.MIXED_DEVICES),
    CHECKS_PASSED: (DriverReason.NO_FINDINGS, DriverReason.FINDINGS, DriverReason.NOT_CHECKED),
    KEYS_EFFECTIVE: (DriverReason.NO_UNREAD_SETTING, DriverReason.UNREAD_SETTING, DriverReason.NOT_CHECKED),
    OVERRIDDEN: (DriverReason.OWN_EXTRACTORS,),
    OTHERS_AFFECTED: (
        DriverReason.WORKLOADS_AFFECTED,
        DriverReason.NOTHING_AFFECTED,
        DriverReason.NOT_CHECKED,
    ),
    CLAIMS_ALLOCATED: POD_CONDITION_REASONS,
    PREEMPTION: tuple(PlanReason),
}
