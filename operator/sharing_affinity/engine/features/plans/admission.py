"""Decides which plans may begin: the devices that are closed or emptied for an unschedulable pod.

1. Equal pods have one plan together. So have pods with equal keys that can follow the first onto its device.
2. Members of a PodGroup, claims that only join locks, and pods with a reserved place have none. Neither has
   a pod whose namespace has reached a lock limit, or would with its other plans.
3. The plans of a namespace close at most a share of a driver's devices; a single plan is always allowed. A
   pod displaces the closings for pods of its namespace that are behind it.
4. A device is in back-off after a plan has failed there. So is a pod for which pods were evicted in vain:
   meanwhile that pod can only close devices.

A device's back-off lasts `Options.reopen_after`. That time doubles with each further failure, up to 16-fold.
A restart of the operator forgets the failures.

Pods do not evict each other in turn: evictions go strictly down in priority, age never evicts, and
back-offs grow.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.api.stored.plans import StoredPlan
from sharing_affinity.engine.features.plans.holders import has_evicted
from sharing_affinity.engine.features.plans.outcome import (
    Outcome,
    can_follow,
    devices_of,
    note,
)
from sharing_affinity.engine.features.plans.plan import DOUBLINGS, Plan, rank
from sharing_affinity.engine.features.plans.table import Plans
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.queue.backoff import Backoff
from sharing_affinity.engine.scenario import locks_of
from sharing_affinity.engine.state.devices.device_index import NotReady
from sharing_affinity.engine.types import Changes, LockPreemption, PodKey, closes_any_device

OUTRANKED: Final = "a pod of higher priority has taken the place"


class Proposal(NamedTuple):
    """A new plan, with the existing plans that must end for it."""

    plan: Plan
    replaced: list[Plan]


class Admission:
    def __init__(self, plans: Plans) -> None:
        self._state, self.plans = plans.state, plans
        self._backoff: Backoff[tuple[DeviceId, bool]] = Backoff()
        """The back-offs after failed plans, by device and by whether the plan evicted pods."""
        self.closings = 0
        """The number of devices that were closed since the last review."""

    def rests(self, now: float, device: DeviceId, evicting: bool) -> bool:
        """Check whether a device is in back-off for plans that evict, or for plans that only close."""
        return now < self._backoff[device, evicting].until

    def rest(self, plan: Plan, now: float, *, evicting: bool) -> None:
        """Start a back-off for the devices of a failed plan, during which new plans avoid them.

        With ``evicting``, it holds for plans that evict. Otherwise it holds for plans that only close.
        """
        first = self._state.options.reopen_after
        self._backoff.forget(now - first * 2**DOUBLINGS)
        for device in plan.devices:
            self._backoff.begin((device, evicting), first, DOUBLINGS, now)

    def next_chance(self, pod: Pod, now: float) -> float:
        """Return when the next back-off ends that may keep an unschedulable pod from getting a plan."""
        pauses = (*self._backoff.values(), self.plans.backoff[pod.meta.uid])
        return min((pause.until for pause in pauses if pause.until > now), default=inf)

    def closes_for(self, pod: Pod) -> bool:
        """Check whether `--lock-preemption` allows closing a device for this pod.

        The default mode `jobs` needs a PriorityClass in the cluster, and a pod that `is_important`.
        """
        state = self._state
        if state.options.lock_preemption != LockPreemption.JOBS:
            return closes_any_device(state.options)
        return bool(state.surroundings.priority_classes) and self.is_important(pod)

    def is_important(self, pod: Pod) -> bool:
        """Check whether pods of lower priority than this pod exist, or may come."""
        return pod.priority > 0 or self._state.population.usage.has_below(pod.priority)

    def may_evict(self, pod: Pod, now: float) -> bool:
        """Check whether a pod may start to evict pods of lower priority, whatever `--lock-preemption` says.

        Its preemptionPolicy and `may_disrupt` must allow that, and a pod of lower priority must exist.
        """
        return (
            pod.preempts
            and self._state.population.usage.has_below(pod.priority)
            and self.may_disrupt(pod, now)
        )

    def may_escalate(self, pod: Pod, now: float) -> bool:
        """Check whether a pod that only waits for closed devices may now evict pods instead."""
        return self._state.options.lock_preemption == LockPreemption.EVICT and self.may_evict(pod, now)

    def may_disrupt(self, pod: Pod, now: float) -> bool:
        """Check whether evictions may start for this pod now, without comparing priorities.

        They may not while the pod awaits earlier victims or is in back-off, or while a replica that was moved
        for it may still return. PodDisruptionBudgets must be readable.
        """
        return (
            not self._state.reservations.awaits_victims(pod)
            and pod.meta.uid not in self.plans.returning
            and now >= self.plans.backoff[pod.meta.uid].until
            and "PodDisruptionBudget" not in self._state.population.storage.unseen
        )

    def attempt[T](
        self, key: PodKey, now: float, work: Callable[[Attempt], T], soon: bool = False
    ) -> T | None:
        """Call ``work`` with a scheduling attempt for the pod ``key``, and return the result of ``work``.

        Returns None if no attempt can be made for the pod. Raises `NotReady`, also while the locks of the
        devices or the pod's owners are not known yet.
        """

        def checked(attempt: Attempt) -> T:
            if not self._state.knows_locks(attempt.pod_claims.ours):
                raise NotReady(())
            if self._state.workload_objects.awaits_owners(attempt.pod):
                raise NotReady(())  # the holders may be its own old pods
            return work(attempt)

        return self._state.placer.attempt(key, now, checked, soon)

    def may_plan(self, attempt: Attempt, ahead: Iterable[Plan]) -> bool:
        """Check whether a pod may get a plan. ``ahead`` are the plans of others that are `serving` it."""
        if not self.may_close(attempt) or attempt.view.own_places() or not self._has_share(attempt):
            return False
        return not any(plan.victims for plan in ahead)

    def content(
        self, attempt: Attempt, node: str, devices: Iterable[DeviceId], victims: Iterable[Pod]
    ) -> StoredPlan:
        uids = tuple(victim.meta.uid for victim in victims)
        evicted = not uids and attempt.pod.meta.uid in self.plans.evicted
        since = self.plans.start_of(attempt.pod, attempt.now)
        return StoredPlan(since, node, tuple(sorted(devices)), uids, evicted)

    def propose(self, attempt: Attempt, content: StoredPlan, outcome: Outcome) -> Proposal | None:
        """Make a plan, unless it would exceed its namespace's lock limit or share of the devices."""
        if not self.is_within_limits(attempt, devices_of(outcome.solution)):
            return None
        if (displaced := self.displaced(attempt.pod, content.devices)) is None:
            return None
        plan = note(self.plans.new(attempt.pod, content, attempt.now), attempt, outcome)
        own, on_devices = self.plans.by_pod.get(attempt.pod.key), map(self.plans.by_device.get, plan.devices)
        return Proposal(plan, list(dict.fromkeys(filter(None, (own, *on_devices, *displaced)))))

    def begin(self, proposal: Proposal, now: float) -> Changes:
        plan, changes = proposal.plan, Changes()
        self.closings += sum(device not in self.plans.by_device for device in plan.devices)
        for rival in proposal.replaced:
            changes |= self.end(rival, now, OUTRANKED)
        self._state.activate(plan.preemptor.key)  # its answer has changed
        return changes | self.plans.begin(plan)

    def end(self, plan: Plan, now: float, why: str, reason: NoticeReason | None = None) -> Changes:
        """End a plan, and requeue its preemptor, which may get another plan.

        The preemptor gets an Event if there is a ``reason``, or if pods were evicted in vain.
        """
        state, pod = self._state, plan.preemptor
        if has_evicted(state, plan):
            why += f"; the pod may evict again in {self.plans.rest(pod, now):.0f} s"
            reason = reason or NoticeReason.REOPENED
        if reason is not None and not state.is_served(pod):
            state.events.on_pod(pod, reason, f"{plan.reopening()}: {why}")
        state.activate(pod.key)
        return self.plans.end(plan, now)

    def serving(self, attempt: Attempt) -> Iterator[Plan]:
        """Yield the plans of other pods whose devices this pod could use too."""
        pod, state = attempt.pod, self._state
        like, locks = state.likeness(pod.key), locks_of(attempt)
        for plan in self.plans.by_pod.values():
            if plan.preemptor.key == pod.key:
                continue
            # A new leader may plan before it has checked the stored plans.
            if like == (plan.like or state.likeness(plan.preemptor.key)):
                if rank(pod) < rank(plan.preemptor):
                    # This pod was tried for both, and may have been kept out.
                    state.activate(plan.preemptor.key)
                yield plan
            elif plan.locks and plan.locks >= locks and (node := state.nodes.get(plan.content.node)):
                if rank(plan.preemptor) < rank(pod):
                    follows = attempt.fixed(node) is None
                else:  # it may get the device first, so both have to fit
                    follows = bool(plan.content.victims) and can_follow(state, attempt, node, plan)
                if follows:
                    yield plan

    def _has_share(self, attempt: Attempt) -> bool:
        """Check whether the pod's namespace may close one more device that the pod can use."""
        ways = attempt.pod_claims.holding()
        drivers = {driver for way in ways for matches in way.matches for driver, _ in matches.sets}
        return any(self.displaced(attempt.pod, [(driver, "", "")]) is not None for driver in sorted(drivers))

    def displaced(self, pod: Pod, devices: Iterable[DeviceId]) -> list[Plan] | None:
        """List the other plans of a pod's namespace that must end before ``devices`` are closed for the pod.

        A namespace may close only a share of a driver's devices. The list is empty if no plan has to end.
        Returns None if staying within the share would end a plan that evicts, or the plan of a pod that is
        ahead in the queue.
        """
        wanted = set(devices)
        others = [
            plan
            for plan in self.plans.by_pod.values()
            if plan.preemptor.meta.namespace == pod.meta.namespace
            and plan.preemptor.key != pod.key
            # A less important pod waits for the bind, after which it may close that device too.
            and not (self._state.is_served(plan.preemptor) and plan.priority <= pod.priority)
            and wanted.isdisjoint(plan.content.devices)
        ]
        ended: list[Plan] = []
        for driver, count in Counter(device[0] for device in wanted).items():
            rivals = [p for p in others if p not in ended and any(d[0] == driver for d in p.content.devices)]
            if not rivals:
                continue
            pools = (pool for pool in self._state.pools.values() if pool.driver == driver)
            total = sum(len(pool.listed) - len(self._state.offered.left_out(pool)) for pool in pools)
            allowed = total * self._state.options.closed_share
            excess = count + sum(len(p.content.devices) for p in rivals) - allowed
            for plan in sorted(
                rivals, key=lambda p: (not p.content.victims, rank(p.preemptor)), reverse=True
            ):
                if excess <= 0:
                    break
                if plan.content.victims or rank(plan.preemptor) < rank(pod):
                    return None
                ended.append(plan)
                excess -= len(plan.content.devices)
        return ended

    def is_within_limits(self, attempt: Attempt, devices: Collection[DeviceId] = ()) -> bool:
        """Check that a pod's namespace is below its lock limits, and stays within them with ``devices``.

        Reserved devices count as locked. So do the devices of the namespace's other plans, if these evict or
        are for pods ahead in the queue.
        """
        if attempt.headroom is None:
            return True
        pod, left = attempt.pod, attempt.view.headroom
        others = (p for key, p in self.plans.by_pod.items() if key[0] == pod.key[0] and key != pod.key)
        ahead = (p for p in others if p.victims or rank(p.preemptor) < rank(pod))
        planned = [d for plan in ahead if not self._state.is_served(plan.preemptor) for d in plan.devices]
        return all(
            left(driver, (one for one in planned if one[0] == driver)) > 0
            and left(driver, (one for one in (*planned, *devices) if one[0] == driver)) >= 0
            for driver in attempt.headroom.limits
        )

    def may_close(self, attempt: Attempt) -> bool:
        pod, only_joins = attempt.pod, any(claim.only_joins for claim in attempt.pod_claims.ours)
        return not (pod.group or pod.node_name or only_joins) and self.is_within_limits(attempt)
