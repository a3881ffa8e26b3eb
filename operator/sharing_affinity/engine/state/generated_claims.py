"""Finds the claims that were generated for a pod, before the pod's status names them.

kube-controller-manager first creates the claim of a template, and then writes its name into
``status.resourceClaimStatuses``. kube-scheduler waits for that name. The operator takes it from the claim's
owner and annotation, as kube-controller-manager does after a restart, and so it gets a head start.

The status always wins. If it names another claim, :mod:`deallocations` frees the early allocation.
"""

from collections.abc import Mapping
from dataclasses import replace

from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.core.pods import PodClaim
from sharing_affinity.engine.types import PodKey


class GeneratedClaims:
    """Finds the claims that were generated from templates for a pod, before the pod's status names them.

    Pods and claims may be observed in any order.
    """

    def __init__(self, pods: Mapping[PodKey, Pod]) -> None:
        self._pods = pods
        self._incomplete: dict[PodKey, Pod] = {}
        """The pods whose status lacks the name of a claim, as they were observed."""
        self._unnamed: dict[tuple[str, str], dict[str, str]] = {}
        """The generated claims that no pod status names yet, by the namespace and UID of their pod.

        Each claim's name maps to the name of its entry in the pod.
        """

    def completed(self, pod: Pod) -> Pod:
        """Return a pod with the names of its generated claims filled in, where its status still lacks
        them."""
        if pod.node_name or not any(map(_lacks_name, pod.claims)):
            self._incomplete.pop(pod.key, None)
            self._unnamed.pop((pod.meta.namespace, pod.meta.uid), None)
            return pod
        self._incomplete[pod.key] = pod
        if claims := self._unnamed.get((pod.meta.namespace, pod.meta.uid)):
            return replace(pod, claims=tuple(_named(entry, claims) for entry in pod.claims))
        return pod

    def forget_pod(self, key: PodKey) -> None:
        self._incomplete.pop(key, None)

    def follow(self, before: Claim | None, claim: Claim | None) -> list[Pod]:
        """Note that a claim was added, changed or deleted, in case it was generated for a pod.

        Returns its owner pods whose status still lacks the name of a claim. Pass them to `completed` again.
        """
        if _origin(before) == _origin(claim):
            return []
        if before is not None and (owner := (before.meta.namespace, before.owner_pod)) in self._unnamed:
            self._unnamed[owner].pop(before.meta.name, None)
            if not self._unnamed[owner]:
                del self._unnamed[owner]
        if claim is not None and claim.owner_pod and claim.pod_claim_name:
            pod = self._owner(claim)
            if pod is None or pod.key in self._incomplete:
                claims = self._unnamed.setdefault((claim.meta.namespace, claim.owner_pod), {})
                claims[claim.meta.name] = claim.pod_claim_name
        keys = ((one.meta.namespace, one.owner_name) for one in (before, claim) if one is not None)
        return [self._incomplete[key] for key in keys if key in self._incomplete]

    def passed_over_by(self, claim: Claim) -> Pod | None:
        """Return the pod that a claim was generated for, if its status names another claim instead."""
        pod = self._owner(claim)
        names = {entry.name: entry.claim for entry in pod.claims} if pod is not None else {}
        return pod if names.get(claim.pod_claim_name) and claim.meta.name not in names.values() else None

    def _owner(self, claim: Claim) -> Pod | None:
        pod = self._pods.get((claim.meta.namespace, claim.owner_name))
        return pod if pod is not None and pod.meta.uid == claim.owner_pod else None


def _origin(claim: Claim | None) -> tuple[str, str]:
    return (claim.owner_pod, claim.pod_claim_name) if claim is not None else ("", "")


def _lacks_name(entry: PodClaim) -> bool:
    return not entry.claim and not entry.not_needed


def _named(entry: PodClaim, claims: Mapping[str, str]) -> PodClaim:
    """Fill in the name of the generated claim for a pod's entry, if exactly one such claim exists.

    Of several claims for one entry, kube-controller-manager may choose any.
    """
    names = [name for name, made_for in claims.items() if made_for == entry.name]
    return replace(entry, claim=names[0]) if len(names) == 1 and _lacks_name(entry) else entry
