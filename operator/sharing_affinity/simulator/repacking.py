"""Carries out the operator's moves in a simulation: those that take devices back, and those that repack.

A pod that has its devices is ready at once. A moved pod ends at once, and its replacement has its name.
Time stands still, so all moves count for one hour.
"""

from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from math import ceil

from sharing_affinity.api import Pod
from sharing_affinity.api.core.pods import PodClaim
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.stored.evictions import PlannedEviction
from sharing_affinity.engine import Applied, Gone, Placed, PodKey, Reason, Unplaced
from sharing_affinity.engine.types import Evict, StorePlan
from sharing_affinity.engine.workloads.reader import lineage_of
from sharing_affinity.engine.workloads.successors import as_pending
from sharing_affinity.simulator import controller_manager
from sharing_affinity.simulator.api_server import budgets
from sharing_affinity.simulator.files import naming
from sharing_affinity.simulator.preemption import pod_fields
from sharing_affinity.simulator.simulation import Simulation


def play(simulation: Simulation, settle: Callable[[Simulation], None]) -> bool:
    """Repack until no plan can take a step. ``settle`` decides on pending pods. Returns whether any moved."""
    engine, before = simulation.engine, len(simulation.moves)
    if not (engine.state.options.repack or (engine.take_back.is_active and _has_refused_pod(simulation))):
        return False
    _end_victims(simulation)
    while True:
        _recover_budgets(simulation)
        settle(simulation)
        if start_pods(simulation):
            simulation.retries_later = True
            engine.take_back.plan_again()
        elif not (_take_back(simulation, settle) or _review(simulation)):
            if not simulation.retries_later:
                break
            simulation.retries_later = False
            engine.state.pending.renew()  # the operator tries its refused pods again after a while
    return len(simulation.moves) > before


def _has_refused_pod(simulation: Simulation) -> bool:
    decisions = simulation.decisions.values()
    return any(isinstance(decision, Unplaced) and decision.reason is Reason.NO_NODE for decision in decisions)


def _recover_budgets(simulation: Simulation) -> None:
    """Let the PodDisruptionBudgets that lacked healthy pods count the pods that have started since."""
    engine = simulation.engine
    pods = budgets.by_namespace(simulation.every_pod.values())
    for raw in simulation.counted_budgets:
        engine.observe(Applied(budgets.after_evictions(raw, pods)), simulation.now)
    ready = (
        pod for pod in simulation.every_pod.values() if pod.ready and pod.node_name and not pod.meta.deleting
    )
    healthy = Counter(
        one for pod in ready for one in engine.handle.surroundings.budgets.guarding(pod) if one.recovers
    )
    for budget, count in healthy.items():
        if (current := min(count, budget.expected_pods)) > budget.current_healthy:
            allowed = max(budget.allowed, current - budget.desired_healthy)
            recovered = replace(budget, allowed=allowed, current_healthy=current)
            engine.take("PodDisruptionBudget", recovered, simulation.now)


def _take_back(simulation: Simulation, settle: Callable[[Simulation], None]) -> bool:
    """Carry out the moves of the last plan to take devices back. Returns whether there were any."""
    take_back = simulation.engine.take_back
    moves = take_back.take_moves()
    simulation.retries_later |= bool(moves)  # each emptied device wakes all refused pods
    for move, waiting in moves:
        take_back.note_begun(move, waiting, simulation.now)
        # The replacement has the name of the old pod, so it gets its destination as after an eviction.
        planned = PlannedEviction(move.destination, ceil(simulation.now + 1), keeps_node=False)
        old = replace(move.pod, replica=move.pod.replica._replace(eviction=planned))
        _update(simulation, old)
        _move(simulation, old, waiting.key, starts_first=True)
        settle(simulation)
        start_pods(simulation)
    if moves:
        take_back.end_round()
        take_back.plan_again()
    return bool(moves)


