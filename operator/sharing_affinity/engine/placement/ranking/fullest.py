"""Finds the devices that have the most claims. A search alone takes the first that fit."""

from functools import partial
from itertools import chain
from typing import Final

from sharing_affinity.affinity.locks import DeviceId, Ledger
from sharing_affinity.allocator import Solution, device_use
from sharing_affinity.allocator.model import alternatives_of
from sharing_affinity.engine.placement.candidates.node_order import Choice
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.placement.ranking.sample import ALL_NODES

_COMPARED: Final = 8
"""The number of nodes with room to compare."""


def fullest_places(attempt: Attempt, choice: Choice) -> list[Winner]:
    """Return the fullest devices of some nodes that have room for a pod, the best place first.

    Preferred keys count before the number of claims.
    """
    state, joinable = attempt.state, choice.supplies[0][0].packed
    tightest = joinable.kept(joinable.tightest(0)) if choice.only is None else ()
    names = chain(tightest, (name for name, _ in choice.tiers(pack=True)))
    tried: set[str] = set()
    found: list[Winner] = []
    for name in names:
        if name in tried or name not in state.nodes or not attempt.fits(state.nodes[name]):
            continue
        tried.add(name)
        if (solution := attempt.search(state.nodes[name])) is not None:
            found.append(_fullest_on_its_node(attempt, Winner(state.nodes[name], solution)))
        if len(tried) >= ALL_NODES or len(found) >= _COMPARED:
            break
    return sorted(found, key=partial(fullness, state.ledger), reverse=True)


def fullness(ledger: Ledger, winner: Winner) -> tuple[int, int]:
    """Return how well a placement meets its preferred keys, and how many claims its devices have already."""
    return winner.solution.agreement, sum(_claims_on(ledger, winner.solution))


def _fullest_on_its_node(attempt: Attempt, winner: Winner) -> Winner:
    """Swap the devices of a placement for fuller ones of the same node, as long as there are any.

    The placement keeps its alternatives of `firstAvailable`, and meets its preferred keys no worse.
    """
    ledger = attempt.state.ledger
    while fewest := min(filter(None, _claims_on(ledger, winner.solution)), default=0):
        attempt = attempt.excluding(partial(_has_at_most, ledger, fewest))
        fuller, before = attempt.search(winner.node), winner.solution
        if fuller is None or fuller.new_locks > before.new_locks or fuller.agreement < before.agreement:
            break
        if alternatives_of(fuller) != alternatives_of(before):
            break
        if sum(_claims_on(ledger, fuller)) <= sum(_claims_on(ledger, before)):
            break
        winner = winner._replace(solution=fuller)
    return winner


def _claims_on(ledger: Ledger, solution: Solution) -> list[int]:
    """Count the claims that each device of a placement has already."""
    return [len(ledger.occupancy(one.candidate.id).holds) for one in device_use.holding(solution.results)]


def _has_at_most(ledger: Ledger, claims: int, device: DeviceId) -> bool:
    return 0 < len(ledger.occupancy(device).holds) <= claims
