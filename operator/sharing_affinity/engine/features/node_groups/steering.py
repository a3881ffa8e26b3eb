"""Decides which placeholder pods a node group creates and deletes.

Ask pods bring nodes, and each node of the group is in one state:

| state    | placeholder | when                                        | next state                          |
| -------- | ----------- | ------------------------------------------- | ----------------------------------- |
| asked    | ask pod     | the autoscaler adds a node                  | new                                 |
|          |             | the plan no longer needs it                 | none                                |
|          |             | a more urgent need lacks a place            | none                                |
|          |             | timeout, and any other need lacks a place   | none; its pods go behind all others |
| new      | none        | an ask pod is bound to it                   | on trial                            |
|          |             | it gets a holder                            | held; one ask pod is deleted first  |
| on trial | keep pod    | it gets a holder                            | held; the group's failures end      |
|          |             | the plan does not need it                   | old; new while it has no devices    |
|          |             | it dies, or a device of it is drained       | old                                 |
|          |             | timeout, without usable devices             | old; the group pauses               |
|          |             | timeout, with usable devices                | old; its pods rest                  |
| held     | keep pod    | it loses its last holder                    | old                                 |
|          |             | the plan names it (:mod:`spare_node`)       | spare                               |
| spare    | block pod   | the plan no longer names it                 | held, or old                        |
| old      | block pod,  | it gets a holder                            | held                                |
|          | if an ask   | the plan has pods for it beside an ask pod  | awaited                             |
|          | pod fits    | an ask pod is bound to it all the same      | old; that pod is replaced           |
| awaited  | keep pod    | it gets a holder                            | held                                |
|          |             | the plan has no pods for it                 | old                                 |
|          |             | timeout                                     | old; its pods rest                  |
| any      |             | it is cordoned, or being removed            | leaving, without a placeholder      |

1. Each node that the plan needs is on trial, or has a pending ask pod. An old node never counts as one.
2. A node gets its next placeholder before it loses the last, so that no ask pod slips in.
3. Nodes and pending ask pods together never exceed the maximum. Both are stored objects.
4. A paused group has no ask pod. A pod that rests is left out of the plan.
5. No node times out before a busy operator has tried the pods that it is for.

A plan takes time, so it may count pods that have a node by now. Therefore a node that got its first holder
since the plan began counts as one of the needed nodes. So does one on which an ask pod took room. A node
that lost its last holder meanwhile waits for the next plan.

An ask pod has the node constraints of the pods that it stands for. With `NodeGroup.sizes_nodes`, it also has
the sum of their requests.

A *rest* is the back-off of a pod that did not use its new node. Rests are not stored, because such a list has
no bound. So a new leader gives each resting pod one more try, which can cost a node.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.sharing.node_groups import Pause
from sharing_affinity.api.sharing.placeholders import Wish
from sharing_affinity.engine.features.node_groups.fleet import Fleet
from sharing_affinity.engine.features.node_groups.group_nodes import is_leaving
from sharing_affinity.engine.features.node_groups.missing import Missing, fits
from sharing_affinity.engine.features.node_groups.places import rank_of, share_out
from sharing_affinity.engine.features.node_groups.scale_up import GroupNeeds, ScaleUp
from sharing_affinity.engine.queue.backoff import Backoff, longer
from sharing_affinity.nodes.fit import untolerated

_DOUBLINGS: Final = 3


class Rest(NamedTuple):
    """The back-off of a pod that did not use its new node. The pod asks for no node before ``until``."""

    pod: Pod
    node: str
    until: float


@dataclass(slots=True)
class Orders:
    """The result of a node group's review: the writes, in the order of these fields, and what to report."""

    pause: Pause
    delete: list[Pod] = field(default_factory=list)
    keep: list[str] = field(default_factory=list)
    block: list[str] = field(default_factory=list)
    ask: list[Wish] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    """The new nodes that got no usable devices in time, and so pause the group now."""
    rests: list[Rest] = field(default_factory=list)
    """The back-offs that start now, for pods that did not use their new node."""
    pending: int = 0
    """The number of ask pods that stay pending."""
    overdue: str = ""
    """The name of an ask pod that has been pending for longer than the group's startup timeout, or ""."""
    all_overdue: bool = False
    """Whether there are ask pods, and all have been pending for longer than the startup timeout."""
    limited: bool = False
    """Whether pods need nodes beyond the maximum."""
    released: str = ""
    """The node with holders that the autoscaler may remove, once its keep pod is gone."""


class _Review(NamedTuple):
    """The inputs and the growing result of one review of a node group.

    ``whole`` is false while the pods for which a placeholder was made may lack a decision, as after a change
    of leader. Then no placeholder counts as surplus.
    """

    fleet: Fleet
    needs: GroupNeeds
    expected: Mapping[str, tuple[Pod, ...]]
    missing: Missing
    orders: Orders
    now: float
    whole: bool


