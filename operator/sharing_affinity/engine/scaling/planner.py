"""Plans the nodes that waiting pods need. Each pod takes the first of these places that it fits on:

1. an existing node (:mod:`leftovers`);
2. a copy of a sample that other pods have opened (:mod:`copies`);
3. a new copy, in the first node group that names its DeviceClass and is below its maximum;
4. one node of a kind that the group has not had yet, together with all pods that need this kind.

A pod that does not fit on an empty copy asks for nothing. Pods without a node group are planned on copies of
any node, for `capacity` and the metrics. A plan is a generator of short steps, and the state may change
between them.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Generator, Hashable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final, TypeVar

from sharing_affinity.api import Claim, Node, Pod
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.meta import ObjectMeta
from sharing_affinity.api.node_groups import Autoscaler, NodeGroup
from sharing_affinity.api.nodes import PodToleration
from sharing_affinity.api.placeholders import Wish
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.scaling.constraints import Constraints, as_selector, one_of
from sharing_affinity.engine.scaling.copies import Copies, Copy
from sharing_affinity.engine.scaling.group_nodes import has_holder, members
from sharing_affinity.engine.scaling.leftovers import Leftovers
from sharing_affinity.engine.scaling.neighbourhood import Neighbourhood, has_rules, looks_beyond_host
from sharing_affinity.engine.scaling.offers import Offers, find_offers
from sharing_affinity.engine.scaling.samples import Samples, renamed
from sharing_affinity.engine.scaling.scale_up import GroupNeeds, Need, ScaleUp
from sharing_affinity.engine.scaling.showroom import Showroom
from sharing_affinity.engine.scaling.waiting import Batch, batches, claims_of, still_waits
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.device_index import NotReady, TooManySignatures
from sharing_affinity.nodes.domains import ZONE

T = TypeVar("T")
Steps = Generator[None, None, T]

_IDLE_REFRESH: Final = 10.0
"""Seconds between two looks at the samples while no pod waits."""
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


class Planner:
    """Keeps the samples from one plan to the next. ``extract`` does one step of the engine's evaluations."""

    def __init__(self, state: ClusterState, placer: Placer, extract: Callable[[], object]) -> None:
        self._state, self._placer, self._extract = state, placer, extract
        self._samples: dict[Hashable, Samples] = {}
        self._refreshed_at = float("-inf")

    def plan(self, now: float) -> Steps[ScaleUp]:
        state = self._state
        groups = {
            (group.name, group.meta.uid, group.generation): group
            for _, group in sorted(state.node_groups.items())
            if not group.unsupported
        }
        self._samples = {
            key: self._samples.get(key) or Samples(state, group) for key, group in groups.items()
        }
        waiting, undecided = batches(state), state.pending.undecided_since()
        parts = [
            _Part(self._samples[key], group, GroupNeeds(group.generation)) for key, group in groups.items()
        ]
        for part in parts if waiting else ():
            part.count_nodes(state, now)
        if waiting or now >= self._refreshed_at + _IDLE_REFRESH:
            self._refreshed_at = now
            for part in parts:
                yield from part.samples.refresh()
        result = ScaleUp({part.group.name: part.needs for part in parts}, undecided_since=undecided)
        if waiting:
            leftovers = Leftovers(state, self._placer, now)
            yield from _Plan(state, parts, leftovers, self._extract, result).make(waiting)
        return result


@dataclass(slots=True)
class _Unseen:
    """The pods that wait for an unknown kind of node, and what each of them requests at least."""

    requests: dict[str, int]
    pods: list[Pod] = field(default_factory=list)


@dataclass(slots=True)
class _Part:
    """A group in a plan. ``room`` is the number of nodes that it may add."""

    samples: Samples
    group: NodeGroup
    needs: GroupNeeds = field(default_factory=GroupNeeds)
    room: int = 0
    unseen: dict[tuple[Constraints, frozenset[str]], _Unseen] = field(default_factory=dict)

    def count_nodes(self, state: ClusterState, now: float) -> None:
        self.needs.held = frozenset(n.name for n in members(state, self.group) if has_holder(state, n.name))
        self.room = 0 if now < self.group.pause.until else self.group.max_nodes - len(self.needs.held)


