"""Counts the waiting pods by cause, and measures how long pods wait."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from math import inf
from typing import Any, Final

from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine import Decided, Engine, Placed, PodKey, Reason
from sharing_affinity.engine.reports.waiting import Waiting
from sharing_affinity.runtime.reporting.capacity_metrics import WaitingPods

SLICE: Final = 0.005
"""Maximum seconds spent on counting waiting pods, for each update of the metrics."""
LOOK: Final = 1.0
"""Seconds between two reads of the pods that wait for a decision."""
WINDOW: Final = 60.0
"""Minimum seconds for which the metric shows a long turn of the control loop, so that a scrape sees it."""


class WaitingCount:
    """Counts the waiting pods by cause, in short steps because there may be thousands.

    For the engine's thread.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._steps: Iterator[Waiting] | None = None
        self._pods: WaitingPods = Counter()

    def advance(self, engine: Engine) -> WaitingPods | None:
        """Count waiting pods for one time slice. Returns the totals if the count is complete, else None.

        The call after a complete count begins a new count.
        """
        until = self._clock() + SLICE
        if self._steps is None:
            self._steps, self._pods = engine.reports.waiting_pods(), Counter()
        for group in self._steps:
            self._pods[group.driver, group.category, group.finding.cause] += group.pods
            if self._clock() >= until:
                return None
        self._steps = None
        return self._pods


class Delays:
    """Measures the age of the oldest undecided pod, and the longest turn of the control loop.

    Any thread may read the values. They keep growing while the engine is stalled.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._undecided: dict[PodKey, float] = {}
        """When each pod was first seen undecided. Its creationTimestamp would include gates and refusals."""
        self._looked_at = self._oldest = self._began = inf
        self._turns: dict[float, float] = {}
        """The duration of the longest turn in each time window of `WINDOW` seconds."""

    def follow(self, engine: Engine, decided: Iterable[Decided], *, deciding: bool) -> None:
        """Update the set of undecided pods after a turn of the control loop. Runs in the engine's thread."""
        if self._undecided:
            for one in decided:
                if isinstance(one.decision, Placed) or one.decision.reason is not Reason.EXTRACTION_PENDING:
                    for pod in one.pods:
                        self._undecided.pop(pod, None)
        if not (now := self._clock()) - LOOK < self._looked_at <= now:
            pods = tuple(engine.reports.queue.unanswered()) if deciding else ()
            self._undecided = {pod: self._undecided.get(pod, now) for pod in pods}
            self._looked_at, self._oldest = now, min(self._undecided.values(), default=inf)

    def oldest(self) -> float:
        return max(0.0, self._clock() - self._oldest)

    @contextmanager
    def turn(self) -> Iterator[None]:
        self._began = self._clock()
        yield
        now = self._clock()
        window, known = now // WINDOW, self._turns
        longest = max(known.get(window, 0.0), now - self._began)
        self._turns, self._began = {window - 1: known.get(window - 1, 0.0), window: longest}, inf

    def longest_turn(self) -> float:
        return max(0.0, self._clock() - self._began, *self._turns.values())


class Waits:
    """Measures the time from the creationTimestamp of a pod until its allocations are written."""

    def __init__(self) -> None:
        self._unbound: dict[PodKey, str] = {}
        self._placed: dict[PodKey, str] = {}
        """Creation times of placed pods.

        Kept separately, because the watch may show the bind before the write ends.
        """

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
        """Return the seconds from a placed pod's creation until ``now``, when its allocations are written.

        Returns None if the pod was not seen unbound before its placement. The placement is then forgotten.
        """
        created = parse_time(self._placed.pop(pod, ""))
        return None if created is None else max(0.0, now - created)
