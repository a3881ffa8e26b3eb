"""Plans the nodes that waiting pods need. Each pod takes the first of these places that it fits on:

1. an existing node (:mod:`existing_nodes`);
2. a node that is planned for other pods (:mod:`planned_nodes`);
3. a new node like a sample, in the first node group that names its DeviceClass and is below its maximum;
4. one node of a kind that the group has not had yet, together with all pods that need it (:mod:`unseen`).

A pod that does not fit on an empty node asks for nothing. Neither does a gang of which too few members get a
place within the maximum. Pods without a node group are planned on nodes like any that exists, for `capacity`
and the metrics. The state may change between the short steps of a plan.
The lock limits of namespaces hold for planned devices too (:mod:`planned_locks`).
A pod whose group gets no node is planned in the next group as well (`unserved`).
"""

from collections import deque
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from functools import partial
from itertools import product
from typing import Final

from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.core.nodes import PodToleration
from sharing_affinity.api.parsing.meta import ObjectMeta
from sharing_affinity.api.sharing.node_groups import Autoscaler, NodeGroup
from sharing_affinity.api.sharing.placeholders import ASK, Wish
from sharing_affinity.engine import durations
from sharing_affinity.engine.evaluations import Steps, until_ready
from sharing_affinity.engine.features.node_groups.constraints import as_selector
from sharing_affinity.engine.features.node_groups.feature import NodeGroups
from sharing_affinity.engine.features.node_groups.group_nodes import members, own_pools
from sharing_affinity.engine.features.node_groups.node_holders import has_holder
from sharing_affinity.engine.features.node_groups.planning.existing_nodes import ExistingNodes
from sharing_affinity.engine.features.node_groups.planning.offers import Offers, find_offers, is_remote
from sharing_affinity.engine.features.node_groups.planning.planned_group import PlannedGroup, unserved
from sharing_affinity.engine.features.node_groups.planning.planned_nodes import PlannedNode, PlannedNodes
from sharing_affinity.engine.features.node_groups.planning.unseen import Unseen
from sharing_affinity.engine.features.node_groups.planning.waiting import (
    Batch,
    Party,
    first_waiting,
    parties,
    still_waits,
)
from sharing_affinity.engine.features.node_groups.sample_devices import SampleDevices
from sharing_affinity.engine.features.node_groups.samples import Samples
from sharing_affinity.engine.features.node_groups.scale_up import GroupNeeds, Need, NewNode, ScaleUp
from sharing_affinity.engine.features.node_groups.spare_node import SpareNode
from sharing_affinity.engine.state.devices.device_index import TooManySignatures
from sharing_affinity.engine.state.pod_groups import group_key
from sharing_affinity.engine.types import PodKey
from sharing_affinity.nodes.domains import ZONE

type _Only = Mapping[str, Collection[PodKey]]
"""By name of a node group, the only pods that the group may plan nodes for."""
_PATIENCE: Final = 5000
"""Maximum number of evaluations to wait for on behalf of one pod."""
_ANY_NODE: Final = NodeGroup(
    ObjectMeta("", "", "", ""),
    generation=0,
    autoscaler=Autoscaler.CLUSTER_AUTOSCALER,
    device_classes=frozenset(),
    node_selector={},
    tolerations=(PodToleration("", "Exists", "", ""),),
    max_nodes=1 << 30,
)


