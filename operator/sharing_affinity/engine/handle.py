"""The interface through which features use the core, as plugins use kube-scheduler's `framework.Handle`.

A feature reads the cluster here, and assigns to nothing. It has an effect only by the methods of `Queue`, by
reservations, and by the requests at the end of `Handle`. So the core can be read without the features.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Protocol

from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import Claim, DeviceClass, Node, Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine.evaluations import Evaluations, at_once, catch_up, until_ready
from sharing_affinity.engine.extension_points import Help, Resort
from sharing_affinity.engine.placement.candidates.headroom import limit_on
from sharing_affinity.engine.placement.candidates.node_order import choose
from sharing_affinity.engine.placement.claims.pod_claims import likeness
from sharing_affinity.engine.placement.filters.ordinary import for_resources
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.relocation import evictable_pods, find_loose_locks, may_own, mover_of
from sharing_affinity.engine.reports.capacity import device_uses
from sharing_affinity.engine.reports.mixing import mixed_values
from sharing_affinity.engine.scenario import Scenario
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.lasting import outlast
from sharing_affinity.engine.state.revocable import RevocableClaims
from sharing_affinity.engine.state.stuck import is_stuck, stuck_on, stuck_users
from sharing_affinity.engine.state.unstartable_devices import starts_no_pod
from sharing_affinity.engine.types import Notice, NotServed, Options, PodKey, PoolId, Unplaced


class Queue(Protocol):
    """The methods of the scheduling queue (`PendingPods`) that a plugin may call."""

    @property
    def in_line(self) -> int: ...
    def __iter__(self) -> Iterator[PodKey]: ...
    def __contains__(self, key: PodKey) -> bool: ...
    def in_order(self) -> tuple[PodKey, ...]: ...
    def answer(self, key: PodKey) -> Unplaced | NotServed | None: ...
    def lacks_answer(self, key: PodKey) -> bool: ...
    def awaits_turn_since(self, key: PodKey) -> float: ...
    def refused(self) -> Iterator[tuple[Unplaced | NotServed, Collection[PodKey], bool]]: ...
    def undecided_since(self) -> str | None: ...
    def advance(self, keys: Iterable[PodKey]) -> None: ...
    def backdate(self, pod: Pod, created: str) -> None: ...


class Handle:
    """A plugin's access to the scheduler.

    A plugin can read the cached objects, simulate scheduling, reserve devices, requeue pods and record
    Events.
    """

    def __init__(self, state: ClusterState, placer: Placer, evaluations: Evaluations) -> None:
        self._state = state

        self.pods: Mapping[PodKey, Pod] = state.pods
        self.nodes: Mapping[str, Node] = state.nodes
        self.claims: Mapping[tuple[str, str], Claim] = state.claims
        self.classes: Mapping[str, DeviceClass] = state.classes
        self.pools: Mapping[PoolId, Pool] = state.pools
        self.pending: Queue = state.pending
        self.spreading: Collection[str] = state.spreading

        # Pods and workloads
        self.claims_of, self.open_claims, self.is_served = state.claims_of, state.open_claims, state.is_served
        self.priority_classes: Collection[str] = state.surroundings.priority_classes
        self.terminating, self.groups = state.terminating, state.groups
        self.budgets, self.services = state.surroundings.budgets, state.surroundings.services
        self.workload_objects, self.workloads = state.workload_objects, state.workloads
        self.likeness, self.outlast = partial(likeness, state), partial(outlast, state)

        # Claims and devices
        self.users_of, self.live_pods, self.tied_to = state.users_of, state.live_pods, state.tied_to
        self.pods_of_claim: Mapping[tuple[str, str], Collection[PodKey]] = state.pods_of_claim
        self.ledger, self.pods_on, self.devices_of = state.ledger, state.pods_on, state.devices_of
        self.allocations, self.idle, self.withdrawals = state.allocations, state.idle, state.withdrawals
        self.extended_claims, self.mixed_values = partial(for_resources, state), partial(mixed_values, state)
        self.pool_cache, self.device_index = state.pool_cache, state.device_index
        self.offered = state.offered
        self.lock_limits, self.limit_on = state.lock_limits, partial(limit_on, state)

        # Nodes, and what is broken
        self.population, self.usage, self.labelled = state.population, state.usage, state.labelled
        self.down_nodes, self.cut_off = state.down_nodes, state.cut_off
        self.is_stuck, self.stuck_users = partial(is_stuck, state), partial(stuck_users, state)
        self.stuck_on, self.starts_no_pod = partial(stuck_on, state), partial(starts_no_pod, state)

        # Dry runs
        self.placer, self.choose = placer, partial(choose, state, placer.reader)
        self.scenario = partial(Scenario, state, placer)
        self.soon, self.without_nodes = state.soon, state.without_nodes
        self.evaluations, self.catch_up = evaluations, partial(catch_up, state)
        self.mover_of = partial(mover_of, state)
        self.evictable_pods, self.may_own = partial(evictable_pods, state), partial(may_own, state)
        self.loose_locks, self.device_uses = partial(find_loose_locks, state), partial(device_uses, state)

        # Requests
        self.reservations, self.revocable = state.reservations, RevocableClaims(state)
        self.note, self.freed, self.await_classes = state.note, state.freed, state.await_classes
        self.switch = state.switch

    @property
    def options(self) -> Options:
        return self._state.options

    def knows_locks(self, claims: Iterable[Claim] = ()) -> bool:
        """Check that the setting of each device in use is known, and so is the allocation of ``claims``.

        A setting is unknown until CEL has read it from the claims on the device. An allocation is unknown
        after a status update that timed out, and may still be applied.
        """
        return not (self._state.holders.unextracted or any(map(self._state.is_unsettled, claims)))

    def is_evaluating(self) -> bool:
        """Check whether CEL expressions or changed ResourceSlices still wait to be processed."""
        return bool(self._state.extractions.busy or self.device_index.busy or self.pool_cache.stale)

    def gets_help(self, pods: Sequence[Pod], is_new: bool, now: float) -> bool:
        """Check whether any feature is making room for one of these unschedulable pods."""
        return any(feature.is_at_work_for(pods, is_new, now) for feature in self._state.features)

    def help_before(self, resort: Resort, key: PodKey) -> Help | None:
        """Return what the resorts before this one do for an unschedulable pod. None: nothing."""
        if key not in self.pending:
            return None
        earlier = (feature for feature in self._state.features if feature.resort < resort)
        found = (feature.help_for(key) for feature in sorted(earlier, key=lambda feature: feature.resort))
        return next(filter(None, found), None)

    def evaluated[T](self, ask: Callable[[], T]) -> T:
        """Return the result of ``ask``, and repeat the call until its CEL expressions are evaluated."""
        return at_once(until_ready(ask, partial(self.evaluations.run, 1000)))

    def activate(self, key: PodKey) -> None:
        """Move a pod to the active queue without a back-off, if it is still pending."""
        if key in self.pending:
            self._state.pending.put(self.pods[key])

    def pause_queue(self, until: float) -> None:
        """Pause the scheduling queue, so that no pod is scheduled before ``until``."""
        self._state.pending.held_until = until

    def record_event(self, pod: Pod, reason: NoticeReason, message: str) -> None:
        self._state.notices.append(Notice(reason, "Pod", *pod.key, message, pod.meta.uid))

    def record_progress(self, workload: Ref, reason: NoticeReason, message: str) -> None:
        """Record a Normal Event on a workload, if the workload object has been read."""
        if (view := self.workload_objects.views.get(workload)) is not None:
            self._state.notices.append(Notice(reason, *workload, message, view.meta.uid, is_warning=False))

    def record_failure(self, workload: Ref, reason: NoticeReason, message: str) -> None:
        """Record a Warning Event on a workload, if the workload object has been read."""
        if (view := self.workload_objects.views.get(workload)) is not None:
            self._state.notices.append(Notice(reason, *workload, message, view.meta.uid))
