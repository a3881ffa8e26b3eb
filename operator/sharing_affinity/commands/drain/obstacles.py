"""Decides which pods a drain may evict, and which claims no eviction can remove.

As in ``kubectl drain``, a pod without a controller needs ``--force``, and a pod with an emptyDir needs
``--delete-emptydir-data``. Unlike there, an emptyDir counts only if it also prevents a move
(:mod:`local_data`). And the pod of a DaemonSet is evicted: a device's cordon holds for its replacement.

A replacement passes the cordon if it joins a claim that is allocated already, or if it tolerates the
cordon. Such a pod needs ``--force``, and its replacement is not evicted, so that no drain evicts for ever.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/kubectl/pkg/drain/filters.go
"""

from collections.abc import Iterator
from dataclasses import dataclass

from sharing_affinity.commands.drain.holders import Holder, User
from sharing_affinity.engine.deallocations import is_own


@dataclass(frozen=True, slots=True)
class Consent:
    """The flags that allow a drain to evict pods although a pod or its data may be lost."""

    force: bool = False
    delete_emptydir_data: bool = False


def of_pod(user: User, way_back: str, consent: Consent, *, newcomer: bool) -> Iterator[str]:
    """Yield the reasons not to evict a pod.

    ``way_back`` says why its replacement can pass the cordon. ``newcomer``: it came after the drain began.
    """
    if not user.controller and not consent.force:
        yield f"{user} has no controller, so nothing would replace it; add --force to evict it"
    if user.local_data.empty_dirs and not consent.delete_emptydir_data:
        yield f"{user} would lose the data in its emptyDir; add --delete-emptydir-data to accept that"
    if user.controller and way_back:
        remedy = f"stop the pods of {user.controller}"
        if newcomer:
            yield f"{user} came to the device after the cordon, because {way_back}; {remedy}"
        elif not consent.force:
            problem = f"a replacement of {user} can return, because {way_back}"
            yield f"{problem}; {remedy}, or add --force to try once"


def of_claim(holder: Holder) -> Iterator[str]:
    """Yield the reasons why a claim would stay allocated even after its pods are evicted."""
    claim = holder.claim
    for consumer in holder.other_consumers:
        yield f"{holder} is reserved for {consumer}, which cannot be evicted; delete it"
    if claim.allocation is None or holder.consumers or claim.meta.deleting:
        return
    if not claim.owner_pod and not is_own(claim):
        yield f"{holder} is reserved for no pod, and the operator did not allocate it; delete the claim"


def awaited(holder: Holder) -> str:
    """Return a message that names the component that has to deallocate a claim without pods."""
    if holder.claim.allocation is None:
        return f"{holder}: the operator has begun to allocate it, and has to finish or undo that"
    by_operator = is_own(holder.claim) and not holder.consumers
    return f"{holder}: {'the operator' if by_operator else 'kube-controller-manager'} has to release it"
