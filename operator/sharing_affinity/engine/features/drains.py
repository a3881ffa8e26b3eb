"""Finds the devices that a drain would free, by simulating each drain.

The device is cordoned, its pods are removed, and their replacements get real decisions. A drain counts if the
replacements join other devices with the same lock, and no pod is preempted. Its effects stay while the next
device is tried, so the suggestions hold together. A device that takes replacements is not drained itself.
No Job may fail by all the drains together. No pod may have opted out, lose data, or be placed worse
(:mod:`moves`).

With ``repacking``, pods move by the rules of :mod:`repacker` instead, whether or not a pod waits.

The simulation is undone at the end. The work is bounded, but cannot pause, so only commands use it.

Devices with few claims are tried first.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Abort
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.apps.controllers import Ref, controller_of
from sharing_affinity.api.apps.jobs import Evicted
from sharing_affinity.api.dra.cordons import CORDON
from sharing_affinity.engine import relocation as planned
from sharing_affinity.engine.evaluations import at_once, until_ready
from sharing_affinity.engine.features.moves.baseline import (
    Baseline,
    Redundancy,
    keeps_alternatives,
    redundancy_of,
)
from sharing_affinity.engine.features.moves.movers import Movers
from sharing_affinity.engine.features.preemption.plans import Plans
from sharing_affinity.engine.features.repacking.repacker import Repacker
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.placement.ranking.node_choice import best_fitting
from sharing_affinity.engine.relocation import Lock, Relocation
from sharing_affinity.engine.reports.capacity import DeviceUse
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import PodKey

DRAINS: Final = 20
"""Maximum number of suggestions."""
DEVICES: Final = 200
"""Maximum number of devices to try."""
DECISIONS: Final = 2000
"""Decisions after which no further device is tried."""


class DrainedPod(NamedTuple):
    """An evicted pod, and the node of its replacement."""

    pod: PodKey
    node: str


class Drain(NamedTuple):
    device: DeviceUse
    moves: tuple[DrainedPod, ...]


@dataclass(frozen=True, slots=True)
class Drains:
    """The suggested drains, in the order of their simulation. ``complete``: no limit ended the search."""

    drains: tuple[Drain, ...]
    complete: bool


class _JobLosses:
    """Counts the evictions of Jobs' pods in the suggested drains, so that no Job fails.

    A Job waits before it replaces a pod, so the replacement can get another device than in the simulation.
    Hence each later drain of a device that the replacement could join counts as a further eviction.
    """

    def __init__(self, state: Handle) -> None:
        self._state = state
        self._ending = Counter(controller_of(state.pods[key]) for key in state.terminating)
        self._pods: dict[Ref, dict[PodKey, Evicted]] = {}
        self._locks: dict[PodKey, set[Hashable]] = {}

    def can_take(self, device: DeviceUse, movers: Iterable[planned.Mover]) -> bool:
        """Check that no Job would fail if this device were drained too."""
        for job, pods in self._after(device, movers).items():
            view, _ = self._state.workload_objects.controller(job, -inf)
            if view is None or view.retries is None or view.retries.risk(pods.values(), self._ending[job]):
                return False
        return True

    def add(self, device: DeviceUse, moves: Sequence[planned.NewPlace]) -> None:
        self._pods = self._after(device, (move.mover for move in moves))
        for move in moves:
            devices = (held for held, _ in move.holds)
            self._locks[move.mover.pod.key] = {(d[0], self._state.ledger.occupancy(d).keys) for d in devices}

    def _after(self, device: DeviceUse, movers: Iterable[planned.Mover]) -> dict[Ref, dict[PodKey, Evicted]]:
        lock = device.id[0], device.occupancy.keys
        jobs = {
            job: {
                key: one._replace(times=one.times + (lock in self._locks[key])) for key, one in pods.items()
            }
            for job, pods in self._pods.items()
        }
        for pod, _ in movers:
            if (job := controller_of(pod)) is not None and job.kind == "Job":
                jobs.setdefault(job, {}).setdefault(pod.key, Evicted(pod.replica.index_failures))
        return jobs


class DrainSearch:
    def __init__(self, plans: Plans, now: float, *, repacking: bool) -> None:
        self._state, self._now = plans.state, now
        self._repacker = Repacker(plans, now) if repacking else None
        self._rules = Movers(plans.state, now)
        self._emptied: set[DeviceId] = set()
        self._jobs = _JobLosses(plans.state)

    def run(self) -> Drains:
        state, tried, decisions = self._state, 0, 0
        found: list[Drain] = []
        targets: set[DeviceId] = set()
        candidates = [(lock, device) for lock in at_once(state.loose_locks()) for device in lock.emptiable]
        evaluate = partial(state.evaluations.run, 1000)
        with state.what_if() as simulation:
            for lock, device in sorted(candidates, key=lambda c: (len(c[1].occupancy.holds), c[1].id)):
                if device.id in targets or not (movers := self._movers(lock, device)):
                    continue
                if not self._jobs.can_take(device, movers):
                    continue
                if len(found) >= DRAINS or tried >= DEVICES or decisions >= DECISIONS:
                    return Drains(tuple(found), complete=False)
                tried, decisions = tried + 1, decisions + len(movers)
                if moves := at_once(until_ready(partial(self._try, device, movers, simulation), evaluate)):
                    found.append(Drain(device, tuple(DrainedPod(m.mover.pod.key, m.node) for m in moves)))
                    self._emptied.add(device.id)
                    self._jobs.add(device, moves)
                    targets.update(held for move in moves for held, _ in move.holds)
        return Drains(tuple(found), complete=True)

    def _movers(self, lock: Lock, device: DeviceUse) -> list[planned.Mover]:
        """List the pods that a drain of the device would move.

        The list is empty if ``drain`` would lose a pod, or could not finish.
        """
        if self._repacker is not None:
            return self._repacker.movers_on(lock, device)
        if any(self._state.stuck_on([device.id], self._now)):
            return []
        # Not the holders at the start: an earlier drain may have moved a pod with several devices.
        holders = self._state.evictable_pods(device.id)
        if any(map(self._rules.refusal_of_owner, holders)):
            return []
        pods = [*map(self._rules.workloads.replacement, holders)]
        movers = [self._state.mover_of(pod) for pod in pods if isinstance(pod, Pod)]
        if len(movers) < len(pods) or self._may_lose_named_claim(movers):
            return []
        requests = (request for _, claims in movers for claim in claims for request in claim.requests)
        specs = (spec for request in requests for _, spec in request.alternatives())
        return [] if any(t.tolerates(CORDON) for spec in specs for t in spec.tolerations) else movers

    def _may_lose_named_claim(self, movers: Sequence[planned.Mover]) -> bool:
        """Check whether these pods are the only users of a named ResourceClaim.

        The claim then keeps its devices only if a replacement comes in time, so its node cannot be foreseen.
        """
        leaving = {pod.key for pod, _ in movers}
        named = (claim for pod, own in movers for claim in self._state.claims_of(pod) if claim not in own)
        return any(all(user.key in leaving for user in self._state.live_pods(claim)) for claim in named)

    def _try(
        self, device: DeviceUse, movers: list[planned.Mover], simulation: WhatIf
    ) -> list[planned.NewPlace] | None:
        """Simulate the drain of a device, and return the moves, or None if the drain does not help.

        The moves stay in effect until ``simulation`` ends. Raises `NotReady`.
        """
        with suppress(Abort), self._state.what_if() as world:
            relocation = self._state.relocation(world, self._now, self._now)
            closed = {*self._emptied, device.id}
            if self._repacker is not None:
                before = self._repacker.redundancy_before(movers)
                moves = self._repacker.move(relocation, closed, movers, device.node, before)
            else:
                moves = self._drain(relocation, device, closed, movers)
            if moves:
                world.keep(simulation)
            return moves
        return None

    def _drain(
        self, relocation: Relocation, device: DeviceUse, cordoned: set[DeviceId], movers: list[planned.Mover]
    ) -> list[planned.NewPlace] | None:
        """Simulate a replacement for each pod of a cordoned device, and return their new places.

        Returns None if a pod gets no equally good place, or the drain does not reduce the number of locked
        devices.
        """
        state, ledger, moves = self._state, self._state.ledger, []
        homes = {pod.key: state.nodes.get(state.usage.placements().get(pod.key, "")) for pod, _ in movers}
        before = {pod.key: redundancy_of(state, pod) for pod, _ in movers}
        # Pods with several devices may free others as well, and lock as many again.
        spare = sum(
            self._is_ours(d) and not ledger.occupancy(d).holds for d in relocation.leave(movers) - cordoned
        )
        for mover in movers:
            place = partial(self._best, homes[mover.pod.key], before[mover.pod.key])
            move = relocation.replace(mover, place, cordoned.__contains__)
            if move is None or not keeps_alternatives(mover, move.holds):
                return None
            own = {claim.meta.uid for claim in mover.claims}
            new = {d: h.keys for d, h in move.holds if all(o.uid in own for o in ledger.occupancy(d).holds)}
            spare -= len(new)
            if spare < 0 or (device.id[0], device.occupancy.keys) in (
                (d[0], keys) for d, keys in new.items()
            ):
                return None
            moves.append(move)
        return moves

    def _best(self, home: Node | None, before: Redundancy, attempt: Attempt) -> Winner | None:
        """Return the node and devices for a replacement pod. None if that node is worse than ``home``."""
        winner = best_fitting(attempt, self._state.choose(attempt.pod_claims))
        if winner and home and Baseline(self._state, attempt, home, before).loss(winner.node):
            return None
        return winner

    def _is_ours(self, device: DeviceId) -> bool:
        pool = self._state.pools.get(device[:2])
        return pool is not None and pool.affinity
