"""Gives the preemption of locks its share of the engine's thread. Decisions keep most of the time."""

from __future__ import annotations

import time
from typing import Final

from sharing_affinity.engine import Engine
from sharing_affinity.engine.types import Review

SLICE: Final = 0.010
PLANNING_SHARE: Final = 0.25
"""Seconds after which no further pod is planned for in a turn, and the maximum share of the time."""
REVIEWS: Final = 0.1
REVIEWS_SHARE: Final = 0.1
"""Seconds between two reviews of the plans, and their maximum share of the time."""


class PlanTurns:
    """Only the engine's thread uses this."""

    def __init__(self) -> None:
        self._plan_at = self._review_at = 0.0
        self.next_at = float("inf")
        """When to take a turn, also if nothing changes."""

    def take(self, engine: Engine, now: float) -> Review | None:
        """Plan and review, as far as either is due."""
        review = None
        if now >= self._plan_at:
            began = time.perf_counter()
            engine.plan(now, lambda: time.perf_counter() < began + SLICE)
            self._plan_at = now + (time.perf_counter() - began) / PLANNING_SHARE
        if now >= self._review_at:
            began = time.perf_counter()
            review = engine.review_plans(now)
            self._review_at = now + max(REVIEWS, (time.perf_counter() - began) / REVIEWS_SHARE)
        self.next_at = self._review_at if engine.expects_plans() else float("inf")
        return review
