"""Lists the sets of running pods without which another pod would fit.

The devices are tried in three rounds:

0. devices whose pods can all start first, and may fit on other devices with their lock;
1. devices whose pods need a clean device, or of which some can never move;
2. with `--repack`, devices with pods that have to be evicted.

Within a round, the devices with the lowest `Cost` come first. No costlier device is listed while a cheaper
one only waits for the open moves of its workload. On a device with the other pod's own lock, the pods stay
that cannot move or are not in its way.

All methods raise `NotReady`.
"""

from collections import defaultdict
from collections.abc import Collection, Container, Hashable, Iterable, Iterator, Sequence
from itertools import chain, islice
from typing import Final, NamedTuple

from sharing_affinity.affinity.extraction import Extracted
from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import KeyMap, Node, Pod
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.engine.features.moves import overlap
from sharing_affinity.engine.features.moves.budgets import Allowance
from sharing_affinity.engine.features.moves.movers import Movers, is_doomed
from sharing_affinity.engine.features.take_back.limits import Limits
from sharing_affinity.engine.features.take_back.plan import Progress, TakeBackPlan
from sharing_affinity.engine.features.take_back.survey import Cost, Room, Source, Survey, cost_of
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.relocation import Mover
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import PodKey
from sharing_affinity.engine.workloads.reader import Stay

_TRIALS: Final = 200
_READS: Final = 60
"""The limits of one plan: sets of devices to try, and objects to read."""
_COMPARED: Final = 8
"""The number of sets of devices to compare, if some of their pods may stay."""
_PASSING: Final = (Stay.QUOTA, Stay.LACKING, Stay.CHANGING, Stay.ENDING, Stay.OPEN_MOVE)
"""The reasons against a move that usually end by themselves."""

type _Locks = Collection[tuple[str, KeyMap]]
type _Set = tuple[Node, list[Source]]


class Option(NamedTuple):
    """The pods that have to leave some devices of a node. With ``is_partial``, other pods may stay there.

    With ``is_begun``, an earlier leader or ``rebalance`` is moving pods off these devices. Their moves have
    to end before these pods can follow.
    """

    cost: Cost
    node: Node
    sources: tuple[Source, ...]
    pods: list[Pod]
    is_partial: bool
    is_begun: bool

    @property
    def devices(self) -> tuple[DeviceId, ...]:
        return tuple(source.id for source in self.sources)


