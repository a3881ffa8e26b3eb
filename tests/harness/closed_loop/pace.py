"""Charges virtual time for the operator's work, and shares it out as `runtime/plan_turns.py` does.

Decisions come first. While a pod is due, planning, reviews of plans and verdicts on rollouts each get one
slice, and then rest in proportion to their share.
"""

from typing import NamedTuple

from sharing_affinity.engine.types import Review
from sharing_affinity.runtime import plan_turns


class Pace(NamedTuple):
    """The seconds for one decision, and for one step of planning."""

    decision: float = 0.0
    step: float = 0.0

    @classmethod
    def draw(cls, random):
        """A history has few pods. With seconds for each, they fill the operator's time as hundreds would."""
        decision = random.choice((0.001, 0.02, 0.3, 2.0)) * random.uniform(0.5, 1.25)
        return cls(decision, decision * random.uniform(0.005, 0.03))


class Paced:
    """The calls of a `Cluster` that cost time. ``worked`` adds up their seconds, and ``postponed`` says that
    one of them has left work for a later turn."""

    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.pace, self.worked, self.postponed, self.rests_until = Pace(), 0.0, False, {}

    def decide_next(self):
        decided = self.engine.work(self.now, self.new_uuid, iter((True, False)).__next__)
        self._spend(self.pace.decision if decided else 0.0)
        return decided

    def _judge_rollouts(self, now, more):
        self.engine.rollouts.stalls.review(now, more, only_owed=True)

    def take_planning_steps(self, after_step):
        engine = self.engine
        if self._is_behind() and engine.rollouts.stalls.owed_at() <= self.now:
            share = (
                plan_turns.VERDICTS_SHARE
                if tuple(engine.state.pending.unanswered())
                else plan_turns.BESIDE_RETRIES_SHARE
            )
            self._slice(self._judge_rollouts, share, 1.0)
        self._slice(engine.plan, plan_turns.BEHIND_SHARE, plan_turns.PLANNING_SHARE, after_step)
        after_step()

    def take_review(self):
        def review(now, step):
            if self.engine.preemption.described():
                step()
            return self.engine.review_plans(now)

        return self._slice(review, plan_turns.BEHIND_SHARE, plan_turns.REVIEWS_SHARE) or Review()

    def _slice(self, work, behind_share, idle_share, after_step=lambda: None):
        """While no pod is due, slices and their rests follow each other within one call."""
        began, used = self.now, 0.0
        if self._is_behind() and began < self.rests_until.get(work.__name__, began):
            self.postponed = True
            return None

        def step():
            nonlocal began, used
            after_step()
            if used >= plan_turns.SLICE:
                if self._is_behind():
                    self.postponed = True
                    return False
                self._spend(used / idle_share - used)
                began, used = self.now, 0.0
            used += self.pace.step
            self._spend(self.pace.step)
            return True

        result = work(self.now, step)
        self.rests_until[work.__name__] = began + used / behind_share
        return result

    def _is_behind(self):
        return any(self.pace) and self.engine.state.pending.next_at() <= self.now

    def _spend(self, seconds):
        self.now += seconds
        self.worked += seconds
