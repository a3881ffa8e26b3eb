"""Says what would make room for waiting pods: the operator's moves, an uncordon, drains, or new nodes.

``capacity`` and ``explain node`` share this advice. `docs/schemas/capacity.schema.json` has the fields.
"""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Finding
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.shell_words import word
from sharing_affinity.engine import Engine, PodKey, Unplaced
from sharing_affinity.engine.extension_points import Resort
from sharing_affinity.engine.features.drains import Drain
from sharing_affinity.engine.features.node_groups.group_nodes import own_pools
from sharing_affinity.engine.features.node_groups.scale_up import NewNode
from sharing_affinity.engine.reports.waiting import Category, Waiting, waiting_pods
from sharing_affinity.engine.state.devices.fill import model_name, model_of
from sharing_affinity.simulator import offline
from sharing_affinity.simulator.preemption import pod_fields
from sharing_affinity.simulator.simulation import Simulation


class Shortage(NamedTuple):
    """Equal pending pods that wait for a device. ``is_served``: the operator makes room for them."""

    driver: str
    pods: list[Pod]
    is_served: bool


def plan_moves_again(simulation: Simulation) -> None:
    """Plan the operator's moves for all refused pods. The first plan knows only the first of these pods."""
    take_back = simulation.engine.take_back
    if take_back.has_work:
        take_back.end_round()
        take_back.plan_again()
        offline.settle(simulation)


def refused_groups(engine: Engine) -> list[tuple[Waiting, list[Pod]]]:
    """List the groups of equal refused pods, each with its cause and its pods."""
    state = engine.handle
    groups = {min(keys): keys for _, keys, _ in state.pending.refused()}
    return [(one, [state.pods[key] for key in groups[one.pod]]) for one in waiting_pods(engine.state)]


def shortages(engine: Engine) -> list[Shortage]:
    """List the groups of pending pods that more room would help."""
    state, found = engine.handle, []
    for group, pods in refused_groups(engine):
        if group.category is Category.SHORTAGE:
            has_help = state.help_before(Resort.PREEMPTION, group.pod) is not None
            is_served = has_help or any(map(state.reservations.awaits_victims, pods))
            found.append(Shortage(group.driver, pods, is_served))
    return found


def uncordons(engine: Engine, driver: str) -> list[JSON]:
    """List the cordons that keep pods of a driver waiting, each with its pods, the most important first."""
    state, cordons = engine.handle, dict[PodKey, Finding]()
    drivers = {one.pod: one.driver for one in waiting_pods(engine.state)}
    for answer, keys, _ in state.pending.refused():
        if isinstance(answer, Unplaced) and answer.diagnosis.cordon and drivers.get(min(keys)) == driver:
            cordons |= dict.fromkeys(keys, answer.diagnosis.cordon)
    waiting: dict[Finding, list[JSON]] = {}
    for pod in by_importance(state.pods[key] for key in cordons):
        waiting.setdefault(cordons[pod.key], []).append(pod_fields(pod.key))
    return [{"for": pods, "reason": str(cordon), "advice": cordon.advice} for cordon, pods in waiting.items()]


def by_importance(pods: Iterable[Pod]) -> list[Pod]:
    """Sort pods as the scheduling queue does: the highest priority first, and then the oldest."""
    return sorted(pods, key=lambda pod: (-pod.priority, pod.meta.created, pod.key))


def drain_fields(engine: Engine, drain: Drain) -> JSON:
    driver, pool, device = drain.device.id
    return {
        "pool": pool,
        "device": device,
        "lock": dict(drain.device.occupancy.keys),
        "pods": [_evicted(engine, move.pod, move.node) for move in drain.moves],
        "for": [pod_fields(key) for key in drain.served],
        "command": f"sharing-affinity drain device {word(pool)}/{word(device)} --driver {word(driver)}",
    }


def _evicted(engine: Engine, key: PodKey, node: str) -> JSON:
    fields = {**pod_fields(key), "newNode": node}
    if engine.handle.pods[key].ends_by_itself:
        fields["losesWork"] = True
    return fields


def has_several_models(engine: Engine, driver: str) -> bool:
    pools = engine.handle.pool_cache.published_by(driver)
    return len({model_of(pool.devices[0].device) for pool in pools if pool.devices}) > 1


def node_kinds(engine: Engine, new_nodes: Iterable[NewNode]) -> list[JSON]:
    """Count the missing nodes by the existing node that they copy. The most important pod's kind is first."""
    state = engine.handle
    by_uid = {node.meta.uid: node for node in state.nodes.values()}
    nodes, pods = Counter[tuple[str, str]](), Counter[tuple[str, str]]()
    for new in new_nodes:
        if new.origin in by_uid:
            nodes[new.driver, new.origin] += 1
            pods[new.driver, new.origin] += len(new.pods)
    kinds = []
    for (driver, origin), count in nodes.items():
        pools = [pool for pool in own_pools(state, by_uid[origin]) if pool.driver == driver]
        models = {model_name(entry.device) for pool in pools for entry in pool.devices} - {""}
        like = {"like": by_uid[origin].name, "models": sorted(models)}
        kinds.append({**like, "nodes": count, "pods": pods[driver, origin]})
    return kinds
