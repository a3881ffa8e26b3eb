"""Gives the preemption of locks its share of the engine's thread. Decisions keep most of the time."""

from __future__ import annotations

import time
from typing import Final, NamedTuple

from sharing_affinity.engine import Engine
from sharing_affinity.engine.types import Review

SLICE: Final = 0.010
PLANNING_SHARE: Final = 0.25
"""Seconds after which no further pod is planned for in a turn, and the maximum share of the time."""
REVIEWS: Final = 0.1
REVIEWS_SHARE: Final = 0.1
"""Seconds between two reviews of the plans, and their maximum share of the time."""
BEHIND_SHARE: Final = 0.03
"""The share of each while pods wait for their decision."""


class _Turn(NamedTuple):
    at: float
    seconds: float

    def due(self, share: float, least: float = 0.0) -> float:
        """When the next turn may begin."""
        return self.at + max(least, self.seconds / share)


class PlanTurns:
    """Only the engine's thread uses this."""

    def __init__(self) -> None:
        self._planned = self._reviewed = _Turn(0.0, 0.0)
        self.next_at = float("inf")
        """When to take a turn, also if nothing changes."""

    def take(self, engine: Engine, now: float) -> Review | None:
        """Plan and review, as far as either is due."""
        behind, review = engine.next_at() <= now, None
        if now >= self._planned.due(BEHIND_SHARE if behind else PLANNING_SHARE):
            began = time.perf_counter()
            engine.plan(now, lambda: time.perf_counter() < began + SLICE)
            self._planned = _Turn(now, time.perf_counter() - began)
        share = BEHIND_SHARE if behind else REVIEWS_SHARE
        if now >= self._reviewed.due(share, REVIEWS):
            began = time.perf_counter()
            review = engine.review_plans(now)
            self._reviewed = _Turn(now, time.perf_counter() - began)
        self.next_at = self._reviewed.due(share, REVIEWS) if engine.expects_plans() else float("inf")
        return review
