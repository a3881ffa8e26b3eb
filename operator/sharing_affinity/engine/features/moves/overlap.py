"""Says whether the replacement of a pod may start before the old pod ends.

Two pods overlap only where a rollout would overlap them, and all that the pod uses is known to allow that.
Otherwise the pod has to end first, and its workload lacks a replica meanwhile. That is *downtime*.
"""

from dataclasses import replace
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import TEMPLATE_HASH, Controller, Ref, workload_of
from sharing_affinity.api.core.addresses import has_address
from sharing_affinity.api.extractors import label_keys
from sharing_affinity.engine.features.moves import quotas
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


def proves_readiness(state: Handle, pod: Pod) -> bool:
    """Check whether the replacement of a pod becomes available only when it works."""
    deployment = deployment_of(state, pod)
    return pod.replica.is_probed or (deployment is not None and deployment.has_min_ready)


def downtime(state: Handle, pod: Pod) -> str:
    """Say why a pod has to end before its replacement starts. Empty: the two can overlap."""
    deployment = deployment_of(state, pod)
    if deployment is None:
        return "only a Deployment can start the new pod first"
    # During a rollout, the replacement has the template of the pod's ReplicaSet.
    if annotation := (state.workload_objects.maker_of(pod) or deployment).fixed_address:
        return f"its annotation {annotation} may give a second pod the same address"
    return _of_deployment(deployment) or _of_pod(state, pod) or _of_quotas(state, pod, deployment)


def _of_deployment(deployment: Controller) -> str:
    if deployment.paused:
        return "its Deployment is paused"
    if not deployment.rolls:
        return "its Deployment has the strategy Recreate"
    if not deployment.max_surge:
        return "its Deployment has maxSurge 0"
    return ""


def _of_pod(state: Handle, pod: Pod) -> str:
    if any(label in pod.labels for label in _KUEUE_LABELS):
        return "a further pod would wait in its Kueue queue"
    if volumes := pod.replica.local_data.exclusive:
        return f"its volume {volumes[0]} is not known to allow a second pod"
    for name in pod.volumes:
        claim = state.population.storage.claims.get((pod.meta.namespace, name))
        if claim is not None and _SHARED_ACCESS.isdisjoint(claim.shape.access_modes):
            return f"its PersistentVolumeClaim {name} is neither ReadWriteMany nor ReadOnlyMany"
    if any(has_address(config.text) for claim in state.claims_of(pod) for config in claim.configs):
        return "its ResourceClaim would give a second pod the same address"
    if _needs_template_hash(state, pod):
        return f"a Service or a key reads its label {TEMPLATE_HASH}"
    return ""


def _of_quotas(state: Handle, pod: Pod, deployment: Controller) -> str:
    """Check that the quotas allow a further pod, beside the replicas that are still to be created."""
    if not state.surroundings.quotas.of(pod.meta.namespace):
        return ""
    replicas = state.workload_objects.pods_of(Ref(deployment.kind, *deployment.meta.key))
    missing = max(0, deployment.replicas - len(replicas))
    quota = quotas.refusing(state, pod, 1 + missing)
    return (
        f"ResourceQuota {quota.meta.namespace}/{quota.meta.name} allows no further pod unless you raise it"
        if quota
        else ""
    )


def _needs_template_hash(state: Handle, pod: Pod) -> bool:
    for device in state.devices_of(pod):
        pool = state.pools.get(device[:2])
        if pool is not None and TEMPLATE_HASH in label_keys((*pool.extractors, *pool.preferred)).values():
            return True
    return any(
        not service.selector.matches(released(pod).labels) for service in state.surroundings.services.of(pod)
    )
