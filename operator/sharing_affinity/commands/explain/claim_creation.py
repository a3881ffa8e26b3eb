"""Finds out why kube-controller-manager has not created the claims of pods in a cluster.

It says so only in Events. It stops at a pod's first failure, and then names none of the claims in the pod's
status.
"""

import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.keys import some
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.sharing.extended_resources import shape_of
from sharing_affinity.engine.workloads.job_owners import job_of
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import unless_forbidden
from sharing_affinity.kube.kinds import CORE_EVENTS, TEMPLATES, Kind
from sharing_affinity.simulator.simulation import Simulation

_MESSAGE: Final = re.compile(
    r"PodResourceClaim (\S+): (?:create ResourceClaim \S*: )?(?:.*? is forbidden: )?(.*)", re.S
)
_NO_TEMPLATE: Final = 'resource claim template "'


async def read(client: Client, simulation: Simulation, pods: Iterable[Pod]) -> bool:
    """Find out why pods lack their generated claims, and store the reasons in `Simulation.without_claim`.

    Returns False if a reason stays unknown because the caller may not list Events.
    """
    waiting: dict[str, list[Pod]] = {}
    for pod in filter(_templates, pods):
        waiting.setdefault(pod.meta.namespace, []).append(pod)
    complete = True
    for namespace, here in waiting.items():
        templates = await listed(client, TEMPLATES, namespace)
        events = await listed(client, CORE_EVENTS, namespace, "reason=FailedResourceClaimCreation")
        existing = None if templates is None else {raw["metadata"]["name"] for raw in templates}
        messages: dict[str, list[str]] = {}
        for event in sorted(events or (), key=event_time, reverse=True):
            messages.setdefault(event["involvedObject"].get("uid", ""), []).append(event.get("message", ""))
        for pod in here:
            if finding := failure(pod, existing, messages.get(pod.meta.uid, ())):
                simulation.without_claim[pod.key] = finding
            complete &= events is not None or finding is not None
    return complete


def failure(pod: Pod, existing: set[str] | None, messages: Sequence[str]) -> Finding | None:
    """Return the reason why a pod's claim was not created from its template, or None if it is unknown.

    ``existing`` has the names of the namespace's templates, if known. ``messages`` are from the pod's Events,
    newest first.
    """
    templates = _templates(pod)
    for template in templates.values():
        if existing is not None and template not in existing:
            return _missing(template)
    for found in filter(None, map(_MESSAGE.search, messages)):
        entry, problem = found.groups()
        if entry not in templates:
            continue
        if not problem.startswith(_NO_TEMPLATE):
            cause = Cause.CLAIM_OVER_QUOTA if problem.startswith("exceeded quota") else Cause.CLAIM_REFUSED
            return cause(template=templates[entry], problem=problem)
        if existing is None:
            return _missing(templates[entry])
    return None


def _missing(template: str) -> Finding:
    cause = Cause.MISSING_EXTENDED_TEMPLATE if shape_of(template) else Cause.MISSING_TEMPLATE
    return cause(template=template)


def _templates(pod: Pod) -> dict[str, str]:
    """Return the templates from which a pod still needs a claim, by the claim's name in the pod spec."""
    return {e.name: e.template for e in pod.claims if e.template and not e.claim and not e.not_needed}


def event_time(event: JSON) -> tuple[str, str]:
    """Return a key that sorts Events by time. An Event's name ends with its first time in nanoseconds."""
    return event.get("lastTimestamp") or "", event["metadata"]["name"]


async def listed(client: Client, kind: Kind, namespace: str, fields: str = "") -> list[JSON] | None:
    return await unless_forbidden(snapshot.read(client, [replace(kind, within=namespace)], fields))


async def replaced_templates(client: Client, simulation: Simulation, pods: Iterable[Pod]) -> list[str]:
    """Return warnings for the pending pods whose claims were created before their template was changed.

    A pod keeps its claim. `kubectl rollout restart` replaces no pending pod of a StatefulSet or a Job.
    """
    waiting: dict[tuple[str, str], dict[str, JSON]] = {}
    pending_pods = {pod.key: pod for pod in pods}
    for pod in pending_pods.values():
        for entry in pod.claims:
            claim = simulation.claims.get((pod.meta.namespace, entry.claim))
            if entry.template and claim and not (claim.get("status") or {}).get("allocation"):
                waiting.setdefault((pod.meta.namespace, entry.template), {})[pod.meta.name] = claim
    found = []
    for namespace in sorted({namespace for namespace, _ in waiting}):
        for template in await listed(client, TEMPLATES, namespace) or ():
            claims = waiting.get((namespace, name := template["metadata"]["name"]), {})
            if behind := sorted(owner for owner, claim in claims.items() if _is_outdated(claim, template)):
                cost = _cost([pending_pods[namespace, one] for one in behind])
                found.append(
                    f"ResourceClaimTemplate {namespace}/{name} has changed, but pods keep their old claims; "
                    f"to use it, delete or recreate pod {some(behind)} ({cost})"
                )
    return found


def _cost(pods: Collection[Pod]) -> str:
    """Describe the cost of deleting these pending pods. A Job counts even an unstarted pod as failed."""
    ends = f"this ends {len(pods)} pending pod(s)"
    of_jobs = sum(job_of(pod) is not None for pod in pods)
    return f"{ends}; {of_jobs} of them cost their Job a retry, and can make it fail" if of_jobs else ends


def _is_outdated(claim: JSON, template: JSON) -> bool:
    """Check whether a claim differs from its template, and is not newer than the template.

    A difference alone proves nothing, because admission can change a new claim.
    """
    made, replaced = (raw["metadata"]["creationTimestamp"] for raw in (claim, template))
    return bool(made <= replaced and claim["spec"] != template["spec"].get("spec"))
