"""Finds a constraint that the devices of a node can never meet, even if all of them are free."""

from collections.abc import Collection, Sequence

from sharing_affinity.allocator import needs
from sharing_affinity.allocator.capacity import Demand
from sharing_affinity.allocator.model import Candidate, Leaf, Problem
from sharing_affinity.allocator.needs import Need, Needs, Offer, Rule
from sharing_affinity.allocator.pruning import Count
from sharing_affinity.api.findings import Cause, Finding


def impossible_constraint(problem: Problem) -> Finding | None:
    """Name the attribute that is to blame. ``None``: no constraint is proved to be."""
    if not any(claim.constraints for claim in problem.claims):
        return None
    requests = [*of_claim for of_claim in problem.requests]
    if any(candidate.error for ways in requests for leaf in ways for candidate in leaf.candidates):
        return None
    demands = {id(leaf): needs.Demands(leaf.spec, problem.version) for ways in requests for leaf in ways}

    def seats(leaf: Leaf, candidate: Candidate) -> int:
        demand = demands[id(leaf)].on(candidate.entry.device, candidate.id[0]) or Demand({})
        amounts = {} if leaf.spec.admin else demand.amounts
        return 0 if demand.problem else needs.seats_on(candidate.entry.device, amounts, len(requests))

    count = Count(problem, seats, {})
    wanted = [[count.need(leaf, leaf.count, leaf.candidates) for leaf in ways] for ways in requests]

    def fails(rules: Collection[Rule]) -> bool:
        kept = ([need._replace(rules=need.rules.intersection(rules)) for need in ways] for ways in wanted)
        return not Needs(kept).may_be_met(count.offers)

    rules = {rule for ways in wanted for need in ways for rule in need.rules}
    if not fails(rules) or fails(()):
        return None
    for attribute, distinct in sorted({(rule.attribute, rule.distinct) for rule in rules}):
        alike = {rule for rule in rules if (rule.attribute, rule.distinct) == (attribute, distinct)}
        if fails(alike):
            lacking = (
                ways[0].name.partition("/")[0]
                for ways, found in zip(requests, wanted, strict=True)
                if all(need.rules & alike and _lacks(need, attribute, count.offers) for need in found)
            )
            if name := next(lacking, None):
                why = f"no device for request {name} has it"
            else:
                why = "too few devices have " + ("different values" if distinct else "the same value")
            return Cause.IMPOSSIBLE_CONSTRAINT(attribute=count.attributes[attribute], problem=why)
    why = "too few devices meet all constraints together"
    return Cause.IMPOSSIBLE_CONSTRAINT(attribute=", ".join(count.attributes), problem=why)


def _lacks(need: Need, attribute: int, offers: Sequence[Offer]) -> bool:
    return not any(unit.values[attribute] for number in need.offers for unit in offers[number])
