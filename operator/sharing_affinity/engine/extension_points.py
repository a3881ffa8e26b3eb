"""The points at which optional features attach to the core, as plugins do to kube-scheduler.

The core calls the features in `ClusterState.features`, and a feature that is off is not in that list. A
feature acts on decisions only through its reservations (:mod:`reservations`).
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence

from sharing_affinity.api import Claim, Pod
from sharing_affinity.engine.types import Changes, Unplaced


class Feature:
    """By default, nothing happens at each point."""

    def pod_changed(self, before: Pod | None, pod: Pod | None, now: float) -> Changes | None:
        """Follow an event, also on a standby. ``None``: the pod did not exist, or is gone."""
        return None

    def claim_releasing(self, claim: Claim, now: float) -> None:
        """Follow a claim that is about to lose its devices."""

    def new_leader(self, now: float) -> None:
        """Prepare for the first decision of a leader."""

    def likeness(self, pod: Pod) -> Hashable:
        """Return what else equal pods need in common to share a refusal."""
        return None

    def describe(self, pod: Pod, refusal: Unplaced, now: float) -> Unplaced:
        """Add to the message of a pod that found no node. This must change no state."""
        return refusal

    def refused(self, pod: Pod, refusal: Unplaced, now: float) -> Unplaced:
        """Follow a pod that found no node in its turn. The result may have further hints, or a retry time."""
        return refusal

    def is_at_work_for(self, pods: Sequence[Pod], is_new: bool, now: float) -> bool:
        """Check whether the feature is getting room for one of these equal pods, which found no node.

        If one of them ``is_new``, it is enough that the feature may still decide to.
        """
        return False

    def placed(self, pod: Pod, now: float) -> None:
        """Follow a pod that has got its devices in its turn."""

    def spare_time(self, now: float, more: Callable[[], bool]) -> None:
        """Work in short steps between decisions, until ``more()`` is false."""

    def is_busy(self) -> bool:
        """Check whether the feature needs spare time soon, also if nothing changes."""
        return False
