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

Every replica follows the plans in the conditions of pods. So a new leader has them before its first decision.

A more important pod that was already waiting does not get a device that evictions have freed. kube-scheduler
would give it the room, but then the evictions would have been in vain.

A restarting workload outranks a preemptor of equal priority. A workload that runs loses more than a pod that
only waits.
"""

import weakref
from collections.abc import Collection, Hashable, Mapping
from dataclasses import dataclass, field
from typing import ClassVar, Final, override

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import KeyMap, Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.api.stored.plans import StoredPlan
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.preemption.services import Services
from sharing_affinity.engine.features.preemption.workers import Workers
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.hints import plan_ended
from sharing_affinity.engine.queue.backoff import Backoff
from sharing_affinity.engine.reservations.table import PodView, Reservation
from sharing_affinity.engine.types import Changes, LockPreemption, PodKey, makes_plans
from sharing_affinity.engine.workloads.job_owners import job_of

NEVER: Final = float("-inf")
DOUBLINGS: Final = 4


def rank(pod: Pod) -> tuple[int, str, PodKey]:
    """Return a sort key for pending pods: higher priority first, then the older pod."""
    return -pod.priority, pod.meta.created, pod.key


def awaited_by(pod: Ref) -> Finding:
    """Return the reason that other pods get while a device is reserved for the pending ``pod``."""
    return Cause.KEPT_OUT(values=f"pod {pod.namespace}/{pod.name} waits for it")


@dataclass(eq=False)
class Plan(Reservation):
    """Reserves devices for one preemptor, and tracks the victims that must leave them.

    ``content`` is stored in a condition of the preemptor. A new leader derives the other fields again.
    """

    plans: Plans
    """The table of all plans, as a weak proxy."""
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
        state, pod = self.plans.state, view.pod
        if pod.key == self.pod or self.yields(pod) or state.is_served(self.preemptor):
            return False
        if pod.priority >= self.priority and self.yields_to_restarts and view.own(device):
            return False
        if self.victims:
            return True
        if self.plans.services.is_replacement(pod):
            return False
        if state.options.lock_preemption == LockPreemption.JOBS and pod.priority == self.priority:
            return False
        early = (
            view.now < self.content.since + state.options.close_after and state.ledger.occupancy(device).holds
        )
        is_behind = pod.priority < self.priority or (not early and rank(self.preemptor) < rank(pod))
        if not is_behind or self.plans.workers.is_needed(pod, self.devices, self.content.since, view.now):
            return False
        return not (job_of(pod) and self._has_sibling(pod, device, view.now))

    def _has_sibling(self, pod: Pod, device: DeviceId, now: float) -> bool:
        """Check whether a pod's Job has the same controller as the Job of a pod that runs on a closed device.

        Such a pod may join the device. Only running pods count that were created at most `close_after` after
        the plan began.
        """
        state, namespace = self.plans.state, pod.meta.namespace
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
            and not self.plans.state.is_served(self.preemptor)
        )

    def yields(self, pod: Pod) -> bool:
        """Check whether a pod may take the plan's devices because of its higher priority.

        If the plan evicts, the pod must also be created since the plan began, and have no victims of its own.
        Older pods have had their chance.
        """
        if pod.priority <= self.priority or not self.victims:
            return pod.priority > self.priority
        is_newer = (parse_time(pod.meta.created) or 0.0) >= self.content.since
        return is_newer and not self.plans.state.reservations.awaits_victims(pod)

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
        return Changes(self.plans.state.freed(self.devices), frozenset(device[:2] for device in self.devices))

    def note_eviction(self, pod: Pod, now: float) -> str:
        """Record that a victim's eviction was seen. Returns the reason that ends the text of its Event."""
        self.reported.add(pod.meta.uid)
        self.sent_at = NEVER
        return ", which has a higher priority"


