"""Connects the taking back of devices to the engine, and decides when a new plan is made.

A plan is made when a new kind of pod is refused, and regularly while pods wait. The caller takes its moves
(`take_moves`), begins them, and says when it is done (`end_round`). No plan is made in between.

No pod is scheduled during a plan, so its work is limited. If it finds no move, the next step makes a plan for
the remaining groups and devices.

Moves come before preemption. A pod causes no preemption and no new node until a plan has been made for it,
and none while pods move for it. It also waits a little for workloads that start or scale.
"""

from collections.abc import Callable, Container, Hashable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from functools import partial
from math import inf
from typing import Final, override

from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.api.findings import Cause, Finding, Variant
from sharing_affinity.api.keys import some
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine import durations, hints
from sharing_affinity.engine.evaluations import Steps, coarser
from sharing_affinity.engine.extension_points import Feature, Help, Resort
from sharing_affinity.engine.features.moves import overlap
from sharing_affinity.engine.features.moves.movers import Movers
from sharing_affinity.engine.features.moves.side_by_side import Move
from sharing_affinity.engine.features.moves.unfinished import UnfinishedMoves
from sharing_affinity.engine.features.plans.repack_admission import RepackAdmission
from sharing_affinity.engine.features.room_planner.leaving import has_left_overs
from sharing_affinity.engine.features.room_planner.options import Obstacles
from sharing_affinity.engine.features.room_planner.planner import Group, may_get_moves
from sharing_affinity.engine.features.room_planner.survey import Survey, survey_steps
from sharing_affinity.engine.features.room_planner.urgency import urgencies
from sharing_affinity.engine.features.take_back.emptying import Emptying
from sharing_affinity.engine.features.take_back.lent_devices import LentDevices
from sharing_affinity.engine.features.take_back.limits import Limits
from sharing_affinity.engine.features.take_back.pauses import Pauses, lack_quota
from sharing_affinity.engine.features.take_back.planner import TakeBackPlan, TakeBackPlanner
from sharing_affinity.engine.features.take_back.policy import OperatorPolicy
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.state.devices.device_index import NotReady
from sharing_affinity.engine.types import Changes, LockPreemption, PodKey, Reason, Unplaced

_GROUPS: Final = 64
"""The most groups of equal pending pods in one plan. If that finds no move, the next groups follow."""
_SURVEY_STEP: Final = 100


class _Outlook(Enum):
    """What the last plan means for a group of equal pending pods."""

    NOT_PLANNED = auto()
    MOVES = auto()
    POSTPONED = auto()
    UNSTEADY = auto()
    NO_MOVES = auto()


_HOPEFUL: Final = (_Outlook.NOT_PLANNED, _Outlook.MOVES, _Outlook.POSTPONED, _Outlook.UNSTEADY)


@dataclass(slots=True)
class _InVain:
    """The groups for which the plans of one survey have found no move, and why."""

    groups: set[Hashable] = field(default_factory=set)
    obstacles: Obstacles = field(default_factory=Obstacles)

    def add(self, plan: TakeBackPlan, groups: Iterable[Hashable]) -> None:
        self.groups.update(groups)
        self.obstacles.add(plan.obstacles)


