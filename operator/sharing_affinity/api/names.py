"""The names that the operator, drivers and manifests share.

They cannot be configured, because stored objects depend on them.
"""

from typing import Final

GROUP: Final = "sharingaffinity.dev"
VERSION: Final = "v1alpha1"
API_VERSION: Final = f"{GROUP}/{VERSION}"
RESOURCE_API_VERSION: Final = "resource.k8s.io/v1"

SLICE_KIND: Final = "SharingAffinitySlice"
SLICE_PLURAL: Final = "sharingaffinityslices"
DRIVER_KIND: Final = "SharingAffinityDriver"
DRIVER_PLURAL: Final = "sharingaffinitydrivers"
POOL_KIND: Final = "SharingAffinityPool"
POOL_PLURAL: Final = "sharingaffinitypools"
NODE_GROUP_KIND: Final = "SharingAffinityNodeGroup"
NODE_GROUP_PLURAL: Final = "sharingaffinitynodegroups"

FENCE_KEY: Final = f"{GROUP}/managed"
"""The key of the device taint that keeps kube-scheduler off affinity pools."""
FENCE_EFFECT: Final = "NoSchedule"
"""The only effect of :data:`FENCE_KEY` that the operator ignores."""


def assumed_rule(driver: str, pool: str) -> str:
    """The name of the DeviceTaintRule that commands assume for a native pool. No real rule can have it."""
    return f"{driver}/{pool}"


def fence_rule(driver: str) -> str:
    """The name of the DeviceTaintRule that the operator creates for a driver."""
    return f"sharing-affinity-{driver}"


UNPROTECTED_ANNOTATION: Final = f"{GROUP}/unprotected"
"""On the operator's DeviceTaintRules: with "true", the rule may be deleted or weakened."""
ADOPT_ANYWAY_ANNOTATION: Final = f"{GROUP}/adopt-anyway"
"""On SharingAffinityDrivers: with "true", the adoption begins although running pods could not be replaced."""
RECORD_ANNOTATION: Final = f"{GROUP}/allocation"
"""On claims: the record of the operator's allocation. Only the operator writes it."""
EXTRACTORS_ANNOTATION: Final = f"{GROUP}/extractors"
"""On metadata slices: extractors rolled out on the pool instead of its publisher's own; see
docs/reference/driver-contract.md."""
DO_NOT_MOVE_ANNOTATION: Final = f"{GROUP}/do-not-move"
"""On pods: repacking leaves the pod where it is."""
DELETE_BY_DEVICE_ANNOTATION: Final = f"{GROUP}/delete-by-device"
"""On pods: with "true", the operator gives the pods of each device one deletion cost."""
DECISION_ANNOTATION: Final = f"{GROUP}/decision"
"""On Events: the id of the decision, which is also in the operator's log."""
DELETE_PROTECTION_FINALIZER: Final = "resource.kubernetes.io/delete-protection"
"""Without this finalizer, kube-controller-manager does not deallocate the claim."""
POD_CLAIM_ANNOTATION: Final = "resource.kubernetes.io/pod-claim-name"

MAX_EXTRACTORS_PER_SLICE: Final = 8
MAX_EXPRESSION_LENGTH: Final = 10 * 1024
"""Maximum length of an extractor expression, in bytes of UTF-8."""
POOL_COST_BUDGET: Final = 1_000_000
"""The limit for the estimated cost of all extractors of a pool (KEP "Expression limits"). At run time, the
limit for all evaluations of one request: every extractor on every config in scope."""
MAX_RESULTS_PER_CLAIM: Final = 32
"""Maximum number of devices of a claim (``AllocationResultsMaxSize`` upstream)."""
DEFAULT_SCHEDULER: Final = "default-scheduler"
SERVED_SCHEDULERS: Final = (DEFAULT_SCHEDULER, "gke.io/optimize-utilization-scheduler")
"""Served by default. GKE gives ordinary pods the second name, a profile of its kube-scheduler."""
VERIFY: Final = "sharing-affinity-verify"
"""``verify`` passes the policy on allocations with this field manager, in namespaces with this prefix."""
EXAMPLE_DRIVERS: Final = (f"nic.{GROUP}", f"fpga.{GROUP}")
VIEW_ROLE: Final = "sharing-affinity-view"
"""The ClusterRole that may read all that the commands look at."""

STRATEGY_LABEL: Final = f"{GROUP}/strategy"
"""On claims and their templates: whether a claim may lock a clean device."""
CAN_SET_LOCK: Final = "CanSetLock"
NEVER_SET_LOCK: Final = "NeverSetLock"

EXTENDED_RESOURCES_LABEL: Final = f"{GROUP}/extended-resources"
"""With "convert" on a DeviceClass, its extended resources become claims. Pods and namespaces opt out with
"keep"."""
