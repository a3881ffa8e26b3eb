"""Plays the controllers of workloads in a simulation: when each creates a new pod, and removes an old one.

A new pod counts as available when it has its devices, or when it needs none of the operator. A removed pod
ends at once.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/controller/deployment/rolling.go
"""

from collections import deque

from sharing_affinity.api import Pod, parse_pod
from sharing_affinity.api.apps.stateful_sets import StatefulUpdate, ordinal_of
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.engine import Placed, PodKey, Reason
from sharing_affinity.engine.workloads.removal_order import is_serving
from sharing_affinity.simulator import controller_manager, removal_order
from sharing_affinity.simulator.api_server.inventory import EPOCH
from sharing_affinity.simulator.simulation import Rollout, Simulation
from sharing_affinity.simulator.workloads import PodChanges


def prepare(plan: PodChanges, pods: list[JSON]) -> Rollout:
    """Queue the new pods of a plan. None of them is created yet."""
    if not plan.in_place:
        return Rollout(plan, deque(pods), deque(plan.old))
    missing = len(pods) - len(plan.old)
    successors = {old.key: new for old, new in zip(plan.old, pods[missing:], strict=True)}
    if plan.stateful:
        return Rollout(
            plan, deque(sorted(pods[:missing], key=_ordinal)), deque(plan.old), successors=successors
        )
    return Rollout(
        plan, deque(pods[:missing]), deque(sorted(plan.old, key=is_serving)), successors=successors
    )


def begin(simulation: Simulation, count: int) -> None:
    """Apply the next ``count`` workloads, and take their first steps."""
    for _ in range(count):
        rollout = simulation.unapplied.popleft()
        plan = rollout.plan
        excess = removal_order.of_scale_down(simulation, rollout)[: plan.excess] if plan.excess else []
        for pod in (*plan.surplus, *excess):
            controller_manager.delete(simulation, pod)
        awaited = (*plan.current, *(plan.old if plan.stateful else ()))
        rollout.starting = [pod.key for pod in awaited if pod.key in simulation.pods]
        if plan.stateful:
            rollout.members = {ordinal_of(pod.meta.name): pod for pod in plan.old}
            unready = [pod for pod in (*plan.current, *plan.old) if pod.phase == "Running" and not pod.ready]
            if plan.stateful.parallel:
                unready += (pod for pod in plan.old if not is_serving(pod) and pod.key not in simulation.pods)
            rollout.unready = {ordinal_of(pod.meta.name): pod.meta.name for pod in unready}
        simulation.rollouts.append(rollout)
        simulation.applied.append(rollout)
    _step_all(simulation)


def roll(simulation: Simulation) -> bool:
    """Take all steps that are possible now, or else apply a workload. Returns whether anything happened."""
    if _step_all(simulation):
        return True
    if not simulation.unapplied:
        return False
    begin(simulation, 1)
    return True


def _step_all(simulation: Simulation) -> bool:
    stepped = [_step(simulation, rollout) for rollout in simulation.rollouts]
    simulation.rollouts[:] = [rollout for rollout in simulation.rollouts if not rollout.is_over]
    return any(stepped)


def _step(simulation: Simulation, rollout: Rollout) -> bool:
    before = len(rollout.made), rollout.left
    rollout.starting = [key for key in rollout.starting if not _is_available(simulation, key)]
    if rollout.plan.stateful:
        _replace_members(simulation, rollout, rollout.plan.stateful)
    elif rollout.plan.in_place:
        _replace_in_place(simulation, rollout)
    else:
        _replace_anywhere(simulation, rollout)
    return before != (len(rollout.made), rollout.left)


def _replace_anywhere(simulation: Simulation, rollout: Rollout) -> None:
    """Take the steps of a Deployment, or of a workload that replaces no pod."""
    if _scale_up(simulation, rollout) and not rollout.is_sorted:
        return  # where these pods go has a bearing on the order
    count = rollout.plan.unavailable + len(rollout.old) - len(rollout.new) - len(rollout.starting)
    if count > 0 and rollout.old and not rollout.is_sorted:
        unlucky, lucky = (removal_order.of_rollout(simulation, rollout, lucky=one) for one in (False, True))
        rollout.old = deque(lucky if simulation.lucky else unlucky)
        rollout.is_sorted, rollout.has_chance = True, lucky != unlucky
    for _ in range(min(count, len(rollout.old))):
        controller_manager.delete(simulation, rollout.old.popleft())
    _scale_up(simulation, rollout)


def _scale_up(simulation: Simulation, rollout: Rollout) -> bool:
    count = min(rollout.plan.surge + len(rollout.new) - len(rollout.old), len(rollout.new))
    for _ in range(count):
        _create(simulation, rollout, rollout.new.popleft())
    return count > 0


def _replace_members(simulation: Simulation, rollout: Rollout, update: StatefulUpdate) -> None:
    """Take the steps of a StatefulSet. Outside of a rollout, all its pods are made at once."""
    version, new = simulation.engine.reports.options.kubernetes_version, rollout.new
    in_order = rollout.plan.replaces and not update.parallel
    while True:
        unavailable = {*rollout.unready, *(ordinal_of(name) for _, name in rollout.starting)}
        while new and not (in_order and any(other < _ordinal(new[0]) for other in unavailable)):
            unavailable.add(ordinal_of(_create(simulation, rollout, new.popleft()).meta.name))
        if not (ordinals := update.deleted_next(version, rollout.members, unavailable)):
            return
        gone = [*map(rollout.members.pop, ordinals)]
        for pod in gone:
            controller_manager.delete(simulation, pod)
            rollout.old.remove(pod)
        rollout.unready = {n: name for n, name in rollout.unready.items() if n not in ordinals}
        keys = {pod.key for pod in gone}
        new.extend(sorted(map(rollout.successors.pop, keys), key=_ordinal))
        rollout.starting = [key for key in rollout.starting if key not in keys]


def _ordinal(pod: JSON) -> int:
    return ordinal_of(pod["metadata"]["name"])


def _replace_in_place(simulation: Simulation, rollout: Rollout) -> None:
    """Take the steps of a DaemonSet, in which each old pod has its own successor."""
    plan, old, surging = rollout.plan, rollout.old, rollout.surging
    while rollout.new:
        _create(simulation, rollout, rollout.new.popleft())
    starting = set(rollout.starting)
    for key in [key for key in surging if key not in starting]:
        controller_manager.delete(simulation, surging.pop(key))
    while old:
        if not is_serving(old[0]) or len(rollout.starting) < plan.unavailable:
            controller_manager.delete(simulation, old[0])
            _create(simulation, rollout, rollout.successors.pop(old.popleft().key))
        elif len(surging) < plan.surge:
            successor = _create(simulation, rollout, rollout.successors.pop(old[0].key))
            surging[successor.key] = old.popleft()
        else:
            return


def _create(simulation: Simulation, rollout: Rollout, raw: JSON) -> Pod:
    pod = parse_pod(raw)
    if (finished := simulation.every_pod.get(pod.key)) is not None:
        controller_manager.delete(simulation, finished)
    simulation.engine.take("Pod", controller_manager.admit(simulation, pod, {}), EPOCH)
    rollout.starting.append(pod.key)
    rollout.made.append(pod.key)
    return pod


def _is_available(simulation: Simulation, key: PodKey) -> bool:
    pod, decision = simulation.every_pod[key], simulation.decisions.get(key)
    if not pod.claims or isinstance(decision, Placed) or simulation.settled_on(pod):
        return key not in simulation.misfits
    return decision is not None and decision.reason is Reason.NOT_OURS
