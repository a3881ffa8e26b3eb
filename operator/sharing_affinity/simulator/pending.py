"""Finds the pods that make ``simulate --fail-on-pending`` fail, and those of which it knows nothing."""

from typing import Final, NamedTuple

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import Placed, PodKey, Reason
from sharing_affinity.simulator.simulation import Simulation

_NOT_SIMULATED: Final = (
    Cause.WITHOUT_CLAIMS, Cause.ALLOCATED, Cause.GATED, Cause.OTHER_SCHEDULER, Cause.ORDINARY_DEVICES,
    Cause.ORDINARY_DEVICES_FREE, Cause.UNFENCED, Cause.NATIVE_CLAIM,
)  # fmt: skip
"""Why the operator leaves a pod alone that may still run. For other reasons, no scheduler finds a device."""


class Pending(NamedTuple):
    """``unchecked`` are the pods with claims that only a scheduler decides on."""

    waiting: list[PodKey]
    unchecked: list[PodKey]


def find(simulation: Simulation) -> Pending:
    """Sort the pods without a node. Those of a cluster count only if their workload is in the files."""
    own = {pod.key for rollout in simulation.applied for pod in (*rollout.plan.current, *rollout.old)}
    own.update(key for rollout in simulation.applied for key in rollout.made)
    found = Pending([], [])
    for key, pod in sorted(simulation.pods.items()):
        decision = simulation.decisions[key]
        if isinstance(decision, Placed) or simulation.node_of(key) is not None:
            continue
        if key in simulation.of_cluster and key not in own:
            continue
        cause = decision.finding and decision.finding.cause
        if key in simulation.misfits or decision.reason is not Reason.NOT_OURS or cause not in _NOT_SIMULATED:
            found.waiting.append(key)
        elif pod.claims:
            found.unchecked.append(key)
    # No scheduler sees a pod that is created with a node, so nothing allocates its claims.
    for key in sorted({*simulation.created, *(key for one in simulation.applied for key in one.made)}):
        new = simulation.every_pod.get(key)
        if new and new.node_name and simulation.settled_on(new) is None:
            found.waiting.append(key)
    return found
