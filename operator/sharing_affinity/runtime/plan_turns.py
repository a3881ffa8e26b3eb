"""Gives plans their part of the spare time (:mod:`spare_time`), and verdicts on rollouts time of their own.

A verdict is part of the answer to a refused pod. In spare time it could take minutes, because an operator
that is short of CPU is nearly always behind.

Verdicts that are missing or in doubt get a quarter of the time while new pods, evaluations or a burst of
writes wait. They get half while refused pods are tried again, and otherwise all. Periodic renewals are left
to spare time. So are all verdicts while more than 200 pods wait for their turn.

The engine raises the error of a plan, so that commands and tests see it. The operator counts it, and goes on.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Final, TypeVar

import structlog

from sharing_affinity.engine import Engine
from sharing_affinity.engine.types import Review
from sharing_affinity.process.clock import Budget

T = TypeVar("T")
SLICE: Final = 0.010
PLANNING_SHARE: Final = 0.25
"""Seconds after which no further pod is planned for in a turn, and the maximum share of the time."""
REVIEWS: Final = 0.1
REVIEWS_SHARE: Final = 0.1
"""Seconds between two reviews of the plans, and their maximum share of the time."""
BEHIND_SHARE: Final = 0.03
"""The share of each while pods wait for their decision."""
VERDICTS_SHARE: Final = 0.25
BESIDE_RETRIES_SHARE: Final = 0.5
"""The share of the verdicts that are owed: beside new pods, and beside pods that were refused before."""

log = structlog.get_logger("preemption")


class PlanTurns:
    """Only the engine's thread uses this."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._planning, self._reviews = Budget(clock), Budget(clock)
        self._verdicts = Budget(clock)
        self._errors: list[Exception] = []
        self._is_cut_short = False
        """Whether the last turn of planning has used up its slice."""
        self.next_at = float("inf")
        """When to take a turn, also if nothing changes."""

    def take(self, engine: Engine, now: float) -> Review | None:
        """Plan and review, as far as either is due."""
        behind, review = engine.next_at() <= now, None
        planning_share = BEHIND_SHARE if behind else PLANNING_SHARE
        if now >= self._planning.due(planning_share):
            until = self._clock() + SLICE
            plan = partial(engine.plan, more=lambda: self._clock() < until)
            self._planning.spend(now, partial(self._contained, plan))
            self._is_cut_short = self._clock() >= until
        share = BEHIND_SHARE if behind else REVIEWS_SHARE
        if now >= self._reviews.due(share, REVIEWS):
            review = self._reviews.spend(now, partial(self._contained, engine.review_plans)) or Review()
            if self._errors:
                review, self._errors = replace(review, errors=tuple(self._errors)), []
        self.next_at = self._reviews.due(share, REVIEWS) if engine.expects_plans() else float("inf")
        if self._is_cut_short:
            self.next_at = min(self.next_at, self._planning.due(planning_share))
        return review

    def judge(self, engine: Engine, now: float, *, busy: bool) -> float:
        """Give a slice to the verdicts that are owed, if that is due. Returns when the next one is.

        ``busy``: many writes or some evaluations are in progress.
        """
        if (owed_at := engine.judge_rollouts_at()) > now:
            return owed_at
        share = VERDICTS_SHARE if busy else 1.0
        if not busy and engine.next_at() <= now:
            share = VERDICTS_SHARE if engine.undecided() else BESIDE_RETRIES_SHARE
        if now >= self._verdicts.due(share):
            until = self._clock() + SLICE
            judge = partial(engine.judge_rollouts, more=lambda: self._clock() < until)
            self._verdicts.spend(now, partial(self._contained, judge))
        return max(engine.judge_rollouts_at(), self._verdicts.due(share))

    def _contained(self, work: Callable[[float], T], now: float) -> T | None:
        """Allocation must not depend on plans. The engine drops the pod or plan that has raised an error."""
        try:
            return work(now)
        except Exception as error:
            log.exception("planning failed")
            self._errors.append(error)
            return None