class NodePlanner:
    """Plans the nodes that pending pods need. It keeps the groups' samples from one plan to the next."""

    def __init__(self, groups: NodeGroups) -> None:
        self._state, self._groups = groups.state, groups
        self._samples: dict[Hashable, Samples] = {}
        self._refreshed_at = float("-inf")
        self._spare = SpareNode(groups.state)

    def own_pools(self, node: Node) -> Iterable[Pool]:
        """List the pools that a new node like this one would have."""
        return own_pools(self._state, node)

    def plan(self, now: float, resting: frozenset[str] = frozenset(), namespace: str = "") -> Steps[ScaleUp]:
        """Plan the new nodes that refused pods need, in short steps. Events may come between two steps.

        ``resting`` has the UIDs of the pods in a back-off. These pods, and pods equal to them, are left out.
        If ``namespace`` (that of the placeholder pods) is given, the plan also has the parts that only the
        operator acts on.
        """
        state, groups = self._state, self._follow_groups()
        waiting = parties(state, groups, resting)
        result = ScaleUp(undecided_since=state.pending.undecided_since())
        for group in groups:
            nodes = members(state, group) if waiting else ()
            held = (node.name for node in nodes if has_holder(state, group, node.name, now))
            asks = self._groups.placeholders(group.name, ASK) if waiting else ()
            crowded = frozenset((pod.meta.namespace, pod.node_name) for pod in asks if pod.node_name)
            result.groups[group.name] = GroupNeeds(group.generation, held=frozenset(held), crowded=crowded)
        if waiting or now >= self._refreshed_at + durations.NODE_SAMPLE_REFRESH:
            self._refreshed_at = now
            for samples in self._samples.values():
                yield from samples.refresh()
        if waiting:
            packing = yield from self._pack(waiting, result, {}, now)
            if namespace:
                yield from self._pass_on(packing, waiting, result, namespace, now)
        for name, pods in result.expected.items():
            result.untried_since[name] = min(state.pending.awaits_turn_since(pod.key) for pod in pods)
        if namespace:
            shrinking = [
                g for g in groups if g.consolidates and not (g.unsupported or result.groups[g.name].pods)
            ]
            result.spare = yield from self._spare.choose(shrinking, now)
        return result

    def would_serve(self, pod: Pod, group: str, now: float) -> Steps[bool]:
        """Check whether a new node of a group would help a pod.

        If ``group`` is empty, the new node is like any existing node.
        """
        result = ScaleUp({one.name: GroupNeeds() for one in self._follow_groups() if one.name == group})
        for samples in self._samples.values():
            if samples.group.name == group:
                yield from samples.refresh()
        yield from self._pack([Party([Batch([pod], certain=False)], 0)], result, {}, now)
        return pod.key in result.served

    def _follow_groups(self) -> list[NodeGroup]:
        """Keep one `Samples` for each current node group. Returns the groups, sorted by name."""
        groups = {(name, g.meta.uid, g.generation): g for name, g in sorted(self._groups.groups.items())}
        self._samples = {
            key: self._samples.get(key) or Samples(self._state, group) for key, group in groups.items()
        }
        return list(groups.values())

    def _pack(self, waiting: Sequence[Party], result: ScaleUp, only: _Only, now: float) -> Steps[_Packing]:
        state = self._state
        whole = any(state.population.concerns(b.pods[0]) for party in waiting for b in party.batches)
        population = yield from state.population.fork(whole=whole)
        packing = _Packing(self._groups, ExistingNodes(state, population, now), result, only)
        for samples in self._samples.values():
            group = self._groups.groups.get(samples.group.name)
            if group and not group.unsupported and (needs := result.groups.get(group.name)):
                room = 0 if now < group.pause.until else group.max_nodes - len(needs.held)
                packing.include(samples, needs, room)
        yield from packing.make(waiting)
        return packing

    def _pass_on(
        self, packing: _Packing, waiting: Sequence[Party], result: ScaleUp, namespace: str, now: float
    ) -> Steps[None]:
        """Plan nodes in later node groups for the pods that an earlier group cannot get a node for.

        A group cannot if its ask pod is overdue, or it has reached maxNodes. The needs of the later groups
        are replaced in ``result``.
        """
        only: dict[str, set[PodKey]] = {}
        while len(left := packing.groups_except(only)) > 1:
            first, *later = left
            group, passed = first.samples.group, {pod.key for pod in unserved(first, namespace, now)}
            only[group.name] = {pod.key for need in first.needs.nodes for pod in need.pods} - passed
            with_room = (one.samples.group for one in later if len(one.nodes.all) < one.room)
            if passed and any(group.device_classes & one.device_classes for one in with_room):
                again = ScaleUp({name: needs.blank() for name, needs in result.groups.items()})
                packing = yield from self._pack(waiting, again, only, now)
                result.groups |= {name: needs for name, needs in again.groups.items() if name not in only}


