"""The repacking plans, and the reservations for their moves.

1. While a plan owes a replica to a workload (:mod:`phases`), each waiting pod of that workload is the
   *replacement*. It gets the place of the move, and no other pod gets that place.
2. Meanwhile the plan's devices are open to nobody, and count for the lock limit of that workload.
3. The preemptor itself is kept out until the last replacement is bound.
4. If the plan ends while it owes a replica, it is *returning*: its devices are open to that replica alone,
   for the grace period and `reopen_after` at most.

Nothing is reserved if the preemptor is deleted during a move and the operator fails over too.
"""

import weakref
from collections.abc import Collection, Hashable, Sequence
from dataclasses import dataclass, field
from math import inf
from typing import override

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import KeyMap, Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.api.stored.plans import StoredPlan
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves.baseline import Redundancy, has_host_data
from sharing_affinity.engine.features.moves.rollouts import missing
from sharing_affinity.engine.features.preemption.plans import NEVER, Plan, Plans, device_names
from sharing_affinity.engine.features.repacking import phases
from sharing_affinity.engine.features.repacking.past_moves import PastMoves
from sharing_affinity.engine.features.repacking.phases import Phase
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.hints import plan_ended, room_left
from sharing_affinity.engine.relocation import NewPlace
from sharing_affinity.engine.reservations.table import Place, PodView, Reservation
from sharing_affinity.engine.types import Changes, PodKey
from sharing_affinity.engine.workloads.reader import Lineage, Replicas


@dataclass(eq=False)
class RepackPlan(Plan):
    """A plan that frees devices by moving their pods elsewhere. ``moves`` are in the order of eviction."""

    plans: RepackPlans
    origins: frozenset[DeviceId] = frozenset()
    moves: tuple[NewPlace, ...] = ()
    lineages: dict[str, Lineage | None] = field(default_factory=dict)
    """The names of the controllers, by UID. They are needed also when no pod is left to show them."""
    moved: dict[Ref, MovedWorkload] = field(default_factory=dict)
    announced: object = None
    """The state of the plan for which pending pods were last requeued."""
    fewest_victims: int = 1 << 30
    """The number of victims that were left when the deadlines last began."""
    due_at: float = inf
    """The time since which the next eviction waits for its workloads to be read again."""
    yields_to_restarts = False

    def redundancy(self, pod: Pod) -> Redundancy:
        """Return whether a pod's workload spanned several nodes and zones before the first move."""
        return Redundancy(
            pod.owner_uid not in self.content.together, pod.owner_uid not in self.content.one_zone
        )

    def workloads(self, since: float = -inf) -> list[Replicas]:
        reader, lineages = self.plans.state.workloads(since), self.lineages
        for uid, _ in self.content.replicas:
            lineages[uid] = lineages.get(uid) or reader.lineage(uid)
        found = (reader.replicas(lineages[uid] or Lineage.by_uid(uid), n) for uid, n in self.content.replicas)
        return list(map(reader.with_further_ordinals, found))

    def reserve(self, since: float = -inf) -> None:
        """Add a `MovedWorkload` reservation for each of the victims' workloads that has none yet.

        Controllers that were last read before ``since`` are requested again.
        """
        for workload in (one.workload for one in self.workloads(since) if one.workload not in self.moved):
            self.moved[workload] = MovedWorkload(self, workload)
            self.plans.state.reservations.add(self.moved[workload])

    def phase(self, now: float) -> Phase:
        return phases.phase(self.content, self.workloads(), now)

    def remaining(self) -> set[str]:
        return phases.remaining(self.content, self.workloads())

    def owed(self) -> list[Replicas]:
        return phases.owed(self.content, self.workloads())

    def unplaced(self) -> list[Replicas]:
        """List the workloads of evicted victims that lack a replica, and whose replacement has no devices."""
        return [replicas for replicas in self.owed() if missing(self.plans.state, replicas) > 0]

    def goes_on(self) -> bool:
        """Check that the plan has not failed, and that its preemptor has no devices yet."""
        return not (self.content.has_failed or self.plans.state.is_served(self.preemptor))

    def open(self) -> list[NewPlace]:
        """List the moves that still need a reserved place: first the running moves, then the future moves."""
        remaining = self.remaining()
        coming = [move for move in self.moves if move.mover.pod.meta.uid in remaining]
        begun = {workload_of(move.mover.pod): move for move in self.moves if move not in coming}
        under_way = [begun[one.workload] for one in self.unplaced() if one.workload in begun]
        return under_way + coming if self.goes_on() else under_way

    def replaces(self, pod: Pod) -> Replicas | None:
        """Return the workload of a pending pod if the pod replaces a victim of this plan, or else None."""
        if pod.node_name or not (pod.owner_uid and pod.claims):
            return None
        return next((one for one in self.owed() if one.workload == workload_of(pod)), None)

    def has_devices(self) -> bool:
        """Check whether the preemptor is already allocated one of the plan's devices."""
        return any(device in self.devices for device in self.plans.state.devices_of(self.preemptor))

    @override
    def owes(self) -> bool:
        return self.content.has_failed or (
            bool(self.sent_at > NEVER or self.owed()) and not self.has_devices()
        )

    @override
    def closes(self, view: PodView, device: DeviceId, keys: Collection[KeyMap]) -> bool:
        if view.pod.key == self.pod:
            return self.phase(view.now) is not Phase.DONE
        if self.owes():
            return self.goes_on() or not self.replaces(view.pod)
        return super().closes(view, device, keys)

    @override
    def finding(self) -> Finding:
        returns = "the replacement of a moved pod may return to it"
        return Cause.KEPT_OUT(values=returns) if self.content.has_failed else super().finding()

    @override
    def progress(self, victims: int) -> Finding:
        return Cause.AWAITS_MOVES(devices=device_names(self), victims=victims)

    @override
    def reopening(self) -> str:
        if self.owes():
            return f"{super().reopening()}, first to the replacement of a moved pod"
        return super().reopening()

    @override
    def opened(self) -> Changes:
        return self.places_freed() | super().opened()

    def places_freed(self) -> Changes:
        """Return the hints that requeue pending pods when the destinations of the moves become free."""
        hints = (
            room_left(m.node) | self.plans.state.freed(device for device, _ in m.holds) for m in self.moves
        )
        return Changes(frozenset().union(*hints))

    @override
    def note_eviction(self, pod: Pod, now: float) -> str:
        super().note_eviction(pod, now)
        self.plans.past.note(pod.meta.namespace, now)
        self.plans.moved += 1
        if workload := workload_of(pod):
            message = f"pod {pod.meta.name} is evicted to free {device_names(self)} for a waiting pod"
            self.plans.state.record_progress(workload, NoticeReason.MOVING_POD, message)
        return "; its replacement has room elsewhere"

    def wake(self) -> None:
        """Requeue the preemptor, and the pods that may be replacements of the victims."""
        state, pods = self.plans.state, (pod for replicas in self.workloads() for pod in replicas.live)
        for key in (self.preemptor.key, *(pod.key for pod in pods if not state.is_served(pod))):
            state.activate(key)


