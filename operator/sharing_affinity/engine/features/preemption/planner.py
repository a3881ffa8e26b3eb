"""Selects the pods on one node that a preemptor evicts, or waits for. :mod:`victims` compares the nodes.

* To evict: the victims of least cost. Unlike in kube-scheduler, no PodDisruptionBudget is ever violated.
* To wait: the devices that will be free soonest. They are *closed* to new pods until their pods have ended.
  Fewer long-running pods go first, then fewer pods of any kind, then the device whose newest pod is oldest.

Each choice is simulated (:mod:`plans.outcome`), so the preemptor fits once these pods are gone. The result
becomes the preemptor's *plan* (:mod:`plans`).

A pod is long-running if it has `restartPolicy: Always` and no `activeDeadlineSeconds`. A workload with
several revisions closes no device on which a Deployment or the like runs, whether it is that workload or
another.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain, combinations, islice
from math import comb
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.kubernetes_version import V1_38
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine.features.moves.budgets import Allowance
from sharing_affinity.engine.features.plans.holders import Holder, holders_of
from sharing_affinity.engine.features.plans.outcome import Outcome, carried_out, devices_of
from sharing_affinity.engine.features.plans.plan import Plan
from sharing_affinity.engine.features.plans.table import Plans
from sharing_affinity.engine.features.preemption.victims import Cost, Option, PausedSearch, VictimSearch
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.reservations.table import Reservation
from sharing_affinity.engine.reservations.view import expires
from sharing_affinity.engine.scenario import locks_of
from sharing_affinity.engine.workloads.objects import service_of
from sharing_affinity.nodes import Load
from sharing_affinity.nodes.preemption import ranked, victims_of

SEARCHES: Final = 2000
"""Device searches after which the best victims so far win."""
_SETS: Final = 256
"""Combinations of devices, or of victims, to try. Up to eight, that is all of them."""


class SearchLimits(NamedTuple):
    """The limits of a search for victims: it begins at node number ``offset``, and compares ``nodes`` nodes.

    ``rests`` tells whether a device is in back-off after a failed preemption. ``searches`` stores the
    progress during pauses.
    """

    rests: Callable[[DeviceId, bool], bool]
    offset: int
    nodes: int
    searches: dict[str, PausedSearch] | None


class VictimPlanner(VictimSearch):
    """Finds the running pods that one preemptor should evict, or wait for, to get their devices."""

    def __init__(self, plans: Plans, attempt: Attempt, scope: SearchLimits) -> None:
        super().__init__(plans.state, attempt, scope.searches)
        self._plans, self._given, self.scope, self._rests = plans, attempt, scope, scope.rests
        self.locks = locks_of(attempt)

    def _begin(self, *, evicts: bool) -> None:
        """Prepare a search by excluding the devices of other pods' plans that this preemptor may not take.

        Without ``evicts``, devices on which a place is reserved for another pod are excluded too.
        """
        targets = {device for place in self._given.view.places for device, _ in place.holds if not evicts}
        is_taken = partial(_is_taken, self._plans, self._pod, evicts)
        self._is_taken: Callable[[DeviceId], bool] = lambda device: device in targets or is_taken(device)
        may_replace = partial(_may_replace, self._pod, evicts)
        self._attempt = self._given.overriding(may_replace).excluding(self._is_taken)

    def _option(
        self, node: Node, emptied: Sequence[DeviceId], found: Outcome, victims: Collection[Pod] = ()
    ) -> Option | None:
        """Build the `Option` for a node from a successful simulation, without needless devices and victims.

        ``found`` is the simulated outcome after ``victims``, or else all pods, have left the devices
        ``emptied``. Each device is dropped if the preemptor fits as well without it, the last one first.
        Returns None if the preemptor does not fit, or a needed device is in back-off.
        """
        uids, devices = {pod.meta.uid for pod in victims}, {*emptied, *devices_of(found.solution)}
        simulate = partial(carried_out, self._state, self._attempt, node, victims=uids)
        if (outcome := simulate(devices)) is None:
            return None
        for device in (*reversed(emptied), *sorted(devices.difference(emptied))):
            smaller = simulate(devices - {device}) if len(devices) > 1 else None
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
    ) -> Option | None:
        def nodes() -> list[str]:
            names = sorted(self._matching_nodes())
            start = self.scope.offset % len(names) if names else 0
            return names[start:] + names[:start]

        return self._cheapest(
            purpose,
            nodes,
            lambda node, bound: on_node(node, held, bound) if (held := self._held(node)) else None,
            lambda now: now.compared >= self.scope.nodes or now.searches >= SEARCHES,
        )

    def _held(self, node: Node) -> dict[DeviceId, list[Holder]]:
        """Find the allocated devices of a node that match the preemptor's requests, each with its claims."""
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
        for device in {device for device, _ in state.faults.stuck_on(found, self._attempt.view.now)}:
            if not self._has_own_keys(device):
                del found[device]  # it keeps its lock, whoever else leaves
        return found

    def _needs_help(self, node: Node) -> bool:
        """Check that a node has no free devices for the preemptor, but could otherwise run it.

        A lack of CPU or memory is no obstacle, because kube-scheduler can preempt for these.
        """
        attempt = self._attempt
        return (attempt.fits(node) or node.name in attempt.crowded) and attempt.search(node) is None

    # --- closing ---

    def to_close(self, *, only_jobs: bool = False) -> Option | None:
        """Find the devices that would be free soonest if no new pod could get them. No pod is evicted.

        With ``only_jobs``, all pods on these devices have to end by themselves.
        """
        self._begin(evicts=False)
        self._attempt = self._attempt.overriding(expires)
        return self._best("close", partial(self._close_on, only_jobs))

    def _close_on(
        self, only_jobs: bool, node: Node, held: dict[DeviceId, list[Holder]], bound: Cost
    ) -> Option | None:
        if only_jobs:
            now = self._attempt.view.now
            held = {d: found for d, found in held.items() if all(one.will_end(now) for one in found)}
        costs = {
            d: self._cost([d])._replace(wait=_wait(found))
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
            if (cost := option.cost._replace(wait=_wait(holders_of(self._state, option.devices)))) < bound:
                best, bound = option._replace(cost=cost), cost
            if not option.outcome.preempted.pods:
                break  # otherwise the holders of a further device may have the room that the pod lacks
        return best

    def _outlasts_rollout(self, holder: Holder) -> bool:
        """Check whether a new pod of a rolling update would wait in vain for a claim to be deallocated.

        That is so if the claim's pod belongs to a Deployment or the like. Old replicas of the same workload
        stay until the new pod runs, and replicas of other workloads never complete.
        """
        workload = service_of(self._attempt.pod)
        if workload is None or not self._state.workload_objects.has_revisions(workload):
            return False
        return any(service_of(pod) is not None and not pod.meta.deleting for pod in holder.pods)

    # --- evicting ---

    def to_evict(self, allowance: Allowance) -> Option | None:
        """Find the node and the victims whose eviction lets the preemptor fit at least cost, or return None.

        ``allowance`` has the evictions that PodDisruptionBudgets allow. The option has no victims if all pods
        in the way are already terminating.
        """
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
            if needs_help is None:
                needs_help = self._needs_help(node)
            if not needs_help:
                return None
            found = self._fewest(node, {device: held[device] for device in devices}, bound, allowance)
            if found is not None:
                best, bound = found, found.cost
        return best

    def _has_own_keys(self, device: DeviceId) -> bool:
        holds = self._state.ledger.occupancy(device).holds
        return any((device[0], hold.keys) in self.locks for hold in holds)

    def _may_yield(self, device: DeviceId, holders: Sequence[Holder]) -> bool:
        """Check whether evictions can make room on a device.

        All its pods have to go if they need another setting than the preemptor. Otherwise some may be enough.
        """
        if self._rests(device, True):
            return False
        can_go = [holder.ending or self._victim(holder) is not None for holder in holders]
        return all(can_go) or (any(can_go) and self._has_own_keys(device))

    def _sets(self, devices: Sequence[DeviceId]) -> Iterator[tuple[DeviceId, ...]]:
        """Yield the combinations of devices whose pods could be the victims.

        If there are too many combinations, yield each single device, and then all devices together.
        """
        requests = self._attempt.pod_claims.alternatives
        counts = (
            max(len(devices) if w.spec.mode == "All" else w.spec.count for w in ways) for ways in requests
        )
        sizes = range(1, min(sum(counts), len(devices)) + 1)
        if sum(comb(len(devices), size) for size in sizes[1:]) <= _SETS:
            return (*combinations(devices, size) for size in sizes)
        return chain(combinations(devices, 1), [tuple(devices)])

    def _victim(self, holder: Holder) -> Pod | None:
        return holder.victim_for(self._state, self._pod, self._attempt.view.now)

    def _victims(self, holders: Iterable[Holder]) -> list[Pod]:
        return list({pod.key: pod for h in holders if (pod := self._victim(h)) is not None}.values())

    def _fewest(
        self, node: Node, held: dict[DeviceId, list[Holder]], bound: Cost, allowance: Allowance
    ) -> Option | None:
        """Return the option that evicts the cheapest set of pods from the ``held`` devices of a node.

        Returns None if no set lets the preemptor fit, costs less than ``bound``, and is within ``allowance``.
        """
        holders = [*on_device for on_device in held.values()]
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
        """Yield the sets of victims to try on a node, chosen among the evictable pods ``able``.

        The empty set comes first, if some claims are ``ending`` anyway. Then comes kube-scheduler's choice.
        That can have more victims than needed, so other combinations follow, the smallest first.
        """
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
    """Check whether a preemptor may take the devices that are reserved for another preemptor.

    It needs a higher priority. If the other one is already evicting, the pod must have been created since
    then, and must evict too. Devices to which an evicted replica may have to return are never taken.
    """
    if not isinstance(other, Plan) or other.pod == pod.key:
        return isinstance(other, Plan)
    return other.yields(pod) and not (other.victims and (not evicts or other.owes()))


def _is_taken(plans: Plans, pod: Pod, evicts: bool, device: DeviceId) -> bool:
    return device in plans.by_device and not _may_replace(pod, evicts, plans.by_device[device])


def _wait(holders: Sequence[Holder]) -> tuple[float, ...]:
    """Return a sort key for how long a device will stay in use.

    It has the number of pods that never complete, the number of all pods, and the latest creation time.
    """
    pods = [pod for holder in holders for pod in holder.pods]
    servers = sum(not pod.ends for pod in pods) + sum(not holder.known for holder in holders)
    return servers, len(pods), max((parse_time(pod.meta.created) or 0.0 for pod in pods), default=0.0)
