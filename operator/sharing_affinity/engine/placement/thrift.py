"""Keeps spreading from using up the lock limit of a namespace (:mod:`headroom`).

A pod that fits on the devices of its namespace takes a further one only if

1. the reserve stays unused: the same part of the limit as of the clean devices, and
2. the rest is enough for the namespace's pending pods (:mod:`demand`).

This outranks all that a pod only prefers. It changes no alternative of firstAvailable, and sends no pod to a
device on which no pod starts.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import cache

from sharing_affinity.allocator import Solution
from sharing_affinity.allocator.model import alternatives_of
from sharing_affinity.engine.placement.attempt import Attempt
from sharing_affinity.engine.placement.avoidance import is_to_avoid
from sharing_affinity.engine.placement.contest import Winner
from sharing_affinity.engine.placement.demand import Demand
from sharing_affinity.engine.placement.headroom import Headroom
from sharing_affinity.engine.placement.node_lists import Narrowed, Tier
from sharing_affinity.engine.placement.node_order import Choice, Supply

Best = Callable[[Attempt, Choice], Winner | None]


def thrifty(attempt: Attempt, headroom: Headroom, choice: Choice, best: Best) -> Winner | None:
    """Choose a node with ``best``, by the rules above."""
    if not any(map(headroom.held, headroom.limits)):
        return best(attempt, choice)
    if _would_spread_in_vain(attempt, headroom, choice):
        return _on_held_devices(attempt, headroom, choice, best) or best(attempt, choice)
    winner = best(attempt, choice)
    if winner is None or is_affordable(attempt, headroom, winner.solution):
        return winner
    other = _on_held_devices(attempt, headroom, choice, best)
    return other if other and alternatives_of(other.solution) == alternatives_of(winner.solution) else winner


def _would_spread_in_vain(attempt: Attempt, headroom: Headroom, choice: Choice) -> bool:
    """Whether trying the held devices first is likely to save a contest."""
    return (
        bool(attempt.pod.owner or any(attempt.pod.preferences))
        and not any(headroom.keeps_reserve(driver, 1) for driver in headroom.limits)
        and all(len(ways) == 1 for ways in choice.supplies)
    )


def is_affordable(attempt: Attempt, headroom: Headroom, solution: Solution) -> bool:
    """Whether a solution meets both rules."""
    further = {
        one.candidate.id: one
        for results in solution.results
        for one in results
        if one.keys and headroom.is_further(one.candidate.id)
    }
    if not further:
        return True
    taken, demand = Counter(device[0] for device in further), Demand(attempt, attempt.pod.meta.namespace)
    return all(
        headroom.keeps_reserve(driver, taken[driver])
        and taken[driver] + demand.devices(chosen.candidate) <= headroom.left(driver)
        for (driver, _, _), chosen in further.items()
    )


def _on_held_devices(attempt: Attempt, headroom: Headroom, choice: Choice, best: Best) -> Winner | None:
    state, closed = attempt.state, attempt.is_closed

    @cache
    def has_held(name: str) -> bool:
        pools = state.pool_cache.node_pools(state.nodes[name]) if name in state.nodes else ()
        return any(headroom.held_in(one.pool) for one in pools)

    def narrowed(way: Supply) -> Supply:
        packed, liked = Narrowed(way.packed, has_held), Narrowed(way.liked, has_held)
        return way._replace(packed=packed, liked=liked, open=Tier((), None))

    supplies = [[narrowed(way) if way.is_limited else way for way in ways] for ways in choice.supplies]
    choice = choice._replace(supplies=supplies)
    if joining := next((ways for ways in supplies if all(way.is_limited for way in ways)), None):
        if not any(way.packed for way in joining):
            return None
        choice = choice._replace(packed=tuple(way.packed for way in joining), open=())
    again = attempt.again(lambda one: headroom.is_further(one) or (closed is not None and closed(one)))
    winner = best(again, choice)
    if winner is None or is_to_avoid(attempt, winner.solution):
        return None
    attempt.ordinary |= again.ordinary  # callers know only the first attempt
    return winner
