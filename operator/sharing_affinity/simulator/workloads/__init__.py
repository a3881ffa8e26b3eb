"""The pods of Deployments, ReplicaSets, StatefulSets, DaemonSets and Jobs, as their controllers make them.

Only missing pods are made. If a manifest changes a workload of a dump or a cluster, its pods are replaced.

A new StatefulSet gets all pods at once, because the question is whether all fit.
"""

from collections.abc import Mapping
from dataclasses import replace

from sharing_affinity.api import KubernetesVersion, Pod
from sharing_affinity.simulator.api_server.inventory import Identity, Inventory
from sharing_affinity.simulator.api_server.new_pods import PodDefaults
from sharing_affinity.simulator.files import kinds, limits
from sharing_affinity.simulator.files.errors import InputError
from sharing_affinity.simulator.workloads import autoscalers
from sharing_affinity.simulator.workloads.controllers import CONTROLLERS
from sharing_affinity.simulator.workloads.workload import PodChanges as PodChanges
from sharing_affinity.simulator.workloads.workload import Surroundings, Workload


def plans(
    inventory: Inventory, defaults: PodDefaults, version: KubernetesVersion, parsed: Mapping[Identity, Pod]
) -> list[PodChanges]:
    """What the controllers would do for the workloads of the files, and for the targets of their autoscalers.

    Problems go to the inventory. ``parsed`` has the pods that need not be read again.
    """
    scalers = autoscalers.by_target(inventory)
    targets = {target for target, found in scalers.items() if any(one.document.origin for one in found)}
    documents = {
        identity: document
        for identity, document in inventory.objects.items()
        if identity[0] in kinds.WORKLOADS and (document.origin or identity in targets)
    }
    if not documents:
        return []
    found, total = [], 0
    surroundings = Surroundings(inventory, defaults, version, parsed)
    for identity, document in documents.items():
        with inventory.checking(document):
            is_dumped = identity not in inventory.changed and identity not in scalers
            if is_dumped and surroundings.is_managed(document.raw):
                continue  # people edit no ReplicaSet of a Deployment, and a dump has many of them
            if is_dumped and surroundings.is_complete(document.raw):
                continue
            workload = Workload(document, surroundings, scalers.get(identity, ()))
            if workload.is_idle:
                for autoscaler in workload.autoscalers:
                    reason = f"{workload.kind} {workload.name} has an owner or is being deleted"
                    autoscaler.leave_out(inventory, reason)
                continue
            if not document.origin and not workload.is_rescaled:
                continue
            plan = _admitted(workload, CONTROLLERS[workload.kind](workload))
            if total + plan.count > limits.PODS:
                problem = f"too many pods: all workloads together may make {limits.PODS:,}"
                if workload.is_rescaled and workload.replicas > workload.count("replicas"):
                    largest = max(workload.autoscalers, key=lambda one: one.minimum)
                    raise InputError([largest.document.describe("spec.minReplicas", problem)])
                raise workload.spec.fail("parallelism" if workload.kind == "Job" else "replicas", problem)
            _note_webhook(workload, plan)
            total += plan.count
            found.append(plan)
    return found


def _note_webhook(workload: Workload, plan: PodChanges) -> None:
    """Warn if the new pods lack the claims that a webhook has given to the present ones."""
    pods, stored = (*plan.current, *plan.old, *plan.surplus), workload.stored_view
    if plan.count and stored is not None and any(map(stored.injected_claims, pods)):
        problem = "a webhook adds ResourceClaims to its pods; the new pods are simulated without these claims"
        workload.note("spec.template", problem)


def _admitted(workload: Workload, plan: PodChanges) -> PodChanges:
    """The plan, or what is left of it if the API server refuses the new pods."""
    verdict = workload.surroundings.defaults.judge(workload.template.obj("spec"))
    if not plan.count or not verdict.problem:
        return plan
    workload.note(verdict.path, verdict.problem, fails=verdict.refused)
    if not verdict.refused:
        return plan
    # A rollout still deletes the old pods that it can spare.
    running = [pod for pod in plan.old if pod.node_name]
    spared = running[: max(plan.unavailable - (plan.count - len(running)), 0)]
    surplus = [*plan.surplus, *(pod for pod in plan.old if not pod.node_name), *spared]
    return replace(plan, count=0, new=(), old=[], surplus=surplus, replaces=False)
