"""Foresees where the operator puts the replacement of a pod, and judges whether that place is better.

A place is better if none of its devices is mixed, and the old place was mixed or, with `Spread`, had more
other claims. An idle device counts as so many claims as the ranking says, so the reserve holds as it does for
new pods. Each move lowers the number of pods on mixed devices or else the crowding, so the moves end.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Pod
from sharing_affinity.engine.features.rebalancing.movers import released
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.placement.ranking.node_choice import best_fitting
from sharing_affinity.engine.relocation import Move, Mover
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import PodKey

_NEW: Final = "/new"


class Place(NamedTuple):
    """``claims`` is the use of its devices by the ranking, before the replacement came."""

    move: Move
    devices: tuple[DeviceId, ...]
    clean: frozenset[DeviceId]
    claims: int


def devices_of(state: Handle, holds: Iterable[tuple[DeviceId, Hold]]) -> tuple[DeviceId, ...]:
    """Keep the devices that the operator allocates."""
    ours = {device for device, _ in holds if (pool := state.pools.get(device[:2])) and pool.affinity}
    return tuple(sorted(ours))


def held_by(state: Handle, pod: Pod) -> tuple[DeviceId, ...]:
    holds = (held for claim in state.claims_of(pod) for held in state.ledger.holds_of(claim.meta.uid))
    return devices_of(state, holds)


def neighbours(state: Handle, devices: Iterable[DeviceId], without: Collection[tuple[str, str]]) -> int:
    """Count the claims on those of the devices that spread, apart from some."""
    spreading = (device for device in devices if state.pools[device[:2]].spreads)
    claims = ({(h.namespace, h.claim) for h in state.ledger.occupancy(device).holds} for device in spreading)
    return sum(claim not in without for on_device in claims for claim in on_device)


def if_better(state: Handle, old: Pod, new: Pod, had: Collection[DeviceId] | None) -> tuple[DeviceId, ...]:
    """Return the devices that a replacement has really got, or none if they are no better.

    An evicted pod ``had`` devices, and any others will do. Otherwise the old pod still has its own.
    """
    after = held_by(state, state.pods.get(new.key, new))
    before = held_by(state, old) if had is None else tuple(had)
    if after == before or any(map(state.mixed_values, after)):
        return ()
    if had is not None or not before or any(map(state.mixed_values, before)):
        return after
    own = {claim.key for pod in (old, new) for claim in state.claims_of(pod)}
    return after if neighbours(state, after, own) < neighbours(state, before, own) else ()


def is_needed(state: Handle, place: Place, waiting: PodKey, now: float) -> bool:
    """Check whether a place has a clean device that a waiting pod could use. Raises `NotReady`."""
    node = state.nodes[place.move.node]

    def matches(attempt: Attempt) -> bool:
        return not attempt.fixed(node) and not place.clean.isdisjoint(attempt.matching_devices(node))

    with suppress(NodeError):
        return bool(place.clean and state.placer.attempt(waiting, now, matches))
    return False


def foresee(state: Handle, world: WhatIf, mover: Mover, now: float, *, overlaps: bool) -> Place | None:
    """Let a replacement arrive in ``world``, beside the old pod or after it. Raises `NotReady`."""
    relocation, chosen = state.relocation(world, now, state.soon(now)), list[tuple[Attempt, Winner]]()

    def place(attempt: Attempt) -> Winner | None:
        if winner := best_fitting(attempt, state.choose(attempt.pod_claims)):
            chosen.append((attempt, winner))
        return winner

    if overlaps:
        world.count(released(mover.pod), world.count(mover.pod, ""))
        mover = _beside(world, mover)
    with suppress(Abort, NodeError):
        if move := relocation.replace(mover, place, lambda _: False):
            ((attempt, winner),) = chosen
            move = move._replace(holds=tuple(_with_values(state, attempt, move.holds)))
            world.arrive(attempt.pod, move.node, attempt.pod_claims.ours, move.holds)
            devices, own = devices_of(state, move.holds), {claim.meta.uid for claim in mover.claims}
            clean = (d for d in devices if own.issuperset(h.uid for h in state.ledger.occupancy(d).holds))
            return Place(move, devices, frozenset(clean), int(winner.solution.use[1]))
    return None


def _beside(world: WhatIf, mover: Mover) -> Mover:
    """Give a pod and its own claims other names, so that they are not tied to the node of the old pod."""
    pod, own = mover.pod, {claim.meta.name for claim in mover.claims}
    entries = tuple(replace(e, claim=e.claim + _NEW) if e.claim in own else e for e in pod.claims)
    meta = replace(pod.meta, name=pod.meta.name + _NEW, uid=pod.meta.uid + _NEW)
    renamed = (replace(one, meta=replace(one.meta, name=one.meta.name + _NEW)) for one in mover.claims)
    claims = tuple(world.invent(claim, claim.meta.uid + _NEW) for claim in renamed)
    return Mover(replace(pod, meta=meta, claims=entries), claims)


def _with_values(
    state: Handle, attempt: Attempt, holds: Iterable[tuple[DeviceId, Hold]]
) -> Iterator[tuple[DeviceId, Hold]]:
    """Add the preferred values, and name the old claim, whose pod has the labels. Later moves need both."""
    for device, hold in holds:
        preferred = attempt.pod_claims.preferred.get((device[0], hold.uid, hold.request), ())
        name, keys = hold.claim.removesuffix(_NEW), tuple(state.pools[device[:2]].label_keys)
        yield device, replace(hold, claim=name, preferred=preferred, label_keys=keys)
