"""How much a device is in use, which orders devices and nodes for `allocationPolicy: Spread`.

A device is less used if it has fewer claims, whatever they request: each takes its turn on a time-sliced GPU.
Preferred keys count first. An idle device meets them as well as one that has only the request's values.

`Problem.idle` says how many claims an idle device counts as. That is more than 0 if it should stay idle. Such
a device meets preferred keys only while clean devices are spare (:mod:`preference`).

A pod can also need devices of a driver that packs. Their claims count as 0, so joining them costs nothing.

If an idle device did not meet a preferred key in full, a preferred tier would pack its pods again. Plans for
evictions, moves and nodes search as with `Pack`, so the policy adds no victim and no node to them.
"""

from collections.abc import Callable, Sequence
from typing import Final

from sharing_affinity.affinity.locks import Ledger
from sharing_affinity.allocator import preference
from sharing_affinity.allocator.model import Candidate, Chosen, Leaf, Problem, Use

_WORST: Final = 2 * preference.FULL + 1
"""The missed points of one preferred key: more than on a device that has another value."""


def of_idle(claims: float, preferred_keys: int, *, spare: bool) -> Use:
    """Return the use of an idle device that counts as so many claims."""
    return (_WORST * preferred_keys if claims and not spare else 0), claims


def key(problem: Problem, ledger: Ledger, chosen: Sequence[Chosen], leaf: Leaf) -> Callable[[Candidate], Use]:
    """Return the use of devices for a request, after the search has ``chosen`` devices for earlier ones."""
    idle = problem.idle[leaf.claim, leaf.name]

    def use(device: Candidate) -> Use:
        occupancy = ledger.occupancy(device.id)
        wanted = problem.preferred_by(leaf, device) if problem.preferred else ()
        own = [one.leaf for one in chosen if one.candidate.id == device.id] if chosen else ()
        further = problem.further.get(device.id, 0)
        if not (occupancy.holds or own):
            return of_idle(idle + further, len(wanted), spare=problem.spare)
        missed = 0
        if wanted:
            present = occupancy.preferred().union(*(problem.preferred_by(one, device) for one in own))
            missed = preference.FULL * len(wanted) - preference.agreement(wanted, present)
        return missed, further + (len(occupancy.holds) + len(own) if device.pool.spreads else 0)

    return use


def holding(results: Sequence[Sequence[Chosen]]) -> list[Chosen]:
    """List the chosen devices, without those for admin access."""
    return [one for of_claim in results for one in of_claim if not one.leaf.spec.admin]


def of_solution(problem: Problem, ledger: Ledger, results: Sequence[Sequence[Chosen]]) -> Use:
    """Add up the use of the devices that a pod gets."""
    chosen, missed, claims = holding(results), 0, 0.0
    for index, one in enumerate(chosen):
        use = key(problem, ledger, chosen[:index], one.leaf)(one.candidate)
        missed, claims = missed + use[0], claims + use[1]
    return missed, claims
