"""Decides which refused pods get a plan.

1. Pods are planned for in the order of the queue, apart from decisions: a plan takes far longer.
2. Equal pods have one plan together. So have pods with equal keys that can follow the first onto its device.
3. Members of a PodGroup, claims that only join locks, and replacements of moved pods have none. Neither has
   a pod whose namespace has reached a lock limit, or would with its other plans.
4. The plans of a namespace close at most a share of a driver's devices; a single plan is always allowed. A
   pod displaces the closings for pods of its namespace that are behind it.
5. Nobody is evicted for a pod that gets a device in a moment anyway. Nobody moves for a pod whose room is
   coming (:mod:`coming_room`).
6. A device rests after a plan has failed there. So does a pod for which pods were evicted in vain: meanwhile
   it can only close.
7. Repacking comes first, because it costs no pod its place. Then evictions, and then closing.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple, TypeVar

from sharing_affinity.api import Pod
from sharing_affinity.api.plans import StoredPlan
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine.evaluations import Steps, coarser
from sharing_affinity.engine.placement.attempt import Attempt
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.placement.pod_claims import likeness
from sharing_affinity.engine.preemption.coming_room import is_room_coming, is_served_soon
from sharing_affinity.engine.preemption.holders import Allowance, has_evicted
from sharing_affinity.engine.preemption.outcome import can_follow, devices_of, note
from sharing_affinity.engine.preemption.planner import NODES, Option, Planner
from sharing_affinity.engine.preemption.repacker import Repacker, Survey
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.device_index import NotReady
from sharing_affinity.engine.state.moves import Move
from sharing_affinity.engine.state.plans import Plan, device_names, rank
from sharing_affinity.engine.state.rests import Rests
from sharing_affinity.engine.types import Changes, LockPreemption, Notice, PodKey
from sharing_affinity.engine.workloads.reader import RECENT
from sharing_affinity.locks import DeviceId

T = TypeVar("T")
OUTRANKED: Final = "a pod of higher priority has taken the place"
REPACKINGS: Final = 8
"""The most plans that repack at one time. Each decision has to leave room for their moves."""
RETRY: Final = 30.0
"""Seconds until repacking is tried again for a pod. The end of any other pod may have made it possible."""
SURVEYS: Final = 2.0
"""Seconds for which waiting pods share a survey of the devices that can be emptied."""
SURVEY_STEP: Final = 100
"""Pools, locks and devices to look at in one step of a survey."""
READING: Final = 10.0
"""Seconds after which no further workloads are read for a pod. The next try begins at other nodes."""


class _UnreadError(Exception):
    """Workloads have to be read before a plan can be made."""


class _UnsurveyedError(Exception):
    """A survey needs further steps before a plan can be made."""


@dataclass(slots=True)
class _Surveying:
    """A survey that spans events. ``pods`` were queued when it began, so it is recent enough for them."""

    steps: Steps[Survey]
    pods: set[PodKey]
    revision: int


class _Proposal(NamedTuple):
    """A plan, and those that have to end for it."""

    plan: Plan
    replaced: tuple[Plan, ...]
    moves: tuple[Move, ...]


class Admission:
    def __init__(self, state: ClusterState, placer: Placer) -> None:
        self._state, self.placer, self._plans = state, placer, state.plans
        self._queued: set[PodKey] = set()
        self._order: list[tuple[int, str, PodKey]] = []
        self._rests = Rests(state.options.reopen_after)
        """By device, and by whether the plan evicted."""
        self._passed_over: set[PodKey] = set()
        self._endings = 0
        """The pods that got no plan, and `Plans.endings` when they were last offered."""
        self._reading: dict[PodKey, float] = {}
        self._reads = 0
        """Since when pods wait for workloads to be read, and `WorkloadObjects.revision` at the last offer."""
        self._offset = 0
        self._survey: tuple[float, int, Survey] = (float("-inf"), 0, {})
        """With its time, and `Moves.revision`."""
        self._surveying: _Surveying | None = None
        self._surveyed: set[PodKey] = set()
        """The queued pods for which the last survey in steps was made."""
        self.closings = 0
        """The number of devices that were closed since the last review."""

    @property
    def busy(self) -> bool:
        return bool(self._order) or self._has_ended() or self._has_read()

    def _has_ended(self) -> bool:
        return bool(self._passed_over) and self._endings != self._plans.endings

    def _has_read(self) -> bool:
        return bool(self._reading) and self._reads != self._state.workload_objects.revision

    def offer(self, pod: Pod) -> None:
        """A pod found no node."""
        if pod.key not in self._queued and not pod.group and not pod.node_name:
            self._queued.add(pod.key)
            heapq.heappush(self._order, rank(pod))

    def rest(self, plan: Plan, now: float, *, evicting: bool) -> None:
        """Leave the devices of a failed plan alone for a while."""
        for device in plan.content.devices:
            self._rests.begin((device, evicting), now)

    def next_chance(self, pod: Pod, now: float) -> float | None:
        """When a refused pod may get a plan without any hint."""
        retry = now + RETRY if self._state.options.repack else None
        ends = (self._rests.next_end(now), self._plans.rests.until(pod.meta.uid), retry)
        return min((end for end in ends if end is not None and end > now), default=None)

    def may_evict(self, pod: Pod, now: float) -> bool:
        """Whether a round of evictions may begin for a pod, if the mode allows it."""
        return pod.preempts and self._state.usage.has_below(pod.priority) and self.may_disrupt(pod, now)

    def may_disrupt(self, pod: Pod, now: float) -> bool:
        """Whether pods may be evicted or moved for a pod, priorities aside."""
        return (
            not self._plans.evicts_for(pod)
            and pod.meta.uid not in self._plans.returning
            and now >= self._plans.rests.until(pod.meta.uid)
            and "PodDisruptionBudget" not in self._state.storage.unseen
        )

    def attempt(self, key: PodKey, now: float, work: Callable[[Attempt], T]) -> T | None:
        """As `Placer.attempt`, once all holders are known. Raises `NotReady`."""

        def checked(attempt: Attempt) -> T:
            if self._state.holders.unextracted or any(map(self._state.is_unsettled, attempt.pod_claims.ours)):
                raise NotReady(())
            return work(attempt)

        return self.placer.attempt(key, now, checked)

    def step(self, now: float) -> Changes | None:
        """Plan for the next pod. None: evaluations have to be made first."""
        if not self._order or self._has_read():
            self._offer_again()
            return Changes()
        if self._surveying is not None:
            try:
                self._go_on_surveying(self._surveying, now)
            except Exception:
                # As after any error, the pod waits for its next try. Otherwise the survey would begin again.
                self._queued.discard(key := heapq.heappop(self._order)[2])
                if key in self._state.pending:
                    self._plans.moves.helps.setdefault(key, False)
                raise
            return Changes()
        key = (place := heapq.heappop(self._order))[2]
        self._queued.discard(key)
        began = self._reading.pop(key, now)
        try:
            proposal = self.attempt(key, now, partial(self._plan, began))
        except _UnreadError:
            self._reading[key] = began
            return Changes()
        except _UnsurveyedError:
            self._queued.add(key)
            heapq.heappush(self._order, place)
            if began != now:
                self._reading[key] = began
            return Changes()
        except NotReady:
            if self._state.extractions.busy or self._state.device_index.busy or self._state.pool_cache.stale:
                self._queued.add(key)
                heapq.heappush(self._order, place)
                return None
            proposal = None  # its claim has a lost write, and the pod is offered again after that
        finally:
            # Also after an error: the plan for new nodes waits for this answer.
            done = key not in self._queued and key not in self._reading
            if done:
                self._surveyed.discard(key)
            if done and self._state.options.repack and key in self._state.pending:
                self._plans.moves.helps.setdefault(key, False)
        return self._begin(proposal, now) if proposal is not None else Changes()

    def _go_on_surveying(self, surveying: _Surveying, now: float) -> None:
        self._surveying = None  # also after an error
        try:
            next(surveying.steps)
        except StopIteration as end:
            self._survey, self._surveyed = (now, surveying.revision, end.value), surveying.pods
        else:
            self._surveying = surveying

    def _offer_again(self) -> None:
        """Workloads were read, or a plan has ended. It may have had the device or share that a pod needs."""
        pending, keys = self._state.pending, set[PodKey]()
        if self._has_ended():
            keys, self._passed_over, self._endings = self._passed_over, set(), self._plans.endings
        if self._has_read():
            self._reading = {key: began for key, began in self._reading.items() if key in pending}
            keys, self._reads = keys.union(self._reading), self._state.workload_objects.revision
        for key in filter(pending.__contains__, keys):
            self.offer(self._state.pods[key])

    def planner(self, attempt: Attempt, nodes: int, *, rotating: bool = True) -> Planner:
        def rests(device: DeviceId, evicting: bool) -> bool:
            return attempt.now < self._rests.until((device, evicting))

        return Planner(attempt, rests, self._offset if rotating else 0, nodes)

    def repacker(self, now: float) -> Repacker:
        return Repacker(self._state, self.placer, now)

    def _plan(self, began: float, attempt: Attempt) -> _Proposal | None:
        pod, now, plans = attempt.pod, attempt.now, self._plans
        own, planner = plans.by_pod.get(pod.key), self.planner(attempt, NODES)
        ahead = list(self._serving(attempt, planner))
        option = self._option(attempt, planner, ahead, began)
        if option is not None and not is_within_limits(attempt, devices_of(option.outcome.solution)):
            option = None
        displaced = self.displaced(pod, option.devices) if option is not None else None
        if self._state.options.repack:
            begins = option is not None and bool(option.moves) and displaced is not None
            self._note_help(pod, begins or any(plan.repacking for plan in (own, *ahead) if plan))
        if option is None or displaced is None:
            if plans.by_pod and own is None:  # without other plans, none can be in the way
                self._passed_over.add(pod.key)
            return None
        victims = tuple(victim.meta.uid for victim in option.victims)
        evicted = not victims and pod.meta.uid in plans.evicted
        repacker, movers = self.repacker(now), [move.mover for move in option.moves]
        replicas = tuple(
            sorted({one.pod.owner_uid: len(repacker.siblings(one.pod)) for one in movers}.items())
        )
        since, together = plans.start_of(pod, now), repacker.together(movers)
        content = StoredPlan(since, option.node, option.devices, victims, evicted, replicas, together)
        rivals = filter(None, (own, *map(plans.by_device.get, option.devices), *displaced))
        plan = note(Plan(pod, content, now), attempt, option.outcome)
        return _Proposal(plan, tuple(dict.fromkeys(rivals)), option.moves)

    def _repacking(self, attempt: Attempt, began: float, *, exact: bool) -> tuple[Option | None, bool]:
        """The best moves, and whether the pod's room is coming without them. Raises `_UnreadError` and
        `_UnsurveyedError`."""
        now, (at, revision, survey) = attempt.now, self._survey
        repacker = Repacker(self._state, self.placer, now, began - RECENT)
        unchanged = now == at and revision == self._plans.moves.revision
        is_recent = not exact and (unchanged or at < now < at + SURVEYS)
        if not is_recent and attempt.pod.key not in self._surveyed:
            steps = coarser(repacker.survey_steps(), SURVEY_STEP)
            self._go_on_surveying(_Surveying(steps, set(), self._plans.moves.revision), now)
            if self._surveying is not None:
                self._surveying.pods = {attempt.pod.key, *self._queued}
                raise _UnsurveyedError
            survey = self._survey[2]
        # Few devices are all tried. Then the same one wins among equals as in a simulation.
        option = self.planner(attempt, NODES, rotating=len(survey) > NODES // 4).to_repack(repacker, survey)
        coming = option is not None and is_room_coming(self.placer, attempt, repacker.workloads, now)
        if repacker.workloads.awaited and now < began + READING:
            self._offset -= NODES
            raise _UnreadError
        return None if coming else option, coming

    def _note_help(self, pod: Pod, helps: bool) -> None:
        """The plan for new nodes depends on it."""
        self._state.pending.revision += self._plans.moves.helps.get(pod.key) != helps
        self._plans.moves.helps[pod.key] = helps

    def _option(self, attempt: Attempt, planner: Planner, ahead: list[Plan], began: float) -> Option | None:
        state, pod, now = self._state, attempt.pod, attempt.now
        own, mode = self._plans.by_pod.get(pod.key), state.options.lock_preemption
        evicts = mode == LockPreemption.EVICT and self.may_evict(pod, now)
        repacks = (
            state.options.repack and self.may_disrupt(pod, now) and len(self._plans.moves.active) < REPACKINGS
        )
        closes = mode != LockPreemption.OFF and not (own or ahead or pod.meta.uid in self._plans.returning)
        if not (evicts or repacks or closes) or not may_close(attempt) or self._plans.moves.place_of(pod):
            return None
        if any(plan.content.victims for plan in ahead) or not self._has_share(attempt):
            return None
        self._offset += NODES
        option, coming = self._repacking(attempt, began, exact=evicts) if repacks else (None, False)
        if option is not None:
            return option
        if evicts and not coming:
            option = planner.to_evict(Allowance.beside_plans(state, own))
        if option is not None and option.victims:
            return None if is_served_soon(self.placer, state, pod, now) else option
        return option or planner.to_close() if closes else None

    def _begin(self, proposal: _Proposal, now: float) -> Changes:
        plan, changes = proposal.plan, Changes()
        self.closings += sum(device not in self._plans.by_device for device in plan.content.devices)
        for rival in proposal.replaced:
            changes |= self.end(rival, now, OUTRANKED)
        self._state.pending.put(plan.waiter)  # its answer has changed
        changes |= self._plans.begin(plan)
        if plan.repacking is not None:
            plan.repacking.moves = proposal.moves
        return changes

    def end(self, plan: Plan, now: float, why: str, reason: NoticeReason | None = None) -> Changes:
        """End a plan. Its waiter gets a new answer, and perhaps another plan. It gets an Event if there is a
        ``reason``, or if pods were evicted in vain."""
        state, pod = self._state, plan.waiter
        if has_evicted(state, plan):
            why += f"; the pod may evict again in {self._plans.rest(pod, now):.0f} s"
            reason = reason or NoticeReason.REOPENED
        owes = plan.repacking is not None and self._plans.moves.owed(plan.repacking)
        first = ", first to the replacement of a moved pod" if owes else ""
        if reason is not None and not state.is_served(pod):
            message = f"{device_names(plan)} opened again{first}: {why}"
            state.notices.append(Notice(reason, "Pod", *pod.key, message, pod.meta.uid))
        if pod.key in state.pending:
            state.pending.put(pod)
        return self._plans.end(plan, now)

    def _serving(self, attempt: Attempt, planner: Planner) -> Iterator[Plan]:
        """The plans of other pods that serve this one as well."""
        pod, state = attempt.pod, self._state
        like = likeness(state, pod.key)
        for plan in self._plans.by_pod.values():
            if plan.waiter.key == pod.key:
                continue
            # A new leader may plan before it has checked the stored plans.
            if like == (plan.like or likeness(state, plan.waiter.key)):
                if rank(pod) < rank(plan.waiter) and plan.waiter.key in state.pending:
                    state.pending.put(plan.waiter)  # this pod was tried for both, and may have been kept out
                yield plan
            elif plan.locks and plan.locks >= planner.locks and (node := state.nodes.get(plan.content.node)):
                if rank(plan.waiter) < rank(pod):
                    follows = attempt.fixed(node) is None
                else:  # it may get the device first, so both have to fit
                    follows = bool(plan.content.victims) and can_follow(attempt, node, plan)
                if follows:
                    yield plan

    def _has_share(self, attempt: Attempt) -> bool:
        """Whether the namespace may close one more device that the pod can use."""
        ways = attempt.pod_claims.holding()
        drivers = {driver for way in ways for matches in way.matches for driver, _ in matches.sets}
        return any(self.displaced(attempt.pod, [(driver, "", "")]) is not None for driver in sorted(drivers))

    def displaced(self, pod: Pod, devices: Iterable[DeviceId]) -> list[Plan] | None:
        """The plans that have to end, so that a pod's namespace stays within its share. None: it cannot."""
        wanted = set(devices)
        others = [
            plan
            for plan in self._plans.by_pod.values()
            if plan.waiter.meta.namespace == pod.meta.namespace
            and plan.waiter.key != pod.key
            and wanted.isdisjoint(plan.content.devices)
        ]
        ended: list[Plan] = []
        for driver, count in Counter(device[0] for device in wanted).items():
            rivals = [p for p in others if p not in ended and any(d[0] == driver for d in p.content.devices)]
            if not rivals:
                continue
            total = sum(len(pool.listed) for pool in self._state.pools.values() if pool.driver == driver)
            excess = (
                count + sum(len(p.content.devices) for p in rivals) - total * self._state.options.closed_share
            )
            for plan in sorted(rivals, key=lambda p: (not p.content.victims, rank(p.waiter)), reverse=True):
                if excess <= 0:
                    break
                if plan.content.victims or rank(plan.waiter) < rank(pod):
                    return None
                ended.append(plan)
                excess -= len(plan.content.devices)
        return ended


def is_within_limits(attempt: Attempt, devices: Iterable[DeviceId] = ()) -> bool:
    return attempt.headroom is None or attempt.headroom.allows_plan(devices)


def may_close(attempt: Attempt) -> bool:
    pod = attempt.pod
    if not is_within_limits(attempt):
        return False
    return not (pod.group or pod.node_name or any(claim.only_joins for claim in attempt.pod_claims.ours))
