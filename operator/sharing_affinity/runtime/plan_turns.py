"""Gives the preemption of locks its share of the engine's thread. Decisions keep most of the time."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from sharing_affinity.engine import Engine
from sharing_affinity.engine.types import Review
from sharing_affinity.runtime.process.clock import Budget

SLICE: Final = 0.010
PLANNING_SHARE: Final = 0.25
"""Seconds after which no further pod is planned for in a turn, and the maximum share of the time."""
REVIEWS: Final = 0.1
REVIEWS_SHARE: Final = 0.1
"""Seconds between two reviews of the plans, and their maximum share of the time."""
BEHIND_SHARE: Final = 0.03
"""The share of each while pods wait for their decision."""


class PlanTurns:
    """Only the engine's thread uses this."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._planning, self._reviews = Budget(clock), Budget(clock)
        self.next_at = float("inf")
        """When to take a turn, also if nothing changes."""

    def take(self, engine: Engine, now: float) -> Review | None:
        """Plan and review, as far as either is due."""
        behind, review = engine.next_at() <= now, None
        if now >= self._planning.due(BEHIND_SHARE if behind else PLANNING_SHARE):
            until = self._clock() + SLICE
            self._planning.spend(now, lambda at: engine.plan(at, lambda: self._clock() < until))
        share = BEHIND_SHARE if behind else REVIEWS_SHARE
        if now >= self._reviews.due(share, REVIEWS):
            review = self._reviews.spend(now, engine.review_plans)
        self.next_at = self._reviews.due(share, REVIEWS) if engine.expects_plans() else float("inf")
        return review
