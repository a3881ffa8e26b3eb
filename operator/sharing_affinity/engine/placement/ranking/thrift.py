"""Keeps spreading from using up the lock limit of a namespace (:mod:`headroom`).

A pod that fits on the devices of its namespace takes a further one only if

1. the reserve stays unused: the same part of the limit as of the clean devices, and
2. the rest is enough for the namespace's pending pods (:mod:`demand`).

A pod of a restarting workload stays on the devices of its namespace and its reserved ones, if it fits there
and the limit covers no others. Otherwise its siblings could not lock theirs again.

This outranks all that a pod only prefers. It changes no alternative of firstAvailable, and sends no pod to a
device on which no pod starts.
"""

from collections import Counter
from collections.abc import Callable, Collection
from functools import cache

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Solution
from sharing_affinity.allocator.model import alternatives_of
from sharing_affinity.engine.placement.candidates.headroom import Headroom
from sharing_affinity.engine.placement.candidates.node_lists import Narrowed, Tier
from sharing_affinity.engine.placement.candidates.node_order import Choice, Supply
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.avoidance import is_to_avoid
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.placement.ranking.demand import Demand

type Best = Callable[[Attempt, Choice], Winner | None]


def best_within_limit(attempt: Attempt, headroom: Headroom, choice: Choice, best: Best) -> Winner | None:
    """Choose a placement with ``best``, but stay on the namespace's devices if its lock limit is tight.

    A pod that fits on these devices takes a further one only if enough of the limit stays for the reserve
    (--clean-reserve) and for the namespace's pending pods. A pod of a restarting workload may also use the
    devices that are reserved for it.
    """
    own, left = attempt.view.own_devices(), attempt.view.headroom
    is_tight = own and any(
        left(d, (one for one in own if one[0] == d)) < headroom.wanted for d in headroom.limits
    )
    if is_tight and (winner := _on_held_devices(attempt, headroom, choice, best, own)):
        return winner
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
    """Check whether a pod would probably spread to a device that its lock limit cannot spare.

    Then trying the namespace's own devices first saves ranking the nodes twice.
    """
    return (
        bool(attempt.pod.owner or any(attempt.pod.preferences))
        and not any(headroom.keeps_reserve(driver, 1) for driver in headroom.limits)
        and all(len(ways) == 1 for ways in choice.supplies)
    )


def is_affordable(attempt: Attempt, headroom: Headroom, solution: Solution) -> bool:
    """Check that an allocation leaves enough of the lock limit for the reserve and for pending pods."""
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


def _on_held_devices(
    attempt: Attempt, headroom: Headroom, choice: Choice, best: Best, reserved: Collection[DeviceId] = ()
) -> Winner | None:
    state, reserved_in = attempt.state, {device[:2] for device in reserved}

    @cache
    def has_held(name: str) -> bool:
        if name not in state.nodes:
            return False
        pools = state.pool_cache.node_pools(state.nodes[name])
        return any(one.pool.id in reserved_in or headroom.held_in(one.pool) for one in pools)

    def narrowed(way: Supply) -> Supply:
        return way.narrowed(has_held)._replace(
            open=Narrowed(way.open, has_held) if reserved else Tier((), None)
        )

    supplies = [[narrowed(way) if way.is_limited else way for way in ways] for ways in choice.supplies]
    choice = choice._replace(supplies=supplies)
    joining = next((ways for ways in supplies if all(way.is_limited for way in ways)), None)
    if joining and not reserved:
        if not any(way.packed for way in joining):
            return None
        choice = choice._replace(packed=tuple(way.packed for way in joining), open=())
    winner = best(attempt.excluding(lambda one: headroom.is_further(one) and one not in reserved), choice)
    return None if winner is None or is_to_avoid(attempt, winner.solution) else winner
