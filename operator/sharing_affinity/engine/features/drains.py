"""Finds the devices that a drain would free, by simulating each drain.

The device is cordoned, its pods are removed, and their replacements get real decisions. A drain counts if the
replacements join other devices with the same lock, and no pod is preempted. Its effects stay while the next
device is tried, so the suggestions hold together. A device that takes replacements is not drained itself.
No Job may fail by all the drains together. No pod may have opted out, lose data, or be placed worse
(:mod:`moves`).

With ``repacking``, pods move by the rules of :mod:`repacker` instead, whether or not a pod waits.

The simulation is undone at the end. The work is bounded, but cannot pause, so only commands use it.

`DrainSearch.run` frees all devices that it can, those with few claims first. `DrainSearch.run_for` gives the
advice for people. It takes the pending pods in order, and drains only for a pod that does not fit yet:

1. No evicted pod has a higher priority than the pending pod.
2. The pending pod fits afterwards.
3. The devices with the least `_Harm` are tried first.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import suppress
from copy import copy
from dataclasses import dataclass
from functools import partial
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Abort, NodeError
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
from sharing_affinity.engine.features.moves.budgets import Allowance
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
    """The drain of one device. ``served`` are the pending pods that get the device."""

    device: DeviceUse
    moves: tuple[DrainedPod, ...]
    served: tuple[PodKey, ...] = ()


class _Harm(NamedTuple):
    """The cost of a drain's evictions. Less is better. The last fields follow kube-scheduler's preemption."""

    pods_of_jobs: int
    awaits_budget: bool
    highest_priority: int
    pods: int


class _Candidate(NamedTuple):
    harm: _Harm
    device: DeviceUse
    lock: Lock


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
        self._locks = dict(self._locks)  # a copy of this object stays as it was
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
        self._found: dict[DeviceId, Drain] = {}
        self._targets: set[DeviceId] = set()
        """The devices that replacements or pending pods have got. They are not drained."""
        self._staying: set[DeviceId] = set()
        """The devices with a pod that must not be evicted."""
        self._jobs = _JobLosses(plans.state)
        self._tried = self._decisions = 0
        self._is_complete = True

    def run(self) -> Drains:
        """Find all devices that can be freed together, whether or not a pod waits."""
        candidates = list(self._emptiable())
        with self._state.what_if() as simulation:
            for lock, device in sorted(candidates, key=lambda c: (len(c[1].occupancy.holds), c[1].id)):
                self._add(lock, device, simulation)
                if not self._is_complete:
                    break
        return Drains(tuple(self._found.values()), self._is_complete)

    def run_for(self, waiting: Sequence[Pod]) -> Drains:
        """Find the least harmful drains that these pending pods need. The most important pod comes first."""
        candidates = self._candidates() if waiting else []
        hopeless: set[Hashable] = set()
        with self._state.what_if() as simulation:
            for pod in waiting:
                if not (candidates and self._is_complete):
                    break
                like = self._state.likeness(pod.key)
                if like in hopeless or (self._found and self._arrive(pod, simulation)):
                    continue
                if not any(self._serve(pod, some, simulation) for some in self._choices(pod, candidates)):
                    hopeless.add(like)
        return Drains(tuple(self._found.values()), self._is_complete)

    def _emptiable(self) -> Iterator[tuple[Lock, DeviceUse]]:
        return ((lock, device) for lock in at_once(self._state.loose_locks()) for device in lock.emptiable)

    def _when_ready[T](self, ask: Callable[[], T]) -> T:
        return at_once(until_ready(ask, partial(self._state.evaluations.run, 1000)))

    def _add(self, lock: Lock, device: DeviceUse, simulation: WhatIf) -> bool:
        """Drain a device in ``simulation``, if the rules and limits allow that. Returns whether they do."""
        if device.id in self._targets or not (movers := self._movers(lock, device)):
            return False
        if not self._jobs.can_take(device, movers):
            return False
        if len(self._found) >= DRAINS or self._tried >= DEVICES or self._decisions >= DECISIONS:
            self._is_complete = False
            return False
        self._tried += 1
        self._decisions += len(movers)
        moves = self._when_ready(partial(self._try, device, movers, simulation))
        if not moves:
            return False
        self._found[device.id] = Drain(device, tuple(DrainedPod(m.mover.pod.key, m.node) for m in moves))
        self._jobs.add(device, moves)
        self._targets.update(held for move in moves for held, _ in move.holds)
        return True

    # --- the pending pods ---

    def _candidates(self) -> list[_Candidate]:
        """List the devices whose pods may fit elsewhere, the least harmful first."""
        allowance, found = Allowance(self._state), []
        for lock, device in self._emptiable():
            if pods := self._state.evictable_pods(device.id):
                harm = _Harm(
                    sum(pod.ends_by_itself for pod in pods),
                    any(allowance.obstacle([pod]) for pod in pods),
                    max(pod.priority for pod in pods),
                    len(pods),
                )
                found.append(_Candidate(harm, device, lock))
        return sorted(found, key=lambda one: (one.harm, one.device.id))

    def _choices(self, pod: Pod, candidates: Sequence[_Candidate]) -> Iterator[list[_Candidate]]:
        """Yield the sets of devices without whose pods a pending pod would fit: single devices first."""
        by_node: dict[str, list[_Candidate]] = {}
        for one in candidates:
            if one.harm.highest_priority > pod.priority or one.device.id in self._targets:
                continue
            if not self._is_complete:
                return
            if one.device.id in self._found or one.device.id in self._staying:
                continue
            if not self._movers(one.lock, one.device):
                self._staying.add(one.device.id)
                continue
            if self._fits_without(pod, [one]):
                yield [one]
            else:
                by_node.setdefault(one.device.node, []).append(one)
        sets = []
        for needed in by_node.values():
            if len(needed) > 1 and self._fits_without(pod, needed):
                for one in needed[::-1]:
                    fewer = [other for other in needed if other is not one]
                    if fewer and self._fits_without(pod, fewer):
                        needed = fewer
                sets.append(needed)
        yield from sorted(sets, key=lambda some: sorted((one.harm for one in some), reverse=True))

    def _fits_without(self, pod: Pod, candidates: Sequence[_Candidate]) -> bool:
        """Check whether a pending pod would fit if the pods of these devices of one node were gone."""
        state = self._state
        if self._decisions >= DECISIONS:
            self._is_complete = False
            return False
        self._decisions += 1
        with state.what_if() as world:
            for holder in [held for one in candidates for held in state.evictable_pods(one.device.id)]:
                world.leave(*state.mover_of(holder))
            node = state.nodes.get(candidates[0].device.node)
            return self._when_ready(partial(self._place, pod, world, node)) is not None

    def _serve(self, pod: Pod, candidates: Sequence[_Candidate], simulation: WhatIf) -> bool:
        """Drain these devices in ``simulation``, if a pending pod then fits. Returns whether it does."""
        before = dict(self._found), set(self._targets), copy(self._jobs)
        with self._state.what_if() as world:
            if all(self._add(one.lock, one.device, world) for one in candidates) and self._arrive(pod, world):
                world.keep(simulation)
                return True
        self._found, self._targets, self._jobs = before
        return False

    def _arrive(self, pod: Pod, simulation: WhatIf) -> bool:
        """Place a pending pod in ``simulation``, and note it in the drains of its devices. False: no room."""
        place = self._when_ready(partial(self._place, pod, simulation, None))
        if place is None:
            return False
        devices = {device for device, _ in place.holds}
        self._targets |= devices
        unused = {device for device, drain in self._found.items() if not drain.served}
        for device in unused | (devices & self._found.keys()):
            drain = self._found[device]
            self._found[device] = drain._replace(served=(*drain.served, pod.key))
        return True

    def _place(self, pod: Pod, simulation: WhatIf, node: Node | None) -> planned.NewPlace | None:
        """Place a pending pod in ``simulation``, on ``node`` or on any node. Raises `NotReady`."""
        state = self._state
        mover = planned.Mover(pod, tuple(state.open_claims(pod)))
        with suppress(Abort, NodeError), state.what_if() as world:
            relocation = state.relocation(world, self._now, self._now)
            attempt = relocation.attempt(mover, lambda _: False)
            if attempt is None:
                return None
            if node is None:
                winner = best_fitting(attempt, state.choose(attempt.pod_claims))
            else:
                solution = attempt.search(node) if attempt.fits(node) else None
                winner = Winner(node, solution) if solution else None
            if winner is not None:
                place = relocation.arrive(mover, attempt, winner)
                world.keep(simulation)
                return place
        return None

    # --- one drain ---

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
        budgets = filter(None, (Allowance(self._state).obstacle([pod]) for pod in holders))
        if any(budget.allows_none or not budget.recovers for budget in budgets):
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
            closed = {*self._found, device.id}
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
