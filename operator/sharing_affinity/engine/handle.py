"""The interface through which features use the core, as plugins use kube-scheduler's `framework.Handle`.

A feature reads the cluster here, and assigns to nothing. It has an effect only by the methods of `Queue`, by
reservations, and by the requests at the end of `Handle`. So the core can be read without the features.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Protocol

from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import Claim, DeviceClass, Node, Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine.evaluations import Evaluations
from sharing_affinity.engine.extension_points import Help, Resort, help_before
from sharing_affinity.engine.placement.candidates.headroom import limit_on
from sharing_affinity.engine.placement.claims.pod_claims import likeness
from sharing_affinity.engine.placement.filters.ordinary import for_resources
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.relocation import may_own, mover_of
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
    def hold_until(self, time: float) -> None: ...
    def backdate(self, pod: Pod, created: str) -> None: ...
    def to_front(self, pod: Pod) -> None: ...
    def put_first(self, pod: Pod) -> None: ...
    def is_in_front(self, key: PodKey) -> bool: ...


class Faults:
    """What is broken: nodes that are down, pods that fail to end, and devices on which no pod starts."""

    def __init__(self, state: ClusterState) -> None:
        self.down_nodes, self.cut_off = state.down_nodes, state.cut_off
        self.is_stuck, self.stuck_users = partial(is_stuck, state), partial(stuck_users, state)
        self.stuck_on, self.starts_no_pod = partial(stuck_on, state), partial(starts_no_pod, state)


class EventRecorder:
    """Records Events. A workload gets one only if its object has been read."""

    def __init__(self, state: ClusterState) -> None:
        self._state = state

    def on_pod(self, pod: Pod, reason: NoticeReason, message: str, *, is_warning: bool = True) -> None:
        self._state.notices.append(Notice(reason, "Pod", *pod.key, message, pod.meta.uid, is_warning))

    def on_workload(self, workload: Ref, reason: NoticeReason, message: str, *, is_warning: bool) -> None:
        if (view := self._state.workload_objects.views.get(workload)) is not None:
            self._state.notices.append(
                Notice(reason, *workload, message, view.meta.uid, is_warning=is_warning)
            )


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
        self.pools: Mapping[PoolId, Pool] = state.pools
        self.classes: Mapping[str, DeviceClass] = state.classes
        self.pending: Queue = state.pending
        self.spreading: Collection[str] = state.spreading
        self.population, self.surroundings, self.faults = state.population, state.surroundings, Faults(state)

        # Pods and workloads
        self.claims_of, self.open_claims, self.is_served = state.claims_of, state.open_claims, state.is_served
        self.terminating = state.terminating
        self.workload_objects, self.workloads = state.workload_objects, state.workloads
        self.likeness, self.outlast = partial(likeness, state), partial(outlast, state)

        # Claims and devices
        self.users_of, self.live_pods, self.idle = state.users_of, state.live_pods, state.idle
        self.pods_of_claim: Mapping[tuple[str, str], Collection[PodKey]] = state.pods_of_claim
        self.ledger, self.pods_on, self.devices_of = state.ledger, state.pods_on, state.devices_of
        self.pool_cache, self.device_index = state.pool_cache, state.device_index
        self.offered, self.lock_limits = state.offered, state.lock_limits
        self.device_uses, self.mixed_values = partial(device_uses, state), partial(mixed_values, state)

        # Dry runs
        self.placer, self.evaluations, self.scenario = placer, evaluations, partial(Scenario, state, placer)
        self.mover_of, self.may_own = partial(mover_of, state), partial(may_own, state)

        # Requests
        self.reservations, self.revocable = state.reservations, RevocableClaims(state)
        self.note, self.freed, self.events = state.note, state.freed, EventRecorder(state)

    @property
    def options(self) -> Options:
        return self._state.options

    def knows_locks(self, claims: Iterable[Claim] = ()) -> bool:
        """Check that the setting of each device in use is known, and so is the allocation of ``claims``.

        A setting is unknown until CEL has read it from the claims on the device. An allocation is unknown
        after a status update that timed out, and may still be applied.
        """
        return not (self._state.holders.unextracted or any(map(self._state.is_unsettled, claims)))

    def gets_help(self, pods: Sequence[Pod], is_new: bool, now: float) -> bool:
        """Check whether any feature is making room for one of these unschedulable pods."""
        return any(feature.is_at_work_for(pods, is_new, now) for feature in self._state.features)

    def help_before(self, resort: Resort, key: PodKey) -> Help | None:
        return help_before(self._state.features, resort, key) if key in self.pending else None

    def activate(self, key: PodKey) -> None:
        """Move a pod to the active queue without a back-off, if it is still pending."""
        if key in self.pending:
            self._state.pending.put(self.pods[key])


class AutoscalingHandle(Handle):
    """The access of node groups, which also judge nodes that do not exist yet."""

    def __init__(self, state: ClusterState, placer: Placer, evaluations: Evaluations) -> None:
        super().__init__(state, placer, evaluations)
        self.groups, self.labelled, self.withdrawals = state.groups, state.labelled, state.withdrawals
        self.allocations, self.tied_to = state.allocations, state.tied_to
        self.extended_claims, self.limit_on = partial(for_resources, state), partial(limit_on, state)
        self.without_nodes, self.await_classes = state.without_nodes, state.await_classes
        self.switch = state.switch
