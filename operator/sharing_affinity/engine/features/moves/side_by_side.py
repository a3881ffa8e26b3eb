"""Selects the planned moves that can run at the same time."""

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.engine.features.moves import quotas
from sharing_affinity.engine.features.moves.overlap import deployment_of
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.scenario import Scenario
from sharing_affinity.engine.types import PodKey

AT_ONCE: Final = 25
"""The maximum number of replacement pods that start at the same time."""


class Move(NamedTuple):
    """A planned move of one pod.

    ``separates``: the pod leaves a mixed device. ``overlaps``: the replacement starts before the pod ends.
    ``makes_room``: a pod of a mixed device needs its share, or its whole device. ``serves``: this pending pod
    needs them.
    """

    pod: Pod
    source: tuple[DeviceId, ...]
    destination: Destination
    separates: bool
    overlaps: bool
    keeps_node: bool = False
    makes_room: bool = False
    serves: PodKey | None = None


@dataclass(slots=True)
class Relief:
    """The moves for pending pods, and the pods that are ``served`` by them."""

    moves: list[Move] = field(default_factory=list)
    served: list[PodKey] = field(default_factory=list)
    fitting: list[PodKey] = field(default_factory=list)
    """The pending pods that fit without these moves."""
    waiting: int = 0
    """The number of pods that still wait."""
    is_cut: bool = False
    """Whether the next pod needs more moves than the caller allows."""


def startable(state: Handle, moves: Iterable[Move], start: Callable[[Move, Scenario], bool]) -> list[Move]:
    """Select the planned moves that can all start now, before any old pod has ended.

    Such a move starts its new pod first, is within `Controller.moves_at_once` and the quotas, and goes to no
    device that an earlier move leaves. If a move has to wait, so do the later moves of its ReplicaSet.
    ``start`` simulates the start of a move's new pod, and returns whether it fits.
    """
    selected: list[Move] = []
    begun: Counter[str] = Counter()
    postponed: set[str] = set()
    sources: set[DeviceId] = set()
    with state.scenario() as world:
        for move in moves:
            owner, deployment = move.pod.owner_uid, deployment_of(state, move.pod)
            may_surge = move.overlaps and deployment is not None and begun[owner] < deployment.moves_at_once
            is_first = set(move.source) <= set(state.devices_of(move.pod))
            is_free = is_first and owner not in postponed and sources.isdisjoint(move.destination.devices)
            has_quota = quotas.allow_now(state, move.pod, (one.pod for one in selected))
            if may_surge and is_free and has_quota and start(move, world):
                selected.append(move)
                begun[owner] += 1
            else:
                postponed.add(owner)
            sources.update(move.source)
    return selected
