"""Says whether the replacement of a pod may start before the old pod ends.

Two pods overlap only where a rollout would overlap them. Otherwise the pod has to end first, and its workload
lacks a replica meanwhile. That is *downtime*.
"""

from dataclasses import replace
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import TEMPLATE_HASH, Controller, workload_of
from sharing_affinity.api.extractors import label_keys
from sharing_affinity.engine.handle import Handle

_SHARED_ACCESS: Final = frozenset({"ReadWriteMany", "ReadOnlyMany"})
_KUEUE_LABELS: Final = ("kueue.x-k8s.io/managed", "kueue.x-k8s.io/queue-name")


def released(pod: Pod) -> Pod:
    """Return a copy of a pod as released from its ReplicaSet: without owner and pod-template-hash label."""
    labels = {name: value for name, value in pod.labels.items() if name != TEMPLATE_HASH}
    return replace(pod, labels=labels, owner="", owner_uid="")


def deployment_of(state: Handle, pod: Pod) -> Controller | None:
    """Return the Deployment of a pod. None if the pod has no Deployment, or that was not read yet."""
    workload = workload_of(pod)
    view = state.workload_objects.views.get(workload) if workload else None
    return view if isinstance(view, Controller) and view.kind == "Deployment" else None


def downtime(state: Handle, pod: Pod) -> str:
    """Say why a pod has to end before its replacement starts. Empty: the two can overlap."""
    deployment = deployment_of(state, pod)
    if deployment is None:
        return "only a Deployment can start the new pod first"
    return downtime_of_deployment(deployment) or downtime_of_pod(state, pod)


def downtime_of_deployment(deployment: Controller) -> str:
    """Say why a Deployment cannot start a new pod before an old one ends, or return "" if it can."""
    if deployment.paused:
        return "its Deployment is paused"
    if not deployment.rolls:
        return "its Deployment has the strategy Recreate"
    if not deployment.max_surge:
        return "its Deployment has maxSurge 0"
    return ""


def downtime_of_pod(state: Handle, pod: Pod) -> str:
    """Say why a pod cannot run beside its replacement, whatever its controller is. Empty: it can."""
    if any(label in pod.labels for label in _KUEUE_LABELS):
        return "a further pod would wait in its Kueue queue"
    for name in pod.volumes:
        claim = state.population.storage.claims.get((pod.meta.namespace, name))
        if claim is not None and _SHARED_ACCESS.isdisjoint(claim.shape.access_modes):
            return "it has a volume that is not made for several pods"
    if _needs_template_hash(state, pod):
        return f"a Service or a key reads its label {TEMPLATE_HASH}"
    return ""


def _needs_template_hash(state: Handle, pod: Pod) -> bool:
    for device in state.devices_of(pod):
        pool = state.pools.get(device[:2])
        if pool is not None and TEMPLATE_HASH in label_keys((*pool.extractors, *pool.preferred)).values():
            return True
    return any(
        not service.selector.matches(released(pod).labels) for service in state.surroundings.services.of(pod)
    )
