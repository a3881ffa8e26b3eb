"""Tells ``explain`` whether a node is requested that would help a refused pod.

Only the status of a group proves a request. The operator may know more than a command: a node that has gone
was too small, or the pod is in back-off.
"""

from sharing_affinity.api.findings import Cause, Finding, Variant
from sharing_affinity.api.keys import some
from sharing_affinity.engine.evaluations import at_once
from sharing_affinity.engine.features.node_groups.feature import NodeGroups
from sharing_affinity.engine.features.node_groups.planning.planner import NodePlanner
from sharing_affinity.engine.types import PodKey


def request_for(known: NodeGroups, key: PodKey, autoscaler: str, now: float) -> Finding | None:
    """Return a finding on whether a new node is requested for a refused pod, or None if there is no news.

    ``autoscaler`` is the title of the autoscaler that runs in the cluster, or empty.
    """
    state, planner = known.state, NodePlanner(known)
    pod = state.pods[key]
    requests = (request for claim in state.open_claims(pod) for request in claim.requests)
    classes = {spec.device_class for request in requests for _, spec in request.alternatives()}
    groups = [group for _, group in sorted(known.groups.items()) if group.device_classes & classes]
    if not groups:
        if autoscaler and at_once(planner.would_serve(pod, "", now)):
            return Cause.NO_NODE_GROUP(autoscaler=autoscaler, device_class=" or ".join(sorted(classes)))
        return None
    asking = [one for one in groups if one.asked_nodes and at_once(planner.would_serve(pod, one.name, now))]
    for group in asking:
        if not group.overdue:
            return Cause.NODE_REQUESTED(group=group.name, nodes=group.asked_nodes)
    if not asking:
        for group in groups:
            if group.limited and at_once(planner.would_serve(pod, group.name, now)):
                return Variant.AT_MAX_NODES(group=group.name, nodes=group.max_nodes)
    cause = Cause.NODE_OVERDUE if asking else Cause.NO_NODE_REQUESTED
    return cause(group=some([group.name for group in asking or groups]))
