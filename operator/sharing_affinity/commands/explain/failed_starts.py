"""Finds out why a bound pod with allocated claims does not start.

A driver may report its error in the claim's status. Otherwise only an Event of the kubelet has it.
"""

from collections.abc import Iterable
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.commands.explain.claim_creation import event_time, listed
from sharing_affinity.engine.never_started import is_overdue
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import CORE_EVENTS
from sharing_affinity.simulator.simulation import Simulation

_FAILED: Final = "FailedPrepareDynamicResources"


def failure(simulation: Simulation, pod: Pod) -> Finding | None:
    """Return the reason why a bound pod has not started. None if the pod runs, or may still start in time."""
    if not _is_starting(pod):
        return None
    if found := refusal(simulation, pod) or simulation.not_prepared.get(pod.key):
        return found
    return Cause.NEVER_STARTED() if _is_overdue(simulation, pod) else None


def refusal(simulation: Simulation, pod: Pod) -> Finding | None:
    """Return the error that a driver has written into a claim's status for a device of the pod, or None."""
    for entry in pod.claims:
        status = simulation.claims.get((pod.meta.namespace, entry.claim), {}).get("status") or {}
        for device in status.get("devices") or ():
            for condition in device.get("conditions") or ():
                if condition.get("type") == "Ready" and condition.get("status") == "False":
                    problem = condition.get("message") or condition.get("reason") or "Ready=False"
                    names = {"driver": device.get("driver"), "device": device.get("device")}
                    return Cause.NOT_PREPARED(**names, claim=entry.claim, problem=problem)
    return None


async def read(client: Client, simulation: Simulation, pods: Iterable[Pod]) -> bool:
    """Store the kubelet's errors from preparing the devices of these pods in `Simulation.not_prepared`.

    Returns False if a pod is overdue to start, and the caller may not list its Events.
    """
    starting: dict[str, list[Pod]] = {}
    for pod in pods:
        if _is_starting(pod) and refusal(simulation, pod) is None:
            starting.setdefault(pod.meta.namespace, []).append(pod)
    complete = True
    for namespace, here in starting.items():
        fields = f"involvedObject.uid={here[0].meta.uid}" if len(here) == 1 else "involvedObject.kind=Pod"
        events = await listed(client, CORE_EVENTS, namespace, fields)
        errors = _errors(events or ())
        for pod in here:
            if pod.meta.uid in errors:
                simulation.not_prepared[pod.key] = Cause.PREPARE_FAILED(problem=errors[pod.meta.uid])
            complete &= events is not None or not _is_overdue(simulation, pod)
    return complete


def _errors(events: Iterable[JSON]) -> dict[str, str]:
    """Return the kubelet's last error from preparing devices, by pod UID.

    The kubelet handles containers only after it has prepared all devices. So a pod with an Event about a
    container is left out.
    """
    errors, prepared = {}, set()
    for event in sorted(events, key=event_time):
        about = event["involvedObject"]
        if event.get("reason") == _FAILED:
            errors[about.get("uid", "")] = event.get("message") or _FAILED
        elif about.get("fieldPath"):
            prepared.add(about.get("uid"))
    return {uid: error for uid, error in errors.items() if uid not in prepared}


def _is_starting(pod: Pod) -> bool:
    return bool(pod.claims and pod.node_name) and pod.phase == "Pending"


def _is_overdue(simulation: Simulation, pod: Pod) -> bool:
    return is_overdue(pod, simulation.now, simulation.engine.reports.options.grace)
