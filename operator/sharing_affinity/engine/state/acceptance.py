"""Decides whether extractors can be used: they compile, and stay within the budget of a pool."""

from collections.abc import Collection
from typing import NamedTuple

from sharing_affinity.affinity.cost_advice import cost_advice, estimated_cost
from sharing_affinity.api import Extractor, names
from sharing_affinity.api.reasons import SliceReason
from sharing_affinity.engine.state.cluster_state import ClusterState


class Acceptance(NamedTuple):
    """Whether a pool's extractors can be used, as the condition Accepted with its reason and message.

    ``cost`` is their estimated CEL cost. ``broken`` is a key whose expression does not compile.
    """

    accepted: bool
    reason: SliceReason
    message: str
    cost: int | None
    broken: str = ""


def accept(state: ClusterState, extractors: Collection[Extractor], *, declared: bool = False) -> Acceptance:
    """Check that the extractors of a pool compile and stay within the cost budget. Returns the condition.

    ``declared`` is true if the extractors come from a SharingAffinityDriver.
    """
    total, budget = 0, names.POOL_COST_BUDGET
    too_expensive: list[Extractor] = []
    for extractor in extractors:
        cost = state.pool_cache.estimate(extractor.expression)
        if cost is None:
            problem = state.extractions.evaluator.problem(extractor.expression)
            message = f"the expression of key {extractor.name} does not compile: {problem}"
            return Acceptance(False, SliceReason.DOES_NOT_COMPILE, message, None, extractor.name)
        total += cost
        if cost > budget:
            too_expensive.append(extractor)
    if total <= budget:
        return Acceptance(True, SliceReason.COMPILES, "all expressions compile within their cost", total)
    subject, cost, blamed = "its expressions", total, extractors
    if too_expensive:
        blamed = too_expensive[:1]
        subject = f"the expression of key {too_expensive[0].name}"
        cost = state.pool_cache.estimate(too_expensive[0].expression) or total
    advice = cost_advice(*(extractor.expression for extractor in blamed), declared=declared)
    message = f"for {subject}, {estimated_cost(cost)}, over the budget of {budget}; {advice}"
    return Acceptance(False, SliceReason.TOO_EXPENSIVE, message, total)
