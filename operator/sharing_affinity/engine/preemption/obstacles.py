"""Names the PodGroup or PodDisruptionBudget that prevents a plan.

Only commands ask. Their callers may read the pods, so the texts name objects of other namespaces.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.engine.placement.attempt import Attempt
from sharing_affinity.engine.preemption.admission import Admission
from sharing_affinity.engine.preemption.holders import Allowance, holders_of
from sharing_affinity.engine.preemption.planner import NODES
from sharing_affinity.engine.preemption.repacker import Repacker
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.plans import Plan
from sharing_affinity.engine.types import NodeVerdict, Options, makes_plans
from sharing_affinity.locks import DeviceId

_HELD = (Cause.LOCKED, Cause.UNKNOWN_LOCK, Cause.NO_CAPACITY, Cause.IN_USE)


def own_group(pod: Pod, nodes: Iterable[NodeVerdict], options: Options) -> Finding | None:
    """Say that a refused pod gets no plan because of its PodGroup, if holders are in its way."""
    held = (device.reason.cause in _HELD for node in nodes for device in node.devices)
    return (
        Cause.GROUP_WITHOUT_PLAN(group=pod.group)
        if pod.group and makes_plans(options) and any(held)
        else None
    )


def group_against_evictions(
    state: ClusterState, waiter: Pod, devices: Collection[DeviceId]
) -> Finding | None:
    """Find a PodGroup on these devices, if the waiter outranks all their holders."""
    pods = [pod for holder in holders_of(state, devices) for pod in holder.pods]
    member = next((pod for pod in pods if pod.group), None)
    if member is None or any(pod.priority >= waiter.priority for pod in pods):
        return None
    names = ", ".join("/".join(device[1:]) for device in devices)
    return Cause.GROUP_IN_THE_WAY(devices=names, group=f"{member.meta.namespace}/{member.group}")


def budget_against_moves(admission: Admission, attempt: Attempt) -> Finding | None:
    """Find a budget that forbids the moves that would serve a pod. Raises `Abort` and `NotReady`."""
    repacker = _Unlimited(attempt.state, admission.placer, attempt.now)
    if (wished := admission.planner(attempt, NODES).to_repack(repacker, repacker.survey())) is None:
        return None
    allowance = Allowance.beside_plans(attempt.state, None)
    # Pods move one after the other, so a budget has to allow only one eviction.
    if (budget := next(filter(None, (allowance.obstacle([pod]) for pod in wished.victims)), None)) is None:
        return None
    return Cause.BUDGET_IN_THE_WAY(
        situation=Cause.COULD_REPACK(device="/".join(wished.devices[0][1:]), victims=len(wished.moves)),
        budget=f"PodDisruptionBudget {budget.meta.namespace}/{budget.meta.name}",
    )


class _Unlimited(Repacker):
    def is_allowed(self, pods: Collection[Pod], own: Plan | None = None) -> bool:
        return True
