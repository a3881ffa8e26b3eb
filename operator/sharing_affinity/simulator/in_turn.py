"""Plays the workloads of a simulation again, one after the other.

A simulation creates all pods at once, so default spreading leaves the clean devices that pending pods need.
In a cluster, the first workloads are placed before the pods of the last ones exist.
"""

from __future__ import annotations

from collections.abc import Iterator

from sharing_affinity.simulator import offline
from sharing_affinity.simulator.simulation import Simulation


def shortfall(simulation: Simulation) -> Iterator[str]:
    """Warn if fewer pods are placed in turn than in this simulation, which has run."""
    if simulation.reload is None or not _may_differ(simulation):
        return
    again = simulation.reload()
    offline.check_stored(again)
    offline.play(again)
    at_once, in_turn = _placed(simulation), _placed(again)
    if in_turn < at_once:
        yield (
            f"{at_once} pods are placed if all workloads start at once, but only {in_turn} if they start in "
            "turn, as they may after kubectl apply; see docs/tasks/density.md"
        )


def _may_differ(simulation: Simulation) -> bool:
    """Whether several workloads make pods with claims, and any pod has something to lose."""
    firsts = (simulation.every_pod[rollout.made[0]] for rollout in simulation.applied if rollout.made)
    return sum(bool(pod.claims) for pod in firsts) > 1 and _placed(simulation) > 0


def _placed(simulation: Simulation) -> int:
    return sum(simulation.node_of(key) is not None for key in simulation.pods)
