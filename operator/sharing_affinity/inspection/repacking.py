"""Carries out the plans that repack, in a simulation.

A pod that has its devices is ready at once. An evicted pod ends at once, and its replacement has its name.
Time stands still, so all moves count for one hour.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from sharing_affinity.api import Pod, names
from sharing_affinity.engine import Applied, Placed, PodKey
from sharing_affinity.engine.types import Evict, StorePlan
from sharing_affinity.inspection import controller_manager
from sharing_affinity.inspection.preemption import pod_fields
from sharing_affinity.inspection.simulation import JSON, Simulation
from sharing_affinity.manifests import naming


def play(simulation: Simulation, settle: Callable[[Simulation], None]) -> bool:
    """Repack until no plan can take a step. ``settle`` decides on pending pods. Returns whether any moved."""
    engine, before, changed = simulation.engine, len(simulation.moves), False
    if not engine.options.repack:
        return False
    _end_victims(simulation)
    while True:
        settle(simulation)
        if _start_pods(simulation):
            changed = True
        elif not _review(simulation):
            if not changed:
                break
            changed = False
            engine.renew()  # the operator tries its refused pods again after a while
    return len(simulation.moves) > before


def _end_victims(simulation: Simulation) -> None:
    """Finish the moves that are under way in the input."""
    pods = simulation.every_pod
    for plan in (plan for plan in simulation.engine.plans() if plan.repacks):
        had = dict(stored.replicas) if (stored := pods[plan.pod].plan) else {}
        for victim in (pods[key] for key in plan.victims if pods[key].meta.deleting):
            alive = sum(
                p.owner_uid == victim.owner_uid and not (p.meta.deleting or p.finished) for p in pods.values()
            )
            if alive < had.get(victim.owner_uid, 0):
                _move(simulation, victim, plan.pod)
            else:
                controller_manager.delete(simulation, victim)


def _start_pods(simulation: Simulation) -> bool:
    """Bind the pods that have their devices, and need no preemption. Returns whether there were any."""
    decisions, pods = simulation.decisions, simulation.every_pod
    nodes = {
        key: decision.node
        for key, decision in decisions.items()
        if isinstance(decision, Placed) and not decision.victims and not pods[key].node_name
    }
    for key, node in nodes.items():
        _update(simulation, replace(pods[key], node_name=node, scheduled=True, ready=True, phase="Running"))
    for move in simulation.moves:
        move["newNode"] = move["newNode"] or nodes.get((move["namespace"], move["name"]))
    return bool(nodes)


def _update(simulation: Simulation, pod: Pod) -> None:
    simulation.every_pod[pod.key] = pod
    simulation.engine.take("Pod", pod, simulation.now)


def _review(simulation: Simulation) -> bool:
    """Send the requests of the plans that repack. Returns whether anything has changed."""
    engine, pods = simulation.engine, simulation.every_pod
    if not (repacking := {plan.pod for plan in engine.plans() if plan.repacks}):
        return False
    review = engine.review_plans(simulation.now)
    orders = [order for order in review.orders if order.pod in repacking]
    for order in orders:
        if isinstance(order, StorePlan):
            _update(simulation, replace(pods[order.pod], plan=order.plan))
        elif isinstance(order, Evict):
            for victim in order.victims:
                _move(simulation, pods[victim.namespace, victim.name], order.pod)
    return bool(orders or review.endings or engine.extract(0) or engine.next_at() <= simulation.now)


def _move(simulation: Simulation, pod: Pod, waiter: PodKey) -> None:
    uid = naming.uid(f"{pod.meta.uid}/replacement")
    claims = [simulation.claims[pod.key[0], entry.claim] for entry in pod.claims if entry.claim]
    _update(simulation, replace(pod, meta=replace(pod.meta, deleting=True), evicted=True))
    controller_manager.delete(simulation, pod)
    for raw in claims:
        if (key := (pod.key[0], raw["metadata"]["name"])) not in simulation.claims:
            simulation.claims[key] = _renewed(raw, uid)
            simulation.engine.observe(Applied(simulation.claims[key]), simulation.now)
    meta = replace(pod.meta, uid=uid, deleting=False)
    new = replace(
        pod, meta=meta, node_name="", nominated_node="", scheduled=False, phase="Pending", evicted=False
    )
    new = replace(new, storage=pod.storage._replace(ephemeral=()))  # it gets new ones
    simulation.add(new)
    simulation.engine.take("Pod", new, simulation.now)
    nodes = {"oldNode": pod.node_name, "newNode": None}
    simulation.moves.append({**pod_fields(pod.key), **nodes, "for": pod_fields(waiter)})


def _renewed(claim: JSON, owner: str) -> JSON:
    """The claim as the template would give it to the pod with this UID."""
    metadata = claim["metadata"]
    annotations = {
        k: v for k, v in (metadata.get("annotations") or {}).items() if k != names.RECORD_ANNOTATION
    }
    fresh = {
        "uid": naming.uid(f"{owner}/{metadata['name']}"),
        "ownerReferences": [{**reference, "uid": owner} for reference in metadata["ownerReferences"]],
        "annotations": annotations,
    }
    return {**claim, "metadata": metadata | fresh, "status": {}}
