"""Decides whether a plan that repacks may begin. The planner of moves has chosen its pods.

No pod is evicted for a pod that will get room anyway (:mod:`coming_room`).
The operator repacks for at most 8 waiting pods at a time, and continues after a failover.
"""

from collections import Counter
from collections.abc import Collection, Sequence
from functools import partial
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.api.stored.plans import StoredPlan
from sharing_affinity.engine.features.moves.baseline import Redundancy, redundancy_of
from sharing_affinity.engine.features.moves.budgets import Allowance
from sharing_affinity.engine.features.moves.destinations import Arrival, Destinations
from sharing_affinity.engine.features.moves.movers import Movers
from sharing_affinity.engine.features.plans.admission import Admission, Proposal
from sharing_affinity.engine.features.plans.coming_room import is_room_coming
from sharing_affinity.engine.features.plans.holders import (
    allowance_beside,
    has_evicted,
    holders_of,
    live_victims,
)
from sharing_affinity.engine.features.plans.outcome import Outcome, without
from sharing_affinity.engine.features.plans.plan import Plan
from sharing_affinity.engine.features.plans.repack_plan import RepackPlan
from sharing_affinity.engine.features.plans.table import Plans
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.relocation import Mover
from sharing_affinity.engine.types import PodKey

REPACKINGS: Final = 8
"""The most plans that repack at one time. Each decision has to leave room for their moves."""


class RepackAdmission:
    """Methods raise `NotReady`."""

    def __init__(self, admission: Admission) -> None:
        self._state, self._admission, self.plans = admission.plans.state, admission, admission.plans

    def has_plan_for(self, key: PodKey) -> bool:
        """Check whether a plan repacks for a pending pod, or for an equal one."""
        likeness = self._state.likeness
        return any(plan.pod and likeness(plan.pod) == likeness(key) for plan in self.plans.repacking)

    def is_served(self, pod: Pod, now: float) -> bool:
        """Check whether a pending pod could use the devices that a plan repacks for another pod."""

        def follows(attempt: Attempt) -> bool:
            return any(isinstance(plan, RepackPlan) for plan in self._admission.serving(attempt))

        return bool(self.plans.repacking and self._admission.attempt(pod.key, now, follows))

    def may_evict_for(self, pod: Pod, now: float) -> bool:
        """Check whether a pending pod may get a plan that repacks."""
        admission = self._admission
        if len(self.plans.repacking) >= REPACKINGS or not admission.may_disrupt(pod, now):
            return False
        return bool(
            admission.attempt(pod.key, now, lambda one: admission.may_plan(one, admission.serving(one)))
        )

    def may_empty(self, devices: Collection[DeviceId], pod: Pod, now: float) -> bool:
        """Check that no back-off, no stuck pod and no other plan keeps these devices from a pending pod."""
        if any(self._admission.rests(now, device, True) for device in devices):
            return False
        places = (*one.places(pod) for one in self._state.reservations.with_places)
        if any(device in devices for place in places for device, _ in place.holds):
            return False
        rivals = (
            plan for plan in filter(None, map(self.plans.by_device.get, devices)) if plan.pod != pod.key
        )
        if any(plan.victims or not plan.yields(pod) for plan in rivals):
            return False
        return (
            not any(self._state.faults.stuck_on(devices, now))
            and self._admission.displaced(pod, devices) is not None
        )

    def begin(
        self, pod: Pod, node: Node, devices: Collection[DeviceId], victims: Sequence[Pod], now: float
    ) -> bool:
        """Begin a plan that evicts ``victims`` in this order, so that a pending pod gets these devices.

        Returns whether the pod will get room: by this plan, or without any.
        """
        found = self._admission.attempt(pod.key, now, partial(self._propose, node, devices, victims))
        if isinstance(found, Proposal):
            self._state.note(self._admission.begin(found, now))
        return bool(found)

    def _propose(
        self, node: Node, devices: Collection[DeviceId], victims: Sequence[Pod], attempt: Attempt
    ) -> Proposal | bool:
        """Simulate a plan in the cluster as it is now. Without a plan, return whether room is coming."""
        state, admission, rules = self._state, self._admission, Movers(self._state, attempt.now)
        if is_room_coming(state, attempt, rules.workloads, attempt.now):
            return True
        # An earlier plan of the same round may have begun meanwhile.
        if not (
            self.may_evict_for(attempt.pod, attempt.now) and may_be_evicted(self.plans, victims, attempt.now)
        ):
            return self.is_served(attempt.pod, attempt.now)
        content = _with_workloads(state, admission.content(attempt, node.name, devices, victims), victims)
        moves, outcome = simulate_moves(self.plans, attempt, node, content, [*map(rules.mover, victims)])
        proposal = admission.propose(attempt, content, outcome) if outcome else None
        if not (moves and proposal and isinstance(proposal.plan, RepackPlan)):
            return False
        proposal.plan.moves = moves
        return proposal


