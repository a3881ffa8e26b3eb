"""The table of all plans.

Every replica follows the plans in the conditions of pods. So a new leader has them before its first decision.
"""

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.api.stored.plans import StoredPlan
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.plans.past_moves import PastMoves
from sharing_affinity.engine.features.plans.plan import DOUBLINGS, Context, Plan, device_names, rank
from sharing_affinity.engine.features.plans.repack_plan import RepackPlan
from sharing_affinity.engine.features.plans.services import Services
from sharing_affinity.engine.features.plans.workers import Workers
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.hints import plan_ended, room_left
from sharing_affinity.engine.queue.backoff import Backoff
from sharing_affinity.engine.types import Changes, PodKey, makes_plans


class Plans:
    """All preemption plans, by preemptor and by device.

    Methods return `Changes`: hints that requeue pending pods, and the pools whose status has changed.
    """

    def __init__(self, state: Handle) -> None:
        self.state, self.context = state, Context(state, Services(), Workers(state), PastMoves())
        self.enabled = makes_plans(state.options)
        """Whether plans are made. If not, stored plans are only tracked, so that they can be removed."""
        self.endings = 0
        """Grows by one for each plan that ends."""
        self.by_pod: dict[PodKey, Plan] = {}
        self.by_device: dict[DeviceId, Plan] = {}
        self.repacking: list[RepackPlan] = []
        self.returning: dict[str, RepackPlan] = {}
        """The ended plans that keep their devices for a moved replica's return, by the preemptor's UID."""
        self._by_victim: dict[str, Plan] = {}
        self.with_condition: dict[PodKey, Pod] = {}
        self.evicted: set[str] = set()
        self.backoff: Backoff[str] = Backoff()
        """The UIDs of the pods for which pods may have been evicted in vain, and their back-offs."""
        self._ended: dict[str, float] = {}
        """The start time of each pod's last ended plan, by UID. The watch may still deliver that plan."""

    def new(self, preemptor: Pod, content: StoredPlan, now: float) -> Plan:
        if not self._repacks(content):
            return Plan(self.context, preemptor, content, now)
        earlier = (self.context.past.origins.get(victim, ()) for victim in content.victims)
        return RepackPlan(
            self.context, preemptor, content, now, origins=frozenset(content.devices).union(*earlier)
        )

    def _repacks(self, content: StoredPlan) -> bool:
        """Check whether a stored plan repacks. Without `--repack`, it counts as a plan that evicts."""
        return self.state.options.repack and bool(content.victims and content.replicas)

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
        if isinstance(plan, RepackPlan):
            self.repacking.append(plan)
            plan.reserve()  # learns the names of the controllers while their pods exist
        self.by_pod[plan.preemptor.key] = plan
        self.by_device |= dict.fromkeys(plan.devices, plan)
        self._by_victim |= dict.fromkeys(plan.victims, plan)
        if not plan.victims:
            self.context.workers.requeue()
        return Changes(self.state.reservations.add(plan), frozenset(device[:2] for device in plan.devices))

    def end(self, plan: Plan, now: float) -> Changes:
        """End a plan for its preemptor. The devices open, unless a moved replica may have to return."""
        del self.by_pod[plan.preemptor.key]
        self._ended[plan.preemptor.meta.uid] = plan.content.since
        hints = self.state.reservations.dismiss_preemptor(plan) | {plan_ended(plan.like)}
        return Changes(hints) | self._wind_up(plan, now)

    def _wind_up(self, plan: Plan, now: float) -> Changes:
        if isinstance(plan, RepackPlan):
            plan.content = plan.content._replace(evicted=True)
            pods = (pod for replicas in plan.workloads() for pod in replicas.pods)
            plan.progress_at, plan.grace = now, max([plan.grace, *(pod.grace for pod in pods)])
            plan.wake()
            if plan.is_returning(now):
                self.returning[plan.preemptor.meta.uid] = plan
                return plan.opened()
        return self._remove(plan)

    def end_returns(self, now: float) -> Changes:
        """Remove the ended plans that no longer need to keep their devices for a moved replica's return.

        That is so once the replica is bound, is no longer wanted, or is overdue. The devices then open.
        """
        changes = Changes()
        for uid in [uid for uid, plan in self.returning.items() if not plan.is_returning(now)]:
            changes |= self._remove(self.returning.pop(uid))
        return changes

    def _remove(self, plan: Plan) -> Changes:
        self.state.reservations.remove(plan)
        for device in plan.devices:
            self.by_device.pop(device, None)
        for victim in plan.victims:
            if self._by_victim.get(victim) is plan:
                del self._by_victim[victim]
        self.endings += 1
        if not isinstance(plan, RepackPlan):
            return plan.opened()
        self.repacking.remove(plan)
        for reservation in plan.moved.values():
            self.state.reservations.remove(reservation)
        return plan.opened() | Changes(room_left(plan.content.node) | {plan_ended(plan.like)})

    def follow(self, before: Pod | None, pod: Pod | None, now: float) -> Changes:
        """Update the plans after a pod event. ``before`` is None for a new pod, ``pod`` for a deleted pod."""
        self._follow_replacements(before, pod)
        changes = self._follow_pod(before, pod, now)
        return changes | self.end_returns(now) if self.returning else changes  # a standby makes no reviews

    def _follow_replacements(self, before: Pod | None, pod: Pod | None) -> None:
        """Remember where the replacement of a moved pod came from, and count the devices that were freed."""
        past = self.context.past
        if before is not None and (pod is None or pod.meta.uid != before.meta.uid):
            past.origins.pop(before.meta.uid, None)
        if pod is None:
            return
        for plan in self.repacking:
            if before is None or pod.meta.uid != before.meta.uid:
                plan.reserve()
                if plan.replaces(pod):
                    past.origins[pod.meta.uid] = plan.origins
            elif pod.key == plan.pod and pod.node_name == plan.content.node and plan.reported:
                past.freed_devices += len(plan.devices)

    def _follow_pod(self, before: Pod | None, pod: Pod | None, now: float) -> Changes:
        changes = Changes()
        if self.enabled:
            self.context.services.follow(before, pod, now)
            self.context.workers.follow(before, pod)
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
        if resumes or (free and plan is None and self._repacks(news)):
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
        self.state.events.on_pod(pod, NoticeReason.EVICTED, message)
