"""The extension points at which the core calls its features, as kube-scheduler calls its plugins.

Rollouts, preemption, moves and node groups are features. The core imports none of them, and calls only
those that are on. A feature calls back through its `Handle`. It has no filter or score of its own: it keeps
pods off devices only by reservations, so that scheduling, preemption and `explain` all see the same thing.
"""

from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from enum import Enum, IntEnum, auto
from typing import ClassVar

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Claim, Node, Pod
from sharing_affinity.engine.types import Changes, PodKey, Unplaced


class Resort(IntEnum):
    """The order of help for an unschedulable pod. A resort waits while an earlier one may serve the pod."""

    UNBOUND_PODS = auto()
    """Pods of lower priority that have no node yet lose their devices."""
    MOVES = auto()
    """Replicas move together: first without downtime, and then by evictions."""
    PREEMPTION = auto()
    """Pods of lower priority are evicted. If that is not possible, devices are closed."""
    NEW_NODES = auto()


class Help(Enum):
    """What a feature does for an unschedulable pod."""

    SEARCHING = auto()
    """The answer comes in a moment, without a new attempt for the pod."""
    COMING = auto()
    """The pod may soon get devices. If that fails, the feature requeues the pod."""


class Lender:
    """Lends idle devices to pods that can be moved away later. This class lends none."""

    def can_move(self, pod: Pod) -> bool:
        """Check whether a pod could be moved away later, if another pod needs its device."""
        return False

    def stays_on(self, pod: Pod) -> Callable[[Node], bool] | None:
        """For a pod that `can_move`, return a check for the nodes that it could not leave again, or None."""
        return None

    def devices(self) -> Collection[DeviceId]:
        """Return the devices in use whose pods could all be moved away."""
        return ()

    def is_reading_for(self, pod: Pod, now: float) -> bool:
        """Check whether a pod's first attempt should wait a moment, until `can_move` knows the answer."""
        return False


class Feature:
    """The base class of a plugin. A plugin overrides the extension points that it needs."""

    resort: ClassVar[Resort] = Resort.NEW_NODES
    """The place of the feature in the order of help."""

    def pod_changed(self, before: Pod | None, pod: Pod | None, now: float) -> Changes | None:
        """Handle a watch event of a pod, also on a replica that is not the leader. May requeue pods.

        ``before`` is None for an added pod, and ``pod`` for a deleted one.
        """
        return None

    def claim_deallocating(self, claim: Claim, now: float) -> None:
        """Handle a ResourceClaim that was deallocated or deleted, before the cache frees its devices."""

    def new_leader(self, now: float) -> None:
        """Prepare for the first scheduling cycle after this replica has won the leader election."""

    def cache_key(self, pod: Pod) -> Hashable:
        """Return this feature's part of the key under which an unschedulable result is cached.

        If one pod is unschedulable, the other pods with the same key are not tried.
        """
        return None

    def describe(self, pod: Pod, refusal: Unplaced, now: float) -> Unplaced:
        """Add to the message of an unschedulable pod. `explain` calls this too, so it must change nothing."""
        return refusal

    def post_filter(self, pod: Pod, refusal: Unplaced, now: float) -> Unplaced:
        """Handle a pod for which no node is feasible. The result may add queueing hints, or a retry time."""
        return refusal

    def is_at_work_for(self, pods: Sequence[Pod], is_new: bool, now: float) -> bool:
        """Check whether the feature is evicting pods or adding nodes for one of these unschedulable pods.

        If the pods were just created (``is_new``), it is enough that the feature may still do so.
        """
        return False

    def help_for(self, key: PodKey) -> Help | None:
        """Say whether this feature is making room for a pod, so that later resorts have to wait."""
        return None

    def released_nodes(self) -> Iterable[str]:
        """Name the nodes that an autoscaler may remove although they have holders."""
        return ()

    def assumed(self, pod: Pod, now: float) -> None:
        """Handle a pod whose allocation was just assumed, before it is written to the API server."""

    def spare_time(self, now: float, more: Callable[[], bool]) -> None:
        """Do background work in short steps between scheduling cycles, until ``more()`` is false."""

    def is_busy(self) -> bool:
        """Check whether the feature has background work left, so that it is called without a new event."""
        return False


def help_before(features: Iterable[Feature], resort: Resort, key: PodKey) -> Help | None:
    """Return what the resorts before this one do for an unschedulable pod. None: it is this resort's turn."""
    earlier = sorted((one for one in features if one.resort < resort), key=lambda one: one.resort)
    return next(filter(None, (feature.help_for(key) for feature in earlier)), None)
