"""The plans of pods that wait for devices. Each plan is a reservation that closes its devices.

A closed device is open to:

1. its preemptor, and pods of higher priority (`Plan.yields`);
2. everybody, while the claims of the preemptor are allocated;
3. a workload of at least the preemptor's priority that restarts on it.

If the plan evicts, that is all: any other holder would make the evictions useless. For the same reason, its
preemptor counts on the node, and its shared counters are reserved. A device of a plan that does not evict is
also open to:

4. replacements for holders (:mod:`services`);
5. older pods of the preemptor's priority;
6. younger pods of that priority, during the first minute, unless the device is empty. In the mode `jobs`,
   always;
7. pods that running pods may need in order to end (:mod:`workers`);
8. pods whose Job has the same controller as the Job of a holder, if that holder was created before the end
   of the first minute. Later ones admit nobody, or a controller of ever new Jobs would keep the device.

A more important pod that was already waiting does not get a device that evictions have freed. kube-scheduler
would give it the room, but then the evictions would have been in vain.

A restarting workload outranks a preemptor of equal priority. A workload that runs loses more than a pod that
only waits.
"""

from collections.abc import Collection, Hashable, Mapping
from dataclasses import dataclass, field
from typing import ClassVar, Final, NamedTuple, override

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import KeyMap, Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.stored.plans import StoredPlan
from sharing_affinity.engine.features.plans.past_moves import PastMoves
from sharing_affinity.engine.features.plans.services import Services
from sharing_affinity.engine.features.plans.workers import Workers
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.reservations.table import PodView, Reservation
from sharing_affinity.engine.types import Changes, LockPreemption, PodKey
from sharing_affinity.engine.workloads.job_owners import job_of

NEVER: Final = float("-inf")
DOUBLINGS: Final = 4


def rank(pod: Pod) -> tuple[int, str, PodKey]:
    """Return a sort key for pending pods: higher priority first, then the older pod."""
    return -pod.priority, pod.meta.created, pod.key


def awaited_by(pod: Ref) -> Finding:
    """Return the reason that other pods get while a device is reserved for the pending ``pod``."""
    return Cause.KEPT_OUT(values=f"pod {pod.namespace}/{pod.name} waits for it")


class Context(NamedTuple):
    """What all plans share."""

    state: Handle
    services: Services
    workers: Workers
    past: PastMoves