class _Packing:
    def __init__(
        self, known: NodeGroups, existing_nodes: ExistingNodes, result: ScaleUp, only: _Only
    ) -> None:
        self._existing_nodes, self._result, self._only = existing_nodes, result, only
        self._known, self._state = known, (state := existing_nodes.state)
        self._population, self._sample_devices = existing_nodes.population, SampleDevices(state)
        self._zones = {value for label, value in state.labelled if label == ZONE}
        self._groups: dict[str, PlannedGroup] = {}
        self._sharing: dict[tuple[str, str], tuple[PlannedGroup, PlannedNode] | None] = {}
        """The planned node of each unallocated claim that pods may share. None means an existing node."""

    def include(self, samples: Samples, needs: GroupNeeds, room: int) -> None:
        name, existing = samples.group.name, self._existing_nodes
        nodes = PlannedNodes(name, self._sample_devices, self._population, existing.locks)
        unseen = Unseen(self._population, self._zones, existing.locks)
        self._groups[name] = PlannedGroup(self._known, existing, samples, needs, room, nodes, unseen)

    def groups_except(self, names: Collection[str]) -> list[PlannedGroup]:
        return [group for name, group in self._groups.items() if name not in (*names, _ANY_NODE.name)]

    def _closed_to(self, pod: Pod) -> tuple[str, ...]:
        return tuple(name for name, pods in self._only.items() if pod.key not in pods)

    def _by_groups(self, pods: Iterable[Pod]) -> Iterable[deque[Pod]]:
        """Split equal pending pods into queues, by the node groups that each pod may use."""
        found: dict[tuple[str, ...], deque[Pod]] = {}
        for pod in pods:
            found.setdefault(self._closed_to(pod), deque()).append(pod)
        return found.values()

    def make(self, waiting: Sequence[Party]) -> Steps[None]:
        for party in waiting:
            for batch in party.batches:
                pods = deque(batch.pods)
                if not batch.certain:
                    yield from self._use_existing_nodes(pods)
                for alike in self._by_groups(pods) if self._only else (pods,):
                    if first := first_waiting(self._state, alike):
                        yield from self._add_nodes(first, alike)
                yield
            if party.needed > 0:
                self._all_or_none([pod for batch in party.batches for pod in batch.pods], party.needed)
        for group in self._groups.values():
            yield from self._sum_up(group)
        planned = self._existing_nodes.planned.items()
        self._result.expected = {name: tuple(pod for pod, _ in pods) for name, pods in planned if pods}

    def _all_or_none(self, gang: Sequence[Pod], needed: int) -> None:
        """Undo the planning of a gang's pods, unless at least ``needed`` of them got a node within maxNodes.

        If only maxNodes is in the way, the group is marked as limited, and the nodes are still reported as
        missing.
        """
        usage, existing_nodes = self._population.usage, self._existing_nodes
        nodes = {pod.key: usage.placements()[pod.key] for pod in gang if pod.key in usage.placements()}
        spare = sum(pod.key in nodes or not still_waits(self._state, pod) for pod in gang) - needed
        beyond = {group: group.beyond_maximum(nodes) for group in self._groups.values()}
        if spare >= sum(beyond.values()):
            for group, key in product(self._groups.values(), list(nodes)[:needed]):
                if key in group.nodes.of:
                    group.nodes.of[key].gang = group_key(gang[0])
            return
        for name in existing_nodes.planned.keys() & nodes.values():
            existing_nodes.withdraw(name, nodes)
        existing_nodes.locks.withdraw(gang)
        for pod in gang:
            usage.drop(pod.key)
            for claim in self._named_claims(pod):
                self._sharing.pop(claim, None)
        for group, count in beyond.items():
            if spare >= 0:
                group.count_missing(nodes, self._result)
                group.needs.limited |= count > 0
            group.withdraw(nodes)

    def _evaluate(self) -> None:
        self._state.evaluations.run()
        self._sample_devices.work()

    def _when_ready[T](self, pod: Pod, ask: Callable[[], T]) -> Steps[T | None]:
        steps = until_ready(ask, self._evaluate)
        try:
            for _ in range(_PATIENCE):
                yield next(steps)
        except (StopIteration, TooManySignatures) as end:
            return getattr(end, "value", None)
        self._result.undecided_since = min(pod.meta.created, self._result.undecided_since or pod.meta.created)
        return None

    def _use_existing_nodes(self, pods: deque[Pod]) -> Steps[None]:
        """Plan the pods that fit on existing nodes there, and remove them from ``pods``."""
        existing_nodes, state = self._existing_nodes, self._state
        nodes = yield from self._when_ready(pods[0], partial(existing_nodes.nodes_for, pods))
        while nodes and pods:
            pod = pods[0]
            if not still_waits(state, pod) or self._sharing.keys() & self._named_claims(pod):
                pods.popleft()
            elif (yield from self._when_ready(pod, partial(existing_nodes.place, pod, nodes[-1]))):
                self._sharing |= dict.fromkeys(self._named_claims(pods.popleft()))
            elif still_waits(state, pod):
                nodes.pop()
            yield

    def _add_nodes(self, first: Pod, pods: deque[Pod]) -> Steps[None]:
        found: dict[PlannedGroup, Offers] = {}
        for group in (yield from self._groups_for(first)):
            look = partial(find_offers, self._existing_nodes, self._sample_devices, group.samples, pods)
            if offers := (yield from self._when_ready(first, look)):
                found[group] = offers
                if offers.unmatched:
                    group.needs.unmatched += len(pods)
        if not found:
            return
        candidates = ((group, planned) for group in found for planned in group.nodes.candidates(found[group]))
        place = next(candidates, None)
        for pod in pods:
            if not still_waits(self._state, pod):
                continue
            if self._sharing.keys() & (named := self._named_claims(pod)):
                yield from self._when_ready(pod, partial(self._follow, pod, found))
                yield
                continue
            while place is not None and not place[0].nodes.add(pod, found[place[0]], place[1]):
                place = next(candidates, None)
                yield
            if place := place or _open(pod, found):
                self._sharing |= dict.fromkeys(named, place)
            yield

    def _groups_for(self, pod: Pod) -> Steps[list[PlannedGroup]]:
        requests = (request for claim in self._state.claims_of(pod) for request in claim.requests)
        classes = {spec.device_class for request in requests for _, spec in request.alternatives()}
        if groups := [one for one in self._groups.values() if one.samples.group.device_classes & classes]:
            groups = [one for one in groups if one.samples.group.name not in self._closed_to(pod)]
            return [one for one in groups if pod.priority >= one.samples.group.priority_cutoff]
        if _ANY_NODE.name not in self._groups:
            self.include(Samples(self._state, _ANY_NODE), GroupNeeds(), _ANY_NODE.max_nodes)
            yield from self._groups[_ANY_NODE.name].samples.refresh()
        return [self._groups[_ANY_NODE.name]]

    def _named_claims(self, pod: Pod) -> list[tuple[str, str]]:
        names = {entry.claim for entry in pod.claims if not entry.generated}
        return [c.key for c in self._state.open_claims(pod) if c.meta.name in names] if names else []

    def _follow(self, pod: Pod, found: Mapping[PlannedGroup, Offers]) -> None:
        """Plan a pod on the node of the planned pods with which it shares a claim. Raises `NotReady`."""
        state, named = self._state, self._named_claims(pod)
        places = {self._sharing[key] for key in named if key in self._sharing}
        if len(places) != 1 or (place := places.pop()) is None:
            return
        group, planned = place
        if group in found and planned.sample in found[group].by_sample:
            rest = [c for c in state.open_claims(pod) if c.key not in self._sharing]
            own = self._sample_devices.read(pod, [claim for claim in rest if not is_remote(state, claim)])
            search = own and self._sample_devices.search(own, planned.sample.equipment)
            if search and group.nodes.add(pod, found[group], planned, search):
                self._sharing |= dict.fromkeys(named, place)

    def _sum_up(self, group: PlannedGroup) -> Steps[None]:
        needs, sized = group.needs, group.samples.group.sizes_nodes
        for planned in group.nodes.all:
            requests = planned.requests()
            wish = Wish(as_selector((planned.required,)), requests if sized else {})
            need = Need(wish, planned.sample.room, tuple(planned.pods), requests, planned.gang)
            self._serve(needs, need, planned.driver, planned.sample.origin)
            yield
        for kind in group.unseen.kinds.values():
            wish = Wish(as_selector(kind.constraints), kind.requests() if sized else {})
            need = Need(wish, wish.requests, tuple(pod for pod, _ in kind.pods.values()), None)
            if self._serve(needs, need, "") and not kind.larger:
                needs.unseen.add(wish.nodes)

    def _serve(self, needs: GroupNeeds, need: Need, driver: str, origin: str = "") -> bool:
        """Add a needed node to the result, unless its pods were placed or deleted during the plan.

        Returns whether the node was added.
        """
        left = tuple(pod for pod in need.pods if still_waits(self._state, pod))
        if left:
            needs.nodes.append(need._replace(pods=left))
            needs.pods += len(left)
            self._result.nodes[driver] += 1
            self._result.new_nodes.append(NewNode(driver, origin, tuple(pod.key for pod in left)))
            self._result.served |= {pod.key: driver for pod in left}
        return bool(left)


def _open(pod: Pod, found: Mapping[PlannedGroup, Offers]) -> tuple[PlannedGroup, PlannedNode] | None:
    """Plan a new node for a pod, and return its group and the node.

    Returns None if no known kind of node fits. The pod may then ask for a kind that its group has not had.
    """
    for group in sorted(found, key=lambda group: len(group.nodes.all) >= group.room):
        if (planned := group.nodes.open(pod, found[group])) is not None:
            return group, planned
        if group.samples.group is not _ANY_NODE and group.unseen.add(pod, found[group]):
            break
    return None
