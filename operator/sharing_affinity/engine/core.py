"""The engine's interface: objects go in, decisions come out.

The caller observes events, extracts keys, lets the engine decide (:meth:`Engine.work`), writes the
placements, and reports how each write ended: confirm, forget, reject or doubt.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from math import inf
from typing import Any

from sharing_affinity.affinity.extraction import RequestKeys
from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.allocator import Selectors
from sharing_affinity.api import DeviceClass, KubernetesVersion, Pod, Record
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.names import NODE_GROUP_KIND
from sharing_affinity.engine import audit, durations
from sharing_affinity.engine.audit import STEP
from sharing_affinity.engine.cycle import SchedulingCycle, found_no_node
from sharing_affinity.engine.deallocations import Deallocations
from sharing_affinity.engine.evaluations import Evaluations, at_once, final_answer
from sharing_affinity.engine.features.advice import advice
from sharing_affinity.engine.features.drains import Drains, DrainSearch
from sharing_affinity.engine.features.moves.unfinished import UnfinishedMoves
from sharing_affinity.engine.features.node_groups.feature import NodeGroups
from sharing_affinity.engine.features.node_groups.fleet import Fleet, fleet_of
from sharing_affinity.engine.features.node_groups.kept_nodes import KeptNodes
from sharing_affinity.engine.features.node_groups.planning.planner import NodePlanner
from sharing_affinity.engine.features.node_groups.planning.requests import request_for
from sharing_affinity.engine.features.node_groups.scale_up import ScaleUp
from sharing_affinity.engine.features.preemption.feature import Preemption
from sharing_affinity.engine.features.preemption.giving_way import GivingWay
from sharing_affinity.engine.features.rebalancing.planner import Planner
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.engine.features.repacking.feature import Repacking
from sharing_affinity.engine.features.rollouts.feature import Rollouts
from sharing_affinity.engine.follow_ups import FollowUps
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.idle_devices import IdleReason, idle_reasons
from sharing_affinity.engine.placement.claims.pod_claims import PodClaims
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.placement.ranking.room import shortage
from sharing_affinity.engine.placement.ranking.scores import ranked_nodes
from sharing_affinity.engine.placement.refusals.hidden import hidden_device
from sharing_affinity.engine.queue.debts import SHORT
from sharing_affinity.engine.queue.extraction_queue import ExtractionQueue
from sharing_affinity.engine.reports import capacity, device_users, lock_table, mixed_keys
from sharing_affinity.engine.reports.inventory import Inventory, inventory
from sharing_affinity.engine.reports.reservations import Reserved, reservations
from sharing_affinity.engine.reports.waiting import Category, Waiting, waiting_pods
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.device_index import NotReady, TooManySignatures
from sharing_affinity.engine.state.stuck import Stuck, stuck_on
from sharing_affinity.engine.state.what_if import any_share
from sharing_affinity.engine.types import (
    Changes,
    ClaimWrite,
    Deallocation,
    Decided,
    Decision,
    DriverStatus,
    Event,
    FollowUp,
    MixedDevice,
    Notice,
    NotServed,
    Options,
    Placed,
    PodKey,
    PoolId,
    PoolLocks,
    Preempting,
    Reason,
    Review,
    SliceStatus,
    Unplaced,
    makes_plans,
)
from sharing_affinity.engine.workloads.reader import Workloads


def _is_foreign(answer: Unplaced | NotServed) -> bool:
    cause = answer.finding.cause if answer.finding is not None else None
    return answer.reason is Reason.NOT_OURS and cause is Cause.OTHER_SCHEDULER


class Engine:
    """Allocates devices to the claims of pending pods.

    *Confirmed* allocations were observed. *Assumed* allocations were decided, and their writes are not
    observed yet. Both count, except where a method says otherwise.
    """

    def __init__(
        self,
        options: Options | None = None,
        extractions: ExtractionQueue | None = None,
        selectors: Selectors | None = None,
    ) -> None:
        """``extractions`` and ``selectors`` are caches that several engines may share."""
        self.options = options or Options()
        self._state = ClusterState(self.options, extractions, selectors)
        self._evaluations = Evaluations(self._state)
        self._placer = Placer(self._state)
        self._follow_ups = FollowUps(self._state)
        self._cycle = SchedulingCycle(self._state, self._placer)
        self._handle = handle = Handle(self._state, self._placer, self._evaluations)
        self._rollouts, self._node_groups = Rollouts(handle), NodeGroups(handle)
        self._giving_way = GivingWay(handle)
        self._preemption = (Repacking if self.options.repack else Preemption)(handle, self._giving_way)
        self._state.switch(self._rollouts, on=True)
        self._state.switch(self._giving_way, on=True)
        self._state.switch(self._preemption, on=makes_plans(self.options))
        self._state.routes[NODE_GROUP_KIND] = self._node_groups.route
        self._node_planner = NodePlanner(handle, self._node_groups)
        self.unfinished_moves = UnfinishedMoves(handle)
        self.failures = self._state.failures
        self.kept_nodes = KeptNodes(handle, self._node_groups)
        self._deallocations = Deallocations(self._state, self._placer.misfit)
        self._note = self._state.note

    @property
    def extractions(self) -> ExtractionQueue:
        """The queue of CEL evaluations that extract affinity keys from claims."""
        return self._state.extractions

    @property
    def workloads(self) -> Workloads:
        """A reader that predicts what the controller of a pod would do."""
        return self._state.workloads()

    def observe(self, event: Event, now: float = 0.0) -> Changes:
        """Apply an event. An invalid object is refused alone and reported in the changes; nothing is raised.

        Late events have no effect: an older resourceVersion, an object with a deleted UID, the deletion of
        another UID. A claim with an allocation ends its assumption.
        """
        return self._note(self._state.observe(event, now))

    def take(self, kind: str, view: object, now: float = 0.0) -> Changes:
        """Apply an added or changed object that the caller has parsed already. See :meth:`observe`."""
        return self._note(self._state.take(kind, view, now))

    def follow(self, version: KubernetesVersion, now: float = 0.0) -> Changes:
        """Allocate as this version of Kubernetes from now on, and decide on every pending pod again."""
        if version == self.options.kubernetes_version:
            return Changes()
        changes = self._note(self._state.follow(version, now))
        self.options = self._state.options
        self.renew()
        return changes

    def extract(self, budget: int = 1) -> int:
        """Do at most ``budget`` steps of the queued CEL evaluations and pool updates.

        A step evaluates one extractor or one selector, or looks at one pool. The CEL cost limit bounds its
        time. Call this before deciding, until it returns 0. Returns the minimum number of remaining steps.
        """
        return self._evaluations.run(budget)

    def settle(self) -> Changes:
        """Return all changes since the last call."""
        (pools, slices, problems), self._state.unreported = self._state.unreported, (set(), set(), [])
        slices |= lock_table.slices_of(self._state, self._state.extractor_health.changed())
        return Changes(pools=frozenset(pools), slices=frozenset(slices), problems=tuple(problems))

    def work(
        self, now: float, new_uuid: Callable[[], str], more: Callable[[], bool] = lambda: True
    ) -> tuple[Decided, ...]:
        """Decide on pending pods in order, until none is due or ``more()`` is false.

        Placements are assumed at once, so that the next decision takes them into account. If a namespace has
        used more than its share of work (:mod:`debts`), its pod waits for the next call, unless it is the
        first pod of this call.
        """
        if self._state.device_index.busy:
            self._note(Changes(self._state.device_index.nearly_done()))
        is_new_leader = now < self._state.pending.leading_since + durations.TAKEOVER_CEL_WAIT
        if self._state.holders.unextracted and is_new_leader:
            return ()  # the first pods would be refused for locks that are known in a moment
        decided: list[Decided] = []
        pending, debts = self._state.pending, self._state.debts
        while more():
            # The results so far do not wait for a long turn.
            most = 0 if decided else self._evaluations.least_debt()
            if (turn := pending.next(now, debts.of_pods, most)) is None:
                break
            debts.begin_decision(pod := self._state.pods[turn.pod], self._state.open_claims(pod))
            self._placer.turn_of = None if pod.group else pod.key
            try:
                decided += self._cycle.take(turn, now, new_uuid, self.decide)
            finally:
                self._placer.turn_of = None
            debts.end_decision()
        return tuple(decided)

    def run_until_settled(self, now: float, new_uuid: Callable[[], str]) -> Iterator[Decided]:
        """Decide on pending pods until nothing changes, and yield each decision.

        Time does not advance, so back-offs are skipped.
        """
        pending = self._state.pending

        def make_plans() -> None:
            self._giving_way.spare_time(now, lambda: True)
            if self._preempts():
                self._preemption.spare_time(now, lambda: True)

        self._read_pending_pods()
        while True:
            final_answer(make_plans, self.extract)
            if (turn := pending.next(now)) is None:
                pending.hurry()
            if (turn := turn or pending.next(now)) is None:
                return
            yield from self._cycle.take(turn, now, new_uuid, self.decide)

    def _read_pending_pods(self) -> None:
        """Evaluate the selectors and keys of all undecided pods, if a driver has `allocationPolicy: Spread`.

        The first decision then knows which devices the other pods need.
        """
        if not self._state.spreading:
            return
        for key in self.undecided():
            with suppress(TooManySignatures):
                final_answer(partial(self.claim_keys, key), self.extract)

    def waiting(self) -> Counter[Reason]:
        """Count the pending pods by the reason why they wait."""
        return self._state.pending.reasons()

    def pending(self) -> int:
        """Count the pending pods, except for the pods that another scheduler can place alone."""
        others = sum(len(pods) for answer, pods, _ in self._state.pending.refused() if _is_foreign(answer))
        return len(self._state.pending) - others

    def undecided(self) -> tuple[PodKey, ...]:
        """List the pending pods that have had no decision since they were created or changed."""
        return tuple(self._state.pending.unanswered())

    def unsettled(self) -> Mapping[str, tuple[str, str]]:
        """Return the claims whose allocation write has an unknown outcome, and may still be applied.

        The result maps the claim's UID to its namespace and name.
        """
        return self._state.unsettled()

    def old_records(self) -> Mapping[str, tuple[str, str]]:
        """Return the unallocated claims whose record annotation is no longer needed, by UID."""
        state = self._state
        left = state.open_records.keys() - state.assumed.keys() - state.unsettled().keys()
        left -= {
            uid for uid, cleared in state.node_backoff.cleared.items() if cleared.gave_way_at is not None
        }
        return {uid: state.open_records[uid] for uid in left}

    def next_at(self) -> float:
        """Return the time at which the next pending pod is due, if no event comes first."""
        return self._state.pending.next_at()

    def renew(self) -> None:
        """Decide on every pending pod again."""
        self._state.pending.renew()

    def pods(self) -> tuple[PodKey, ...]:
        """List the pending pods, sorted by descending priority, creationTimestamp, namespace and name."""
        return self._state.pending.in_order()

    def decide(self, pod: PodKey, now: float, new_uuid: Callable[[], str]) -> Decision:
        """Decide where the claims of a pod go. Changes nothing but the queue of :meth:`extract`.

        ``new_uuid`` creates share IDs. ``now`` becomes the allocationTimestamp, in whole seconds.
        """
        return self._cycle.decide(pod, now, new_uuid)

    def explain(self, pod: PodKey, now: float) -> Decision:
        """Return the decision for a pod as :meth:`decide` does, with details for every node and with
        advice."""
        decision = self._cycle.decide(pod, now, any_share, detail=1 << 30)
        if found_no_node(decision):
            stalls, admission = self._rollouts.stalls, self._preemption.admission
            with suppress(NotReady):
                if outlook := self._placer.attempt(pod, now, self._giving_way.outlook):
                    return replace(decision, outlook=outlook, stall=None)
                stall = stalls.judge(self._state.pods[pod], now)
                setting = admission.attempt(pod, now, partial(advice, admission))
                if stall is None:
                    return replace(decision, advice=setting)
                budget = setting if setting and setting.cause is Cause.BUDGET_IN_THE_WAY else None
                return replace(decision, stall=stall, outlook=None, advice=budget)
        return decision

    def plan(self, now: float, more: Callable[[], bool] = lambda: True) -> None:
        """Plan preemptions for refused pods, and check whether their rollouts are stuck.

        Stops when ``more()`` is false.
        """
        for feature in self._state.features:
            feature.spare_time(now, more)

    def judge_rollouts(self, now: float, more: Callable[[], bool] = lambda: True) -> None:
        """Check whether the rollouts of refused pods are stuck, until ``more()`` is false.

        This is only the part of :meth:`plan` that refused pods wait for.
        """
        self._rollouts.stalls.review(now, more, only_owed=True)

    def judge_rollouts_at(self) -> float:
        """Return the time at which :meth:`judge_rollouts` is due.

        It is never due while hundreds of pods wait in the queue.
        """
        return self._rollouts.stalls.owed_at()

    def _preempts(self) -> bool:
        return self._preemption in self._state.features

    def review_plans(self, now: float) -> Review:
        """End the failed preemption plans, and return the API requests that the remaining plans need."""
        return self._preemption.review(now) if self._preempts() else Review()

    def expects_plans(self) -> bool:
        """Check whether :meth:`plan` and :meth:`review_plans` have to be called soon, also if nothing
        changes.
        """
        return any(feature.is_busy() for feature in self._state.features)

    def resume_plans(self, now: float) -> None:
        """Continue the preemption plans that are stored in pods, and drop all other plans.

        A new leader calls this before its first decision.
        """
        self._state.workload_objects.wanted.clear()  # of questions in the middle of the first lists
        if not self._preempts() and any(pod.plan for pod in self._state.pods.values()):
            self._state.switch(self._preemption, on=True)  # only to remove these plans
        for feature in self._state.features:
            feature.new_leader(now)
        self._state.inherit_refusals()
        self._state.pending.take_over(now)

    def plans(self) -> tuple[Preempting, ...]:
        """List the current preemption plans, sorted by the namespace and name of the preemptor."""
        return tuple(self._preemption.described())

    def reservations(self, now: float) -> tuple[Reserved, ...]:
        """List the devices that are fully or partly reserved, with the owner of each reservation."""
        return reservations(self._state, now)

    def scale_up(
        self, now: float, resting: frozenset[str] = frozenset(), namespace: str = ""
    ) -> Generator[None, None, ScaleUp]:
        """Plan the new nodes that refused pods need, in short steps. Events may come between two steps.

        ``resting`` has the UIDs of the pods in a back-off. These pods, and pods equal to them, are left out.
        If ``namespace`` (that of the placeholder pods) is given, the plan also has the parts that only the
        operator acts on.
        """
        helps = self._preemption.plans.helps if isinstance(self._preemption, Repacking) else None
        return self._node_planner.plan(now, resting, helps, namespace)

    def queue_revision(self) -> int:
        """Return a counter that changes whenever the set of pods without a feasible node changes.

        A change means that new nodes have to be planned soon.
        """
        return self._state.pending.revision + self._preemption.admission.revision

    def scale_up_at_once(self, now: float) -> ScaleUp:
        """Plan the new nodes that refused pods need, without pauses. See :meth:`scale_up`."""
        return at_once(self.scale_up(now))

    def fleet(self, group: str, namespace: str, now: float = 0.0) -> Fleet | None:
        """Return the nodes of a node group, and its placeholder pods in ``namespace``.

        Returns None if the group does not exist.
        """
        return fleet_of(self._handle, self._node_groups, group, namespace, now)

    def orphans(self, namespace: str) -> list[Pod]:
        """List the placeholder pods in ``namespace`` whose node group is not known."""
        return self._node_groups.orphans(namespace)

    def claim_keys(self, pod: PodKey) -> tuple[RequestKeys, ...]:
        """Return the affinity keys of a pending pod's claims. Call after :meth:`explain`."""
        pod_claims = self._placer.reader.open(pod)
        return tuple(self._placer.reader.claim_keys(pod_claims)) if isinstance(pod_claims, PodClaims) else ()

    def assume(self, placement: Placed) -> Changes:
        """Count the claims of a placement as allocated, until the watch shows them or they are forgotten."""
        return self._cycle.assume(placement)

    def confirm(self, uid: str, resource_version: str = "", attempt: str = "") -> Changes:
        """Note that the API server has stored a claim's allocation with this resourceVersion.

        The claim stays assumed until the watch shows the allocation. Idempotent.
        """
        return self._note(self._state.confirm(uid, resource_version, attempt))

    def forget(self, uid: str, attempt: str = "") -> Changes:
        """Drop the assumed allocation of a claim, because its write has certainly failed.

        ``attempt`` is the id in the claim's record.

        Idempotent. A confirmed allocation is not forgotten.
        """
        assumption = self._state.assumed.get(uid)
        if assumption is not None and assumption.confirmed:
            return Changes()
        return self._note(self._state.release_assumption(uid, attempt))

    def reject(self, uid: str, attempt: str) -> Changes:
        """Drop the assumed allocation of a claim, because the API server has refused the write.

        Unlike :meth:`forget`, this lets other pods go first, since the next write may be refused as well.
        """
        assumption = self._state.assumed.get(uid)
        if assumption is not None:
            self._state.pending.let_pass(assumption.pod)
        return self.forget(uid, attempt)

    def doubt(self, uid: str) -> Changes:
        """Note that the write of a claim's allocation got no answer.

        The claim keeps its devices and gets no new decision, until the watch shows the allocation or the
        write is forgotten.
        """
        return self._note(self._state.doubt(uid))

    def lost(self, uid: str) -> Record | None:
        """Return the record of a claim's allocation write that got no answer, if this replica sent the
        write."""
        assumption = self._state.assumed.get(uid)
        return assumption.record if assumption is not None and assumption.doubtful else None

    def refuted(self, uid: str, lost: Record | None) -> Changes:
        """Drop the assumed allocation of a claim, because its unanswered write can no longer succeed.

        ``lost`` is the result of :meth:`lost`. A later write of the claim is not affected.
        """
        return self.forget(uid) if lost is not None and self.lost(uid) is lost else Changes()

    def awaits(self, write: ClaimWrite) -> bool:
        """Check whether the claim is assumed because of this write, and not of a later one."""
        assumption = self._state.assumed.get(write.uid)
        return assumption is not None and assumption.record is write.record

    def assumed(self) -> tuple[str, ...]:
        """Return the UIDs of the claims whose allocation is decided, but not yet shown by the watch."""
        return tuple(self._state.assumed)

    def misfit(self, pod: PodKey) -> Finding | None:
        """Return why a pod cannot run on the node that its claims select, even if kube-scheduler preempts
        there.
        """
        return self._placer.misfit(pod)

    def nodes_for(self, pod: PodKey) -> list[str]:
        """List the nodes that kube-scheduler could give to a pod without claims, the best node first."""
        return ranked_nodes(self._state, self._placer.reader, pod)

    def hidden_device(self, pod: PodKey, now: float) -> Finding | None:
        """Find a device that a refused pod would get without its node selector and required node affinity."""
        return final_answer(lambda: self._placer.attempt(pod, now, hidden_device), self.extract)

    def pinned_node(self, pod: PodKey) -> str:
        """Return the node that the claims of a pod select, if all of them are allocated; otherwise empty."""
        return self._state.pinned_if_whole(pod)

    def deallocations(self, now: float) -> tuple[Deallocation, ...]:
        """Return the next steps to deallocate unused claims. Call this after changes, and regularly."""
        others = self._deallocations.due(now, lambda pod: self.decide(pod, now, any_share))
        return (*self.urgent_deallocations(now), *others)

    def urgent_deallocations(self, now: float) -> tuple[Deallocation, ...]:
        """Return only the deallocations that a pod of higher priority waits for.

        This is the quick part of :meth:`deallocations`.
        """
        return tuple(self._giving_way.deallocations(now))

    def follow_ups(self, now: float) -> tuple[FollowUp, ...]:
        """Return the requests that are due to get pods with allocated claims bound to their nodes.

        Also queues an Event for each pod that was bound to another node than that of its claims.
        """
        self._state.notices.extend(audit.newly_misplaced(self._state, now))
        return self._follow_ups.due(now)

    def expects_follow_ups(self) -> bool:
        """Check whether :meth:`follow_ups` has to be called soon, also if nothing changes."""
        return self._follow_ups.expected

    def checked(self, check: FollowUp) -> None:
        """End the cool-down of a deallocated claim, so that the claim may be allocated on another node.

        Call this when the API server shows the pod of a `Step.CHECK` without a node and without a nomination.
        """
        self._follow_ups.checked(check)

    def missing_costs(self, owner_uid: str) -> list[tuple[Pod, int]]:
        """Return the pod deletion costs that still have to be written to the pods of a controller."""
        if not (costs := self._rollouts.costs.due(owner_uid)):
            self._state.workload_objects.lacking_costs.pop(owner_uid, None)  # until one of its pods changes
        return costs

    def stop_keeping(self) -> bool:
        """End all reservations of devices for restarting workloads. Returns whether there were any.

        This is for callers whose time does not advance.
        """
        if was_keeping := self._rollouts.restarts.release_all():
            self.renew()
        return was_keeping

    def withdrawn(self) -> tuple[str, ...]:
        """Return the UIDs of the assumed claims whose allocation must no longer be written.

        Since the last call, their devices were given back to kube-scheduler, or to a pod of higher priority.
        """
        found = tuple(self._state.withdrawn)
        self._state.withdrawn.clear()
        return found

    def notices(self) -> tuple[Notice, ...]:
        """Return the problems to report as Events that were found since the last call."""
        found = tuple(self._state.notices)
        self._state.notices.clear()
        return found

    def lock_table(self, pools: Iterable[PoolId] | None = None) -> tuple[PoolLocks, ...]:
        """Return the lock state of all affinity pools, or of some, sorted by driver and pool."""
        return lock_table.lock_table(self._state, pools)

    def device_uses(self, pools: Iterable[PoolId]) -> tuple[capacity.DeviceUse, ...]:
        """Return the devices of these affinity pools, with their capacity."""
        return tuple(capacity.device_uses(self._state, pools))

    def down_nodes(self) -> frozenset[str]:
        """Return the names of the nodes that are not ready, unreachable or out of service."""
        return frozenset(self._state.down_nodes)

    def stuck_holders(self, now: float, devices: Iterable[DeviceId]) -> tuple[tuple[DeviceId, Stuck], ...]:
        """List the claims on these devices whose pods are on a down node, or should have ended long ago."""
        return tuple(stuck_on(self._state, devices, now))

    def limit_uses(self, driver: str, now: float) -> list[capacity.LimitUse]:
        """Return how much of its lock limit for a driver each namespace uses."""
        return capacity.limit_uses(self._state, driver, now)

    def waiting_pods(self) -> Iterator[Waiting]:
        """Yield the refused pods by driver and cause, in steps. Events may be observed between two steps."""
        return waiting_pods(self._state)

    def drains(self, now: float, *, repacking: bool = False) -> Drains:
        """Find the devices that could be freed by a drain, or by ``repacking``.

        This is meant for commands, because it may take seconds.
        """
        return DrainSearch(self._preemption.plans, now, repacking=repacking).run()

    def mixed_devices(self) -> tuple[MixedDevice, ...]:
        """Return the devices whose confirmed holders have different keys."""
        return mixed_keys.mixed_devices(self._state)

    def published(self) -> tuple[tuple[DeviceClass, ...], tuple[Pool, ...]]:
        """Return all DeviceClasses and pools, for :class:`FencedClasses`."""
        return tuple(self._state.classes.values()), tuple(self._state.pools.values())

    def inventory(self) -> Inventory:
        """Return the observed objects, for :mod:`adoption`."""
        return inventory(self._state)

    def affinity_pools(self) -> tuple[PoolId, ...]:
        """List all affinity pools, including deleted pools whose devices are still allocated."""
        return lock_table.affinity_pools(self._state)

    def slice_status(self, name: str) -> SliceStatus | None:
        """Return the conditions of a SharingAffinitySlice, or ``None`` if it does not exist."""
        return lock_table.slice_status(self._state, name)

    def driver_statuses(self, now: float) -> tuple[DriverStatus, ...]:
        """Return the status of each SharingAffinityDriver."""
        return lock_table.driver_statuses(self._state, now)

    def driver_pools(self, driver: str) -> tuple[Pool, ...]:
        """Return the pools of a driver."""
        return self._state.pool_cache.published_by(driver)

    def audit_steps(
        self, claims: Iterable[Mapping[str, Any]], version: str = "", step: int = STEP
    ) -> Iterator[tuple[str, ...]]:
        """Compare confirmed allocations with a consistent list of claims. Yields a line for each difference.

        Call this when the watch has passed ``version``, the resourceVersion of the list. A step looks at
        ``step`` claims at most, and events may be observed between two steps.
        """
        return audit.audit(self._state, claims, version, step)

    def rebuild_steps(self, step: int = STEP) -> Iterator[Changes]:
        """Derive all holders again from the observed claims, at most ``step`` claims at a time. Events may
        be observed between two steps; decide only after the last."""
        return self._state.rederive_steps(step)

    def is_decided(self, key: PodKey, uid: str) -> bool:
        """Check whether a new pod has been placed, refused or left to kube-scheduler. For the pod webhook."""
        pod = self._state.pods.get(key)
        return pod is not None and pod.meta.uid == uid and not self._state.pending.lacks_answer(key)

    def pods_go_first(self, now: float) -> bool:
        """Check whether the next pending pod should go before the next CEL evaluation.

        That is so if the pod's namespace has used less work (:mod:`debts`) than that of the evaluation.
        """
        debt, state = self._evaluations.least_debt() - SHORT, self._state
        return 0 < debt < inf and state.pending.least_debt(now, state.debts.of_pods) < debt

    def node_request(self, key: PodKey, autoscaler: str, now: float) -> Finding | None:
        """Say what node groups do for a pod that has found no node. For ``explain``."""
        return request_for(self._handle, self._node_groups, key, autoscaler, now)

    def pool_users(self, driver: str, labels: Iterable[str]) -> list[device_users.PoolUsers]:
        """List the pools of a driver, or else all affinity pools, with the users of their devices."""
        return device_users.pools(self._state, driver, tuple(labels))

    def why_idle(self, now: float) -> dict[DeviceId, IdleReason]:
        """Say why `allocationPolicy: Spread` leaves devices idle while pods share. For ``locks``."""
        self._read_pending_pods()
        return final_answer(partial(idle_reasons, self._state, self._placer, now), self.extract)

    def pods_short_of_room(self, driver: str) -> list[PodKey]:
        """List the pods that need several devices of a driver, and for which too few nodes are free."""
        return sorted({key for pods in shortage(self._state, driver, 1)[2] for _, _, key in pods})

    def rebalancing(self, now: float, scope: Scope) -> Planner:
        """Return a planner for moves of running pods. Decide on the pending pods before calling this."""
        waiting = [group.pod for group in self.waiting_pods() if group.category is Category.SHORTAGE]
        return Planner(self._handle, now, scope, waiting)
