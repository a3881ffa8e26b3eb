"""Finds the devices that a refused pod would get without their holders.

Every candidate is played out (:mod:`outcome`), so the pod fits once the holders are gone.

* To close: the devices that will be free soonest. Holders that end by themselves count less than servers.
* To evict: the victims with the least harm, ranked as kube-scheduler ranks them. Budgets are never exceeded.

The pods that kube-scheduler then preempts for CPU or memory count as victims.

A search over many nodes has several steps. Between them, only its `Search` is kept, so anything may happen.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain, combinations, islice
from math import comb, inf
from typing import Final, NamedTuple

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.kubernetes_version import V1_38
from sharing_affinity.api.reader import parse_time
from sharing_affinity.engine.features.preemption.holders import Allowance, Holder, holders_of
from sharing_affinity.engine.features.preemption.outcome import Outcome, carried_out, devices_of, without
from sharing_affinity.engine.features.preemption.plans import Plan, Plans
from sharing_affinity.engine.placement.candidates.node_order import choose
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.relocation import Move
from sharing_affinity.engine.reservations.table import Reservation
from sharing_affinity.engine.reservations.view import expires
from sharing_affinity.engine.state.stuck import stuck_on
from sharing_affinity.engine.workloads.objects import service_of
from sharing_affinity.extraction import Extracted
from sharing_affinity.locks import DeviceId
from sharing_affinity.nodes import Load
from sharing_affinity.nodes.preemption import Victims, ranked, victims_of

NODES: Final = 200
"""Nodes to compare, once a plan is found. kube-scheduler compares a hundred."""
SEARCHES: Final = 2000
"""Device searches after which the best plan so far wins. On a full node, each counts as `FULL` searches."""
FULL: Final = 5
_SETS: Final = 256
"""Combinations of devices, or of victims, to try. Up to eight, that is all of them."""
STEP: Final = 25
"""Nodes and device searches after which a step ends."""

_NOBODY: Final = Victims()

Cost = tuple[float, ...]


class Option(NamedTuple):
    """A plan (:mod:`outcome`), and what the waiter gets by it."""

    cost: Cost
    node: str
    devices: tuple[DeviceId, ...]
    outcome: Outcome
    victims: tuple[Pod, ...]
    moves: tuple[Move, ...] = ()


class UnfinishedError(Exception):
    """A plan needs a further step."""


@dataclass(slots=True)
class Search:
    """How far a search has come. ``left`` are the nodes to try, the next one last."""

    left: list[str]
    best: str = ""
    bound: Cost = (inf,)
    compared: int = 0
    searches: int = 0


class Scope(NamedTuple):
    """A search begins at node number ``offset``, and compares ``nodes`` nodes. With ``searches``, it works in
    steps, and keeps its progress there. ``rests`` tells if a device may not be closed, or evicted from."""

    rests: Callable[[DeviceId, bool], bool]
    offset: int
    nodes: int
    searches: dict[str, Search] | None


class Planner:
    """Plans for the pod of ``attempt``. Methods raise `Abort`, `NotReady` and `UnfinishedError`."""

    def __init__(self, plans: Plans, attempt: Attempt, scope: Scope) -> None:
        self._plans, self._given, self._attempt, self.scope = plans, attempt, attempt, scope
        self._state, self._pod, self._rests = attempt.state, attempt.pod, scope.rests
        self._searches, self._is_taken = 0, partial(_is_taken, plans, attempt.pod, False)
        claims = attempt.pod_claims
        keyed = (one for way in claims.holding() for one in attempt.reader.keyed(claims, way))
        self.locks = {(pool.driver, found.keys) for _, pool, found in keyed if isinstance(found, Extracted)}
        """The drivers and keys that the pod's requests have."""

    def _begin(self, *, evicts: bool) -> None:
        """Override the plans that the new one may replace, and leave the devices of all others alone."""
        self._is_taken = partial(_is_taken, self._plans, self._pod, evicts)
        self._attempt = self._given.overriding(partial(_may_replace, self._pod, evicts)).excluding(
            self._is_taken
        )

    def _cost(
        self, devices: Collection[DeviceId], victims: Iterable[Pod] = (), preempted: Victims = _NOBODY
    ) -> Cost:
        """It is worst to take the devices or the room for which pods were evicted already. Unbound pods count
        last."""
        table = self._state.reservations
        on_counters = (one for device in devices for _, one in table.on_counters_of(device))
        rivals = chain(filter(None, map(self._plans.by_device.get, devices)), on_counters)
        robs = any(rival.victims and rival.pod != self._pod.key for rival in rivals)
        robs = robs or any(map(table.awaits_victims, preempted.pods))
        hit = (*victims, *preempted.pods)
        bound = ranked((pod for pod in hit if pod.node_name), preempted.violations)
        return robs, *bound.harm, *ranked(pod for pod in hit if not pod.node_name).harm

    def _try(self, node: Node, holders: Iterable[Holder], victims: Collection[Pod] = ()) -> Outcome | None:
        found = without(self._attempt, node, holders, victims)
        self._searches += FULL if found is not None and found.shortage else 1
        return found

    def _option(
        self,
        node: Node,
        emptied: Sequence[DeviceId],
        found: Outcome,
        victims: Collection[Pod] = (),
        *,
        moved: bool = False,
    ) -> Option | None:
        """The smallest plan that a search has shown. The last of the ``emptied`` devices is spared first."""
        uids, devices = {pod.meta.uid for pod in victims}, {*emptied, *devices_of(found.solution)}
        play = partial(carried_out, self._attempt, node, victims=uids, moved=moved)
        if (outcome := play(devices)) is None:
            return None
        for device in (*reversed(emptied), *sorted(devices.difference(emptied))):
            smaller = play(devices - {device}) if len(devices) > 1 else None
            if smaller is not None and smaller.costs_no_more(outcome):
                devices, outcome = devices - {device}, smaller
        pods = {pod.meta.uid: pod for holder in holders_of(self._state, devices) for pod in holder.pods}
        hit = ranked(pods[uid] for uid in uids if uid in pods).pods
        if any(self._rests(device, bool(hit)) for device in devices):
            return None
        cost = self._cost(devices, hit, outcome.preempted)
        return Option(cost, node.name, tuple(sorted(devices)), outcome, hit)

    def _best(
        self,
        purpose: str,
        on_node: Callable[[Node, dict[DeviceId, list[Holder]], Cost], Option | None],
        among: Collection[str] | None = None,
        is_final: Callable[[Option | None], bool] = lambda _: False,
    ) -> Option | None:
        def try_node(name: str, bound: Cost) -> Option | None:
            held = self._held(node) if (node := self._state.nodes.get(name)) else None
            return on_node(node, held, bound) if node and held else None

        searches = {} if self.scope.searches is None else self.scope.searches
        search = searches[purpose] = searches.get(purpose) or Search(self._names(among))
        best, self._searches, step_end = None, search.searches, search.searches + STEP
        while search.left:
            if self._searches >= step_end and self.scope.searches is not None:
                search.searches = self._searches
                raise UnfinishedError
            if (found := try_node(search.left[-1], search.bound)) is not None:
                best, search.best, search.bound = found, search.left[-1], found.cost
            search.left.pop()  # only now, because `NotReady` repeats the node
            search.compared, step_end = search.compared + bool(search.best), step_end - 1
            if search.compared >= self.scope.nodes or self._searches >= SEARCHES or is_final(best):
                search.left.clear()
        self._searches = 0
        if search.best and (best := best or try_node(search.best, (inf,))) is None:
            del searches[purpose]  # the best node has changed since an earlier step
            raise UnfinishedError
        return best

    def _names(self, among: Collection[str] | None) -> list[str]:
        """List the nodes that the pod may use, the first one last."""
        choice = choose(self._state, self._attempt.reader, self._attempt.pod_claims)
        allowed = set[str]().union(*choice.matching) & self._state.nodes.keys()
        names = sorted(allowed.intersection(*(some for some in (choice.only, among) if some is not None)))
        start = self.scope.offset % len(names) if names else 0
        return (names[start:] + names[:start])[::-1]

    def _held(self, node: Node) -> dict[DeviceId, list[Holder]]:
        """Find the held devices of a node that the pod matches, and may ever get."""
        state = self._state
        held = (
            candidate.id
            for node_pool in state.pool_cache.node_pools(node)
            if node_pool.pool.affinity
            for way in self._attempt.pod_claims.holding()
            if way.device_class is not None
            for candidate in state.device_index.candidates(node_pool, way.device_class, way.spec)
            if state.ledger.occupancy(candidate.id).holds and not self._is_taken(candidate.id)
        )
        found = {device: holders_of(state, [device]) for device in held}
        for device in {device for device, _ in stuck_on(state, found, self._attempt.view.now)}:
            if not self._has_own_keys(device):
                del found[device]  # it keeps its lock, whoever else leaves
        return found

    def _needs_help(self, node: Node) -> bool:
        """Whether the pod could use the node, and lacks devices there."""
        attempt = self._attempt
        return (attempt.fits(node) or node.name in attempt.crowded) and attempt.search(node) is None

    # --- closing ---

    def to_close(self) -> Option | None:
        """The best devices to close. A closing outlasts the restarts on them."""
        self._begin(evicts=False)
        self._attempt = self._attempt.overriding(expires)
        return self._best("close", self._close_on)

    def _close_on(self, node: Node, held: dict[DeviceId, list[Holder]], bound: Cost) -> Option | None:
        costs = {
            d: (*self._cost([d]), *_wait(found))
            for d, found in held.items()
            if not (self._rests(d, False) or any(map(self._outlasts_rollout, found)))
        }
        if not costs or min(costs.values()) >= bound or not self._needs_help(node):
            return None
        emptied: list[DeviceId] = []
        best: Option | None = None
        for device in sorted(costs, key=costs.__getitem__):
            emptied.append(device)
            outcome = self._try(node, (holder for one in emptied for holder in held[one]))
            if outcome is None or (option := self._option(node, emptied, outcome)) is None:
                continue
            if (cost := (*option.cost, *_wait(holders_of(self._state, option.devices)))) < bound:
                best, bound = option._replace(cost=cost), cost
            if not option.outcome.preempted.pods:
                break  # otherwise the holders of a further device may have the room that the pod lacks
        return best

    def _outlasts_rollout(self, holder: Holder) -> bool:
        """Closing is in vain for a rollout: its old pods wait for it, and other services do not end."""
        workload = service_of(self._attempt.pod)
        if workload is None or not self._state.workload_objects.has_revisions(workload):
            return False
        return any(service_of(pod) is not None and not pod.meta.deleting for pod in holder.pods)

    # --- evicting ---

    def to_evict(self, allowance: Allowance) -> Option | None:
        """The best victims. There are none if the holders in the way are ending already."""
        self._begin(evicts=True)
        return self._best("evict", lambda node, held, bound: self._evict_on(node, held, bound, allowance))

    def _evict_on(
        self, node: Node, held: dict[DeviceId, list[Holder]], bound: Cost, allowance: Allowance
    ) -> Option | None:
        best: Option | None = None
        needs_help: bool | None = None
        usable = [device for device in held if self._may_yield(device, held[device])]
        for devices in self._sets(usable):
            # A device with other keys loses all its holders, so no search can do better than this.
            certain = [h for device in devices if not self._has_own_keys(device) for h in held[device]]
            if len(devices) == 1 and self._cost(devices, self._victims(certain)) >= bound:
                continue
            needs_help = self._needs_help(node) if needs_help is None else needs_help
            if not needs_help:
                return None
            found = self._fewest(node, {device: held[device] for device in devices}, bound, allowance)
            best, bound = (found, found.cost) if found is not None else (best, bound)
        return best

    def _has_own_keys(self, device: DeviceId) -> bool:
        return any(
            (device[0], hold.keys) in self.locks for hold in self._state.ledger.occupancy(device).holds
        )

    def _may_yield(self, device: DeviceId, holders: Sequence[Holder]) -> bool:
        """Whether evictions may make room: all holders can go, or some of those that the pod can join."""
        if self._rests(device, True):
            return False
        can_go = [holder.ending or holder.victim_for(self._pod) is not None for holder in holders]
        return all(can_go) or (any(can_go) and self._has_own_keys(device))

    def _sets(self, devices: Sequence[DeviceId]) -> Iterator[tuple[DeviceId, ...]]:
        """The combinations of devices that may be enough for the pod. Of too many, only the largest."""
        requests = self._attempt.pod_claims.alternatives
        counts = (
            max(len(devices) if w.spec.mode == "All" else w.spec.count for w in ways) for ways in requests
        )
        sizes = range(1, min(sum(counts), len(devices)) + 1)
        if sum(comb(len(devices), size) for size in sizes[1:]) <= _SETS:
            return chain.from_iterable(combinations(devices, size) for size in sizes)
        return chain(combinations(devices, 1), [tuple(devices)])

    def _victims(self, holders: Iterable[Holder]) -> list[Pod]:
        return list({pod.key: pod for h in holders if (pod := h.victim_for(self._pod)) is not None}.values())

    def _fewest(
        self, node: Node, held: dict[DeviceId, list[Holder]], bound: Cost, allowance: Allowance
    ) -> Option | None:
        """The least harmful victims among these holders, if their cost is below ``bound``."""
        holders = list(chain.from_iterable(held.values()))
        ending, able = [holder for holder in holders if holder.ending], self._victims(holders)
        best: Option | None = None
        for victims in self._subsets(node, ending, able, allowance):
            if self._cost((), victims) >= bound or allowance.obstacle(victims):
                continue
            outcome = self._try(node, ending, victims)
            if outcome is not None and self._cost((), victims, outcome.preempted) < bound:
                option = self._option(node, list(held), outcome, victims)
                if option is not None and option.cost < bound:
                    best, bound = option, option.cost
            if self._searches >= SEARCHES:
                break
        return best

    def _subsets(
        self, node: Node, ending: list[Holder], able: list[Pod], allowance: Allowance
    ) -> Iterator[Sequence[Pod]]:
        """Nobody, kube-scheduler's choice, and then the smallest sets: that choice can be too large."""
        if ending:
            yield ()
        load = Load()
        for pod in able:
            load.add(pod)
        # Since 1.38, kube-scheduler applies budgets to the same pods as the Eviction API.
        found = victims_of(
            self._pod, load, lambda _, gone: self._try(node, ending, gone) is not None, allowance.of, V1_38
        )
        if found is not None and found.pods:
            yield found.pods
            if len(found.pods) < len(able):
                sets = (combinations(able, size) for size in range(1, len(able)))
                yield from islice(chain.from_iterable(sets), _SETS)


def _may_replace(pod: Pod, evicts: bool, other: Reservation) -> bool:
    """A device has one plan. Only a higher priority takes it over, but not from a replica that may have to
    return. A closing never ends evictions."""
    if not isinstance(other, Plan) or other.pod == pod.key:
        return isinstance(other, Plan)
    return other.priority < pod.priority and not (other.victims and (not evicts or other.owes()))


def _is_taken(plans: Plans, pod: Pod, evicts: bool, device: DeviceId) -> bool:
    return device in plans.by_device and not _may_replace(pod, evicts, plans.by_device[device])


def _wait(holders: Sequence[Holder]) -> Cost:
    """A sort key for how long a device stays held: by servers, live holders, and the youngest of them."""
    pods = [pod for holder in holders for pod in holder.pods]
    servers = sum(not pod.ends for pod in pods) + sum(not holder.known for holder in holders)
    return servers, len(pods), max((parse_time(pod.meta.created) or 0.0 for pod in pods), default=0.0)
