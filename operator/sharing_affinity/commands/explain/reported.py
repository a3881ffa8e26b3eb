"""Explains a pod from its status, claims and Events alone, which the role ``view`` in its namespace can read.

Nothing is decided here. The claims come first, because condition and Events lag behind them. The condition
comes before the Events, which stay after their cause has gone.

Tenants read the operator's messages, and get no role to see locks. Locks follow from the claims of all
namespaces, so a role that can compute them shows all settings. `sharing-affinity-view` is a part of `view`,
so it does not get nodes either.
"""

from collections.abc import Iterable
from typing import NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import DETAILS, Cause, Finding
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED, POD_CONDITION_REASONS, Reason
from sharing_affinity.commands.explain import binding_conditions
from sharing_affinity.commands.explain.claim_creation import listed
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import CORE_EVENTS
from sharing_affinity.simulator.simulation import Simulation

OUTAGE = "OperatorUnavailable"
"""The reason of a pod that cannot get devices, because the operator does not work."""


class Report(NamedTuple):
    reason: str
    finding: Finding | None
    message: str = ""


async def read(client: Client, simulation: Simulation, pods: Iterable[Pod]) -> None:
    """Fill in the operator's missing condition of pending pods, from the operator's last Event on each pod.

    Only `Simulation.conditions` is changed. The operator writes the condition later than the Event, and can
    be set to write none.
    """
    silent = {
        pod.meta.uid: pod.key
        for pod in pods
        if not is_settled(simulation, pod) and CLAIMS_ALLOCATED not in simulation.conditions.get(pod.key, {})
    }
    fields = (
        f"involvedObject.uid={min(silent)}" if len(silent) == 1 else "involvedObject.kind=Pod,type=Warning"
    )
    for namespace in sorted({namespace for namespace, _ in silent.values()}):
        for event in sorted(await listed(client, CORE_EVENTS, namespace, fields) or (), key=_last_seen):
            key = silent.get(event["involvedObject"].get("uid"))
            if key is not None and event.get("reason") in POD_CONDITION_REASONS:
                simulation.conditions.setdefault(key, {})[CLAIMS_ALLOCATED] = event


def _last_seen(event: JSON) -> str:
    return (event.get("series") or {}).get("lastObservedTime") or event.get("eventTime") or ""


def is_settled(simulation: Simulation, pod: Pod) -> bool:
    """Check whether a pod is bound to a node, and all its claims are allocated."""
    return bool(pod.node_name) and simulation.is_allocated(pod)


def why_waiting(simulation: Simulation, pod: Pod) -> Report:
    if pod.finished or pod.meta.deleting:
        return Report(Reason.NOT_OURS, Cause.ENDED())
    if missing := _missing_claim(simulation, pod):
        return Report(Reason.WAITING, missing)
    if pod.gates:
        return Report(Reason.NOT_OURS, Cause.GATED(gate=pod.gates[0]))
    conditions = simulation.conditions.get(pod.key, {})
    refusal = conditions.get("PodScheduled", {}).get("message") or ""
    scheduler = refusal and f"the scheduler's last answer: {refusal}"
    if pod.claims and simulation.is_allocated(pod):
        return Report(
            Reason.NOT_OURS, binding_conditions.unmet(simulation, pod) or Cause.ALLOCATED(values=scheduler)
        )
    if pod.claims and simulation.outage:
        return Report(OUTAGE, simulation.outage)
    if told := conditions.get(CLAIMS_ALLOCATED):
        return Report(told.get("reason") or "", None, (told.get("message") or "").removesuffix(DETAILS))
    if not pod.claims:
        return Report(Reason.NOT_OURS, Cause.WITHOUT_CLAIMS(values=scheduler))
    return Report("Unanswered", Cause.UNANSWERED(values=scheduler))


def _missing_claim(simulation: Simulation, pod: Pod) -> Finding | None:
    for entry in (entry for entry in pod.claims if not entry.not_needed):
        if not entry.claim:
            return simulation.without_claim.get(pod.key) or Cause.NOT_GENERATED(template=entry.template)
        claim = simulation.claims.get((pod.key[0], entry.claim))
        if claim is None or claim["metadata"].get("deletionTimestamp"):
            return Cause.MISSING_CLAIM(claim=entry.claim)
    return None
