"""Finds the ResourceQuota that would refuse a further pod, or its claims.

Follows https://github.com/kubernetes/kubernetes/tree/v1.37.2/pkg/quota/v1/evaluator/core
"""

from collections import Counter
from collections.abc import Iterable
from typing import Final

from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.core.quotas import Quota
from sharing_affinity.engine.handle import Handle

_ALL_DEVICES: Final = 32
"""What a request with `allocationMode: All` counts for."""


def refusing(state: Handle, pod: Pod, copies: int) -> Quota | None:
    """Return a quota that has no room for so many copies of a pod, even when the leaving pods have ended."""
    namespace = pod.meta.namespace
    for quota in state.surroundings.quotas.of(namespace):
        needed = Counter({name: copies * amount for name, amount in _usage(state, quota, [pod]).items()})
        if _exceeds(state, quota, needed - _usage(state, quota, _leaving(state, namespace))):
            return quota
    return None


def allow_now(state: Handle, pod: Pod, beside: Iterable[Pod]) -> bool:
    """Check whether the quotas have room now for a copy of a pod, and for one of each pod ``beside`` it."""
    pods = [pod, *(one for one in beside if one.meta.namespace == pod.meta.namespace)]
    quotas = state.surroundings.quotas.of(pod.meta.namespace)
    return not any(_exceeds(state, quota, _usage(state, quota, pods)) for quota in quotas)


def _exceeds(state: Handle, quota: Quota, needed: Counter[str]) -> bool:
    used = _counted_use(state, quota) if quota.used is None else quota.used
    return any(needed[name] and used.get(name, 0) + needed[name] > hard for name, hard in quota.hard.items())


def _leaving(state: Handle, namespace: str) -> list[Pod]:
    released = state.workload_objects.open_moves.released
    keys = {*pods for deployment, pods in released.items() if deployment.namespace == namespace}
    keys.update(key for key in state.terminating if key[0] == namespace)
    return [state.pods[key] for key in keys]


def _counted_use(state: Handle, quota: Quota) -> Counter[str]:
    """Count the use of a quota without a status, as in a file. Count again when pods have come or gone."""
    counted, key = state.surroundings.quotas.counted, quota.meta.key
    if key not in counted or counted[key][0] != len(state.pods):
        pods = (pod for pod in state.pods.values() if pod.meta.namespace == key[0] and not pod.finished)
        counted[key] = len(state.pods), _usage(state, quota, pods)
    return counted[key][1]


def _usage(state: Handle, quota: Quota, pods: Iterable[Pod]) -> Counter[str]:
    usage = Counter[str]()
    for pod in pods:
        if quota.covers(pod):
            usage.update(_of_pod(pod))
        if not quota.scopes:
            for claim in state.mover_of(pod).claims:
                usage.update(_of_claim(state, claim))
    return usage


def _of_pod(pod: Pod) -> dict[str, int]:
    usage = {"pods": 1, "count/pods": 1, **pod.requests}
    usage |= {f"requests.{name}": amount for name, amount in pod.requests.items()}
    return usage | {
        f"limits.{name}": amount for name, amount in pod.replica.limits.items() if "/" not in name
    }


def _of_claim(state: Handle, claim: Claim) -> Counter[str]:
    by_class = Counter[str]()
    for request in claim.requests:
        most = Counter[str]()
        for _, spec in request.alternatives():
            most |= Counter({spec.device_class: _ALL_DEVICES if spec.mode == "All" else spec.count})
        by_class += most
    usage = Counter({"count/resourceclaims.resource.k8s.io": 1})
    for name, count in by_class.items():
        usage[f"{name}.deviceclass.resource.k8s.io/devices"] += count
        usage[f"requests.deviceclass.resource.kubernetes.io/{name}"] += count
        if name in state.classes and (resource := state.classes[name].extended_resource):
            usage[f"requests.{resource}"] += count
    return usage
