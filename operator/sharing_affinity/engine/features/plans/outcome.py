"""Simulates a preemption plan to find the devices that the preemptor gets.

The planner and the later checks of a plan both use this module.

A plan lists the devices that the preemptor gets. It also lists the devices whose pods must go for another
reason: they use CPU or shared counters that the preemptor needs. So devices and victims say exactly which
pods leave. If the node is still full, kube-scheduler preempts there once the preemptor has its devices.
"""

from collections.abc import Collection, Iterable
from itertools import chain
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Solution
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.findings import Finding
from sharing_affinity.engine.features.moves.movers import is_doomed
from sharing_affinity.engine.features.plans.holders import Holder, claims_of, holders_of
from sharing_affinity.engine.features.plans.plan import Plan
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.filters.ordinary import tentative_holds
from sharing_affinity.engine.state.devices.device_index import NotReady
from sharing_affinity.engine.state.what_if import any_share
from sharing_affinity.engine.types import Reason, Unplaced
from sharing_affinity.nodes.preemption import Victims


class Outcome(NamedTuple):
    """The result of a simulated plan. ``solution`` has the devices that the preemptor gets.

    ``preempted`` are further pods that kube-scheduler would preempt, and ``shortage`` is the reason for that.
    """

    solution: Solution
    preempted: Victims
    shortage: Finding | None

    def costs_no_more(self, other: Outcome) -> bool:
        return self.preempted.harm <= other.preempted.harm


def devices_of(solution: Solution) -> set[DeviceId]:
    return {c.candidate.id for claim in solution.results for c in claim if not c.leaf.spec.admin}


def without(
    state: Handle, attempt: Attempt, node: Node, holders: Iterable[Holder], victims: Collection[Pod] = ()
) -> Outcome | None:
    """Simulate placing a pod on a node as if ``holders`` and ``victims`` were gone.

    Returns None if the pod does not fit. If the node has no room, the reason is stored in ``attempt``. Pods
    that are stuck terminating stay. Raises `Abort`.
    """
    own, now = attempt.pod.key, attempt.view.now
    gone = [holder for holder in holders if all(pod.key != own for pod in holder.pods)]
    gone = [holder for holder in gone if not state.faults.stuck_users(holder.claim, now)]
    victims = [pod for pod in victims if not state.faults.is_stuck(pod, now)]
    pods = {pod.key: pod for pod in chain(victims, *(holder.pods + holder.leaving for holder in gone))}
    with state.scenario() as world:
        for pod in pods.values():
            world.count(pod, "")
        after = attempt.again()
        if (preempted := Victims() if after.fits(node) else after.victims(node)) is None:
            attempt.verdicts |= after.verdicts
            return None
        if any(state.faults.is_stuck(pod, now) for pod in preempted.pods):
            return None
        shortage = after.verdicts[node.name].reason if preempted.pods else None
        for uid in {*(holder.claim.meta.uid for holder in gone), *claims_of(state, pods.values())}:
            world.hold(uid, ())
        world.catch_up(attempt)
        solution = after.search(node)
    alive = tuple(pod for pod in preempted.pods if not is_doomed(state, pod))
    return solution and Outcome(solution, preempted._replace(pods=alive), shortage)


def carried_out(
    state: Handle,
    attempt: Attempt,
    node: Node,
    devices: Collection[DeviceId],
    victims: Collection[str],
    *,
    by_priority: bool = True,
) -> Outcome | None:
    """Simulate placing a pod on these devices after other pods have left. None: the pod does not fit.

    Without ``victims`` (pod UIDs), all pods leave the devices. Otherwise only the victims and the pods that
    are already ending leave. With ``by_priority``, the pod needs a higher priority than the victims. Raises
    `Abort`.
    """
    gone = holders_of(state, devices, victims)
    if victims:
        hit = [holder for holder in gone if any(pod.meta.uid in victims for pod in holder.pods)]
        if by_priority and not all(one.victim_for(state, attempt.pod, attempt.view.now) for one in hit):
            return None
        gone = hit + [holder for holder in gone if holder.ending]
    confined = attempt.only_on(devices)
    confined.verdicts = attempt.verdicts
    return without(state, confined, node, gone)


def can_follow(state: Handle, attempt: Attempt, node: Node, plan: Plan) -> bool:
    """Check whether the pod of ``attempt`` fits on the devices of another pod's ``plan``, beside that pod.

    The plan's victims count as gone, and no further pod may have to be preempted. Raises `Abort`.
    """
    victims = plan.content.victims
    gone = [
        holder
        for holder in holders_of(state, plan.content.devices, victims)
        if holder.ending or any(pod.meta.uid in victims for pod in holder.pods)
    ]
    with state.scenario() as world:
        world.hold(f"planned/{plan.preemptor.meta.uid}", plan.holds)
        beside = attempt.overriding(lambda reservation: reservation is plan)
        outcome = without(state, beside.only_on(plan.devices), node, gone)
    return outcome is not None and {pod.key for pod in outcome.preempted.pods} <= {*plan.preempted}


def is_served_soon(state: Handle, pod: Pod, now: float) -> bool:
    """Check whether a pending pod will get devices soon, without any preemption.

    That is so if a device only waits for its fence to settle, or was freed after the pod's last attempt.
    Raises `NotReady`.
    """
    decision = state.placer.decide(pod.key, state.options.soon(now), any_share, 0)
    if isinstance(decision, Unplaced) and decision.reason is Reason.EXTRACTION_PENDING:
        raise NotReady(())
    return not isinstance(decision, Unplaced)


def note(plan: Plan, attempt: Attempt, outcome: Outcome) -> Plan:
    """Store the simulated outcome in a plan: the preemptor's future devices and locks. Returns the plan."""
    results = chain.from_iterable(outcome.solution.results)
    plan.like = plan.context.state.likeness(attempt.pod.key)
    plan.locks = frozenset((one.candidate.id[0], one.keys) for one in results if one.share and one.keys)
    plan.holds = tuple(tentative_holds(attempt.pod_claims.ours, outcome.solution))
    plan.preempted, plan.shortage = tuple(pod.key for pod in outcome.preempted.pods), outcome.shortage
    return plan
