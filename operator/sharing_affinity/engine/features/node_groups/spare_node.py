"""Chooses the *spare node*: the one node with holders that Cluster Autoscaler may remove.

It gets a block pod in place of its keep pod, while its holders have room elsewhere (:mod:`room_elsewhere`).
Each plan checks that again. The autoscaler decides and evicts. It does not say when it declines, so after a
while another node gets its turn: the one whose last turn began first. A turn that is cut short counts too.
Otherwise a node that the autoscaler never removes would start again after each interruption.

Only the present spare node is stored, in the status of its group. A new leader keeps all nodes until it has
chosen, and continues with the next node in the order.

`consolidate` reserves nothing, because the autoscaler may never remove the node. So the pods must fit in any
order, and some nodes stay that could go.
Counts on https://github.com/kubernetes-sigs/cluster-autoscaler/tree/33c3f97, `simulator/cluster.go`.
"""

from collections import deque
from collections.abc import Sequence
from itertools import count
from math import inf
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.sharing.node_groups import NodeGroup
from sharing_affinity.engine import durations
from sharing_affinity.engine.evaluations import Steps
from sharing_affinity.engine.features.node_groups.group_nodes import is_being_removed, is_leaving, members
from sharing_affinity.engine.features.node_groups.node_holders import has_holder, is_overhead
from sharing_affinity.engine.features.node_groups.room_elsewhere import has_room
from sharing_affinity.engine.handle import AutoscalingHandle

_PER_PLAN: Final = 10
"""Maximum number of nodes that one plan checks for removal. The next plan continues with the others."""


class SpareNode:
    def __init__(self, state: AutoscalingHandle) -> None:
        self._state = state
        self._chosen, self._until = "", 0.0
        self._untried: deque[str] = deque()
        self._turns: dict[str, int] = {}
        """The number of the last turn of each node that has had one."""
        self._numbers = count()
        self._unread = ""
        """The node that has got a second try, because its controllers had to be read."""

    def choose(self, groups: Sequence[NodeGroup], now: float) -> Steps[str]:
        """Return the node of these groups that the autoscaler may remove although it has holders, or ""."""
        state, last, self._chosen = self._state, self._chosen, ""
        nodes = {node.name: group for group in groups for node in members(state, group)}
        if any(is_being_removed(state.nodes[n]) and has_holder(state, nodes[n], n, now) for n in nodes):
            return ""  # its pods need the room
        if last in nodes and now < self._until and (yield from self._can_go(last, nodes[last], now)):
            self._chosen = last
            return last
        if not self._untried:
            self._untried = yield from self._in_order(list(nodes), {group.released_node for group in groups})
        for _ in range(min(_PER_PLAN, len(self._untried))):
            name = self._untried.popleft()
            can_go = name in nodes and (yield from self._can_go(name, nodes[name], now))
            if can_go:
                self._chosen, self._until, self._untried = name, now + durations.SPARE_NODE_TURN, deque()
                self._turns[name] = next(self._numbers)
                break
            if can_go is None and name != self._unread:
                self._unread = name
                self._untried.appendleft(name)
                break
            yield
        return self._chosen

    def _in_order(self, nodes: Sequence[str], stored: set[str]) -> Steps[deque[str]]:
        """Return those of ``nodes`` that have devices in use, in the order to try them for removal.

        The node that was offered for removal longest ago, or never, comes first, then that with the fewest
        devices in use. ``stored`` has the nodes that the groups' status names, so that a new leader continues
        after them.
        """
        self._turns = {name: turn for name, turn in self._turns.items() if name in self._state.nodes}
        ranks, self._unread = [], ""
        for name in nodes:
            if used := [device for pod in self._evicted(name) for device in self._state.devices_of(pod)]:
                ranks.append((len(set(used)), len(used), name))
            yield
        by_use = [name for *_, name in sorted(ranks)]
        # An earlier leader has got this far.
        inherited = (n + 1 for n, name in enumerate(by_use) if name in stored and name not in self._turns)
        self._turns.update(zip(by_use[: max(inherited, default=0)], self._numbers, strict=False))
        return deque(sorted(by_use, key=lambda name: self._turns.get(name, -1)))

    def _evicted(self, name: str) -> list[Pod]:
        pods = (self._state.pods.get(key) for key in self._state.population.usage.load(name).pods)
        return [pod for pod in pods if pod is not None and not is_overhead(pod)]

    def _can_go(self, name: str, group: NodeGroup, now: float) -> Steps[bool | None]:
        """Check whether a node can be removed, because its holders would be replaced on other nodes.

        Returns None if a controller has to be read first.
        """
        state, pods = self._state, self._evicted(name)

        def is_kept(other: str) -> bool:
            if (node := state.nodes.get(other)) is None or node.is_down or is_leaving(node):
                return False
            return node.labels.items() >= group.node_selector.items() and has_holder(state, group, other, inf)

        def stays(other: str) -> bool:
            return other != name and is_kept(other)

        holders = [pod for pod in pods if pod.claims and pod.priority >= group.priority_cutoff]
        if not is_kept(name) or any(pod.stays or pod.ends or not pod.owner_uid for pod in holders):
            return False
        if any(budget.allowed < 1 for pod in pods for budget in state.surroundings.budgets.guarding(pod)):
            return False  # the autoscaler would decline, while other nodes wait for their turn
        if not (yield from has_room(state, holders, pods, stays, now)):
            return False
        workloads = state.workloads(now - durations.SPARE_NODE_READ)
        new = {pod.key: pod for pod in map(workloads.replacement, holders) if isinstance(pod, Pod)}
        if len(new) < len(holders):
            return None if workloads.awaited else False
        returning = [new.get(pod.key, pod) for pod in pods]
        return returning == pods or (yield from has_room(state, [*new.values()], returning, stays, now))