class MovedWorkload(Reservation):
    """Reserves the destinations of a workload's moved replicas, and their old devices for a return.

    No pod may take them, whatever its priority.
    """

    has_places, keeps_counters, priority = True, False, 1 << 31

    def __init__(self, plan: RepackPlan, workload: Ref) -> None:
        self._plan: RepackPlan = weakref.proxy(plan)
        self.owner, self.devices = workload, plan.devices

    @override
    def finding(self) -> Finding:
        return Cause.KEPT_FOR_SUCCESSORS(values=f"a pod of {self.owner} returns to it if its move fails")

    @override
    def counts_for(self, view: PodView) -> bool:
        return view.workload != self.owner and self._is_owed()

    @override
    def is_active(self, now: float, cache: dict[Hashable, bool]) -> bool:
        return self._is_owed() or bool(self._open())

    def _is_owed(self) -> bool:
        return any(one.workload == self.owner for one in self._plan.owed())

    def _open(self) -> list[Place]:
        moves = (move for move in self._plan.open() if workload_of(move.mover.pod) == self.owner)
        return [Place(mover.pod, node, holds) for mover, node, holds in moves]

    @override
    def places(self, pod: Pod | None) -> Sequence[Place]:
        """List the reserved places that ``pod`` must not take.

        The list is empty for the plan's preemptor, its victims, and their replacements.
        """
        plan = self._plan
        if pod is not None and (pod.key == plan.pod or pod.meta.uid in plan.victims or plan.replaces(pod)):
            return ()
        places = self._open()
        return [*places, *(Place(one.pod, plan.content.node) for one in places if plan.content.has_failed)]

    @override
    def place_for(self, pod: Pod) -> tuple[Sequence[Destination], bool] | None:
        """Return the places reserved for a replacement pod, and whether the pod may go nowhere else.

        If a move fails, the old place comes before all others, which may be worse. During a scale-up,
        replicas may use other nodes. A pod with data on its node never does.
        """
        plan = self._plan
        replicas = plan.replaces(pod) if workload_of(pod) == self.owner else None
        if replicas is None or (lacking := missing(plan.plans.state, replicas)) <= 0:
            return None
        places = [Destination(one.node, tuple(d for d, _ in one.holds)) for one in self._open()[:1]]
        if has_host_data(plan.plans.state, pod):
            return [*places, Destination(plan.content.node, ())], True
        if plan.problem or not plan.goes_on():
            return [*places, Destination(plan.content.node, plan.devices)], False
        return places, lacking == 1


