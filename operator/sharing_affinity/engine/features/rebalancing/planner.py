"""Chooses few moves, in rounds.

The moves of a round are of different workloads, and none needs the room that another frees. So they can run
side by side. Each round takes the first of these kinds that has a move:

1. The pods of a mixed device leave it to its *keepers*: the pods with one value, of which some have to stay,
   or else the most. Devices that need the fewest moves come first.
2. The keepers of one device leave instead. That makes room for a value that had none.
3. With `Spread`, a pod leaves the most crowded device, if its replacement can start first.
4. The same with downtime.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.engine.evaluations import at_once, until_ready
from sharing_affinity.engine.features.preemption.plans import Plans
from sharing_affinity.engine.features.rebalancing import places
from sharing_affinity.engine.features.rebalancing.movers import NEEDS_DOWNTIME, Movers, Scope
from sharing_affinity.engine.features.rebalancing.places import Place
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.relocation import Mover
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import PodKey

_NO_ROOM: Final = "its replacement would get no clean device, and none that has only its own values"
_AT_LIMIT: Final = "its namespace has reached its lock limit, so its replacement would get no clean device"
_NO_OVERLAP: Final = f"its replacement does not fit beside it, {NEEDS_DOWNTIME}"
_NOT_ALONE: Final = "its device would stay mixed, because another pod with its values has to stay"


class Move(NamedTuple):
    """``separates``: the pod leaves a mixed device. ``overlaps``: its replacement starts first."""

    pod: Pod
    source: tuple[DeviceId, ...]
    target: tuple[DeviceId, ...]
    separates: bool
    overlaps: bool


class Counts(NamedTuple):
    mixed_devices: int
    sharing_pods: int


class Plan(NamedTuple):
    """``stays`` has the pods whose move would help, each with the reason against it."""

    rounds: list[list[Move]]
    stays: dict[PodKey, str]
    before: Counts
    after: Counts

    @property
    def moves(self) -> list[Move]:
        return [move for one in self.rounds for move in one]


def as_made(state: Handle, old: Pod, new: Pod, planned: Move | None) -> Move | None:
    """Return a move with the devices that its replacement has really got, or None if they are no better.

    Nothing is ``planned`` if an earlier run has released the old pod.
    """
    source = places.held_by(state, old)
    move = planned or Move(old, source, (), any(map(state.mixed_values, source)), overlaps=True)
    target = places.if_better(state, old, new, None if move.overlaps else move.source)
    return move._replace(target=target) if target else None


class Planner:
    """``waiting`` are pods that lack a device. No move takes a clean one that they could use."""

    def __init__(self, plans: Plans, now: float, scope: Scope, waiting: Iterable[PodKey]) -> None:
        self._state, self._now, self._scope, self._waiting = plans.state, now, scope, list(waiting)
        self._movers = Movers(plans, now, scope)
        self._round: list[tuple[Move, Place]] = []
        self._world, self._most = plans.state.what_if(), 0.0
        self._leaving: set[tuple[str, str]] = set()
        """The claims of the round's old pods."""
        self._done: set[object] = set()
        """The workloads and pods that have had their turn in the round."""

    def plan(self, most: float) -> Plan:
        """Plan at most so many moves. If that limit ends the plan, it does not say who stays."""
        before, rounds, self._most = self._counts(), list[list[Move]](), most
        with self._state.what_if() as played:
            while self._most > 0 and self._play_round(played):
                rounds.append([move for move, _ in self._round])
            return Plan(rounds, dict(sorted(self._stays())) if self._most > 0 else {}, before, self._counts())

    def _play_round(self, played: WhatIf) -> bool:
        self._round = []
        with self._world:
            for kind in (self._separate, self._swap, partial(self._spread, downtime=False), self._spread):
                self._done = set()
                kind()
                if self._round:
                    break
        self._leaving = set()
        for move, place in self._round:  # from now on, the old pod and its claims stand for the new ones
            moved = {hold.claim for _, hold in place.move.holds}
            claims = [claim for claim in self._movers.mover(move.pod).claims if claim.meta.name in moved]
            uids = {claim.meta.name: claim.meta.uid for claim in claims}
            holds = [(device, replace(hold, uid=uids[hold.claim])) for device, hold in place.move.holds]
            played.arrive(move.pod, place.move.node, claims, holds)
        return bool(self._round)

    # --- the kinds of moves ---

    def _separate(self) -> None:
        for _, *others in self._mixed():
            for pod in (pod for part in reversed(others) if not self._is_pinned(part) for pod in part):
                self._try(pod, separates=True)

    def _swap(self) -> None:
        for keepers, *_ in self._mixed():
            for pod in () if self._round or self._is_pinned(keepers) else keepers:
                self._try(pod, separates=True)

    def _spread(self, *, downtime: bool = True) -> None:
        if downtime and not self._scope.allow_downtime:
            return
        crowds = {device: self._pods_on(device) for device in self._devices() if self._spreads(device)}
        for size in range(max(map(len, crowds.values()), default=0), 1, -1):
            for device in (device for device, pods in crowds.items() if len(pods) >= size):
                if len(pods := self._pods_on(device)) == size:
                    any(self._try(pod, separates=False, downtime=downtime) for pod in pods)

    def _try(self, pod: Pod, *, separates: bool, downtime: bool = True) -> bool:
        """Add the move of a pod to the round, if it may move and gets a better place."""
        movers, workload = self._movers, workload_of(pod)
        if self._most <= 0 or workload in self._done or movers.objection(pod):
            return False
        if not movers.is_within_budgets(pod, [move.pod for move, _ in self._round]):
            return False
        source, mover = places.held_by(self._state, pod), movers.mover(pod)
        ways = [True] * (not movers.downtime(pod)) + [False] * (downtime and self._scope.allow_downtime)
        for overlaps in ways:
            with self._state.what_if() as world:
                if place := self._better_place(world, mover, separates=separates, overlaps=overlaps):
                    world.keep(self._world)
                    self._round.append((Move(pod, source, place.devices, separates, overlaps), place))
                    self._leaving.update(claim.key for claim in mover.claims)
                    self._done.add(workload)
                    self._most -= 1
                    return True
        if not (False in ways and (pod.host_ports or pod.pod_anti_affinity or pod.volumes)):
            self._done.add(workload)  # the replacements of its other pods would land alike
        return False

    def _better_place(self, world: WhatIf, mover: Mover, *, separates: bool, overlaps: bool) -> Place | None:
        state, own = self._state, {claim.key for claim in mover.claims}
        source = places.held_by(state, mover.pod)
        had = sum(len(self._pods_on(device)) - 1 for device in filter(self._spreads, source))

        def ask() -> Place | None:
            with state.what_if() as tried:
                place = places.foresee(state, tried, mover, self._now, overlaps=overlaps)
                if not place or any(map(state.mixed_values, place.devices)) or place.devices == source:
                    return None
                if not separates and max(place.claims, places.neighbours(state, place.devices, own)) >= had:
                    return None
                if any(places.is_needed(state, place, key, self._now) for key in self._waiting):
                    return None
                tried.keep(world)
                return place

        return at_once(until_ready(ask, partial(state.evaluations.run, 1000)))

    # --- the devices, without the pods that are leaving ---

    def _devices(self) -> list[DeviceId]:
        pools, wanted = self._state.pools, self._scope.driver
        held = (one for one in self._state.ledger.devices() if wanted in ("", one[0]))
        return sorted(one for one in held if (pool := pools.get(one[:2])) and pool.affinity)

    def _spreads(self, device: DeviceId) -> bool:
        return self._state.pools[device[:2]].spreads

    def _claims_on(self, device: DeviceId) -> Iterator[tuple[str, list[Pod]]]:
        state = self._state
        for key in dict.fromkeys(
            (hold.namespace, hold.claim) for hold in state.ledger.occupancy(device).holds
        ):
            if key in state.claims and key not in self._leaving:
                yield (
                    "/".join(key),
                    [pod for pod in state.live_pods(state.claims[key]) if not pod.meta.deleting],
                )

    def _pods_on(self, device: DeviceId) -> list[Pod]:
        pods = {pod.key: pod for _, users in self._claims_on(device) for pod in users}
        return [pods[key] for key in sorted(pods)]

    def _mixed(self) -> list[list[list[Pod]]]:
        """List the pods of each mixed device by their values, the keepers first."""
        found = []
        for device in self._devices():
            values, parts = self._state.mixed_values(device), defaultdict[object, list[Pod]](list)
            for claim, pods in self._claims_on(device) if values else ():
                if pods:
                    parts[tuple((one.key, one.value) for one in values if claim in one.claims)] += pods
            if len(parts) > 1:
                found.append(sorted(parts.values(), key=self._cost, reverse=True))
        return sorted(found, key=lambda parts: (sum(map(len, parts[1:])), len(parts[0])))

    def _is_pinned(self, pods: Iterable[Pod]) -> bool:
        return any(map(self._movers.objection, pods))

    def _cost(self, pods: list[Pod]) -> tuple[bool, int, int, PodKey]:
        down = sum(bool(self._movers.downtime(pod)) for pod in pods)
        return self._is_pinned(pods), len(pods), down, min(pod.key for pod in pods)

    # --- the result ---

    def _counts(self) -> Counts:
        crowds = {device: self._pods_on(device) for device in self._devices()}
        sharing = {pod.key for pods in crowds.values() if len(pods) > 1 for pod in pods}
        return Counts(sum(map(self._stays_mixed, crowds)), len(sharing))

    def _stays_mixed(self, device: DeviceId) -> bool:
        staying = {claim for claim, pods in self._claims_on(device) if pods}
        keys = [one.key for one in self._state.mixed_values(device) if not staying.isdisjoint(one.claims)]
        return len(set(keys)) < len(keys)

    def _stays(self) -> Iterator[tuple[PodKey, str]]:
        objection, mixed = self._movers.objection, self._mixed()
        for part in (part for parts in mixed for part in parts[0 if self._is_pinned(parts[1]) else 1 :]):
            for pod in part:
                if reason := objection(pod) or (self._is_pinned(part) and _NOT_ALONE):
                    yield pod.key, reason
                else:
                    yield pod.key, _NO_OVERLAP if self._helps(pod, separates=True) else self._no_room(pod)
        on_mixed, helps = {pod.key for parts in mixed for part in parts for pod in part}, dict[object, bool]()
        for pods in map(self._pods_on, filter(self._spreads, self._devices())):
            for pod in (pod for pod in pods if len(pods) > 1 and pod.key not in on_mixed):
                if (alike := (workload_of(pod) or pod.key, len(pods))) not in helps:
                    helps[alike] = self._helps(pod, separates=False)
                if helps[alike] and (
                    reason := objection(pod) or (not self._scope.allow_downtime and _NO_OVERLAP)
                ):
                    yield pod.key, reason

    def _no_room(self, pod: Pod) -> str:
        drivers = {device[0] for device in places.held_by(self._state, pod)}
        left = (self._state.reservations.headroom(one, pod.meta.namespace, now=self._now) for one in drivers)
        return _AT_LIMIT if any(count < 1 for count in left) else _NO_ROOM

    def _helps(self, pod: Pod, *, separates: bool) -> bool:
        """Check whether a replacement would get a better place once the pod has ended."""
        with self._state.what_if() as world:
            return bool(
                self._better_place(world, self._movers.mover(pod), separates=separates, overlaps=False)
            )