class TakeBack(Feature):
    resort = Resort.MOVES

    def __init__(self, state: Handle, repack: RepackAdmission) -> None:
        self._repack = repack
        self._state, self.lent, self.limits = state, LentDevices(state), Limits(state)
        self.unfinished, self.pauses = UnfinishedMoves(state), Pauses(state, self.limits)
        self._outlooks: dict[Hashable, _Outlook] = {}
        self._unsteady_since: dict[Hashable, float] = {}
        self._pinned: set[str] = set()
        """The drivers with a device that could be emptied, if its pods could move."""
        self._emptyings: list[Emptying] = []
        self._moves: list[tuple[Move, Pod]] = []
        self._is_round_open = False
        """Whether the caller has yet to begin the moves of the last plan."""
        self._planned_at = self._due_at = -inf
        self._planning: Steps[None] | None = None
        self._is_awaiting = False
        """Whether the plan that is being made waits for reads or CEL evaluations."""
        self._offset = 0
        self._freed = 0
        """The number of emptied devices that `take_freed` has not returned yet."""
        self._now = -inf
        """The time of the present step of planning."""

    @property
    def is_active(self) -> bool:
        """Whether any driver's pods may be moved."""
        options = self._state.options
        return options.repack or (options.move_pods and options.scoring and bool(self._state.spreading))

    @property
    def has_work(self) -> bool:
        """Whether a plan may have moves soon."""
        return any(outlook in _HOPEFUL for outlook in self._outlooks.values())

    # --- changes of pods, claims and the leader ---

    @override
    def pod_changed(self, before: Pod | None, pod: Pod | None, now: float) -> None:
        if self.is_active:
            self.lent.follow(before, pod, now)
        else:
            self.lent.forget_all()
        if before is not None:
            self.limits.pod_changed(before, pod)
        if before is not None and before.move and (pod is None or pod.meta.deleting):
            self._count_freed(before)

    def _count_freed(self, moved: Pod) -> None:
        """Count the devices on which no pod runs any more, now that this moved pod is deleted."""
        emptyings = (one for one in self._emptyings if any(pod.key == moved.key for pod in one.leaving))
        for device in {device for one in emptyings for device in one.devices}:
            if all(pod.meta.deleting or pod.finished for pod in self._state.pods_on(device)):
                self._freed += 1

    @override
    def claim_deallocating(self, claim: Claim, now: float) -> None:
        self.lent.changed_devices(self._state.ledger.devices_of(claim.meta.uid))

    @override
    def new_leader(self, now: float) -> None:
        self.lent.forget_all()
        self._planning, self._due_at = None, -inf
        self._moves, self._is_round_open = [], False

    # --- the pending pods ---

    @override
    def describe(self, pod: Pod, refusal: Unplaced, now: float) -> Unplaced:
        if not self._outlooks:
            return refusal
        return replace(refusal, outlook=self._finding(pod, refusal) or refusal.outlook)

    @override
    def post_filter(self, pod: Pod, refusal: Unplaced, now: float) -> Unplaced:
        if not (self.is_active and may_get_moves(self._state, pod)):
            return refusal
        like = self._state.likeness(pod.key)
        if like not in self._outlooks:
            self._outlooks[like] = _Outlook.NOT_PLANNED
            # In a simulation, time stands still.
            pause = durations.TAKE_BACK_PAUSE if now > self._planned_at else 0.0
            self._due_at = min(self._due_at, self._planned_at + pause)
        return replace(self.describe(pod, refusal, now), hints=refusal.hints | {hints.moves_planned(like)})

    def _finding(self, pod: Pod, refusal: Unplaced) -> Finding | None:
        like = self._state.likeness(pod.key)
        outlook = self._outlooks.get(like)
        if outlook in (_Outlook.MOVES, _Outlook.POSTPONED):
            return Cause.PODS_MOVE()
        if like in self.pauses.found and (refusal.outlook is None or refusal.outlook.lasting):
            return self.pauses.found[like]
        may_evict = self._state.options.lock_preemption == LockPreemption.EVICT
        if outlook is not _Outlook.NO_MOVES or may_evict or refusal.outlook or not refusal.needs_clean_device:
            return None
        if refusal.diagnosis.cordon is not None:
            return None  # an uncordon is the better remedy
        verdicts = (device for node in refusal.diagnosis.nodes for device in node.devices)
        if not (
            devices := [(one.driver, one.pool, one.device) for one in verdicts if one.driver in self._pinned]
        ):
            return None
        return Variant.MOVES_LACK_QUOTA() if lack_quota(self._state, devices) else Cause.PODS_CANNOT_MOVE()

    @override
    def help_for(self, key: PodKey) -> Help | None:
        is_hopeful = bool(self._outlooks) and self._outlooks.get(self._state.likeness(key)) in _HOPEFUL
        return Help.COMING if is_hopeful or self._repack.has_plan_for(key) else None

    @override
    def is_at_work_for(self, pods: Sequence[Pod], is_new: bool, now: float) -> bool:
        return any(self.help_for(pod.key) for pod in pods)

    def advice(self, key: PodKey) -> Finding | None:
        """Name the pods that move for a pending pod and its equals. Only commands may show other tenants."""
        emptyings = [one for one in self._emptyings if key in one.waiting]
        if not emptyings:
            return None
        pods = ["/".join(pod.key) for one in emptyings for pod in one.leaving]
        devices = ["/".join(device[1:]) for one in emptyings for device in one.devices]
        leaving = (pod for one in emptyings for pod in one.leaving if not pod.move)
        if evicted := ["/".join(pod.key) for pod in leaving if overlap.downtime(self._state, pod)]:
            return Variant.THESE_PODS_ARE_DOWN(pods=some(pods), devices=some(devices), evicted=some(evicted))
        return Cause.THESE_PODS_MOVE(pods=some(pods), devices=some(devices))

    @override
    def assumed(self, pod: Pod, now: float) -> None:
        if not self.is_active:
            return
        self.lent.changed(pod)
        for emptying in list(self._emptyings):
            if pod.key in emptying.waiting and not set(self._state.devices_of(pod)).isdisjoint(
                emptying.devices
            ):
                self._open(emptying)

    # --- planning ---

    @override
    def is_busy(self) -> bool:
        return self._planning is not None or _Outlook.NOT_PLANNED in self._outlooks.values()

    def plan_again(self) -> None:
        """Make the next plan without a pause. For simulations, in which time stands still."""
        self._due_at = -inf

    @override
    def spare_time(self, now: float, more: Callable[[], bool]) -> None:
        self._now = now
        if self._planning is None:
            is_due = now >= self._due_at or self.limits.failed_at > self._planned_at
            if not (self._outlooks and is_due) or self._is_round_open:
                return
            self._planning = self._plan_in_steps()
        # After an error, the pods get other help, and the next plan is made after the usual pause.
        planning, self._planning, self._is_awaiting = self._planning, None, False
        try:
            while more() and not self._is_awaiting:
                next(planning)
        except StopIteration:
            return
        except Exception:
            self._end_plan(dict.fromkeys(self._outlooks, _Outlook.NO_MOVES), {})
            raise
        self._planning = planning

    def _plan_in_steps(self) -> Steps[None]:
        state, began = self._state, self._now
        survey = Survey()
        if self._groups() and "PodDisruptionBudget" not in state.population.storage.unseen:
            repack = state.options.repack
            drivers = {driver for driver, _ in state.pools} if repack else state.spreading
            steps = survey_steps(state, drivers, partial(self.lent.can_start_first, now=began), evicts=repack)
            survey = yield from coarser(steps, _SURVEY_STEP)
        limit, in_vain = began + durations.REPACK_READ_LIMIT, _InVain()
        while True:
            movers = Movers(state, self._now, began - durations.WORKLOAD_READ_FRESH)
            revision, groups, known = state.workload_objects.revision, self._groups(), len(survey.kept)
            turn = self._in_turn(groups, in_vain.groups)
            try:
                plan = self._plan(movers, survey, groups, turn[:_GROUPS])
            except NotReady:
                self._is_awaiting = True
                yield
                continue
            if movers.workloads.awaited and self._now < limit:
                while revision == state.workload_objects.revision and self._now < limit:
                    self._is_awaiting = True
                    yield
                continue
            unfinished = [group.like for group in turn if group.like not in plan.finished]
            if not (plan.is_empty and unfinished and self._now < limit):
                break
            # A group is given up if it has used up the work of a plan, and has ruled out no device.
            in_vain.add(plan, plan.finished or (unfinished[:1] if len(survey.kept) == known else ()))
            yield
        if not plan.is_empty:
            plan.obstacles.postponed.update(unfinished)
        plan.obstacles.add(in_vain.obstacles)
        plan.emptyings += self._going_on(groups)
        self._apply(plan, survey, groups)

    def _in_turn(self, groups: Sequence[Group], skipped: Container[Hashable]) -> list[Group]:
        """List the groups to plan for. If one plan cannot have all, another group is first each time."""
        self.limits.expire(self._now)
        exhausted = self.limits.exhausted_namespaces()
        start = self._offset % len(groups) if len(groups) > _GROUPS else 0
        return [
            group
            for group in (*groups[start:], *groups[:start])
            if group.like not in skipped and group.pods[0].meta.namespace not in exhausted
            if not self.pauses.told_to(group)
        ]

    def _groups(self) -> list[Group]:
        """List the groups of equal pods that no node has room for, the most urgent first."""
        state, groups = self._state, []
        if not self.is_active:
            return []
        for answer, keys, _ in state.pending.refused():
            if answer.reason is Reason.NO_NODE and answer.finding is None:
                pods = sorted((state.pods[key] for key in keys), key=_queue_order)
                if pods and may_get_moves(state, pods[0]):
                    groups.append(Group(state.likeness(pods[0].key), pods))
        groups.sort(key=lambda group: _queue_order(group.pods[0]))
        if len(groups) > 1:
            rated = urgencies(state, (pod for group in groups for pod in group.pods))
            groups.sort(key=lambda group: max(rated[pod.key] for pod in group.pods), reverse=True)
        return groups

    def _going_on(self, groups: Sequence[Group]) -> list[Emptying]:
        """List the emptyings that still serve these groups, and update their waiting pods."""
        waiting = {group.like: group.pods for group in groups}
        going_on = [one for one in self._emptyings if one.like in waiting and self._is_going_on(one)]
        going_on = [one for one in going_on if not any(one.holds_back(group.pods[0]) for group in groups)]
        for emptying in going_on:
            emptying.waiting = {pod.key for pod in waiting[emptying.like]}
        return going_on

    def _plan(
        self, movers: Movers, survey: Survey, groups: Sequence[Group], turn: Sequence[Group]
    ) -> TakeBackPlan:
        """Make a plan for those of the pending ``groups`` whose ``turn`` it is."""
        state, released = self._state, self._state.workload_objects.open_moves.released
        if not (survey.sources or released or self._emptyings or self._repack.plans.repacking):
            return TakeBackPlan(finished=[group.like for group in groups])
        if not state.knows_locks():
            raise NotReady(())
        helped = {group.like for group in turn if self._has_other_help(group.pods[0])}
        policy = OperatorPolicy(state, movers, self.limits, self._repack, evicts=state.options.repack)
        for emptying in self._emptyings:  # what workloads had before, and not what they have half-way
            policy.redundancy |= emptying.redundancy
        going_on = self._going_on(groups)
        # A moved pod may go to a device that was emptied for it. It stays closed until the plan ends.
        with self._without([one for one in self._emptyings if one not in going_on]):
            plan = TakeBackPlanner(policy, survey, going_on).plan(
                one for one in turn if one.like not in helped
            )
        plan.finished += helped
        plan.obstacles.postponed |= helped
        return plan

    def _has_other_help(self, pod: Pod) -> bool:
        """Check whether a pod gets devices from unbound pods, or from a plan that repacks for another pod."""
        if (earlier := self._state.help_before(self.resort, pod.key)) is Help.SEARCHING:
            raise NotReady(())
        return earlier is Help.COMING or self._repack.is_served(pod, self._now)

    def _begin_repackings(self, plan: TakeBackPlan) -> None:
        for group, node, devices, victims in plan.repackings:
            try:
                gets_room = self._repack.begin(group.pods[0], node, devices, victims, self._now)
            except NotReady:
                gets_room = True  # the next plan tries again
            if gets_room:
                plan.obstacles.postponed.add(group.like)

    @contextmanager
    def _without(self, emptyings: Sequence[Emptying]) -> Iterator[None]:
        """Simulate that these emptyings have ended."""
        for emptying in emptyings:
            self._state.reservations.remove(emptying)
        try:
            yield
        finally:
            for emptying in emptyings:
                self._state.reservations.add(emptying)

    def _is_going_on(self, emptying: Emptying) -> bool:
        """Check whether a move off these devices is open, or their pods or claims are about to go."""
        state = self._state
        holders = (pod for device in emptying.devices for pod in state.pods_on(device))
        staying = (pod for pod in holders if not (pod.move or pod.meta.deleting))
        if any(self.limits.is_left_alone(pod, self._now) for pod in staying):
            return False  # its move has failed, so the others no longer empty the device
        if not emptying.workloads.isdisjoint(state.workload_objects.open_moves.released):
            return True
        if any(has_left_overs(state, device) for device in emptying.devices):
            return True
        remaining = [pod for device in emptying.devices for pod in state.pods_on(device)]
        are_ending = all(pod.meta.deleting and not state.faults.is_stuck(pod, self._now) for pod in remaining)
        return bool(remaining) and are_ending

    def _apply(self, plan: TakeBackPlan, survey: Survey, groups: Sequence[Group]) -> None:
        state, before = self._state, list(self._emptyings)
        for emptying in plan.emptyings:
            if emptying not in before:
                self._emptyings.append(emptying)
                state.reservations.add(emptying)
        for emptying in before:
            if emptying not in plan.emptyings:
                self._open(emptying)
        self._begin_repackings(plan)
        self._unsteady_since = {
            like: self._unsteady_since.get(like, self._now) for like in plan.obstacles.unsteady
        }
        outlooks = {}
        for group in groups:
            if any(one.like == group.like for one in plan.emptyings):
                outlooks[group.like] = _Outlook.MOVES
            elif group.like in plan.obstacles.postponed:
                outlooks[group.like] = _Outlook.POSTPONED
            elif self._awaits_steady_workloads(group.like):
                outlooks[group.like] = _Outlook.UNSTEADY
            else:
                outlooks[group.like] = _Outlook.NO_MOVES
        self._moves, self._is_round_open = plan.moves, bool(plan.moves)
        self._pinned = survey.pinned | plan.obstacles.pinned
        self._offset += _GROUPS
        unserved = [one for one in groups if outlooks[one.like] in (_Outlook.NO_MOVES, _Outlook.UNSTEADY)]
        self._end_plan(outlooks, self.pauses.find(survey, unserved, self._now))

    def _awaits_steady_workloads(self, like: Hashable) -> bool:
        """Check whether a group still waits for workloads that may move soon. A command cannot wait."""
        until = self._unsteady_since.get(like, -inf) + durations.TAKE_BACK_PATIENCE
        return self._state.workload_objects.on_demand and not self.pauses.is_imitated and self._now < until

    def _end_plan(self, outlooks: dict[Hashable, _Outlook], pauses: dict[Hashable, Finding]) -> None:
        """Store the outlooks of a plan, and requeue the pods whose outlook has changed."""
        changed = [
            like
            for like, outlook in outlooks.items()
            if (self._outlooks.get(like), self.pauses.found.get(like)) != (outlook, pauses.get(like))
        ]
        self._outlooks, self.pauses.found, self._planned_at = outlooks, pauses, self._now
        self._due_at = self._now + (durations.TAKE_BACK_PAUSE if self.has_work else durations.TAKE_BACK_RETRY)
        self._state.note(Changes(frozenset(map(hints.moves_planned, changed))))

    def _open(self, emptying: Emptying) -> None:
        self._emptyings.remove(emptying)
        self._state.reservations.remove(emptying)
        self._state.note(Changes(self._state.freed(emptying.devices)))

    # --- for the caller that moves the pods ---

    def take_moves(self) -> list[tuple[Move, Pod]]:
        """Return the moves to begin, in order, each with the pending pod that it serves."""
        moves, self._moves = self._moves, []
        return moves

    def take_freed(self) -> int:
        """Return the number of devices that moves have emptied since the last call."""
        freed, self._freed = self._freed, 0
        return freed

    def note_begun(self, move: Move, waiting: Pod, now: float) -> None:
        """Record that a move has begun, and tell the owner of the moved pod why."""
        self.limits.note_begun(move.pod, move.source, waiting, now)
        if workload := workload_of(move.pod):
            devices = ", ".join("/".join(device[1:]) for device in move.source)
            message = f"pod {move.pod.meta.name} is replaced, to free {devices} for a waiting pod"
            self._state.events.on_workload(workload, NoticeReason.MOVING_POD, message, is_warning=False)

    def end_round(self) -> None:
        """Allow the next plan, because the moves of `take_moves` have begun or were given up."""
        self._is_round_open = False


def _queue_order(pod: Pod) -> tuple[int, str, PodKey]:
    return -pod.priority, pod.meta.created, pod.key