class Options:
    """Lists the options of one plan. It notes in ``plan`` why a group of pending pods gets none."""

    def __init__(
        self,
        state: Handle,
        movers: Movers,
        survey: Survey,
        limits: Limits,
        plan: TakeBackPlan,
        progress: Progress,
    ) -> None:
        self._state, self._movers, self._survey, self._limits = state, movers, survey, limits
        self._plan, self._progress = plan, progress
        self._trials = 0
        self._objections: dict[PodKey, Stay | None] = {}

    def for_pod(
        self, like: Hashable, waiting: Mover, world: WhatIf, excluded: Container[DeviceId] = ()
    ) -> Iterator[Option]:
        """Yield the options for a pod, the cheapest first. ``like`` is the group that they would serve."""
        attempt = attempt_of(self._state, waiting, world, self._movers.now)
        if attempt is None:
            return
        claims, progress = attempt.pod_claims, self._progress
        keyed = (one for way in claims.holding() for one in attempt.reader.keyed(claims, way))
        locks = {(pool.driver, found.keys) for _, pool, found in keyed if isinstance(found, Extracted)}
        drivers = {driver for driver, _ in locks}
        sources = [
            source
            for source in self._survey.sources
            if source.lock in locks or (source.lock[0] in drivers and not source.keeps_pods)
            if not (source.id in progress.closed or source.id in progress.filled or source.id in excluded)
        ]
        compared = _COMPARED if any(source.lock in locks for source in sources) else 1
        for sets in self._rounds(attempt, sources, locks):
            options = self._working(like, waiting, sets, locks)
            while some := list(islice(options, compared)):
                yield from sorted(some, key=lambda option: option.cost)
            if like in self._plan.postponed:
                return

    def note_pinned(self, sources: Iterable[Source]) -> None:
        """Note that the pods of these devices have to stay."""
        self._plan.pinned.update(source.id[0] for source in sources if source.room is Room.ALL)

    def fits_without(self, waiting: Mover, node: Node, pods: Iterable[Pod]) -> bool:
        with self._state.what_if() as world:
            for pod in pods:
                world.leave(*self._state.mover_of(pod))
            attempt = attempt_of(self._state, waiting, world, self._movers.now)
            return attempt is not None and on_node(attempt, node) is not None

    def can_start_first(self, pod: Pod) -> bool:
        return not overlap.downtime(self._state, pod)

    # --- the devices ---

    def _rounds(self, attempt: Attempt, sources: Sequence[Source], locks: _Locks) -> Iterator[Iterator[_Set]]:
        """Yield the sets of each round. A set belongs to the last round that any of its sources has."""
        rounds = {source.id: _round_of(source, locks) for source in sources}
        for number in sorted(set(rounds.values())):
            sets = self._sets(attempt, [one for one in sources if rounds[one.id] <= number], locks)
            yield _having(sets, {device for device, own in rounds.items() if own == number})

    def _sets(self, attempt: Attempt, sources: Sequence[Source], locks: _Locks) -> Iterator[_Set]:
        """Yield nodes, each with as many of its sources as the pod may need, the fewest pods first."""
        state, matching = self._state, dict[str, set[DeviceId]]()

        def usable_on(node: Node) -> set[DeviceId]:
            if node.name not in matching:
                matching[node.name] = set() if attempt.fixed(node) else set(attempt.matching_devices(node))
            return matching[node.name]

        hopeful = (source for source in sources if not self._is_hopeless(source, locks))
        located = ((self._node_of(source, attempt), source) for source in hopeful)
        usable = ((node, source) for node, source in located if node and source.id in usable_on(node))
        requests = attempt.pod_claims.alternatives
        wanted = sum(max(len(sources) if w.spec.mode == "All" else w.spec.count for w in r) for r in requests)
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
                sets.append((sum(source.cost.pods for source in found[:count]), name, found[:count]))
        for _, name, found in sorted(sets):
            yield state.nodes[name], found

    def _is_hopeless(self, source: Source, locks: _Locks) -> bool:
        """Check whether the pods that would have to leave a device are known to find no place."""
        hopeless = self._progress.hopeless
        return source.owners <= hopeless if source.lock in locks else not source.owners.isdisjoint(hopeless)

    def _node_of(self, source: Source, attempt: Attempt) -> Node | None:
        """Return the node of a device. For a device that several nodes reach, return the node of a holder."""
        names = [source.node] if source.node else [pod.node_name for pod in self._state.pods_on(source.id)]
        nodes = [self._state.nodes[name] for name in names if name in self._state.nodes]
        return next((node for node in nodes if source.node or not attempt.fixed(node)), None)

    # --- their pods ---

    def _working(
        self, like: Hashable, waiting: Mover, sets: Iterable[_Set], locks: _Locks
    ) -> Iterator[Option]:
        """Yield an option for each set of devices whose pods may move, and leave room for ``waiting``."""
        state, workloads, postponed = self._state, self._movers.workloads, None
        for node, sources in sets:
            if self._trials >= _TRIALS or len(workloads.awaited) >= _READS:
                return
            may_stay = any(source.lock in locks for source in sources)
            pods = self._pods_to_leave(waiting.pod, sources, locks)
            if may_stay:
                pods = self._steady_if_enough(waiting, node, pods)
            if postponed is not None and len(pods) > postponed:
                return
            if any(workload_of(pod) in self._progress.moving for pod in pods):
                self._plan.postponed.add(like)
                postponed = len(pods)
                continue
            if not pods:
                continue
            if self._those_that_may_move(pods, waiting.pod) != pods:
                self.note_pinned(sources)
                continue
            objections = set(filter(None, map(self._objection, pods)))
            has_released = any(source.id in self._progress.released for source in sources)
            is_begun = has_released and objections == {Stay.OPEN_MOVE}
            objection = bool(objections) and not is_begun
            # Once a read is needed, the plan is made again anyway. So it only collects further reads.
            if workloads.awaited or (objection and like in self._plan.unsteady):
                continue
            self._trials += 1
            if not self.fits_without(waiting, node, pods):
                continue
            if objection:
                if any(map(self.can_start_first, pods)):
                    self._plan.unsteady.add(like)
                continue
            if may_stay:
                pods = self._fewest(waiting, node, pods)
            held = {device for pod in pods for device in state.devices_of(pod)}
            left = tuple(source for source in sources if source.id in held)
            cost = cost_of(pods, sum(map(self.can_start_first, pods)))
            yield Option(cost, node, left, pods, is_partial=may_stay, is_begun=is_begun)

    def _pods_to_leave(self, waiting: Pod, sources: Iterable[Source], locks: _Locks) -> list[Pod]:
        """List the pods that would leave these devices, or nothing if a device has to keep its lock."""
        found = []
        for source in sources:
            if source.lock in locks:
                found.append(self._pods_with_a_share_to_give(source, waiting))
            elif pods := self._state.evictable_pods(source.id):
                found.append(pods)
            else:
                return []
        return list({pod.key: pod for pod in chain(*found)}.values())

    def _pods_with_a_share_to_give(self, source: Source, waiting: Pod) -> list[Pod]:
        """List the pods of other workloads that may leave a device, the highest priority first."""
        pods = sorted(self._state.pods_on(source.id), key=lambda pod: (-pod.priority, pod.key))
        others = [pod for pod in pods if not pod.finished and workload_of(pod) != workload_of(waiting)]
        found = self._those_that_may_move(others, waiting)
        if found != others:
            self.note_pinned([source])
        return found

    def _steady_if_enough(self, waiting: Mover, node: Node, pods: list[Pod]) -> list[Pod]:
        """Leave out the pods that cannot begin to move now, if ``waiting`` fits although they stay."""
        free = (pod for pod in pods if workload_of(pod) not in self._progress.moving)
        steady = [pod for pod in free if not self._objection(pod)]
        return steady if steady and steady != pods and self.fits_without(waiting, node, steady) else pods

    def _fewest(self, waiting: Mover, node: Node, pods: list[Pod]) -> list[Pod]:
        """Leave out the pods that are not in the way. Those that come first are the first to stay."""
        for pod in sorted(pods, key=self.can_start_first):
            fewer = [other for other in pods if other is not pod]
            if fewer and self.fits_without(waiting, node, fewer):
                pods = fewer
        return pods

    def _objection(self, pod: Pod) -> Stay | None:
        if pod.key not in self._objections:
            self._objections[pod.key] = self._movers.objection([pod])
        return self._objections[pod.key]

    def _those_that_may_move(self, pods: Iterable[Pod], waiting: Pod) -> list[Pod]:
        moving = self._progress.moving
        return [pod for pod in pods if workload_of(pod) in moving or self._may_move(pod, waiting)]

    def _may_move(self, pod: Pod, waiting: Pod) -> bool:
        """Check whether a pod may move for ``waiting``, now or when its workload is steady."""
        state = self._state
        if self._progress.lacks_place(pod, state.devices_of(pod)):
            return False
        if self._limits.is_left_alone(pod, self._movers.now):
            return False
        if is_doomed(state, pod) or Allowance(state).obstacle([pod]):
            return False
        # This has the Deployment read, which says whether the move has downtime.
        objection = self._objection(pod)
        if objection and objection not in _PASSING:
            return False
        if objection is Stay.OPEN_MOVE or self.can_start_first(pod):
            return True
        return state.options.repack and pod.priority <= waiting.priority


def _round_of(source: Source, locks: _Locks) -> int:
    if source.cost.evictions:
        return 2
    needed = Room.SOME if source.lock in locks else Room.ALL
    return 0 if source.room >= needed and not source.keeps_pods else 1


def _having(sets: Iterable[_Set], devices: Container[DeviceId]) -> Iterator[_Set]:
    return ((node, sources) for node, sources in sets if any(one.id in devices for one in sources))


def attempt_of(state: Handle, waiting: Mover, world: WhatIf, now: float) -> Attempt | None:
    """Begin a simulated scheduling attempt for a pod that has no devices yet."""
    attempt = state.relocation(world, now, state.soon(now)).attempt(waiting, lambda _: False)
    return attempt and attempt.packing()


def on_node(attempt: Attempt, node: Node) -> Winner | None:
    solution = attempt.search(node) if attempt.fits(node) else None
    return Winner(node, solution) if solution else None
