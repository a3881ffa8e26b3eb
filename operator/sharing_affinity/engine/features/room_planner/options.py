"""Lists the sets of running pods without which another pod would fit.

The devices are tried in three rounds:

0. devices whose pods can all start first, and may fit on other devices with their lock;
1. devices whose pods need a clean device, or of which some can never move;
2. if the policy allows that, devices with pods that have to be evicted.

Within a round, the devices with the lowest `Cost` come first. No costlier device is listed while a cheaper
one only waits for the open moves of its workload. On a device with the other pod's own lock, the pods stay
that cannot move or are not in its way.

A device that cannot be emptied is noted in the survey. So it is examined once, and not for each pod.

All methods raise `NotReady`.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Container, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import islice, takewhile
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import KeyMap, Node, Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.engine.features.moves.movers import evictable_pods, most_important_first
from sharing_affinity.engine.features.room_planner.policy import Option, Policy
from sharing_affinity.engine.features.room_planner.survey import Cost, Room, Source, Survey, cost_of
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.relocation import Mover
from sharing_affinity.engine.scenario import Scenario, locks_of
from sharing_affinity.engine.workloads.reader import Stay

TRIALS: Final = 200
_READS: Final = 60
"""The limits of one plan: sets of devices to try, and objects to read."""
_VAIN_SEARCH: Final = 10
"""A search for a place takes as long as examining this many devices."""
_REPLICAS: Final = 8
"""The most replicas of one controller for which a plan searches a place in vain."""
_COMPARED: Final = 8
"""The number of sets of devices to compare, if some of their pods may stay."""

type _Locks = Collection[tuple[str, KeyMap]]
type _Set = tuple[Node, list[Source]]


class PodInNeed(NamedTuple):
    """A pod that lacks a place: a pending pod, or the replacement of a pod that is to move.

    ``like`` is the group of pending pods that is served in the end. ``fits`` checks a node as it is simulated
    at the time of the call. ``may_go_to`` is a quick check of a node. No pod leaves an ``excluded`` device,
    and none moves to it.
    """

    like: Hashable
    mover: Mover
    fits: Callable[[Node], bool]
    may_go_to: Callable[[Node], bool] = lambda _: True
    excluded: Collection[DeviceId] = ()


@dataclass(slots=True)
class Underway:
    """What the moves that are open or planned so far mean for further moves."""

    closed: set[DeviceId] = field(default_factory=set)
    """The devices that are being emptied."""
    moving: set[Ref | None] = field(default_factory=set)
    """The workloads of which no further pod can begin to move now."""
    served: set[Hashable] = field(default_factory=set)
    """The groups of pending pods for which pods move."""
    released: dict[DeviceId, list[Pod]] = field(default_factory=dict)
    """By device, the pods of open moves."""
    filled: set[DeviceId] = field(default_factory=set)
    """The devices that planned moves go to."""
    without_place: dict[str, set[tuple[DeviceId, ...]]] = field(default_factory=dict)
    """By the UID of a controller, the devices of its pods that have found no other place."""
    work_left: float = inf
    """The number of devices that may still be examined. A search for a place in vain counts as several."""
    hopeless: set[str] = field(default_factory=set)
    """The UIDs of the controllers of which so many pods have found no place that no further pod is tried."""


@dataclass(slots=True)
class Obstacles:
    """Why groups of pending pods have got no option."""

    postponed: set[Hashable] = field(default_factory=set)
    """The groups for which pods may move once the open moves have ended."""
    unsteady: set[Hashable] = field(default_factory=set)
    """The groups for which pods may move once their workloads are steady."""
    pinned: set[str] = field(default_factory=set)
    """The drivers with a device whose pods were not allowed to move, or have found no place."""

    def add(self, other: Obstacles) -> None:
        self.postponed |= other.postponed
        self.unsteady |= other.unsteady
        self.pinned |= other.pinned


class OptionSearch:
    """Lists the options of one plan. It notes in ``obstacles`` why a group of pending pods gets none."""

    def __init__(self, policy: Policy, survey: Survey, underway: Underway, obstacles: Obstacles) -> None:
        self._state, self._policy, self._survey = policy.state, policy, survey
        self._underway, self._obstacles = underway, obstacles
        self.trials_left = TRIALS

    def for_need(self, need: PodInNeed, world: Scenario) -> Iterator[Option]:
        """Yield the options for a pod, the cheapest first."""
        attempt = world.attempt(need.mover, self._policy.movers.now) if self.trials_left else None
        if attempt is None:
            return
        underway, locks = self._underway, locks_of(attempt)
        drivers = {driver for driver, _ in locks}
        if self._policy.empties_whole_devices:
            locks = set()
        kept, priority = self._survey.kept, need.mover.pod.priority
        sources = [
            source
            for source in self._survey.sources
            if source.lock in locks or (source.lock[0] in drivers and not source.keeps_pods)
            if source.lock in locks or kept.get(source.id, -inf) < priority
            if not (
                source.id in underway.closed or source.id in underway.filled or source.id in need.excluded
            )
        ]
        compared = _COMPARED if any(source.lock in locks for source in sources) else 1
        attempt = attempt.without_nodes(lambda node: not need.may_go_to(node))
        for sets in self._rounds(attempt, sources, locks):
            options = self._working(need, sets, locks)
            while some := list(islice(options, compared)):
                yield from sorted(some, key=self._cost)
            if need.like in self._obstacles.postponed:
                return
        if self._survey.unsteady:
            self._try_unsteady(need, attempt, drivers)

    def _try_unsteady(self, need: PodInNeed, attempt: Attempt, drivers: Container[str]) -> None:
        """Find out whether a device would help the pod, once its workloads are steady."""
        sources = (
            one for one in self._survey.sources if one.id in self._survey.unsteady and one.id[0] in drivers
        )
        sets = takewhile(
            lambda _: need.like not in self._obstacles.unsteady, self._sets(attempt, sources, ())
        )
        if next(self._working(need, sets, ()), None):
            self._obstacles.unsteady.add(need.like)  # they are steady by now, and the next plan moves them

    def note_pinned(self, sources: Iterable[Source]) -> None:
        """Note that the pods of these devices have to stay."""
        self._obstacles.pinned.update(source.id[0] for source in sources if source.room is Room.ALL)

    def note_kept(self, sources: Sequence[Source], waiting: Pod, *, is_unsteady: bool = False) -> None:
        """Note that a device cannot be emptied. Of several, it is not known which."""
        if len(sources) == 1 and not self._policy.movers.workloads.awaited:
            self._survey.kept[sources[0].id] = waiting.priority
            if is_unsteady:
                self._survey.unsteady.add(sources[0].id)
            elif sources[0].room is Room.ALL:
                self._survey.pinned.add(sources[0].id[0])

    def note_no_place(self, option: Option) -> None:
        """Note that the first pod of an option has found no place."""
        pod = max(option.pods, key=self._policy.starts_first)
        self._underway.work_left -= _VAIN_SEARCH
        tried = self._underway.without_place.setdefault(pod.owner_uid, set())
        tried.add(self._state.devices_of(pod))
        if len(tried) >= _REPLICAS:
            self._underway.hopeless.add(pod.owner_uid)

    def lacks_place(self, pod: Pod) -> bool:
        """Check whether a replica on the same devices has found no place, or many other replicas."""
        tried = self._underway.without_place.get(pod.owner_uid, ())
        return pod.owner_uid in self._underway.hopeless or self._state.devices_of(pod) in tried

    def _cost(self, option: Option) -> Cost:
        return cost_of(option.pods, sum(map(self._policy.starts_first, option.pods)))

    def _fits_without(self, need: PodInNeed, node: Node, pods: Iterable[Pod]) -> bool:
        with self._state.scenario() as world:
            for pod in pods:
                world.leave(*self._state.mover_of(pod))
            return need.fits(node)

    # --- the devices ---

    def _rounds(self, attempt: Attempt, sources: Sequence[Source], locks: _Locks) -> Iterator[Iterator[_Set]]:
        """Yield the sets of each round. A set belongs to the last round that any of its sources has."""
        rounds = {source.id: _round_of(source, locks) for source in sources}
        for number in sorted(set(rounds.values())):
            sets = self._sets(attempt, [one for one in sources if rounds[one.id] <= number], locks)
            yield _having(sets, {device for device, own in rounds.items() if own == number})

    def _sets(self, attempt: Attempt, sources: Iterable[Source], locks: _Locks) -> Iterator[_Set]:
        """Yield nodes, each with as many of its sources as the pod may need, the cheapest first."""
        state, matching = self._state, dict[str, set[DeviceId]]()

        def usable_on(node: Node) -> set[DeviceId]:
            if node.name not in matching:
                matching[node.name] = set() if attempt.fixed(node) else set(attempt.matching_devices(node))
            return matching[node.name]

        hopeful = (source for source in sources if not self._is_hopeless(source, locks))
        located = ((self._node_of(source, attempt), source) for source in hopeful)
        usable = ((node, source) for node, source in located if node and source.id in usable_on(node))
        requests = attempt.pod_claims.alternatives
        most = len(self._survey.sources)
        wanted = sum(max(most if w.spec.mode == "All" else w.spec.count for w in r) for r in requests)
        if wanted == 1:
            yield from ((node, [source]) for node, source in usable)
            return
        by_node: dict[str, list[Source]] = defaultdict(list)
        for node, source in usable:
            by_node[node.name].append(source)
        sets = []
        for name, found in by_node.items():
            clean = sum(not state.ledger.occupancy(device).holds for device in matching[name])
            fewest = max(1, min(wanted - clean, len(found)))
            for count in sorted({fewest, min(wanted, len(found))}):
                costs = [source.cost for source in found[:count]]
                size = max(cost.highest_priority for cost in costs), sum(cost.pods for cost in costs)
                sets.append((size, name, found[:count]))
        for _, name, found in sorted(sets):
            yield state.nodes[name], found

    def _is_hopeless(self, source: Source, locks: _Locks) -> bool:
        """Check whether the pods that would have to leave a device are known to find no place."""
        hopeless = self._underway.hopeless
        return source.owners <= hopeless if source.lock in locks else not source.owners.isdisjoint(hopeless)

    def _node_of(self, source: Source, attempt: Attempt) -> Node | None:
        """Return the node of a device. For a device that several nodes reach, return the node of a holder."""
        names = [source.node] if source.node else [pod.node_name for pod in self._state.pods_on(source.id)]
        nodes = [self._state.nodes[name] for name in names if name in self._state.nodes]
        return next((node for node in nodes if source.node or not attempt.fixed(node)), None)

    # --- their pods ---

    def _working(self, need: PodInNeed, sets: Iterable[_Set], locks: _Locks) -> Iterator[Option]:
        """Yield an option for each set of devices whose pods may move, and leave room for the pod in need."""
        policy, obstacles, waiting = self._policy, self._obstacles, need.mover.pod
        workloads, postponed = policy.movers.workloads, None
        for node, sources in sets:
            if not self.trials_left or self._underway.work_left <= 0 or len(workloads.awaited) >= _READS:
                return
            self._underway.work_left -= 1
            may_stay = any(source.lock in locks for source in sources)
            pods = self._pods_to_leave(waiting, sources, locks)
            if may_stay:
                pods = self._steady_if_enough(need, node, pods)
            size = max((pod.priority for pod in pods), default=-inf), len(pods)
            if postponed is not None and size > postponed:
                return
            if any(workload_of(pod) in self._underway.moving for pod in pods):
                obstacles.postponed.add(need.like)
                postponed = size
                continue
            if not pods:
                continue
            if self._those_that_may_move(pods, waiting) != pods:
                self.note_pinned(sources)
                self.note_kept(sources, waiting)
                continue
            objections = set(filter(None, map(policy.objection, pods)))
            has_released = any(source.id in self._underway.released for source in sources)
            is_begun = has_released and objections == {Stay.OPEN_MOVE}
            objection = bool(objections) and not is_begun
            if objection and not may_stay:
                self.note_kept(sources, waiting, is_unsteady=any(map(policy.starts_first, pods)))
            # Once a read is needed, the plan is made again anyway. So it only collects further reads.
            if workloads.awaited or (objection and need.like in obstacles.unsteady):
                continue
            self.trials_left -= 1
            if not self._fits_without(need, node, pods):
                continue
            if objection:
                if any(map(policy.starts_first, pods)):
                    obstacles.unsteady.add(need.like)
                continue
            if may_stay:
                pods = self._fewest(need, node, pods)
            held = {*self._state.devices_of(pod) for pod in pods}
            option = Option(node, tuple(one for one in sources if one.id in held), pods, may_stay, is_begun)
            if policy.allows(option, waiting):
                yield option

    def _pods_to_leave(self, waiting: Pod, sources: Iterable[Source], locks: _Locks) -> list[Pod]:
        """List the pods that would leave these devices, or nothing if a device has to keep its lock."""
        found = []
        for source in sources:
            if source.lock in locks:
                found.append(self._pods_with_a_share_to_give(source, waiting))
            elif pods := evictable_pods(self._state, source.id):
                found.append(pods)
            else:
                return []
        return list({pod.key: pod for pods in found for pod in pods}.values())

    def _pods_with_a_share_to_give(self, source: Source, waiting: Pod) -> list[Pod]:
        """List the pods of other workloads that may leave a device, the most important first."""
        pods = most_important_first(self._state.pods_on(source.id))
        others = [pod for pod in pods if not pod.finished and workload_of(pod) != workload_of(waiting)]
        found = self._those_that_may_move(others, waiting)
        if found != others:
            self.note_pinned([source])
        return found

    def _steady_if_enough(self, need: PodInNeed, node: Node, pods: list[Pod]) -> list[Pod]:
        """Leave out the pods that cannot begin to move now, if the pod in need fits although they stay."""
        free = (pod for pod in pods if workload_of(pod) not in self._underway.moving)
        steady = [pod for pod in free if not self._policy.objection(pod)]
        return steady if steady and steady != pods and self._fits_without(need, node, steady) else pods

    def _fewest(self, need: PodInNeed, node: Node, pods: list[Pod]) -> list[Pod]:
        """Leave out the pods that are not in the way. Those that come first are the first to stay."""
        for pod in sorted(pods, key=self._policy.starts_first):
            fewer = [other for other in pods if other is not pod]
            if fewer and self._fits_without(need, node, fewer):
                pods = fewer
        return pods

    def _those_that_may_move(self, pods: Iterable[Pod], waiting: Pod) -> list[Pod]:
        moving = self._underway.moving
        return [pod for pod in pods if workload_of(pod) in moving or self._may_move(pod, waiting)]

    def _may_move(self, pod: Pod, waiting: Pod) -> bool:
        return not self.lacks_place(pod) and self._policy.may_leave(pod, waiting)


def _round_of(source: Source, locks: _Locks) -> int:
    if source.cost.evictions:
        return 2
    needed = Room.SOME if source.lock in locks else Room.ALL
    return 0 if source.room >= needed and not source.keeps_pods else 1


def _having(sets: Iterable[_Set], devices: Container[DeviceId]) -> Iterator[_Set]:
    return ((node, sources) for node, sources in sets if any(one.id in devices for one in sources))