def _end_victims(simulation: Simulation) -> None:
    """Finish the moves that are under way in the input."""
    pods = simulation.every_pod
    for plan in (plan for plan in simulation.engine.preemption.described() if plan.repacks):
        for victim in (pods[key] for key in plan.victims if pods[key].meta.deleting):
            replicas = (lineage := lineage_of(victim)) and simulation.engine.state.workloads().replicas(
                lineage, 0
            )
            if replicas and len(replicas.live) < replicas.wanted:
                _move(simulation, victim, plan.pod)
            else:
                controller_manager.delete(simulation, victim)


def start_pods(simulation: Simulation) -> bool:
    """Bind the pods that have their devices, and need no preemption. Returns whether there were any."""
    decisions, pods = simulation.decisions, simulation.every_pod
    nodes = {
        key: decision.node
        for key, decision in decisions.items()
        if isinstance(decision, Placed) and not decision.victims and not pods[key].node_name
    }
    for key, node in nodes.items():
        start(simulation, pods[key], node)
    for move in simulation.moves:
        move["newNode"] = move["newNode"] or nodes.get((move["namespace"], move["name"]))
    return bool(nodes)


def start(simulation: Simulation, pod: Pod, node: str) -> None:
    """Bind a pod to a node, and make it ready."""
    _update(simulation, replace(pod, node_name=node, scheduled=True, ready=True, phase="Running"))


def _update(simulation: Simulation, pod: Pod) -> None:
    simulation.every_pod[pod.key] = pod
    simulation.engine.take("Pod", pod, simulation.now)


def _review(simulation: Simulation) -> bool:
    """Send the requests of the plans that repack. Returns whether anything has changed."""
    engine, pods = simulation.engine, simulation.every_pod
    if not (repacking := {plan.pod for plan in engine.preemption.described() if plan.repacks}):
        return False
    review = engine.review_plans(simulation.now)
    orders = [order for order in review.orders if order.pod in repacking]
    for order in orders:
        if isinstance(order, StorePlan):
            _update(simulation, replace(pods[order.pod], plan=order.plan))
        elif isinstance(order, Evict):
            for victim in order.victims:
                _move(simulation, pods[victim.namespace, victim.name], order.pod)
    return bool(
        orders or review.endings or engine.extract(0) or engine.state.pending.next_at() <= simulation.now
    )


def _move(simulation: Simulation, pod: Pod, waiting: PodKey, *, starts_first: bool = False) -> None:
    recreate(simulation, pod)
    nodes = {"oldNode": pod.node_name, "newNode": None}
    simulation.moves.append(
        {**pod_fields(pod.key), **nodes, "for": pod_fields(waiting), "downtime": not starts_first}
    )


def recreate(simulation: Simulation, pod: Pod) -> None:
    """Delete a pod, and create its pending replacement under the same name."""
    new = simulation.engine.state.workloads().successor(pod)
    before = {entry.claim: simulation.claims.get((pod.meta.namespace, entry.claim)) for entry in pod.claims}
    _update(simulation, replace(pod, meta=replace(pod.meta, deleting=True), evicted=True))
    controller_manager.delete(simulation, pod)
    meta = replace(pod.meta, uid=naming.uid(f"{pod.meta.uid}/replacement"))
    new = as_pending(replace(new, meta=meta, evicted=False, replica=new.replica._replace(eviction=None)))
    new = replace(
        new, claims=tuple(_renewed(simulation, new, entry, before.get(entry.claim)) for entry in new.claims)
    )
    simulation.engine.take("Pod", controller_manager.admit(simulation, new, {}), simulation.now)


def _renewed(simulation: Simulation, pod: Pod, entry: PodClaim, old: JSON | None) -> PodClaim:
    """Return an entry as a new pod has it. In place of a webhook, make a claim like the ``old`` one."""
    if not entry.generated:
        return entry
    if entry.template or old is None:
        return replace(entry, claim="")
    key, uid = (pod.meta.namespace, entry.claim), old["metadata"]["uid"]
    metadata = {"namespace": key[0], "name": key[1], "uid": naming.uid(f"{uid}/replacement")}
    simulation.claims[key] = {**old, "metadata": metadata, "status": {}}
    simulation.engine.observe(Gone("ResourceClaim", *key, uid), simulation.now)
    simulation.engine.observe(Applied(simulation.claims[key]), simulation.now)
    return replace(entry, generated=False)