class Plans:
    """All preemption plans, by preemptor and by device.

    Methods return `Changes`: hints that requeue pending pods, and the pools whose status has changed.
    """

    def __init__(self, state: Handle) -> None:
        self.state, self.services, self.workers = state, Services(), Workers(state)
        self.enabled = makes_plans(state.options)
        """Whether plans are made. If not, stored plans are only tracked, so that they can be removed."""
        self.endings = 0
        """Grows by one for each plan that ends."""
        self.by_pod: dict[PodKey, Plan] = {}
        self.by_device: dict[DeviceId, Plan] = {}
        self.returning: dict[str, Plan] = {}
        """The ended plans that keep their devices for a moved replica's return, by the preemptor's UID."""
        self._by_victim: dict[str, Plan] = {}
        self.with_condition: dict[PodKey, Pod] = {}
        self.evicted: set[str] = set()
        self.backoff: Backoff[str] = Backoff()
        """The UIDs of the pods for which pods may have been evicted in vain, and their back-offs."""
        self._ended: dict[str, float] = {}
        """The start time of each pod's last ended plan, by UID. The watch may still deliver that plan."""

    def new(self, preemptor: Pod, content: StoredPlan, now: float) -> Plan:
        return Plan(weakref.proxy(self), preemptor, content, now)

    def rest(self, pod: Pod, now: float) -> float:
        """Start a back-off for a pod that is still pending although other pods were evicted for it.

        Returns the seconds until the pod may evict again.
        """
        self.evicted.add(pod.meta.uid)
        first = min(durations.INITIAL_EVICTION_BACKOFF, self.state.options.reopen_after)
        self.backoff.forget(now - first * 2**DOUBLINGS)
        return self.backoff.begin(pod.meta.uid, first, DOUBLINGS, now) - now

    def start_of(self, pod: Pod, now: float) -> float:
        """Return the start time for a pod's new plan.

        Conditions store whole seconds, and no two plans of a pod have the same start time.
        """
        plan = self.by_pod.get(pod.key)
        last = plan.content.since if plan is not None else self._ended.get(pod.meta.uid, -1.0)
        return max(float(int(now)), last + 1, pod.plan.since + 1 if pod.plan else 0.0)

    def begin(self, plan: Plan) -> Changes:
        """Add a plan and reserve its devices. The preemptor and the devices must have no other plan."""
        self.by_pod[plan.preemptor.key] = plan
        self.by_device |= dict.fromkeys(plan.devices, plan)
        self._by_victim |= dict.fromkeys(plan.victims, plan)
        if not plan.victims:
            self.workers.requeue()
        return Changes(self.state.reservations.add(plan), frozenset(device[:2] for device in plan.devices))

    def end(self, plan: Plan, now: float) -> Changes:
        """End a plan for its preemptor. The devices open, unless a moved replica may have to return."""
        del self.by_pod[plan.preemptor.key]
        self._ended[plan.preemptor.meta.uid] = plan.content.since
        hints = self.state.reservations.dismiss_preemptor(plan) | {plan_ended(plan.like)}
        return Changes(hints) | self._wind_up(plan, now)

    def _outlasts_preemptor(self, content: StoredPlan) -> bool:
        """Return False: a stored plan keeps no devices once its pod stops waiting, except in repacking."""
        return False

    def _wind_up(self, plan: Plan, now: float) -> Changes:
        return self._remove(plan)

    def _remove(self, plan: Plan) -> Changes:
        self.state.reservations.remove(plan)
        for device in plan.devices:
            self.by_device.pop(device, None)
        for victim in plan.victims:
            if self._by_victim.get(victim) is plan:
                del self._by_victim[victim]
        self.endings += 1
        return plan.opened()

    def follow(self, before: Pod | None, pod: Pod | None, now: float) -> Changes:
        """Update the plans after a pod event. ``before`` is None for a new pod, ``pod`` for a deleted pod."""
        changes = Changes()
        if self.enabled:
            self.services.follow(before, pod, now)
            self.workers.follow(before, pod)
        if before is not None and (pod is None or pod.meta.uid != before.meta.uid):
            self._report_eviction(before, now)
            if (plan := self.by_pod.get(before.key)) is not None:
                changes = self.end(plan, now)
            self.with_condition.pop(before.key, None)
            self.evicted.discard(before.meta.uid)
            self._ended.pop(before.meta.uid, None)
        if pod is None:
            return changes
        if pod.meta.deleting:
            self._report_eviction(pod, now)
        if pod.plan is not None:
            self.with_condition[pod.key] = pod
        else:
            self.with_condition.pop(pod.key, None)
        return changes | self._follow_condition(pod, now) if self.enabled else changes

    def _follow_condition(self, pod: Pod, now: float) -> Changes:
        changes, plan, uid = Changes(), self.by_pod.get(pod.key), pod.meta.uid
        waits = not (pod.node_name or pod.finished or pod.meta.deleting)
        news = pod.plan if pod.plan is not None and pod.plan.since > self._ended.get(uid, -1.0) else None
        if plan is not None:
            plan.preemptor = pod
            if waits and pod.plan == plan.content:
                plan.stored = True
                return changes
            # An earlier leader may have stored evictions that the watch brings only now.
            if waits and not plan.stored and not (news and (news.victims or news.evicted)):
                return changes
            changes = self.end(plan, now)
            if waits and plan.stored and plan.content.victims:
                self.rest(pod, now)  # somebody else has changed the condition
        if news is None:
            return changes
        free = news.devices and uid not in self.returning and self.by_device.keys().isdisjoint(news.devices)
        resumes = free and waits and not news.has_failed
        if waits and uid not in self.evicted and (news.evicted or (news.victims and not resumes)):
            self.rest(pod, now)
        if resumes or (free and plan is None and self._outlasts_preemptor(news)):
            restored = self.new(pod, news, now)
            restored.restored_at, restored.stored = now, True
            changes |= self.begin(restored)
            return changes if resumes else changes | self.end(restored, now)
        self._ended[uid] = max(news.since, self._ended.get(uid, -1.0))
        return changes

    def take_over(self, now: float) -> Changes:
        """Discard the plans and back-offs in memory, and restore the plans that are stored in pod conditions.

        This is called when the process becomes the leader.
        """
        changes, reported = Changes(), {key: plan.reported for key, plan in self.by_pod.items()}
        for plan in tuple(self.by_pod.values()):
            changes |= self.end(plan, now)
        while self.returning:
            changes |= self._remove(self.returning.popitem()[1])
        self._ended.clear()
        self.evicted.clear()
        self.backoff.clear()
        self.with_condition = {key: pod for key, pod in self.state.pods.items() if pod.plan is not None}
        if not self.enabled:
            return changes
        pods = self.with_condition.values()
        for pod in sorted(pods, key=lambda pod: (not (pod.plan and pod.plan.victims), rank(pod))):
            changes |= self._follow_condition(pod, now)
            if pod.key in self.by_pod:
                self.by_pod[pod.key].reported = reported.get(pod.key, set())
        return changes

    def _report_eviction(self, pod: Pod, now: float) -> None:
        """Record an Event on a victim once the watch shows that it was evicted.

        The Event does not follow the eviction request, because the leader that sent the request may be dead.
        """
        plan = self._by_victim.get(pod.meta.uid)
        if plan is None or not plan.stored or not pod.evicted or pod.meta.uid in plan.reported:
            return
        same = plan.preemptor.meta.namespace == pod.meta.namespace
        preemptor = f"pod {plan.preemptor.meta.name}" if same else "a pod of another namespace"
        message = f"evicted to free {device_names(plan)} for {preemptor}{plan.note_eviction(pod, now)}"
        self.state.record_event(pod, NoticeReason.EVICTED, message)


def device_names(plan: Plan) -> str:
    names = [f"{pool}/{device}" for _, pool, device in plan.content.devices]
    return f"device {names[0]}" if len(names) == 1 else f"devices {', '.join(names)}"
