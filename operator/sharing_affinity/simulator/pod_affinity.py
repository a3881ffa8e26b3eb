"""Lets the pods of a simulation follow each other, by required pod affinity or topology spread.

In a cluster, a refused pod is tried again when another pod is bound. A simulation binds no pod with claims,
so it asks again itself. Pods without claims get a node only if a refused pod must run beside them.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from sharing_affinity.api import Pod
from sharing_affinity.api.core.pods import by_importance
from sharing_affinity.api.keys import some
from sharing_affinity.engine import PodKey, Reason
from sharing_affinity.nodes.selection import Selection, selected_by
from sharing_affinity.simulator.simulation import Simulation


def refused(simulation: Simulation) -> list[Pod]:
    """The pods with claims that have no node, and may get one when other pods are placed."""
    simulation.followers = {
        key for key in simulation.followers if key in simulation.pods and simulation.node_of(key) is None
    }
    return [simulation.pods[key] for key in sorted(simulation.followers)]


def bind_awaited(simulation: Simulation, followers: Iterable[Pod]) -> bool:
    """Bind the pods without claims that these pods wait for. Returns whether any got a node."""
    engine, before = simulation.engine, len(simulation.bound)
    for pod in _awaited(simulation, followers, simulation.plain):
        served = pod.scheduler in engine.reports.options.scheduler_names and not (pod.gates or pod.group)
        if served and (nodes := engine.reports.ranked_nodes(pod.key)):
            simulation.plain.remove(pod.key)
            simulation.bound[pod.key] = nodes[0], len(nodes) > 1
            engine.take("Pod", replace(pod, node_name=nodes[0]), simulation.now)
    return len(simulation.bound) > before


def doubts(simulation: Simulation) -> Iterator[str]:
    """Warn where the node of a pod depends on a choice of kube-scheduler."""
    if chosen := [key for key, (_, had_choice) in simulation.bound.items() if had_choice]:
        yield (
            f"pod affinity selects {_names(chosen)}, for which kube-scheduler chooses among several nodes "
            "without regard to devices; on another node, the pods with that affinity may wait"
        )
    if followers := refused(simulation):
        foreign = (key for key, one in simulation.decisions.items() if _is_foreign(one))
        left = {key for key in foreign if key not in simulation.bound and simulation.node_of(key) is None}
        if unplaced := [pod.key for pod in _awaited(simulation, followers, left)]:
            yield (
                f"pod affinity selects {_names(unplaced)}, which the simulation could not place; if "
                "kube-scheduler can, the pods with that affinity may run"
            )


def _is_foreign(decision: object) -> bool:
    return getattr(decision, "reason", None) is Reason.NOT_OURS


def _awaited(simulation: Simulation, followers: Iterable[Pod], among: set[PodKey]) -> list[Pod]:
    """The pods that the followers select, and those that these select, in the order of the queue."""
    wanted = _selections(followers)
    if not wanted or not among:
        return []
    namespaces, asked = simulation.engine.reports.inventory().namespaces, set(wanted)
    found: dict[PodKey, Pod] = {}
    while wanted:
        pods = (simulation.pods[key] for key in among if key not in found)
        selected = [pod for pod in pods if any(one.includes(pod, namespaces) for one in wanted)]
        found |= {pod.key: pod for pod in selected}
        wanted = _selections(selected) - asked
        asked |= wanted
    return by_importance(found.values())


def _selections(pods: Iterable[Pod]) -> set[Selection]:
    return {selected_by(pod.pod_affinity, pod.meta.namespace) for pod in pods if pod.pod_affinity}


def _names(keys: Iterable[PodKey]) -> str:
    return f"pod(s) {some(sorted(map('/'.join, keys)))}"
