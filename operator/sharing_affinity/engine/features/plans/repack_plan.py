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
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves.baseline import has_host_data
from sharing_affinity.engine.features.moves.destinations import Arrival
from sharing_affinity.engine.features.moves.rollouts import missing
from sharing_affinity.engine.features.plans import phases
from sharing_affinity.engine.features.plans.phases import Phase
from sharing_affinity.engine.features.plans.plan import NEVER, Plan, device_names
from sharing_affinity.engine.hints import room_left
from sharing_affinity.engine.reservations.table import Place, PodView, Reservation
from sharing_affinity.engine.types import Changes
from sharing_affinity.engine.workloads.reader import Lineage, Replicas


@dataclass(eq=False)
class RepackPlan(Plan):
    """A plan that frees devices by moving their pods elsewhere. ``moves`` are in the order of eviction."""

    origins: frozenset[DeviceId] = frozenset()
    moves: tuple[Arrival, ...] = ()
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

    def workloads(self, since: float = -inf) -> list[Replicas]:
        reader, lineages = self.context.state.workloads(since), self.lineages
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
            self.context.state.reservations.add(self.moved[workload])

    def phase(self, now: float) -> Phase:
        return phases.phase(self.content, self.workloads(), now)

    def remaining(self) -> set[str]:
        return phases.remaining(self.content, self.workloads())

    def owed(self) -> list[Replicas]:
        return phases.owed(self.content, self.workloads())

    def unplaced(self) -> list[Replicas]:
        """List the workloads of evicted victims that lack a replica, and whose replacement has no devices."""
        return [replicas for replicas in self.owed() if missing(self.context.state, replicas) > 0]

    def goes_on(self) -> bool:
        """Check that the plan has not failed, and that its preemptor has no devices yet."""
        return not (self.content.has_failed or self.context.state.is_served(self.preemptor))

    def open(self) -> list[Arrival]:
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
        return any(device in self.devices for device in self.context.state.devices_of(self.preemptor))

    def is_returning(self, now: float) -> bool:
        """Check whether an ended plan still has to keep its devices for a moved replica."""
        # The watch may not show the last eviction yet.
        owes = now < self.sent_at + durations.EVICTION_IN_FLIGHT or self.phase(now) is Phase.RETURNING
        in_time = now < self.progress_at + self.grace + self.context.state.options.reopen_after
        return self.stored and owes and in_time and not self.has_devices()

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
            room_left(m.node) | self.context.state.freed(device for device, _ in m.holds) for m in self.moves
        )
        return Changes(frozenset().union(*hints))

    @override
    def note_eviction(self, pod: Pod, now: float) -> str:
        super().note_eviction(pod, now)
        self.context.past.note(pod.meta.namespace, now)
        if workload := workload_of(pod):
            message = f"pod {pod.meta.name} is evicted to free {device_names(self)} for a waiting pod"
            self.context.state.events.on_workload(
                workload, NoticeReason.MOVING_POD, message, is_warning=False
            )
        return "; its replacement has room elsewhere"

    def wake(self) -> None:
        """Requeue the preemptor, and the pods that may be replacements of the victims."""
        state, pods = self.context.state, (pod for replicas in self.workloads() for pod in replicas.live)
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
        return [Place(move.mover.pod, move.node, move.holds) for move in moves]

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
        if replicas is None or (lacking := missing(plan.context.state, replicas)) <= 0:
            return None
        places = [Destination(one.node, tuple(d for d, _ in one.holds)) for one in self._open()[:1]]
        if has_host_data(plan.context.state, pod):
            return [*places, Destination(plan.content.node, ())], True
        if plan.problem or not plan.goes_on():
            return [*places, Destination(plan.content.node, plan.devices)], False
        return places, lacking == 1
