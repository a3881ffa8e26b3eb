"""A node group during one scale-up plan: the nodes that it would add, and whether maxNodes allows them."""

from collections.abc import Collection
from dataclasses import dataclass
from functools import cached_property

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.core.resources import Amounts
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.sharing.placeholders import ASK
from sharing_affinity.engine.features.node_groups.feature import NodeGroups
from sharing_affinity.engine.features.node_groups.group_nodes import members, not_coming, room_left
from sharing_affinity.engine.features.node_groups.missing import Missing, is_taken
from sharing_affinity.engine.features.node_groups.planning.existing_nodes import ExistingNodes
from sharing_affinity.engine.features.node_groups.planning.planned_nodes import PlannedNodes
from sharing_affinity.engine.features.node_groups.planning.unseen import Unseen
from sharing_affinity.engine.features.node_groups.samples import Samples
from sharing_affinity.engine.features.node_groups.scale_up import GroupNeeds, ScaleUp
from sharing_affinity.engine.types import PodKey


@dataclass(frozen=True, eq=False)
class PlannedGroup:
    """The nodes that one scale-up plan would add to one node group, and the checks against its maxNodes.

    ``room`` is the number of nodes that the group may add. A method's ``gang`` must be the pods that were
    planned last.
    """

    groups: NodeGroups
    existing_nodes: ExistingNodes
    samples: Samples
    needs: GroupNeeds
    room: int
    nodes: PlannedNodes
    unseen: Unseen

    @cached_property
    def _members(self) -> tuple[int, list[tuple[Node, Amounts]]]:
        """The group's existing nodes, as a count and a list, for the check against maxNodes.

        The count is of the nodes that have a holder or cannot be a requested new node. The list has the other
        nodes, each with its free resources.
        """
        state, group = self.existing_nodes.state, self.samples.group
        certain = not_coming(state, self.groups, group) | self.needs.held
        others = (node for node in members(state, group) if node.name not in certain)
        return len(certain), [(node, room_left(state, node)) for node in others]

    def beyond_maximum(self, gang: Collection[PodKey]) -> int:
        """Count the members of a gang whose new nodes would exceed the group's maxNodes."""
        unseen = self.unseen.count(gang)
        planned = {key: self.nodes.of[key] for key in gang if key in self.nodes.of}
        if not (unseen or planned):
            return 0
        amounts = [dict(own) for own in {tuple(node.amounts[key]) for key, node in planned.items()}]
        used, others = self._members
        for node, room in others:
            full = amounts and all(is_taken(own, node, room) for own in amounts)
            used += bool(full or self.existing_nodes.planned.get(node.name))
        places = self.samples.group.max_nodes - used
        beyond = sum(node.number >= places for node in planned.values())
        return beyond + (unseen if len(self.nodes.all) >= places else 0)

    def count_missing(self, gang: Collection[PodKey], result: ScaleUp) -> None:
        """Add a gang's nodes to the reported totals, although maxNodes keeps them from being requested."""
        planned = {key: self.nodes.of[key] for key in gang if key in self.nodes.of}
        result.nodes.update(node.driver for node in {*planned.values()} if node.pods[0].key in gang)
        result.served |= {key: node.driver for key, node in planned.items()}
        self.needs.pods += len(planned) + self.unseen.count(gang)

    def withdraw(self, gang: Collection[PodKey]) -> None:
        self.nodes.withdraw(gang)
        self.unseen.withdraw(gang)


def unserved(planned: PlannedGroup, namespace: str, now: float) -> list[Pod]:
    """List the pods for which a group gets no node: their ask pod is overdue, or maxNodes is reached.

    The next group then asks for them. This group keeps its ask pods, because its machines may still come
    first. The age of the ask pods is the only state, so a new leader finds the same pods.
    """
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
