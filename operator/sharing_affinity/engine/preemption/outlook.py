"""What people are told about a plan, or about the lack of one."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.surroundings import DisruptionBudget
from sharing_affinity.engine.placement.attempt import Attempt
from sharing_affinity.engine.preemption.admission import Admission, may_close
from sharing_affinity.engine.preemption.coming_room import is_room_coming
from sharing_affinity.engine.preemption.holders import Allowance, holders_of
from sharing_affinity.engine.preemption.obstacles import budget_against_moves, group_against_evictions
from sharing_affinity.engine.preemption.planner import NODES, Option, Planner
from sharing_affinity.engine.preemption.repacker import Repacker
from sharing_affinity.engine.relocation import Lock, evictable_pods, loose_locks
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.plans import Plan, device_names
from sharing_affinity.engine.types import LockPreemption, Preempting


def describe(state: ClusterState, plan: Plan) -> Preempting:
    (since, node, devices, uids, *_), waiter = plan.content, plan.waiter
    holders = holders_of(state, devices)
    others = {holder.claim.key for holder in holders} - {(waiter.key[0], one.claim) for one in waiter.claims}
    pods = {pod.meta.uid: pod.key for holder in holders for pod in holder.pods + holder.leaving}
    victims = tuple(pods[uid] for uid in uids if uid in pods)
    repacks = plan.repacking is not None
    return Preempting(
        waiter.key, node, devices, since, len(others), bool(uids), victims, plan.preempted, repacks
    )


def outlook(state: ClusterState, plan: Plan) -> Finding:
    """What the waiter of a plan is told."""
    found, devices = describe(state, plan), device_names(plan)
    if plan.problem:
        return Cause.PLAN_PAUSED(devices=devices, problem=plan.problem)
    if found.repacks:
        return Cause.AWAITS_MOVES(devices=devices, victims=len(found.victims))
    if found.evicts:
        progress = Cause.AWAITS_VICTIMS(devices=devices, victims=len(found.victims))
    else:
        progress = Cause.AWAITS_HOLDERS(devices=devices, holders=found.holders)
        if state.options.lock_preemption == LockPreemption.EVICT and plan.waiter.preempts:
            victims = [
                holder.victim_for(plan.waiter)
                for holder in holders_of(state, found.devices)
                if not holder.ending
            ]
            if all(victims) and (budget := budget_against(state, [*filter(None, victims)], plan.waiter)):
                return Cause.BUDGET_IN_THE_WAY(situation=progress, budget=budget)
    if plan.preempted:
        return Cause.ALSO_FULL(situation=progress, victims=len(plan.preempted), problem=plan.shortage)
    return progress


def budget_against(state: ClusterState, victims: Collection[Pod], waiter: Pod) -> str:
    """The budget that forbids these evictions, as the waiter's owner may know it. Empty: there is none."""
    if (budget := Allowance(state).obstacle(victims)) is None:
        return ""
    own = budget.meta.namespace == waiter.meta.namespace
    return f"PodDisruptionBudget {budget.meta.name}" if own else "a PodDisruptionBudget of another namespace"


def advice(admission: Admission, attempt: Attempt) -> Finding | None:
    """Say which setting would help a pod, or what keeps it from closing a device or from evicting."""
    state, pod = attempt.state, attempt.pod
    if (own := state.plans.by_pod.get(pod.key)) is not None and own.repacking is not None:
        return None
    mode, planner = state.options.lock_preemption, admission.planner(attempt, 1)  # any plan shows enough
    closing = planner.to_close() if may_close(attempt) else None
    if closing and pod.key not in state.plans.by_pod and admission.displaced(pod, closing.devices) is None:
        return Cause.SHARE_CLOSED()
    repacking = None
    if may_close(attempt) and admission.may_disrupt(pod, attempt.now):
        repacker = admission.repacker(attempt.now)
        repacking = admission.planner(attempt, NODES).to_repack(repacker, repacker.survey())
        if repacking is not None and is_room_coming(
            admission.placer, attempt, repacker.workloads, attempt.now
        ):
            return None
    if repacking is not None:
        moves = len(repacking.moves)
        return None if state.options.repack else Cause.COULD_REPACK(device=_first(repacking), victims=moves)
    if may_close(attempt) and admission.may_evict(pod, attempt.now):
        if (evicting := planner.to_evict(Allowance.beside_plans(state, None))) and evicting.victims:
            return _keeping_off(evicting) if mode != LockPreemption.EVICT else None
        wished = planner.to_evict(_Unlimited(state)) if mode == LockPreemption.EVICT else None
        if wished and (budget := Allowance.beside_plans(state, None).obstacle(wished.victims)):
            name = f"PodDisruptionBudget {budget.meta.namespace}/{budget.meta.name}"
            return Cause.BUDGET_IN_THE_WAY(situation=_keeping_off(wished), budget=name)
        devices = own.content.devices if own else closing.devices if closing else ()
        if mode == LockPreemption.EVICT and (group := group_against_evictions(state, pod, devices)):
            return group
    repacks = state.options.repack and may_close(attempt) and admission.may_disrupt(pod, attempt.now)
    if repacks and (forbidden := budget_against_moves(admission, attempt)):
        return forbidden
    if pod.meta.uid in state.plans.evicted and not state.plans.evicts_for(pod):
        return Cause.EVICTED_IN_VAIN()
    unplanned = closing and pod.key not in state.plans.by_pod
    if unplanned and (spread := _spread_out(state, planner, admission.repacker(attempt.now))):
        return spread
    return Cause.COULD_CLOSE(device=_first(closing)) if closing and mode == LockPreemption.OFF else None


def _spread_out(state: ClusterState, planner: Planner, repacker: Repacker) -> Finding | None:
    """Count the devices of the pod's drivers that replicas hold without need, and say why they stay."""
    drivers = {driver for driver, _ in planner.locks}

    def has_replicas(lock: Lock) -> bool:
        holders = holders_of(state, (device.id for device in lock.devices))
        return any(pod.owner for holder in holders for pod in holder.pods)

    locks = [lock for lock in loose_locks(state) if lock.devices[0].id[0] in drivers and has_replicas(lock)]
    if not (devices := sum(lock.surplus for lock in locks)):
        return None

    def why_stays(pods: Collection[Pod]) -> str | None:
        groups = (f"it is in PodGroup {pod.meta.namespace}/{pod.group}" for pod in pods if pod.group)
        return next(groups, None) or repacker.objection(pods)

    stays = (why_stays(evictable_pods(state, one.id)) for lock in locks for one in lock.emptiable)
    usual = Counter(filter(None, stays)).most_common(1)
    return Cause.SPREAD_OUT(devices=devices, why=f"; a holder stays because {usual[0][0]}" if usual else "")


class _Unlimited(Allowance):
    def of(self, pod: Pod) -> list[DisruptionBudget]:
        return []


def _keeping_off(option: Option) -> Finding:
    victims = len(option.victims) + len(option.outcome.preempted.pods)
    return Cause.COULD_EVICT(device=_first(option), victims=victims)


def _first(option: Option) -> str:
    return "/".join(option.devices[0][1:])
