"""Finds the waiting pods whose claims were made before their template was corrected.

A pod keeps its claim. `kubectl rollout restart` replaces no pending pod of a StatefulSet, and takes no Job.
So the answer for such a pod still asks for a correction that its owner has already made.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from sharing_affinity.api import Pod
from sharing_affinity.api.keys import some
from sharing_affinity.commands.explain.claim_creation import listed
from sharing_affinity.engine.workloads.job_owners import job_of
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import TEMPLATES
from sharing_affinity.simulator.simulation import JSON, Simulation


async def notes(client: Client, simulation: Simulation, pods: Iterable[Pod]) -> list[str]:
    """Return one note for each such template that the caller may read."""
    waiting: dict[tuple[str, str], dict[str, JSON]] = {}
    waiters = {pod.key: pod for pod in pods}
    for pod in waiters.values():
        for entry in pod.claims:
            claim = simulation.claims.get((pod.meta.namespace, entry.claim))
            if entry.template and claim and not (claim.get("status") or {}).get("allocation"):
                waiting.setdefault((pod.meta.namespace, entry.template), {})[pod.meta.name] = claim
    found = []
    for namespace in sorted({namespace for namespace, _ in waiting}):
        for template in await listed(client, TEMPLATES, namespace) or ():
            claims = waiting.get((namespace, name := template["metadata"]["name"]), {})
            if behind := sorted(owner for owner, claim in claims.items() if _is_outdated(claim, template)):
                cost = _cost([waiters[namespace, one] for one in behind])
                found.append(
                    f"ResourceClaimTemplate {namespace}/{name} has changed, but pods keep their old claims; "
                    f"to use it, delete or recreate pod {some(behind)} ({cost})"
                )
    return found


def _cost(pods: Collection[Pod]) -> str:
    """Say what the deletion costs. A Job counts a deleted pod as failed, also if it never started."""
    ends = f"this ends {len(pods)} pending pod(s)"
    of_jobs = sum(job_of(pod) is not None for pod in pods)
    return f"{ends}; {of_jobs} of them cost their Job a retry, and can make it fail" if of_jobs else ends


def _is_outdated(claim: JSON, template: JSON) -> bool:
    """A difference alone shows nothing, because admission can change a new claim."""
    made, replaced = (raw["metadata"]["creationTimestamp"] for raw in (claim, template))
    return bool(made <= replaced and claim["spec"] != template["spec"].get("spec"))
