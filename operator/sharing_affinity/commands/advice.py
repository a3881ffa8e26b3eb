"""Says what would make room for waiting pods: the operator's moves, an uncordon, drains, or new nodes.

``capacity`` and ``explain node`` share this advice. `docs/schemas/capacity.schema.json` has the fields.
"""

from collections import Counter
from collections.abc import Container, Iterable, Sequence

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api.core.pods import by_importance
from sharing_affinity.api.findings import Finding
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.shell_words import word
from sharing_affinity.commands.drain.planning import DrainPlanner
from sharing_affinity.engine import Engine, PodKey
from sharing_affinity.engine.features.drains import Drain
from sharing_affinity.engine.features.node_groups.scale_up import NewNode
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.engine.reports.models import model_names
from sharing_affinity.engine.reports.waiting import Category, Refused
from sharing_affinity.simulator.preemption import pod_fields
from sharing_affinity.simulator.simulation import Simulation


def shortages(refused: Iterable[Refused]) -> list[Refused]:
    """Select the groups of pending pods that more room would help."""
    return [one for one in refused if one.group.category is Category.SHORTAGE]


def uncordons(refused: Sequence[Refused]) -> list[JSON]:
    """List the cordons that keep these pods waiting, each with its pods, the most important first."""
    cordons = {pod.key: one.cordon for one in refused if one.cordon for pod in one.pods}
    waiting: dict[Finding, list[JSON]] = {}
    for pod in by_importance(pod for one in refused if one.cordon for pod in one.pods):
        waiting.setdefault(cordons[pod.key], []).append(pod_fields(pod.key))
    return [{"for": pods, "reason": str(cordon), "advice": cordon.advice} for cordon, pods in waiting.items()]


def drains_fields(simulation: Simulation, drains: Sequence[Drain]) -> dict[DeviceId, JSON]:
    """Describe the drains of one plan, by device. Call this in the state before the first drain."""
    moved = _starting_first(simulation, drains) if drains and not simulation.outage else ()
    return {drain.device.id: _drain_fields(simulation.engine, drain, moved) for drain in drains}


def _starting_first(simulation: Simulation, drains: Sequence[Drain]) -> set[PodKey]:
    """Ask the planner of ``drain`` for the pods that it would move without downtime."""
    cordoned, pods = {drain.device.id for drain in drains}, simulation.engine.reports.pods
    leaving = {move.pod: pods[move.pod] for drain in drains for move in drain.moves}
    forecasts = DrainPlanner(simulation, Scope(must_leave=True), cordoned.__contains__).plan(
        leaving.values(), {}
    )
    return {one.move.pod.key for one in forecasts.values() if one.move}


def _drain_fields(engine: Engine, drain: Drain, moved: Container[PodKey]) -> JSON:
    driver, pool, device = drain.device.id
    return {
        "pool": pool,
        "device": device,
        "lock": dict(drain.device.occupancy.keys),
        "pods": [_leaving(engine, move.pod, move.node, moved) for move in drain.moves],
        "for": [pod_fields(key) for key in drain.served],
        "command": f"sharing-affinity drain device {word(pool)}/{word(device)} --driver {word(driver)}",
    }


def _leaving(engine: Engine, key: PodKey, node: str, moved: Container[PodKey]) -> JSON:
    fields = {**pod_fields(key), "newNode": node}
    if engine.reports.pods[key].ends_by_itself:
        fields["losesWork"] = True
    if key in moved:
        fields["startsFirst"] = True
    return fields


def node_kinds(engine: Engine, new_nodes: Iterable[NewNode]) -> list[JSON]:
    """Count the missing nodes by the existing node that they copy. The most important pod's kind is first."""
    by_uid = {node.meta.uid: node for node in engine.reports.nodes.values()}
    nodes, pods = Counter[tuple[str, str]](), Counter[tuple[str, str]]()
    for new in new_nodes:
        if new.origin in by_uid:
            nodes[new.driver, new.origin] += 1
            pods[new.driver, new.origin] += len(new.pods)
    kinds = []
    for (driver, origin), count in nodes.items():
        pools = [pool for pool in engine.node_planner.own_pools(by_uid[origin]) if pool.driver == driver]
        like = {"like": by_uid[origin].name, "models": model_names(pools)}
        kinds.append({**like, "nodes": count, "pods": pods[driver, origin]})
    return kinds