class _Plan:
    def __init__(
        self,
        state: ClusterState,
        parts: Sequence[_Part],
        leftovers: Leftovers,
        extract: Callable[[], object],
        result: ScaleUp,
    ) -> None:
        self._state, self._leftovers, self._extract, self._result = state, leftovers, extract, result
        self._showroom, self._neighbourhood = Showroom(state), Neighbourhood(state)
        self._parts = {part.group.name: part for part in parts}
        self._copies: dict[str, Copies] = {}
        self._sharing: dict[tuple[str, str], tuple[str, Copy] | None] = {}
        """Where the claims are that several pods name. None: on an existing node."""

    def make(self, waiting: Sequence[Batch]) -> Steps[None]:
        if any(has_rules(batch.pods[0]) for batch in waiting):
            yield from self._neighbourhood.detach()
        for batch in waiting:
            pods = deque(pod for pod in batch.pods if still_waits(self._state, pod))
            if not batch.certain:
                yield from self._use_leftovers(pods)
            if pods:
                yield from self._add_nodes(pods)
            yield
        for name, part in self._parts.items():
            yield from self._sum_up(part, self._copies[name].all if name in self._copies else ())
        self._result.expected = set(self._leftovers.planned)

    def _when_ready(self, pod: Pod, compute: Callable[[], T]) -> Steps[T | None]:
        for _ in range(_PATIENCE):
            try:
                return compute()
            except TooManySignatures:
                return None
            except NotReady:
                self._extract()
                self._showroom.work()
                yield
        self._result.undecided_since = min(pod.meta.created, self._result.undecided_since or pod.meta.created)
        return None

    def _use_leftovers(self, pods: deque[Pod]) -> Steps[None]:
        """Take the pods that fit on existing nodes out of ``pods``."""
        leftovers, state = self._leftovers, self._state
        nodes = (
            (yield from self._when_ready(pods[0], partial(leftovers.nodes_for, pods[0]))) if pods else None
        )
        while nodes and pods:
            pod = pods[0]
            if not still_waits(state, pod) or any(key in self._sharing for key in _named_claims(pod)):
                pods.popleft()
            elif (yield from self._when_ready(pod, partial(leftovers.place, pod, nodes[-1]))):
                self._neighbourhood.count(pods.popleft(), state.nodes[nodes[-1]])
                self._sharing |= dict.fromkeys(_named_claims(pod))
            else:
                nodes.pop()
            yield

    def _add_nodes(self, pods: deque[Pod]) -> Steps[None]:
        state = self._state
        first = next((pod for pod in pods if still_waits(state, pod)), pods[0])
        claims = list(claims_of(state, first))
        found: dict[str, Offers] = {}
        for part in (yield from self._parts_for(claims)):
            look = partial(find_offers, state, self._showroom, part.samples, first, claims)
            if offers := (yield from self._when_ready(first, look)):
                found[name := part.group.name] = offers
                part.needs.unmatched += len(pods) * offers.unmatched
                if name not in self._copies:
                    self._copies[name] = Copies(name, self._showroom, self._neighbourhood)
        candidates = ((name, copy) for name in found for copy in self._copies[name].candidates(found[name]))
        place = next(candidates, None)
        for pod in pods if found else ():
            if not still_waits(state, pod) or self._follows_its_claim(pod, found):
                continue
            while place is not None and not self._copies[place[0]].add(pod, found[place[0]], place[1]):
                place = next(candidates, None)
                yield
            if place := place or self._open(pod, found):
                self._sharing |= dict.fromkeys(_named_claims(pod), place)
            yield

    def _parts_for(self, claims: Sequence[Claim]) -> Steps[list[_Part]]:
        classes = {spec.device_class for c in claims for r in c.requests for _, spec in r.alternatives()}
        if parts := [part for part in self._parts.values() if part.group.device_classes & classes]:
            return parts
        if _ANY_NODE.name not in self._parts:
            self._parts[_ANY_NODE.name] = _Part(Samples(self._state, _ANY_NODE), _ANY_NODE)
            yield from self._parts[_ANY_NODE.name].samples.refresh()
        return [self._parts[_ANY_NODE.name]]

    def _follows_its_claim(self, pod: Pod, found: dict[str, Offers]) -> bool:
        """A pod can only go where a claim is that it shares with a planned pod."""
        for key in _named_claims(pod):
            if key in self._sharing:
                place = self._sharing[key]
                if place is not None and place[0] in found:
                    self._copies[place[0]].add(pod, found[place[0]], place[1], with_devices=False)
                return True
        return False

    def _open(self, pod: Pod, found: dict[str, Offers]) -> tuple[str, Copy] | None:
        for name in sorted(found, key=lambda name: len(self._copies[name].all) >= self._parts[name].room):
            offers = found[name]
            if (copy := self._copies[name].open(pod, offers)) is not None:
                return name, copy
            if name and (constraints := self._unseen_constraints(pod, offers)):
                key, requests = (constraints, offers.short_of), dict(offers.amounts)
                unseen = self._parts[name].unseen.setdefault(key, _Unseen(requests))
                # If any of the pods fits on a node, the ask pod does.
                unseen.requests = {
                    r: min(n, requests[r]) for r, n in unseen.requests.items() if r in requests
                }
                unseen.pods.append(pod)
                break
        return None

    def _unseen_constraints(self, pod: Pod, offers: Offers) -> Constraints:
        """The constraints for an unknown kind of node that may help: with other labels, larger, or in a zone
        that suits the pod's neighbours."""
        if not (offers.unseen or offers.short_of or offers.by_sample):
            return ()
        neighbours = self._neighbourhood.around(pod)
        if neighbours is None:
            return offers.constraints

        def suits(labels: dict[str, str]) -> bool:
            blank = renamed(
                Node(_ANY_NODE.meta, {**labels, **offers.group.node_selector}, (), False, {}), "?"
            )
            reason = neighbours.reason(blank)
            return reason is None or reason.cause is Cause.SPREAD_LABEL

        zones = {value for label, value in self._state.labelled if label == ZONE}
        if not zones or not looks_beyond_host(pod, neighbours):
            return offers.constraints if not offers.by_sample and suits({}) else ()
        suitable = {zone for zone in zones if suits({ZONE: zone})}
        suitable -= {sample.node.labels.get(ZONE) for sample in offers.by_sample}
        if suitable == zones:
            return offers.constraints
        return tuple(required | one_of(ZONE, suitable) for required in offers.constraints if suitable)

    def _sum_up(self, part: _Part, copies: Sequence[Copy]) -> Steps[None]:
        needs, sized = part.needs, part.group.sizes_nodes
        for copy in copies:
            if self._serve(needs, copy.pods, copy.driver):
                wish = Wish(as_selector((copy.required,)), dict(copy.requests) if sized else {})
                needs.nodes.append(Need(wish, copy.sample.room()))
            yield
        for (constraints, short_of), unseen in part.unseen.items():
            if self._serve(needs, unseen.pods, ""):
                requests = unseen.requests if sized else {}
                needs.nodes.append(Need(Wish(as_selector(constraints), requests), requests))
                if not short_of:
                    needs.unseen.add(as_selector(constraints))

    def _serve(self, needs: GroupNeeds, pods: Sequence[Pod], driver: str) -> bool:
        """Count a node, unless its pods were placed or deleted during the plan."""
        left = [pod.key for pod in pods if still_waits(self._state, pod)]
        if left:
            needs.pods += len(left)
            self._result.nodes[driver] += 1
            self._result.served |= dict.fromkeys(left, driver)
        return bool(left)


def _named_claims(pod: Pod) -> Iterator[tuple[str, str]]:
    return ((pod.meta.namespace, entry.claim) for entry in pod.claims if not entry.generated)