class RepackPlans(Plans):
    def __init__(self, state: Handle) -> None:
        super().__init__(state)
        self.past = PastMoves()
        self.active: list[RepackPlan] = []
        self.helps: dict[PodKey, bool] = {}
        """Whether repacking will free a device, for each unschedulable pod whose planning has ended."""
        self.revision = 0
        """Grows with each change of a pod."""
        self.moved = self.freed = 0
        """The numbers of evicted pods, and of devices that preemptors have got, since the last review."""

    @override
    def new(self, preemptor: Pod, content: StoredPlan, now: float) -> Plan:
        if not (content.victims and content.replicas):
            return super().new(preemptor, content, now)
        origins = frozenset(content.devices).union(*(self.past.origins.get(v, ()) for v in content.victims))
        return RepackPlan(weakref.proxy(self), preemptor, content, now, origins=origins)

    @override
    def begin(self, plan: Plan) -> Changes:
        if isinstance(plan, RepackPlan):
            self.active.append(plan)
            plan.reserve()  # learns the names of the controllers while their pods exist
        return super().begin(plan)

    @override
    def _outlasts_preemptor(self, content: StoredPlan) -> bool:
        return bool(content.replicas)

    @override
    def _wind_up(self, plan: Plan, now: float) -> Changes:
        if isinstance(plan, RepackPlan):
            plan.content = plan.content._replace(evicted=True)
            pods = (pod for replicas in plan.workloads() for pod in replicas.pods)
            plan.progress_at, plan.grace = now, max([plan.grace, *(pod.grace for pod in pods)])
            plan.wake()
            if self._is_returning(plan, now):
                self.returning[plan.preemptor.meta.uid] = plan
                return plan.opened()
        return self._remove(plan)

    def _is_returning(self, plan: RepackPlan, now: float) -> bool:
        # The watch may not show the last eviction yet.
        owes = now < plan.sent_at + durations.EVICTION_IN_FLIGHT or plan.phase(now) is Phase.RETURNING
        in_time = now < plan.progress_at + plan.grace + self.state.options.reopen_after
        return plan.stored and owes and in_time and not plan.has_devices()

    def end_returns(self, now: float) -> Changes:
        """Remove the ended plans that no longer need to keep their devices for a moved replica's return.

        That is so once the replica is bound, is no longer wanted, or is overdue. The devices then open.
        """
        changes = Changes()
        for plan in [one for one in self.active if one.pod is None and not self._is_returning(one, now)]:
            changes |= self._remove(self.returning.pop(plan.preemptor.meta.uid))
        return changes

    @override
    def _remove(self, plan: Plan) -> Changes:
        if not isinstance(plan, RepackPlan):
            return super()._remove(plan)
        self.active.remove(plan)
        for reservation in plan.moved.values():
            self.state.reservations.remove(reservation)
        return super()._remove(plan) | Changes(room_left(plan.content.node) | {plan_ended(plan.like)})

    @override
    def follow(self, before: Pod | None, pod: Pod | None, now: float) -> Changes:
        self.revision += 1
        if self.helps and before is not None and (pod is None or pod.node_name):
            self.helps.pop(before.key, None)
        if before is not None and (pod is None or pod.meta.uid != before.meta.uid):
            self.past.origins.pop(before.meta.uid, None)
        for plan in self.active:
            if pod is not None and (before is None or pod.meta.uid != before.meta.uid):
                plan.reserve()
                if plan.replaces(pod):
                    self.past.origins[pod.meta.uid] = plan.origins
            elif (
                pod is not None
                and pod.key == plan.pod
                and pod.node_name == plan.content.node
                and plan.reported
            ):
                self.freed += len(plan.devices)
        changes = super().follow(before, pod, now)
        return changes | self.end_returns(now) if self.returning else changes  # a standby makes no reviews