class Steering:
    """Decides on the placeholder pods of one node group. Its state is in memory only, and may be lost."""

    def __init__(self) -> None:
        self._generation: int | None = None
        self._pause = Pause()
        self._backoff: Backoff[str] = Backoff()
        """By UID, the pods for which a node was requested in vain. They go behind other pods, or back off."""
        self._inherited: set[str] = set()
        """The UIDs of the ask pods that an earlier leader created, or that are for an earlier spec."""
        self._unused_since: dict[str, float] = {}
        """The nodes with a keep pod and no holder, each with the time at which that began."""
        self._on_trial: set[str] = set()
        self._old: set[str] = set()
        """The nodes that can no longer count as newly requested, including all nodes with holders."""
        self._offset: set[str] = set()
        """The nodes whose first holder has already cancelled an ask pod, until their keep pod is seen."""

    def resting(self, now: float) -> frozenset[str]:
        """Return the UIDs of the pods that are in back-off, and so ask for no node."""
        return frozenset(uid for uid, pause in self._backoff.items() if now < pause.until)

    def review(self, fleet: Fleet, plan: ScaleUp | None, now: float) -> Orders:
        """Return the placeholder pods to create and delete for a group, from the latest scale-up ``plan``.

        Without a plan, only existing nodes get their placeholders.
        """
        self._follow(fleet, now)
        orders = Orders(self._pause)
        spare = _spare(fleet, plan)
        orders.released = min(spare - fleet.keeps.keys(), default="")
        pending = self._protect(fleet, orders, spare)
        needs = plan.groups.get(fleet.group.name) if plan is not None else None
        if plan is None or needs is None or needs.generation != fleet.group.generation:
            orders.pending = len(pending)
            return orders
        placeholders = (*pending, *(fleet.keeps[name] for name in self._unused_since))
        youngest = max((pod.meta.created for pod in placeholders), default="")
        whole = plan.undecided_since is None or plan.undecided_since > youngest
        waiting = {pod.meta.uid for need in needs.nodes for pod in need.pods} if self._backoff else ()
        self._backoff.forget(now - 2 * fleet.group.startup_timeout, waiting)
        resting = self.resting(now)  # the plan may be older than a rest
        wanted = [need for need in needs.nodes if resting.isdisjoint(pod.meta.uid for pod in need.pods)]
        wanted.sort(key=lambda need: rank_of(need, self._backoff))
        expected = {
            n: pods for n, pods in plan.expected.items() if resting.isdisjoint(p.meta.uid for p in pods)
        }
        review = _Review(fleet, needs, expected, Missing(wanted, pending), orders, now, whole)
        released = self._try_nodes(review, plan.untried_since)
        if now < self._pause.until:
            orders.delete += pending
            pending = []
        else:
            pending = self._ask(review)
        self._block(review, pending, released, spare)
        return orders

    def _follow(self, fleet: Fleet, now: float) -> None:
        """Update the remembered state of each node of the group from the snapshot ``fleet``.

        This records which nodes were added for an ask pod and await a holder, which no longer count as new,
        and since when a kept node is unused. A changed spec of the group resets the back-offs.
        """
        group, first = fleet.group, self._generation is None
        if group.generation != self._generation:
            self._generation, self._pause, self._backoff = group.generation, group.pause, Backoff()
            self._inherited = {pod.meta.uid for pod in fleet.asks}
        held = fleet.nodes.keys() - fleet.unused.keys()
        if self._on_trial & held:
            self._pause = Pause()
        self._old |= {name for name, unused in fleet.unused.items() if unused.out_of_service}
        self._old = (self._old | held | fleet.blocks.keys()) & fleet.nodes.keys()
        known, self._unused_since = self._unused_since, {}
        for name in fleet.unused.keys() & fleet.keeps.keys():
            unused, age = fleet.unused[name], _age(fleet.keeps[name], now)
            # The last leader would have ended an older trial, so such a keep pod was that of a holder.
            if first and (unused.bare or unused.has_devices) and age < 2 * group.startup_timeout:
                self._on_trial.add(name)
                known[name] = now - age if unused.bare else now
            self._unused_since[name] = known.get(name, now)
        bound = {pod.node_name for pod in fleet.asks} & fleet.unused.keys()
        self._on_trial |= {name for name in bound if self._is_new(fleet, name, now)}
        self._on_trial = (self._on_trial & fleet.unused.keys()) - self._old
        self._offset = (self._offset & fleet.nodes.keys()) - fleet.keeps.keys()

    def _is_new(self, fleet: Fleet, name: str, now: float) -> bool:
        """Check whether a node without a holder may have just been added by the autoscaler for an ask pod.

        That is so if it is young and has no devices yet or has a bound ask pod, or if an older ask pod would
        fit on it. A node that had a holder or a block pod is never new.
        """
        if name in self._old:
            return False
        node = fleet.nodes[name]
        young = _age(node, now) < fleet.group.startup_timeout
        return (young and fleet.unused[name].bare) or any(
            (young and pod.node_name == name)
            or (pod.meta.created <= node.meta.created and _fits_when_empty(pod, node))
            for pod in fleet.asks
        )

    def _protect(self, fleet: Fleet, orders: Orders, spare: set[str]) -> list[Pod]:
        """Add to ``orders`` a keep pod or block pod for each node with a holder or a bound ask pod.

        A ``spare`` node, which the autoscaler may remove, gets a block pod. Placeholder pods that have served
        their purpose are added for deletion. Returns the ask pods that stay pending.
        """
        staying = {name: node for name, node in fleet.nodes.items() if not is_leaving(node)}
        bound = {pod.node_name for pod in fleet.asks}
        unkept = staying.keys() - fleet.keeps.keys() - spare
        arrived = self._on_trial & bound
        orders.keep = sorted(name for name in unkept if name not in fleet.unused or name in arrived)
        orders.block = sorted(((unkept & bound) | spare) - fleet.blocks.keys() - {*orders.keep})
        orders.delete += [fleet.keeps[name] for name in spare if name in fleet.keeps and name in fleet.blocks]
        done = (fleet.nodes.keys() - {*orders.keep, *orders.block}) | fleet.strangers
        orders.delete += [pod for name, pod in fleet.keeps.items() if name not in staying]
        orders.delete += [pod for pod in fleet.asks if pod.node_name in done]
        pending = [pod for pod in fleet.asks if not pod.node_name]
        # Otherwise the autoscaler would add another node for the ask pod that this one came for.
        for name in sorted(set(orders.keep) - bound - self._offset - fleet.blocks.keys()):
            self._offset.add(name)
            for pod in pending:
                if _fits_when_empty(pod, staying[name]):
                    pending.remove(pod)
                    orders.delete.append(pod)
                    break
        return pending

    def _try_nodes(self, review: _Review, untried_since: Mapping[str, float]) -> set[str]:
        """Decide which nodes without a holder lose their keep pod, and return their names.

        A node loses it if no pending pod needs the node, or if the group's startup timeout has passed. After
        a timeout, the pods that did not use the node back off. If a new node got no devices, the group pauses
        instead. Each new node that stays satisfies one needed node of the plan.
        """
        fleet, needs, expected, missing, orders, now, whole = review
        timeout, released = fleet.group.startup_timeout, set()
        for name in sorted(fleet.unused.keys() & {*self._unused_since, *orders.keep}):
            node, unused, on_trial = fleet.nodes[name], fleet.unused[name], name in self._on_trial
            if is_leaving(node):
                continue
            pods = expected.get(name, ())
            if on_trial and not pods and (need := missing.take(node, unused.room)):
                pods = need.pods
            starting = on_trial and not unused.has_devices
            since = self._unused_since.get(name, now)
            if not (pods or (starting and needs.nodes)):
                awaits_driver = on_trial and needs.unmatched and _age(node, now) < timeout
                if whole and name in fleet.keeps and name not in needs.held and not awaits_driver:
                    released.add(name)
                    self._on_trial.discard(name)
                    if not unused.bare:
                        self._old.add(name)
            elif now >= since + timeout and untried_since.get(name, since) >= since:
                released.add(name)
                self._on_trial.discard(name)
                self._old.add(name)
                if not starting:
                    for pod in (pod for pod in pods if now - _age(pod, now) <= since):
                        until = self._backoff.begin(pod.meta.uid, timeout, _DOUBLINGS, int(now))
                        orders.rests.append(Rest(pod, name, until))
                elif now >= self._pause.until:
                    orders.failed.append(name)
        if orders.failed:
            orders.pause = self._pause = longer(self._pause, timeout, _DOUBLINGS, int(now))
        return released

    def _ask(self, review: _Review) -> list[Pod]:
        """Add to the review's orders an ask pod for each missing node, as far as maxNodes allows.

        Surplus ask pods, and those that more urgent needs displace, are added for deletion. Returns the
        existing ask pods that stay pending.
        """
        fleet, needs, expected, missing, orders, now, whole = review
        group = fleet.group
        held, counted = fleet.nodes.keys() - fleet.unused.keys(), needs.held | expected.keys()
        crowded = {node for namespace, node in needs.crowded if namespace == fleet.namespace}
        for name in sorted((held - counted) | (crowded & counted & fleet.nodes.keys())):
            missing.take(fleet.nodes[name], fleet.nodes[name].allocatable, asked=False)
        asked, unasked = missing.asked(), missing.unasked()
        asks = [pod for _, pod in asked]
        for pod in missing.surplus:
            if self._is_better_informed(pod, needs) and _age(pod, now) < group.startup_timeout:
                asks.append(pod)
                unasked = [need for need in unasked if need.wish.nodes != pod.node_affinity]
            elif whole:
                orders.delete.append(pod)
            else:
                asks.append(pod)
        # A new node and its pending ask pod count twice, which is no reason to delete the pod.
        idle = fleet.unused.keys() - fleet.keeps.keys() - set(orders.keep)
        most = group.max_nodes - len(fleet.nodes)
        most = max(0, most + sum(self._is_new(fleet, name, now) for name in idle if len(asks) > most))
        orders.delete += asks[most:]
        del asks[most:]
        unseen = {pod.node_name for pod in fleet.asks if pod.node_name} - fleet.nodes.keys() - fleet.strangers
        room = group.max_nodes - len(fleet.nodes) - len(unseen) - len(asks)
        overdue = {pod.key for pod in asks if _age(pod, now) >= group.startup_timeout}
        places = share_out(room, unasked, asked[:most], overdue, self._backoff)
        for key in overdue & places.displaced.keys():
            for uid in (pod.meta.uid for pod in places.displaced[key].pods):
                self._backoff[uid] = Pause(
                    self._backoff[uid].failures, now
                )  # behind all others, without a rest
        orders.ask = [need.wish for need in places.granted]
        orders.limited = needs.limited or len(unasked) > max(0, room)
        orders.overdue = next((pod.meta.name for pod in asks if pod.key in overdue), "")
        orders.delete += [pod for pod in asks if pod.key in places.displaced]
        asks = [pod for pod in asks if pod.key not in places.displaced]
        orders.pending = len(asks)
        orders.all_overdue = bool(asks) and not orders.ask and all(pod.key in overdue for pod in asks)
        return asks

    def _is_better_informed(self, ask: Pod, needs: GroupNeeds) -> bool:
        """Check whether an ask pod should stay although it matches no needed node of the current plan.

        That is so if an earlier leader or spec made it for a kind of node of which there is no sample now.
        """
        return ask.meta.uid in self._inherited and ask.node_affinity in needs.unseen

    def _block(self, review: _Review, pending: Iterable[Pod], released: set[str], spare: set[str]) -> None:
        """Order a block pod for each unused node that an ask pod could be bound to, unless the node is new.

        If pending pods are about to be placed on such a node, it gets a keep pod instead. Needless block pods
        are ordered for deletion. So are the keep pods of the ``released`` nodes, once they lack no block pod.
        """
        fleet, orders = review.fleet, review.orders
        bound = {pod.node_name for pod in fleet.asks}
        asked = (*orders.ask, *(Wish(pod.node_affinity, pod.requests) for pod in pending))
        wishes = {(wish.nodes, *wish.requests.items()): wish for wish in asked}.values()
        kept = fleet.keeps.keys() - released - spare
        open_to_asks = {
            name
            for name in fleet.unused.keys() - kept - {*orders.keep}
            if (name in bound or _takes_ask_pod(fleet, name, wishes))
            and not self._is_new(fleet, name, review.now)
        }
        awaited = (open_to_asks & review.expected.keys()) - released - bound
        orders.keep += sorted(awaited)
        orders.block = sorted({*orders.block, *open_to_asks} - awaited - fleet.blocks.keys())
        orders.delete += [fleet.keeps[name] for name in sorted(released.difference(orders.block))]
        needed = open_to_asks | bound | spare | {*orders.keep}
        orders.delete += [pod for name, pod in fleet.blocks.items() if name in kept or name not in needed]


def _spare(fleet: Fleet, plan: ScaleUp | None) -> set[str]:
    """Return the node that the plan offers for removal, as a set of at most one name.

    The set is empty unless the node still has a holder, is not leaving, and its group consolidates.
    """
    node = fleet.nodes.get(plan.spare) if plan is not None and fleet.group.consolidates else None
    return set() if node is None or is_leaving(node) or node.name in fleet.unused else {node.name}


def _fits_when_empty(ask: Pod, node: Node) -> bool:
    return fits(ask.node_affinity, ask.requests, node, node.allocatable)


def _takes_ask_pod(fleet: Fleet, name: str, wishes: Iterable[Wish]) -> bool:
    node, room = fleet.nodes[name], fleet.unused[name].room
    if is_leaving(node) or untolerated(fleet.group.tolerations, node):
        return False
    return any(fits(*wish, node, room) for wish in wishes)


def _age(view: Node | Pod, now: float) -> float:
    return now - (parse_time(view.meta.created) or now)
