"""Finds the devices that a drain would free, by simulating each drain.

The device is cordoned, its pods are removed, and their replacements get real decisions. A drain counts if the
replacements join other devices with the same lock, and no pod is preempted. Its effects stay while the next
device is tried, so the suggestions hold together. A device that takes replacements is not drained itself.
No Job may fail by all the drains together. No pod may have opted out, lose data, or be placed worse
(:mod:`moves`).

With ``repacking``, pods move by the rules of `--repack` instead, whether or not a pod waits.

The simulation is undone at the end. The work is bounded, but cannot pause, so only commands use it.

`DrainSearch.run` frees all devices that it can, those with few claims first. `DrainSearch.run_for` gives the
advice for people. It takes the pending pods in order, and asks :mod:`room_planner` if one does not fit:

1. No evicted pod has a higher priority than the pending pod.
2. The pending pod fits afterwards.
3. The devices with the least `_Harm` are tried first.
"""

from collections import Counter
from collections.abc import Collection, Hashable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import takewhile
from math import inf
from typing import Final, NamedTuple, override

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref, controller_of
from sharing_affinity.api.apps.jobs import Evicted
from sharing_affinity.api.dra.cordons import CORDON
from sharing_affinity.engine.evaluations import at_once
from sharing_affinity.engine.features.moves.baseline import (
    redundancy_of,
)
from sharing_affinity.engine.features.moves.budgets import Allowance
from sharing_affinity.engine.features.moves.destinations import Destinations
from sharing_affinity.engine.features.moves.movers import Movers, evictable_pods, is_doomed
from sharing_affinity.engine.features.room_planner.options import Underway
from sharing_affinity.engine.features.room_planner.planner import RoomPlanner
from sharing_affinity.engine.features.room_planner.policy import Option, Policy, SimulatedMove
from sharing_affinity.engine.features.room_planner.survey import Room, Source, Survey, survey_steps
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.reports.capacity import DeviceUse
from sharing_affinity.engine.scenario import Scenario
from sharing_affinity.engine.types import PodKey
from sharing_affinity.engine.workloads.reader import Stay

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


@dataclass(frozen=True, slots=True)
class Drains:
    """The suggested drains, in the order of their simulation. ``complete``: no limit ended the search."""

    drains: tuple[Drain, ...]
    complete: bool


class _JobLosses(NamedTuple):
    """Counts the evictions of Jobs' pods in the suggested drains, so that no Job fails.

    A Job waits before it replaces a pod, so the replacement can get another device than in the simulation.
    Hence each later drain of a device that the replacement could join counts as a further eviction.
    """

    pods: Mapping[Ref, Mapping[PodKey, Evicted]] = frozendict()
    locks: Mapping[PodKey, Collection[Hashable]] = frozendict()
    """The locks of the devices that each replacement gets."""

    def after(self, source: Source, moves: Sequence[SimulatedMove]) -> _JobLosses:
        """Return the losses after this device is drained too."""
        jobs = {
            job: {
                key: one._replace(times=one.times + (source.lock in self.locks[key]))
                for key, one in pods.items()
            }
            for job, pods in self.pods.items()
        }
        locks = dict(self.locks)
        for move, arrival in moves:
            locks[move.pod.key] = {(device[0], hold.keys) for device, hold in arrival.holds}
            if (job := controller_of(move.pod)) is not None and job.kind == "Job":
                jobs.setdefault(job, {}).setdefault(move.pod.key, Evicted(move.pod.replica.index_failures))
        return _JobLosses(jobs, locks)

    def fail_a_job(self, state: Handle) -> bool:
        ending = Counter(controller_of(state.pods[key]) for key in state.terminating)
        for job, pods in self.pods.items():
            view, _ = state.workload_objects.controller(job, -inf)
            if view is None or view.retries is None or view.retries.risk(pods.values(), ending[job]):
                return True
        return False


