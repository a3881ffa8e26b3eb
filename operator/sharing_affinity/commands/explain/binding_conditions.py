"""Finds the binding conditions (KEP-5007) that keep kube-scheduler from binding an allocated pod."""

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.simulator.simulation import Simulation

_DEVICE = ("driver", "pool", "device", "shareID")


def unmet(simulation: Simulation, pod: Pod) -> Finding | None:
    """Return a finding for a failed binding of the pod's devices, or else for a condition that is not true.

    Returns None if there is neither, or while a claim of the pod has no allocation.
    """
    names = [entry.claim for entry in pod.claims if not entry.not_needed]
    statuses = {name: simulation.claims.get((pod.key[0], name), {}).get("status") or {} for name in names}
    if pod.node_name or not all(status.get("allocation") for status in statuses.values()):
        return None
    failed, awaited = [], []
    for claim, status in statuses.items():
        for result in (status["allocation"].get("devices") or {}).get("results") or ():
            true = _true_conditions(status, result)
            where = {
                "claim": claim,
                "driver": result["driver"],
                "device": f"{result['pool']}/{result['device']}",
            }
            for condition in true.intersection(result.get("bindingFailureConditions") or ()):
                failed.append(Cause.FAILED_BINDING(condition=condition, **where))
            for condition in sorted({*(result.get("bindingConditions") or ())} - true):
                awaited.append(Cause.AWAITS_BINDING(condition=condition, **where))
    return min(failed, key=str, default=None) or next(iter(awaited), None)


def _true_conditions(status: JSON, result: JSON) -> set[str]:
    devices = (d for d in status.get("devices") or () if all(d.get(f) == result.get(f) for f in _DEVICE))
    return {c["type"] for device in devices for c in device.get("conditions") or () if c["status"] == "True"}
