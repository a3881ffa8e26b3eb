"""Decides which placeholders a node group needs.

1. A node with a holder has a keep pod, unless it is cordoned or being removed.
2. When an ask pod is bound, its node gets a keep pod, and then the ask pod is deleted. Until it has a holder,
   the node is *on trial*.
3. If a node gets its first holder before an ask pod, one pending ask pod is deleted before the keep pod is
   created. Otherwise the autoscaler would add another node for it.
4. Each node that the plan needs is a node on trial, or has a pending ask pod. Other ask pods are deleted, and
   other nodes without a holder lose their keep pod.
5. Nodes and pending ask pods together never exceed the maximum. Both are stored objects.
6. A trial that lasts too long pauses the group: its node is released, and no node is asked for.

A plan takes time, so it may count pods that have a node by now. Therefore a node that got its first holder
since the plan began counts as one of the needed nodes.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final, NamedTuple

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.node_groups import Pause
from sharing_affinity.api.placeholders import Wish
from sharing_affinity.api.reader import parse_time
from sharing_affinity.engine.scaling.fleet import Fleet
from sharing_affinity.engine.scaling.group_nodes import is_leaving
from sharing_affinity.engine.scaling.missing import Missing, fits
from sharing_affinity.engine.scaling.scale_up import GroupNeeds, ScaleUp

_DOUBLINGS: Final = 3
"""The first pause is as long as a trial. Later ones double this often."""


@dataclass(slots=True)
class Orders:
    """The writes, in the order of these fields, and what to report."""

    pause: Pause
    delete: list[Pod] = field(default_factory=list)
    keep: list[str] = field(default_factory=list)
    ask: list[Wish] = field(default_factory=list)
    failed: dict[str, bool] = field(default_factory=dict)
    """The nodes that start a pause now, and whether each has a usable device."""
    pending: int = 0
    """The number of ask pods that stay pending."""
    overdue: str = ""
    """An ask pod that has been pending for longer than a trial."""
    denied: int = 0
    """The number of needed nodes beyond the maximum."""


class _Review(NamedTuple):
    """``whole`` is false while the pods for which a placeholder was made may lack a decision, as after a
    change of leader. Then nothing is surplus."""

    fleet: Fleet
    needs: GroupNeeds
    expected: set[str]
    missing: Missing
    orders: Orders
    now: float
    whole: bool


class Steering:
    """Remembers what one leader has seen of one group. All of it can be lost."""

    def __init__(self) -> None:
        self._generation: int | None = None
        self._pause = Pause()
        self._inherited: set[str] = set()
        """The ask pods of an earlier leader, or of an earlier spec."""
        self._unused_since: dict[str, float] = {}
        self._unproven: set[str] = set()
        """The nodes that came for an ask pod, and have had no holder."""
        self._offset: set[str] = set()
        """The nodes to which rule 3 was applied, and whose keep pod is not seen yet."""

    def review(self, fleet: Fleet, plan: ScaleUp | None, now: float) -> Orders:
        """``plan`` is the latest one. Without it, only rules 1 to 3 apply."""
        self._follow(fleet, now)
        orders = Orders(self._pause)
        pending = self._protect(fleet, orders)
        needs = plan.groups.get(fleet.group.name) if plan is not None else None
        if plan is None or needs is None or needs.generation != fleet.group.generation:
            orders.pending = len(pending)
            return orders
        placeholders = (*pending, *(fleet.keeps[name] for name in self._unused_since))
        youngest = max((pod.meta.created for pod in placeholders), default="")
        whole = plan.undecided_since is None or plan.undecided_since > youngest
        review = _Review(fleet, needs, plan.expected, Missing(needs.nodes, pending), orders, now, whole)
        self._try_nodes(review)
        if now < self._pause.until:
            orders.delete += pending
        else:
            self._ask(review)
        return orders

    def _follow(self, fleet: Fleet, now: float) -> None:
        group, first = fleet.group, self._generation is None
        if group.generation != self._generation:
            self._generation, self._pause = group.generation, group.pause
            self._inherited = {pod.meta.uid for pod in fleet.asks}
        known, self._unused_since = self._unused_since, {}
        for name in fleet.unused.keys() & fleet.keeps.keys():
            starting = not fleet.unused[name].has_devices
            if first and starting:
                known[name] = parse_time(fleet.keeps[name].meta.created) or now
            self._unused_since[name] = known.get(name, now)
            if starting:
                self._unproven.add(name)
        self._unproven = (self._unproven | {pod.node_name for pod in fleet.asks}) & fleet.nodes.keys()
        if not self._unproven <= fleet.unused.keys():
            self._unproven &= fleet.unused.keys()
            self._pause = Pause()
        self._offset = (self._offset & fleet.nodes.keys()) - fleet.keeps.keys()

    def _protect(self, fleet: Fleet, orders: Orders) -> list[Pod]:
        """Apply rules 1 to 3. Returns the ask pods that stay pending."""
        staying = {name: node for name, node in fleet.nodes.items() if not is_leaving(node)}
        unprotected = staying.keys() - fleet.keeps.keys()
        done = (fleet.nodes.keys() - unprotected) | fleet.strangers
        orders.delete += [pod for name, pod in fleet.keeps.items() if name not in staying]
        orders.delete += [pod for pod in fleet.asks if pod.node_name in done]
        pending = [pod for pod in fleet.asks if not pod.node_name]
        bound = {pod.node_name for pod in fleet.asks}
        orders.keep = sorted(name for name in unprotected if name in bound or name not in fleet.unused)
        for name in sorted(set(orders.keep) - bound - self._offset):
            self._offset.add(name)
            for pod in pending:
                if fits(pod.node_affinity, pod.requests, staying[name], staying[name].allocatable):
                    pending.remove(pod)
                    orders.delete.append(pod)
                    break
        return pending

    def _try_nodes(self, review: _Review) -> None:
        """Apply rules 4 and 6 to the nodes on trial."""
        fleet, needs, expected, missing, orders, now, whole = review
        timeout = fleet.group.startup_timeout
        for name in sorted(fleet.unused.keys() & {*self._unused_since, *orders.keep}):
            node, (has_devices, room) = fleet.nodes[name], fleet.unused[name]
            if is_leaving(node):
                continue
            needed = name in expected or missing.take(node, room) or (needs.pods and not has_devices)
            if name not in fleet.keeps:
                continue
            if needed and now >= self._unused_since[name] + timeout:
                orders.delete.append(fleet.keeps[name])
                if now >= self._pause.until:
                    orders.failed[name] = has_devices
            elif whole and not needed and not (needs.unmatched and _age(node, now) < timeout):
                orders.delete.append(fleet.keeps[name])
        if orders.failed:
            seconds = timeout * 2 ** min(self._pause.failures, _DOUBLINGS)
            orders.pause = self._pause = Pause(self._pause.failures + 1, float(int(now) + seconds))

    def _ask(self, review: _Review) -> None:
        """Apply rules 4 and 5 to the ask pods."""
        fleet, needs, expected, missing, orders, now, whole = review
        group = fleet.group
        for name in sorted(fleet.nodes.keys() - fleet.unused.keys() - needs.held - expected):
            missing.take(fleet.nodes[name], fleet.nodes[name].allocatable, asked=False)
        asks, wishes = missing.asks(), [need.wish for need in missing.unasked()]
        for pod in missing.surplus:
            if self._is_better_informed(pod, needs) and _age(pod, now) < group.startup_timeout:
                asks.append(pod)
                wishes = [wish for wish in wishes if wish.nodes != pod.node_affinity]
            else:
                (orders.delete if whole else asks).append(pod)
        # A node that is starting and its pending ask pod count twice, which is no reason to delete the pod.
        idle = fleet.unused.keys() - fleet.keeps.keys() - set(orders.keep)
        most = max(0, group.max_nodes - len(fleet.nodes) + len(idle))
        orders.delete += asks[most:]
        del asks[most:]
        unseen = {pod.node_name for pod in fleet.asks if pod.node_name} - fleet.nodes.keys() - fleet.strangers
        room = max(0, group.max_nodes - len(fleet.nodes) - len(unseen) - len(asks))
        orders.ask, denied = wishes[:room], wishes[room:]
        orders.pending, orders.denied = len(asks), len(denied)
        if overdue := next((pod for pod in asks if _age(pod, now) >= group.startup_timeout), None):
            # An ask pod that the autoscaler cannot serve must not use up the maximum for ever.
            orders.overdue, stuck = overdue.meta.name, Wish(overdue.node_affinity, overdue.requests)
            if other := next((wish for wish in reversed(denied) if wish != stuck), None):
                orders.delete.append(overdue)
                orders.ask.append(other)

    def _is_better_informed(self, ask: Pod, needs: GroupNeeds) -> bool:
        """Whether an ask pod was made with a sample that is forgotten now."""
        return ask.meta.uid in self._inherited and ask.node_affinity in needs.unseen


def _age(view: Node | Pod, now: float) -> float:
    return now - (parse_time(view.meta.created) or now)