class _Repacking(Policy):
    """Empties whole devices by the rules of `--repack`. ``found`` has the drains simulated so far."""

    empties_whole_devices = True

    def __init__(self, state: Handle, now: float) -> None:
        super().__init__(state, Movers(state, now), evicts=True)
        self.found: dict[DeviceId, Drain] = {}
        self.is_complete = True
        self._jobs = [_JobLosses()]
        """The losses after each drain in ``found``."""
        self._tried = self._decisions = 0

    @override
    def starts_first(self, pod: Pod) -> bool:
        return False

    @override
    def move_all(
        self, option: Option, waiting: Pod, closed: Collection[DeviceId], world: Scenario
    ) -> list[SimulatedMove]:
        """Cordon all devices, and drain one after the other, as the suggested commands do."""
        moves: list[SimulatedMove] = []
        for source in option.sources:
            if not (more := self.drain(source, world, option.devices)):
                break
            moves += more
        return moves

    def drain(
        self, source: Source, outer: Scenario, cordoned: Collection[DeviceId] = ()
    ) -> list[SimulatedMove]:
        """Simulate in ``outer`` the drain of a device. Empty: the rules or the limits do not allow it."""
        # Not the holders at the start: an earlier drain may have moved a pod with several devices.
        pods = evictable_pods(self.state, source.id)
        if (
            not pods
            or any(self.state.faults.stuck_on([source.id], self.movers.now))
            or not self._may_all_leave(pods)
        ):
            return []
        if len(self.found) >= DRAINS or self._tried >= DEVICES or self._decisions >= DECISIONS:
            self.is_complete = False
            return []
        with suppress(Abort), self.state.scenario() as world:
            moves = self._replace_all(source, pods, {*self.found, source.id, *cordoned}, world)
            self._tried += 1
            self._decisions += len(pods)
            if len(moves) < len(pods) or (jobs := self._jobs[-1].after(source, moves)).fail_a_job(self.state):
                return []
            self.found[source.id] = Drain(
                source.use, tuple(DrainedPod(m.pod.key, to.node) for m, to in moves)
            )
            self._jobs.append(jobs)
            world.adopt([self._jobs.pop, self.found.popitem])
            world.keep(outer)
            return moves
        return []

    def _may_all_leave(self, pods: Sequence[Pod]) -> bool:
        return not (self.movers.objection(pods) or any(is_doomed(self.state, pod) for pod in pods))

    def _replace_all(
        self, source: Source, pods: Sequence[Pod], cordoned: set[DeviceId], world: Scenario
    ) -> list[SimulatedMove]:
        """Simulate the replacements of a device's pods, up to the first that gets no place."""
        moves = (self.move(pod, [source.id], cordoned, world) for pod in pods)
        return list(filter(None, takewhile(bool, moves)))


class _Draining(_Repacking):
    """The rules of ``drain``: also the pods of Jobs leave, and nothing steers the replacements."""

    @override
    def may_leave(self, pod: Pod, waiting: Pod) -> bool:
        return pod.priority <= waiting.priority and self._may_be_evicted(pod)

    @override
    def objection(self, pod: Pod) -> Stay | None:
        return None

    def _may_be_evicted(self, pod: Pod) -> bool:
        """Check that ``drain`` would not lose a pod, and could finish."""
        budget = Allowance(self.state).obstacle([pod])
        if self.movers.refusal_of_owner(pod) or (budget and (budget.allows_none or not budget.recovers)):
            return False
        if not isinstance(self.movers.workloads.replacement(pod), Pod):
            return False
        requests = (*claim.requests for claim in self.movers.mover(pod).claims)
        specs = (spec for request in requests for _, spec in request.alternatives())
        return not any(toleration.tolerates(CORDON) for spec in specs for toleration in spec.tolerations)

    @override
    def _may_all_leave(self, pods: Sequence[Pod]) -> bool:
        """Also check that these pods are not the only users of a named ResourceClaim.

        The claim then keeps its devices only if a replacement comes in time, so its node cannot be foreseen.
        """
        if not all(map(self._may_be_evicted, pods)):
            return False
        state, leaving = self.state, {pod.key for pod in pods}
        movers = map(self.movers.mover, pods)
        named = (claim for pod, own in movers for claim in state.claims_of(pod) if claim not in own)
        return not any(all(user.key in leaving for user in state.live_pods(claim)) for claim in named)

    @override
    def _replace_all(
        self, source: Source, pods: Sequence[Pod], cordoned: set[DeviceId], world: Scenario
    ) -> list[SimulatedMove]:
        """Stop also at a pod that gets a worse place, or if no fewer devices would be locked."""
        state, moves = self.state, []
        replacements = [
            (pod, Destinations(state, self.movers.mover(pod), redundancy_of(state, pod), self.movers.now))
            for pod in pods
        ]
        left = {*world.leave(*self.movers.mover(pod)) for pod in pods}
        # Pods with several devices may free others as well, and lock as many again.
        spare = sum(self._is_ours(device) and self._is_clean(device) for device in left - cordoned)
        for pod, destinations in replacements:
            arrival = destinations.without_baseline(cordoned)
            if arrival is None or destinations.loss(arrival):
                break
            new_locks = {
                device: (device[0], hold.keys) for device, hold in arrival.holds if self._is_clean(device)
            }
            spare -= len(new_locks)
            if spare < 0 or source.lock in new_locks.values():
                break
            moves.append(self.finish(pod, arrival, world))
        return moves

    def _is_clean(self, device: DeviceId) -> bool:
        return not self.state.ledger.occupancy(device).holds

    def _is_ours(self, device: DeviceId) -> bool:
        pool = self.state.pools.get(device[:2])
        return pool is not None and pool.affinity


