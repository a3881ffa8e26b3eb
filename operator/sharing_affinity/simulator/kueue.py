"""Tells a node selector that Kueue's topology-aware scheduling has set from one that a pod's owner wrote."""

from collections.abc import Mapping
from typing import Any, Final

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.nodes.domains import HOSTNAME

_ADMITTED: Final = "kueue.x-k8s.io/workload"
_TOPOLOGY: Final = frozenset(
    f"kueue.x-k8s.io/podset-{name}"
    for name in (
        "required-topology",
        "preferred-topology",
        "unconstrained-topology",
        "slice-required-topology",
        "slice-required-topology-constraints",
    )
)
"""If a job has none of these annotations, Kueue adds the third one."""


def has_topology(pod: Mapping[str, Any]) -> bool:
    """Whether Kueue has admitted a pod to a topology domain."""
    annotations = pod["metadata"].get("annotations") or {}
    return _ADMITTED in annotations and not _TOPOLOGY.isdisjoint(annotations)


def blamed(pod: Pod, hidden: Finding) -> Finding:
    """Name Kueue in the finding on such a pod. If its Topology ends at the host, it sets no other label."""
    names = dict(hidden.names)
    if hidden.cause is not Cause.HIDDEN_BY_SELECTOR:
        return hidden
    own_labels = HOSTNAME in pod.node_selector and names["labels"] != HOSTNAME
    return hidden if own_labels else Cause.HIDDEN_BY_KUEUE(**names)
