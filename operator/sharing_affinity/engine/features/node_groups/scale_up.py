"""The result of planning: the nodes that waiting pods need."""

from collections import Counter
from dataclasses import dataclass, field
from typing import NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.core.resources import Amounts
from sharing_affinity.api.parsing.selectors import NodeSelector
from sharing_affinity.api.sharing.placeholders import Wish
from sharing_affinity.engine.state.pod_groups import GroupKey
from sharing_affinity.engine.types import PodKey


class Need(NamedTuple):
    """A node that ``pods`` need, and that does not exist yet.

    ``wish`` has the node affinity and requests for its ask pod. ``room`` has the resources that the node
    would offer. An existing ask pod with that affinity counts for the node if it fits into ``room``.
    """

    wish: Wish
    room: Amounts
    pods: tuple[Pod, ...]
    requests: Amounts | None
    """The sum of the pods' resource requests. None if the group has not had such a node."""
    gang: GroupKey | None = None
    """The gang that cannot start without this node."""


class NewNode(NamedTuple):
    """A missing node with devices of ``driver``. ``origin`` is the UID of the node that it copies, if any."""

    driver: str
    origin: str
    pods: tuple[PodKey, ...]


@dataclass(slots=True)
class GroupNeeds:
    """The nodes that one node group has to add for the pending pods."""

    generation: int = 0
    nodes: list[Need] = field(default_factory=list)
    """The needed nodes, most important first, and unknown kinds last. They may exceed the maximum."""
    unseen: set[NodeSelector | None] = field(default_factory=set)
    """The constraints that no known node meets. One node is requested for each, however many are missing."""
    held: frozenset[str] = frozenset()
    """The nodes that had a holder when the plan began."""
    crowded: frozenset[tuple[str, str]] = frozenset()
    """Namespace and node of the ask pods that were bound when the plan began. It saw less room there."""
    pods: int = 0
    """The number of pending pods that the needed nodes would serve."""
    limited: bool = False
    """Whether a gang cannot start within the maximum. Its pods count, but its nodes are not listed."""
    unmatched: int = 0
    """The number of pods that no device of the group's nodes matches. Another driver may still start."""

    def blank(self) -> GroupNeeds:
        """Return a copy without the results of planning, with only the facts from the start of the plan."""
        return GroupNeeds(self.generation, held=self.held, crowded=self.crowded)


@dataclass(slots=True)
class ScaleUp:
    """A scale-up plan: the nodes that the pending pods need, by node group.

    ``nodes`` and ``served`` also cover drivers without a node group, for which existing nodes are copied.
    """

    groups: dict[str, GroupNeeds] = field(default_factory=dict)
    nodes: Counter[str] = field(default_factory=Counter)
    """The number of missing nodes by driver. An empty name stands for drivers that have no node yet."""
    new_nodes: list[NewNode] = field(default_factory=list)
    """The missing nodes, one by one."""
    served: dict[PodKey, str] = field(default_factory=dict)
    """The pods that new nodes would serve, with the driver."""
    expected: dict[str, tuple[Pod, ...]] = field(default_factory=dict)
    """By existing node, the pending pods that will be placed there in a moment."""
    untried_since: dict[str, float] = field(default_factory=dict)
    """For each node of ``expected``, the oldest last attempt among its pods that await a retry, or inf."""
    undecided_since: str | None = None
    """The creationTimestamp of the oldest pod that was left out, because it has no decision yet."""
    spare: str = ""
    """The node with holders that its autoscaler may remove."""
