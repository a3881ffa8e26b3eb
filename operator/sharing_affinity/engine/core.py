"""The engine's interface: objects go in, decisions come out.

The caller observes events, extracts keys, lets the engine decide (:meth:`Engine.work`), writes the
placements, and reports how each write ended: confirm, forget, reject or doubt.

Commands and reporters read the cluster through ``reports``, and pass ``handle`` whole to planners. Only the
few modules that drive the engine use ``state``; `tests/unit/engine/test_interface.py` lists them.
"""

import weakref
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial

from sharing_affinity.allocator import Selectors
from sharing_affinity.api import KubernetesVersion, Record
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.names import NODE_GROUP_KIND
from sharing_affinity.engine import durations
from sharing_affinity.engine.cycle import SchedulingCycle, found_no_node
from sharing_affinity.engine.deallocations import Deallocations
from sharing_affinity.engine.evaluations import Evaluations, final_answer
from sharing_affinity.engine.features.advice import advice
from sharing_affinity.engine.features.node_groups.feature import NodeGroups
from sharing_affinity.engine.features.node_groups.planning.planner import NodePlanner
from sharing_affinity.engine.features.plans.repack_admission import RepackAdmission
from sharing_affinity.engine.features.preemption.feature import Preemption
from sharing_affinity.engine.features.preemption.giving_way import GivingWay
from sharing_affinity.engine.features.rollouts.feature import Rollouts
from sharing_affinity.engine.features.take_back.feature import TakeBack
from sharing_affinity.engine.follow_ups import FollowUps
from sharing_affinity.engine.handle import AutoscalingHandle, Handle
from sharing_affinity.engine.placement.placer import BRIEF, Placer
from sharing_affinity.engine.queue.extraction_queue import ExtractionQueue
from sharing_affinity.engine.queue.pending_pods import Turn
from sharing_affinity.engine.reports import lock_table
from sharing_affinity.engine.reports.interface import Reports
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.device_index import NotReady
from sharing_affinity.engine.state.what_if import any_share
from sharing_affinity.engine.types import (
    Changes,
    Deallocation,
    Decided,
    Decision,
    Event,
    Options,
    Placed,
    PodKey,
    Review,
    makes_plans,
)


