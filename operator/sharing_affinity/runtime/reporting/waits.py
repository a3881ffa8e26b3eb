"""Counts the waiting pods by cause, and measures how long pods wait."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from sharing_affinity.api.reader import parse_time
from sharing_affinity.engine import Engine, PodKey
from sharing_affinity.engine.reports.waiting import Waiting
from sharing_affinity.runtime.reporting.capacity_metrics import WaitingPods

SLICE: Final = 0.005
"""Seconds of counting for each update of the metrics."""


class WaitingCount:
    """Counts in slices, because thousands of different pods may wait. Runs in the engine's thread."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._steps: Iterator[Waiting] | None = None
        self._pods: WaitingPods = Counter()

    def advance(self, engine: Engine) -> WaitingPods | None:
        """Count for a moment. Returns the result if the count has ended; the next call begins a new one."""
        until = self._clock() + SLICE
        if self._steps is None:
            self._steps, self._pods = engine.waiting_pods(), Counter()
        for group in self._steps:
            self._pods[group.driver, group.category, group.finding.cause] += group.pods
            if self._clock() >= until:
                return None
        self._steps = None
        return self._pods


class Waits:
    """The time from the creationTimestamp of a pod until its allocations are written."""

    def __init__(self) -> None:
        self._unbound: dict[PodKey, str] = {}
        self._placed: dict[PodKey, str] = {}
        """Kept apart, because the watch may show the bind before the write has ended."""

    def observed(self, pod: PodKey, raw: Mapping[str, Any]) -> None:
        spec = raw.get("spec") or {}
        if spec.get("resourceClaims") and not spec.get("nodeName"):
            self._unbound[pod] = raw["metadata"].get("creationTimestamp") or ""
        else:
            self._unbound.pop(pod, None)

    def gone(self, pod: PodKey) -> None:
        self._unbound.pop(pod, None)
        self._placed.pop(pod, None)

    def placed(self, pod: PodKey) -> None:
        self._placed[pod] = self._unbound.get(pod, "")

    def allocated(self, pod: PodKey, now: float) -> float | None:
        """Return the seconds since the pod was created. None for a pod that had a node already."""
        created = parse_time(self._placed.pop(pod, ""))
        return None if created is None else max(0.0, now - created)
