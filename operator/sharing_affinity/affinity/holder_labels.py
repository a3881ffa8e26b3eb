"""The pod labels that give an allocated claim its values.

A label that was read at the allocation stays fixed, also if the pod lacked it (:mod:`pod_labels`). Any other
label comes from the claim's pod. That is so if kube-scheduler has allocated the claim, or if the key was
added or given another label later.

So these locks depend on pods too, and follow a new label. Storing the value would need a write for each older
claim.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping

from sharing_affinity.api import names
from sharing_affinity.api.core.pods import Pod
from sharing_affinity.api.dra import pod_labels
from sharing_affinity.api.dra.claims import Allocation, Claim
from sharing_affinity.api.dra.pod_labels import NO_LABELS, Labels
from sharing_affinity.api.stored.record import Record


def holder_labels(claim: Claim, keys: Mapping[str, str], of_pod: Labels) -> Labels:
    """Return the labels that count for a claim. ``keys`` has the label that each key reads."""
    if claim.allocation is None:
        return of_pod
    return {**of_pod, **stored_labels(claim, claim.allocation, claim.record, keys)}


def stored_labels(
    claim: Claim, allocation: Allocation, record: Record | None, keys: Mapping[str, str]
) -> Labels:
    """Return the labels that the operator has read for an allocation."""
    results = record.results if record is not None and allocation.fits(record) else ()
    recorded = [pair for result in results for pair in result.label_keys]
    stored, configs = NO_LABELS, allocation.configs
    # Other allocators copy all configs of a claim, also one that looks like the operator's entry.
    is_trusted = recorded or not any(config.driver == names.GROUP for config in claim.configs)
    if configs and configs[-1].driver == names.GROUP and is_trusted:
        stored = pod_labels.read(configs[-1])
    if "" in stored.values():
        return stored
    # Version 0.5.0 stored no absent label. Its record then has a default, which no stored label explains.
    absent = {keys[key]: "" for key, value in recorded if key in keys and value not in stored.values()}
    return {**absent, **stored}


def first_pod(claim: Claim, users: Iterable[Pod]) -> Pod | None:
    """Choose the pod that stands for all pods of a claim: the oldest one that runs."""
    own = (pod for pod in users if claim.owner_pod in ("", pod.meta.uid))
    return min(
        own, key=lambda pod: (pod.finished, not pod.node_name, pod.meta.created, pod.key), default=None
    )


def labels_by_claim(claims: Iterable[Claim], pods: Iterable[Pod]) -> dict[str, Labels]:
    """Return the labels of each claim's :func:`first_pod`, by the UID of the claim."""
    users: dict[tuple[str, str], list[Pod]] = defaultdict(list)
    for pod in pods:
        for entry in pod.claims:
            users[pod.meta.namespace, entry.claim].append(pod)
    return {one.meta.uid: first.labels for one in claims if (first := first_pod(one, users[one.key]))}