class Engine:
    """Allocates devices to the claims of pending pods.

    *Confirmed* allocations were observed. *Assumed* allocations were decided, and their writes are not
    observed yet. Both count, except where a method says otherwise.

    The public attributes are the parts that the engine wires together, for callers to use directly.
    """

    def __init__(
        self,
        options: Options | None = None,
        extractions: ExtractionQueue | None = None,
        selectors: Selectors | None = None,
    ) -> None:
        """``extractions`` and ``selectors`` are caches that several engines may share."""
        options = options or Options()
        self.state = ClusterState(options, extractions, selectors)
        self._evaluations = Evaluations(self.state)
        self.placer = Placer(self.state)
        self.reports = Reports(self.state, self.placer.reader, self._evaluations)
        self.workload_objects = self.state.workload_objects
        """The controllers and templates that the engine wants. The caller reads them, and notes them here."""
        self.follow_ups = FollowUps(self.state)
        self._cycle = SchedulingCycle(self.state, self.placer)
        self.handle = handle = Handle(self.state, self.placer, self._evaluations)
        self.rollouts = Rollouts(handle)
        self.node_groups = NodeGroups(AutoscalingHandle(self.state, self.placer, self._evaluations))
        self._giving_way = GivingWay(handle)
        self.preemption = Preemption(handle, self._giving_way)
        self.state.switch(self.rollouts, on=True)
        self.state.switch(self._giving_way, on=True)
        self.take_back = TakeBack(handle, RepackAdmission(self.preemption.admission))
        if options.move_pods:
            self.state.lender = weakref.proxy(self.take_back.lent)
        self.state.switch(self.take_back, on=options.move_pods)
        self.state.switch(self.preemption, on=makes_plans(options))
        self.state.routes[NODE_GROUP_KIND] = self.node_groups.route
        self.node_planner = NodePlanner(self.node_groups)
        self._deallocations = Deallocations(self.state, self.placer.misfit)
        self._note = self.state.note

    # --- observing ---

    def observe(self, event: Event, now: float = 0.0) -> Changes:
        """Apply an event. An invalid object is refused alone and reported in the changes; nothing is raised.

        Late events have no effect: an older resourceVersion, an object with a deleted UID, the deletion of
        another UID. A claim with an allocation ends its assumption.
        """
        return self._note(self.state.observe(event, now))

    def take(self, kind: str, view: object, now: float = 0.0) -> Changes:
        """Apply an added or changed object that the caller has parsed already. See :meth:`observe`."""
        return self._note(self.state.take(kind, view, now))

    def follow(self, version: KubernetesVersion, now: float = 0.0) -> Changes:
        """Allocate as this version of Kubernetes from now on, and decide on every pending pod again."""
        if version == self.state.options.kubernetes_version:
            return Changes()
        changes = self._note(self.state.follow(version, now))
        self.state.pending.renew()
        return changes

    def extract(self, budget: int = 1) -> int:
        """Do at most ``budget`` steps of the queued CEL evaluations and pool updates.

        A step evaluates one extractor or one selector, or looks at one pool. The CEL cost limit bounds its
        time. Returns a lower bound for the number of remaining steps. Call this before deciding, until it
        returns 0.
        """
        return self._evaluations.run(budget)

    def settle(self) -> Changes:
        """Return and forget the changed pools and slices, and the invalid objects, since the last call."""
        (pools, slices, problems), self.state.unreported = self.state.unreported, (set(), set(), [])
        slices |= lock_table.slices_of(self.state, self.state.extractor_health.changed())
        return Changes(pools=frozenset(pools), slices=frozenset(slices), problems=tuple(problems))

    # --- deciding ---

    def work(
        self, now: float, new_uuid: Callable[[], str], more: Callable[[], bool] = lambda: True
    ) -> tuple[Decided, ...]:
        """Decide on pending pods in order, until none is due or ``more()`` is false.

        Placements are assumed at once, so that the next decision takes them into account. If a namespace has
        used more than its share of work (:mod:`debts`), its pod waits for the next call, unless it is the
        first pod of this call.
        """
        if self.state.device_index.busy:
            self._note(Changes(self.state.device_index.nearly_done()))
        is_new_leader = now < self.state.pending.leading_since + durations.TAKEOVER_CEL_WAIT
        if self.state.holders.unextracted and is_new_leader:
            return ()  # the first pods would be refused for locks that are known in a moment
        decided: list[Decided] = []
        pending, debts = self.state.pending, self.state.debts
        while more():
            # The results so far do not wait for a long turn.
            most = 0 if decided else self._evaluations.least_debt()
            if (turn := pending.next(now, debts.of_pods, most)) is None:
                break
            debts.begin_decision(pod := self.state.pods[turn.pod], self.state.open_claims(pod))
            self.placer.turn_of = None if pod.group else pod.key
            try:
                decided += self._cycle.take(turn, now, new_uuid, self.decide)
            finally:
                self.placer.turn_of = None
            debts.end_decision()
        return tuple(decided)

    def run_until_settled(
        self, now: float, new_uuid: Callable[[], str], *, explains: bool = True
    ) -> Iterator[Decided]:
        """Decide on pending pods until nothing changes, and yield each decision.

        Time does not advance, so back-offs are skipped. Without ``explains``, a refusal lacks the reasons of
        most nodes, which are most of its cost.
        """
        pending = self.state.pending
        decide = self.decide if explains else partial(self._cycle.decide, detail=BRIEF)

        def make_plans(*, of_moves: bool) -> None:
            self._giving_way.spare_time(now, lambda: True)
            if of_moves:
                self.take_back.spare_time(now, lambda: True)
            if self._preempts():
                self.preemption.spare_time(now, lambda: True)

        def next_turn(*, of_moves: bool) -> Turn | None:
            final_answer(partial(make_plans, of_moves=of_moves), self.extract)
            if (turn := pending.next(now)) is None:
                pending.hurry()
            return turn or pending.next(now)

        self.placer.read_pending_pods(self.extract)
        # Moves are planned once for all refused pods, and not after each.
        while turn := next_turn(of_moves=False) or next_turn(of_moves=True):
            yield from self._cycle.take(turn, now, new_uuid, decide)

    def decide(self, pod: PodKey, now: float, new_uuid: Callable[[], str]) -> Decision:
        """Decide where the claims of a pod go. Changes nothing but the queue of :meth:`extract`.

        ``new_uuid`` creates share IDs. ``now`` becomes the allocationTimestamp, in whole seconds.
        """
        return self._cycle.decide(pod, now, new_uuid)

    def explain(self, pod: PodKey, now: float) -> Decision:
        """Decide on a pod without allocating anything, and give the reasons of every node.

        If no node fits, the refusal also says what is being done for the pod, which setting of the operator
        would help, or that its rollout is stuck.
        """
        decision = self._cycle.decide(pod, now, any_share, detail=1 << 30)
        if found_no_node(decision):
            stalls, admission = self.rollouts.stalls, self.preemption.admission
            with suppress(NotReady):
                if outlook := self.placer.attempt(pod, now, self._giving_way.outlook):
                    return replace(decision, outlook=outlook, stall=None)
                if moves := self.take_back.advice(pod):
                    return replace(decision, advice=moves, stall=None)
                stall = stalls.judge(self.state.pods[pod], now)
                is_paused = self.take_back.pauses.of(pod) is not None
                setting = admission.attempt(pod, now, partial(advice, admission, is_paused=is_paused))
                if stall is None:
                    return replace(decision, advice=setting)
                budget = setting if setting and setting.cause is Cause.BUDGET_IN_THE_WAY else None
                return replace(decision, stall=stall, outlook=None, advice=budget)
        return decision

    def plan(self, now: float, more: Callable[[], bool] = lambda: True) -> None:
        """Let each feature do its background work, until ``more()`` is false.

        Features plan preemptions and moves for refused pods, and check whether rollouts are stuck.
        """
        for feature in self.state.features:
            feature.spare_time(now, more)

    def review_plans(self, now: float) -> Review:
        """End the failed preemption plans, and return the API requests that the remaining plans need."""
        return self.preemption.review(now) if self._preempts() else Review()

    def resume_plans(self, now: float) -> None:
        """Continue the preemption plans that are stored in pods, and drop all other plans.

        A new leader calls this before its first decision.
        """
        self.state.workload_objects.wanted.clear()  # of questions in the middle of the first lists
        if not self._preempts() and any(pod.plan for pod in self.state.pods.values()):
            self.state.switch(self.preemption, on=True)  # only to remove these plans
        for feature in self.state.features:
            feature.new_leader(now)
        self.state.inherit_refusals()
        self.state.pending.take_over(now)

    def _preempts(self) -> bool:
        return self.preemption in self.state.features

    def deallocations(self, now: float, *, only_urgent: bool = False) -> tuple[Deallocation, ...]:
        """Return the due steps to deallocate claims that no running pod uses.

        Those that a pod of higher priority waits for come first. Call this after changes, and regularly.
        With ``only_urgent``, the call is quick and returns only those.
        """
        if only_urgent:
            return tuple(self._giving_way.deallocations(now))
        others = self._deallocations.due(now, lambda pod: self.decide(pod, now, any_share))
        return (*self._giving_way.deallocations(now), *others)

    # --- results of writes ---

    def assume(self, placement: Placed) -> Changes:
        """Count the claims of a placement as allocated, until the watch shows them or they are forgotten."""
        return self._cycle.assume(placement)

    def confirm(self, uid: str, resource_version: str = "", attempt: str = "") -> Changes:
        """Note that the API server has stored a claim's allocation with this resourceVersion.

        The claim stays assumed until the watch shows the allocation. Idempotent.
        """
        return self._note(self.state.confirm(uid, resource_version, attempt))

    def forget(self, uid: str, attempt: str = "") -> Changes:
        """Drop the assumed allocation of a claim, because its write has certainly failed.

        ``attempt`` is the id in the claim's record.

        Idempotent. A confirmed allocation is not forgotten.
        """
        assumption = self.state.assumed.get(uid)
        if assumption is not None and assumption.confirmed:
            return Changes()
        return self._note(self.state.release_assumption(uid, attempt))

    def reject(self, uid: str, attempt: str) -> Changes:
        """Drop the assumed allocation of a claim, because the API server has refused the write.

        Unlike :meth:`forget`, this lets other pods go first, since the next write may be refused as well.
        """
        assumption = self.state.assumed.get(uid)
        if assumption is not None:
            self.state.pending.let_pass(assumption.pod)
        return self.forget(uid, attempt)

    def doubt(self, uid: str) -> Changes:
        """Note that the write of a claim's allocation got no answer.

        The claim keeps its devices and gets no new decision, until the watch shows the allocation or the
        write is forgotten.
        """
        return self._note(self.state.doubt(uid))

    def refuted(self, uid: str, lost: Record | None) -> Changes:
        """Drop the assumed allocation of a claim, because its unanswered write can no longer succeed.

        ``lost`` is the record of that write, from `ClusterState.lost`. Nothing happens if the claim no longer
        waits for the same write.
        """
        return self.forget(uid) if lost is not None and self.state.lost(uid) is lost else Changes()
