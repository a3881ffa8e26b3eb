"""Plays kube-scheduler in a simulation, for the pods that get no decision because their claims are allocated.

Such a pod has only the node of its claims. If it fits there, it counts there from now on.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import partial

from sharing_affinity.engine.evaluations import final_answer
from sharing_affinity.engine.types import Placed, PodKey
from sharing_affinity.simulator.simulation import Simulation


def schedule(simulation: Simulation, keys: Iterable[PodKey]) -> bool:
    """Try these pods, in the order of the queue. Returns whether one of them got its node."""
    engine, joined = simulation.engine, simulation.joined
    before = len(joined)
    pods = [simulation.pods[key] for key in keys if key in simulation.pods and engine.pinned_node(key)]
    for pod in sorted(pods, key=lambda pod: (-pod.priority, pod.meta.created, pod.key)):
        if pod.key in joined or pod.gates or isinstance(simulation.decisions.get(pod.key), Placed):
            continue
        if (misfit := final_answer(partial(engine.misfit, pod.key), engine.extract)) is not None:
            simulation.misfits[pod.key] = misfit
            continue
        simulation.misfits.pop(pod.key, None)
        joined.add(pod.key)
        engine.take("Pod", replace(pod, nominated_node=engine.pinned_node(pod.key)), simulation.now)
    return len(joined) > before
