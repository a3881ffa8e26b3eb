"""Finds the pods that a rolling update is about to replace."""

from collections import defaultdict

from sharing_affinity.api import Pod
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.workloads.objects import Revision, revision_of, service_of


def old_pods_by_node(state: ClusterState, pod: Pod) -> dict[str, list[Pod]]:
    """Return the pods of a pod's workload that belong to an earlier revision, by node."""
    objects = state.workload_objects
    if pod.meta.namespace not in objects.rolling:
        return {}
    workload = service_of(pod)
    if workload is None or not objects.has_revisions(workload):
        return {}
    by_revision: dict[Revision, list[Pod]] = defaultdict(list)
    for other in objects.pods_of(workload):
        by_revision[revision_of(other)].append(other)
    own = by_revision.pop(revision_of(pod), [pod])
    began = min(one.meta.created for one in own)
    found: dict[str, list[Pod]] = defaultdict(list)
    for pods in by_revision.values():
        if min(one.meta.created for one in pods) <= began:
            for old in pods:
                if old.node_name:
                    found[old.node_name].append(old)
    return dict(found)