class DrainSearch:
    def __init__(self, state: Handle, now: float, *, repacking: bool) -> None:
        self._state, self._policy = state, (_Repacking if repacking else _Draining)(state, now)

    def run(self) -> Drains:
        """Find all devices that can be freed together, whether or not a pod waits."""
        policy, targets = self._policy, set[DeviceId]()
        with self._state.scenario() as world:
            for source in sorted(self._sources(), key=lambda one: (len(one.use.occupancy.holds), one.id)):
                if policy.is_complete and source.id not in targets:
                    moves = self._state.evaluations.answer(partial(policy.drain, source, world))
                    targets.update({*arrival.devices for _, arrival in moves})
            return Drains(tuple(policy.found.values()), policy.is_complete)

    def run_for(self, waiting: Sequence[Pod], spared: Collection[DeviceId] = ()) -> Drains:
        """Find the least harmful drains that these pending pods need. The most important pod comes first.

        The ``spared`` devices are not drained.
        """
        policy, hopeless = self._policy, set[Hashable]()
        sources = sorted(self._sources() if waiting else (), key=lambda one: (self._harm(one), one.id))
        planner = RoomPlanner(policy, Survey(sources), Underway(filled=set(spared)))
        with self._state.scenario() as world:
            for pod in waiting if sources else ():
                if not policy.is_complete:
                    break
                like = self._state.likeness(pod.key)
                if like not in hopeless and not self._state.evaluations.answer(
                    partial(self._serve, planner, pod, world)
                ):
                    hopeless.add(like)
            return Drains(
                tuple(policy.found.values()), policy.is_complete and planner.options.trials_left > 0
            )

    def _sources(self) -> list[Source]:
        """List the devices whose pods may all fit on other devices with their lock."""
        drivers = {pool.driver for pool in self._state.pools.values() if pool.affinity}
        survey = at_once(survey_steps(self._state, drivers, lambda _: False, evicts=True))
        return [source for source in survey.sources if source.room is Room.ALL]

    def _harm(self, source: Source) -> _Harm:
        pods, allowance = evictable_pods(self._state, source.id), Allowance(self._state)
        return _Harm(
            sum(pod.ends_by_itself for pod in pods),
            any(allowance.obstacle([pod]) for pod in pods),
            source.cost.highest_priority,
            source.cost.pods,
        )

    def _serve(self, planner: RoomPlanner, pod: Pod, outer: Scenario) -> bool:
        """Place a pending pod in ``outer``, after the drains that it needs. Returns whether it fits."""
        found = self._policy.found
        with suppress(Abort, NodeError), self._state.scenario() as world:
            place = planner.place(pod, world) if found else None
            if place is None:
                if (clearance := planner.for_pending(self._state.likeness(pod.key), pod, world)) is None:
                    return False
                place = planner.place(pod, world)
                planner.keep(clearance)
            if place is None:
                return False
            world.keep(outer)
            devices = {device for device, _ in place.holds}
            planner.underway.closed |= devices
            for device, drain in found.items():
                if device in devices or not drain.served:
                    found[device] = drain._replace(served=(*drain.served, pod.key))
            return True
        return False