def _with_workloads(state: Handle, content: StoredPlan, victims: Sequence[Pod]) -> StoredPlan:
    """Add the replicas and the redundancy of the victims' workloads. Later, the pods no longer show them."""
    pods = dict(sorted({pod.owner_uid: pod for pod in victims}.items()))
    had = {uid: redundancy_of(state, pod) for uid, pod in pods.items()}
    return content._replace(
        replicas=tuple((uid, _live_replicas(state, pod)) for uid, pod in pods.items()),
        together=tuple(uid for uid in had if not had[uid].nodes),
        one_zone=tuple(uid for uid in had if not had[uid].zones),
    )


def _live_replicas(state: Handle, pod: Pod) -> int:
    workload = workload_of(pod)
    return sum(not one.meta.deleting for one in state.workload_objects.pods_of(workload)) if workload else 0


def may_be_evicted(plans: Plans, pods: Collection[Pod], now: float, own: Plan | None = None) -> bool:
    """Check whether PodDisruptionBudgets, the hourly limit, and other plans allow moving these pods."""
    begun = own is not None and has_evicted(plans.state, own)
    allowance = Allowance(plans.state) if begun else allowance_beside(plans, own)
    return is_within_limit(plans, pods, now, own) and not any(allowance.obstacle([pod]) for pod in pods)


def is_within_limit(plans: Plans, pods: Collection[Pod], now: float, own: Plan | None = None) -> bool:
    """Check that no other plan moves the workloads of these pods, and that `--repack-moves` allows them."""
    state, others = plans.state, [plan for plan in plans.repacking if plan is not own]
    busy = {replicas.workload for plan in others for replicas in plan.workloads()}
    promised = Counter(pod.key[0] for plan in others if plan.pod for pod in live_victims(state, plan))
    return all(
        count + promised[name] + plans.context.past.count(name, now) <= state.options.repack_moves
        for name, count in Counter(pod.meta.namespace for pod in pods).items()
    ) and not any(workload_of(pod) in busy for pod in pods)


def simulate_moves(
    plans: Plans, attempt: Attempt, node: Node, content: StoredPlan, movers: Sequence[Mover]
) -> tuple[tuple[Arrival, ...] | None, Outcome | None]:
    """Simulate the moves of a plan in their order. Returns their places, and the outcome for the preemptor.

    The places are None if a pod has none. The outcome is None unless the preemptor then fits without further
    victims. Raises `Abort` and `NotReady`.
    """
    state, now, moves = plans.state, attempt.view.now, []
    with state.scenario() as world:
        for holder in holders_of(state, content.devices):
            if holder.ending and not state.faults.stuck_users(holder.claim, now):
                for pod in holder.leaving:
                    world.leave(*state.mover_of(pod))
                world.hold(holder.claim.meta.uid, ())
        for mover in movers:
            owner = mover.pod.owner_uid
            redundancy = Redundancy(owner not in content.together, owner not in content.one_zone)
            closed = {*content.devices, *plans.context.past.origins.get(mover.pod.meta.uid, ())}
            destinations = Destinations(state, mover, redundancy, now, node.name)
            if (arrival := destinations.after_eviction(closed, (attempt.pod, node))) is None:
                return None, None
            arrival.finish(world)
            moves.append(arrival)
        world.count(attempt.pod, "")
        outcome = without(state, attempt.only_on(content.devices), node, ())
    return tuple(moves), outcome if outcome is not None and not outcome.preempted.pods else None
