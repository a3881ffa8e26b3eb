"""Describes the progress of a preemption plan, for pod messages and reports."""

from collections.abc import Collection, Container, Iterable

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import KeyMap, Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.engine.features.moves.budgets import Allowance
from sharing_affinity.engine.features.plans.holders import holders_of
from sharing_affinity.engine.features.plans.plan import Plan, device_names
from sharing_affinity.engine.features.plans.repack_plan import RepackPlan
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.reservations.view import View, expires
from sharing_affinity.engine.types import LockPreemption, Preempting


def describe(state: Handle, plan: Plan) -> Preempting:
    (since, node, devices, uids, *_), preemptor = plan.content, plan.preemptor
    holders = holders_of(state, devices)
    others = {holder.claim.key for holder in holders} - {
        (preemptor.key[0], one.claim) for one in preemptor.claims
    }
    pods = {pod.meta.uid: pod.key for holder in holders for pod in holder.pods + holder.leaving}
    victims = tuple(pods[uid] for uid in uids if uid in pods)
    repacks = isinstance(plan, RepackPlan)
    return Preempting(
        preemptor.key, node, devices, since, len(others), bool(uids), victims, plan.preempted, repacks
    )


def outlook(state: Handle, plan: Plan, now: float) -> Finding:
    """Return the message for a plan's preemptor: which devices it waits for, and what delays the plan."""
    found, devices = describe(state, plan), device_names(plan)
    if plan.problem:
        return Cause.PLAN_PAUSED(devices=devices, problem=plan.problem)
    view = View(state.reservations, plan.preemptor, now)
    if any(map(expires, filter(None, map(view.closing, plan.devices)))):
        return Cause.PLAN_PAUSED(devices=devices, problem="a workload that is restarting there goes first")
    if found.evicts:
        progress = plan.progress(len(found.victims))
    else:
        progress = Cause.AWAITS_HOLDERS(devices=devices, holders=found.holders)
        progress = progress.lasts(stay_held(state, plan.preemptor, found.devices, plan.locks))
        if state.options.lock_preemption == LockPreemption.EVICT and plan.preemptor.preempts:
            holders = holders_of(state, found.devices)
            victims = [
                holder.victim_for(state, plan.preemptor, now) for holder in holders if not holder.ending
            ]
            if all(victims) and (budget := budget_against(state, [*filter(None, victims)], plan.preemptor)):
                return Cause.BUDGET_IN_THE_WAY(situation=progress, budget=budget).lasts(progress.lasting)
    if plan.preempted:
        full = Cause.ALSO_FULL(situation=progress, victims=len(plan.preempted), problem=plan.shortage)
        return full.lasts(progress.lasting)
    return progress


def stay_held(
    state: Handle, preemptor: Pod, devices: Iterable[DeviceId], locks: Container[tuple[str, KeyMap]]
) -> bool:
    """Check whether one of the ``devices`` that a preemptor waits for stays held until a pod is stopped.

    That is so if a pod on the device does not end by itself. If the device already has one of the preemptor's
    ``locks``, it must be true of every claim there, because any claim may free enough capacity.
    """
    for device in devices:
        others = (
            [pod for pod in one.pods if pod.key != preemptor.key] for one in holders_of(state, [device])
        )
        stays = [state.outlast(pods) for pods in others]
        if any(stays) and (all(stays) or (device[0], state.ledger.occupancy(device).keys) not in locks):
            return True
    return False


def budget_against(state: Handle, victims: Collection[Pod], preemptor: Pod) -> str:
    """Name the PodDisruptionBudget that forbids evicting the victims. Empty: there is none.

    A budget outside the preemptor's namespace is mentioned without its name.
    """
    if (budget := Allowance(state).obstacle(victims)) is None:
        return ""
    own = budget.meta.namespace == preemptor.meta.namespace
    return f"PodDisruptionBudget {budget.meta.name}" if own else "a PodDisruptionBudget of another namespace"
