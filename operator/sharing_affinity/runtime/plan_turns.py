"""Limits the engine's time for preemption plans (:mod:`spare_time`), and for verdicts on stalled rollouts.

A verdict says whether a rollout can finish, and is part of the message for a refused pod. Verdicts have their
own share of the time. In spare time they could take minutes, because an operator that is short of CPU is
nearly always behind.

Verdicts that are missing or in doubt get a quarter of the time while new pods, evaluations or a burst of
writes wait. They get half while refused pods are tried again, and otherwise all. Periodic renewals are left
to spare time. So are all verdicts while more than 200 pods wait for their turn.

The engine raises the error of a plan, so that commands and tests see it. The operator counts it, and goes on.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Final

import structlog

from sharing_affinity.engine import Engine
from sharing_affinity.engine.types import Review
from sharing_affinity.process.clock import Budget

SLICE: Final = 0.010
PLANNING_SHARE: Final = 0.25
"""Maximum seconds of preemption planning in one turn, and the maximum share of the time for planning."""
REVIEWS: Final = 0.1
REVIEWS_SHARE: Final = 0.1
"""Seconds between two reviews of the preemption plans, and the maximum share of the time for reviews."""
BEHIND_SHARE: Final = 0.03
"""The share of the time for planning, and for reviews, while pods wait for their decision."""
VERDICTS_SHARE: Final = 0.25
BESIDE_RETRIES_SHARE: Final = 0.5
"""The share of the time for due rollout verdicts: while new pods wait, and while refused pods are retried."""

log = structlog.get_logger("preemption")


class PlanTurns:
    """Runs preemption planning and rollout verdicts within their time budgets, in the engine's thread."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._planning, self._reviews = Budget(clock), Budget(clock)
        self._verdicts = Budget(clock)
        self._errors: list[Exception] = []
        self._is_cut_short = False
        """Whether the last round of planning ran out of time."""
        self.next_at = float("inf")
        """When the control loop has to call `take` again, even if no object changes."""

    def take(self, engine: Engine, now: float) -> Review | None:
        """Plan preemptions for one time slice, and review the existing plans, each if its time budget allows.

        Returns the review, which has the plans to store and the pods to evict. Returns None if no review was
        due.
        """
        behind, review = engine.state.pending.next_at() <= now, None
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
        self.next_at = self._reviews.due(share, REVIEWS) if engine.state.has_busy_feature() else float("inf")
        if self._is_cut_short:
            self.next_at = min(self.next_at, self._planning.due(planning_share))
        return review

    def judge(self, engine: Engine, now: float, *, busy: bool) -> float:
        """Work out for one time slice whether stalled rollouts can finish, if the time budget allows.

        Returns the time at which to call again. ``busy`` says that many writes or some evaluations are in
        progress, which lowers the budget.
        """
        if (owed_at := engine.rollouts.stalls.owed_at()) > now:
            return owed_at
        share = VERDICTS_SHARE if busy else 1.0
        if not busy and engine.state.pending.next_at() <= now:
            share = VERDICTS_SHARE if any(engine.reports.queue.unanswered()) else BESIDE_RETRIES_SHARE
        if now >= self._verdicts.due(share):
            until = self._clock() + SLICE
            judge = partial(engine.rollouts.stalls.review, more=lambda: self._clock() < until, only_owed=True)
            self._verdicts.spend(now, partial(self._contained, judge))
        return max(engine.rollouts.stalls.owed_at(), self._verdicts.due(share))

    def _contained[T](self, work: Callable[[float], T], now: float) -> T | None:
        """Return the result of ``work``. If it raises an error, log and keep the error, and return None.

        Allocation must not depend on plans. The engine drops the pod or plan that has caused the error.
        """
        try:
            return work(now)
        except Exception as error:
            log.exception("planning failed")
            self._errors.append(error)
            return None
