"""Finds the pods for which a node group gets no node, so that the next group can ask for one.

The group keeps its ask pods, because its machines may still come first. Their age is the only state, so a new
leader finds the same pods.
"""

from __future__ import annotations

from sharing_affinity.api import Pod
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.sharing.placeholders import ASK
from sharing_affinity.engine.features.node_groups.group_nodes import not_coming
from sharing_affinity.engine.features.node_groups.missing import Missing
from sharing_affinity.engine.features.node_groups.planning.planned_group import PlannedGroup


def unserved(planned: PlannedGroup, namespace: str, now: float) -> list[Pod]:
    """List the pods whose ask pod is overdue, or for whose node the maximum has no place."""
    group, needs = planned.samples.group, planned.needs
    if not needs.nodes:
        return []
    asks = (pod for pod in planned.groups.placeholders(group.name, ASK) if pod.meta.namespace == namespace)
    pending = (pod for pod in asks if not (pod.node_name or pod.meta.deleting))
    missing = Missing(needs.nodes, sorted(pending, key=lambda pod: (pod.meta.created, pod.key)))
    asked, deadline = missing.asked(), now - group.startup_timeout
    overdue = [need for need, pod in asked if (parse_time(pod.meta.created) or now) <= deadline]
    used = len(not_coming(planned.existing_nodes.state, planned.groups, group) | needs.held) + len(asked)
    beyond = missing.unasked()[max(0, group.max_nodes - used) :]
    return [pod for need in (*overdue, *beyond) for pod in need.pods]