@dataclass(eq=False)
class Plan(Reservation):
    """Reserves devices for one preemptor, and tracks the victims that must leave them.

    ``content`` is stored in a condition of the preemptor. A new leader derives the other fields again.
    """

    context: Context
    preemptor: Pod
    content: StoredPlan
    progress_at: float
    """When a claim last left the devices without being replaced."""
    restored_at: float = NEVER
    stored: bool = False
    like: Hashable = None
    locks: frozenset[tuple[str, KeyMap]] = frozenset()
    """The drivers and keys of the devices that the preemptor will share."""
    holds: tuple[tuple[DeviceId, Hold], ...] = ()
    """The device shares that the claims of the preemptor will get."""
    preempted: tuple[PodKey, ...] = ()
    shortage: Finding | None = None
    """The pods that kube-scheduler will preempt for the preemptor, and why."""
    problem: str = ""
    """Why the plan is paused."""
    paused_at: float = 0.0
    paused_for: float = 0.0
    """When the last pause began, and the total seconds of all earlier pauses."""
    holders: Mapping[str, bool] | None = None
    """By UID, the claims on the devices at the last review. True: the claim's workload is long-running."""
    fewest: int = 1 << 30
    served: bool = False
    check_at: float = 0.0
    evict_at: float = 0.0
    sent_at: float = NEVER
    """When an eviction was requested that the watch has not shown yet."""
    grace: int = 0
    """The longest grace period of a victim."""
    reported: set[str] = field(default_factory=set)
    """The UIDs of the victims whose eviction was already reported in an Event."""
    yields_to_restarts: ClassVar[bool] = True

    def __post_init__(self) -> None:
        self.pod, self.priority = self.preemptor.key, self.preemptor.priority
        self.owner = Ref("Pod", *self.pod)
        self.devices, self.victims = self.content.devices, frozenset(self.content.victims)
        self.node, self.keeps_counters = self.content.node if self.victims else "", bool(self.victims)

    def pause(self, problem: str, now: float) -> None:
        """Pause the plan because of ``problem``, or resume the plan if ``problem`` is empty."""
        if problem and not self.problem:
            self.paused_at = now
        elif self.problem and not problem:
            self.paused_for += now - self.paused_at
            self.progress_at = min(now, self.progress_at + now - self.paused_at)
        self.problem = problem

    @override
    def finding(self) -> Finding:
        return awaited_by(self.owner)

    @override
    def closes(self, view: PodView, device: DeviceId, keys: Collection[KeyMap]) -> bool:
        state, pod = self.context.state, view.pod
        if pod.key == self.pod or self.yields(pod) or state.is_served(self.preemptor):
            return False
        if pod.priority >= self.priority and self.yields_to_restarts and view.own(device):
            return False
        if self.victims:
            return True
        if self.context.services.is_replacement(pod):
            return False
        if state.options.lock_preemption == LockPreemption.JOBS and pod.priority == self.priority:
            return False
        early = (
            view.now < self.content.since + state.options.close_after and state.ledger.occupancy(device).holds
        )
        is_behind = pod.priority < self.priority or (not early and rank(self.preemptor) < rank(pod))
        if not is_behind or self.context.workers.is_needed(pod, self.devices, self.content.since, view.now):
            return False
        return not (job_of(pod) and self._has_sibling(pod, device, view.now))

    def _has_sibling(self, pod: Pod, device: DeviceId, now: float) -> bool:
        """Check whether a pod's Job has the same controller as the Job of a pod that runs on a closed device.

        Such a pod may join the device. Only running pods count that were created at most `close_after` after
        the plan began.
        """
        state, namespace = self.context.state, pod.meta.namespace
        owners, latest = state.workload_objects.job_owners, self.content.since + state.options.close_after
        holders = (one for one in state.pods_on(device) if one.meta.namespace == namespace)
        running = (one for one in holders if not (one.finished or one.meta.deleting))
        found = {owners.of(one, now).ref for one in running if (parse_time(one.meta.created) or 0) <= latest}
        found.discard(None)
        return bool(found) and owners.of(pod, now).ref in found

    @override
    def counts_for(self, view: PodView) -> bool:
        outranks = bool(self.victims) and self.priority >= view.pod.priority
        return (
            outranks
            and self.pod not in (None, view.pod.key)
            and not self.context.state.is_served(self.preemptor)
        )

    def yields(self, pod: Pod) -> bool:
        """Check whether a pod may take the plan's devices because of its higher priority.

        If the plan evicts, the pod must also be created since the plan began, and have no victims of its own.
        Older pods have had their chance.
        """
        if pod.priority <= self.priority or not self.victims:
            return pod.priority > self.priority
        is_newer = (parse_time(pod.meta.created) or 0.0) >= self.content.since
        return is_newer and not self.context.state.reservations.awaits_victims(pod)

    def owes(self) -> bool:
        """Return False. A repacking plan returns True while a moved replica may have to return.

        No other pod may then take the plan's devices, whatever its priority.
        """
        return False

    def progress(self, victims: int) -> Finding:
        """Return the message for the preemptor while ``victims`` pods have yet to leave."""
        return Cause.AWAITS_VICTIMS(devices=device_names(self), victims=victims)

    def reopening(self) -> str:
        """Return the Event text that says which devices open again if the plan ends now."""
        return f"{device_names(self)} opened again"

    def opened(self) -> Changes:
        """Return the requeue hints and changed pools for when the plan's devices open to other pods."""
        return Changes(
            self.context.state.freed(self.devices), frozenset(device[:2] for device in self.devices)
        )

    def note_eviction(self, pod: Pod, now: float) -> str:
        """Record that a victim's eviction was seen. Returns the reason that ends the text of its Event."""
        self.reported.add(pod.meta.uid)
        self.sent_at = NEVER
        return ", which has a higher priority"


def device_names(plan: Plan) -> str:
    names = [f"{pool}/{device}" for _, pool, device in plan.content.devices]
    return f"device {names[0]}" if len(names) == 1 else f"devices {', '.join(names)}"
