"""Finds the best node and devices for a pod's replacement, among the places that are no worse than now.

The operator's ranking says which is best. The move stores that place, and the operator then gives it to the
replacement.

All methods raise `NotReady`, and leave the state as it was.
"""

from collections.abc import Callable, Collection, Container, Iterable
from contextlib import suppress
from dataclasses import replace
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import KeyMap, Node, Pod
from sharing_affinity.api.core.affinity import NO_PREFERENCES
from sharing_affinity.api.core.pods import changed_pod
from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.engine.features.moves import baseline as rules
from sharing_affinity.engine.features.moves.baseline import Baseline, Loss, Redundancy
from sharing_affinity.engine.features.moves.memory import MemoryFloor
from sharing_affinity.engine.features.moves.overlap import released
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.candidates.node_order import Choice
from sharing_affinity.engine.placement.filters.attempt import Attempt, IsExcluded
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.placement.ranking.fullest import fullest_places
from sharing_affinity.engine.placement.ranking.node_choice import best_fitting
from sharing_affinity.engine.placement.ranking.thrift import is_affordable
from sharing_affinity.engine.relocation import Mover
from sharing_affinity.engine.reservations.table import Reservation
from sharing_affinity.engine.reservations.view import Override
from sharing_affinity.engine.scenario import Placing, Scenario, on_node

_NEW: Final = "/new"
_LOWEST_PRIORITY: Final = -(1 << 31)


class Arrival(NamedTuple):
    """The node and devices that a replacement pod gets. ``holds`` name the claims of the old pod."""

    mover: Mover
    node: str
    holds: tuple[tuple[DeviceId, Hold], ...]
    ordinary: tuple[tuple[DeviceId, Hold], ...]
    """The devices that kube-scheduler allocates for the pod's other claims."""
    use: int
    """The number of claims on the new devices before the move.

    The ranking may count some on an idle device.
    """

    @property
    def devices(self) -> tuple[DeviceId, ...]:
        return tuple(sorted({device for device, _ in self.holds}))

    @property
    def destination(self) -> Destination:
        return Destination(self.node, self.devices)

    def finish(self, world: Scenario) -> None:
        """Simulate in ``world`` that the move has finished, with the pod on its new node and devices.

        The old pod and its claims are moved there, and stand for the replacement.
        """
        world.arrive(self.mover.pod, self.node, self.mover.claims, (*self.holds, *self.ordinary))


class Destinations:
    """Finds nodes and devices for the replacement of one pod.

    ``redundancy`` says whether the workload spanned several nodes and zones before any move. ``home`` is the
    node of a pod that has already ended.
    """

    def __init__(
        self, state: Handle, mover: Mover, redundancy: Redundancy, now: float, home: str = ""
    ) -> None:
        self._state, self._mover, self._redundancy, self._now = state, mover, redundancy, now
        self._home = state.population.usage.placements().get(mover.pod.key, home)
        self.pod, self._memory = mover.pod, MemoryFloor(state, mover.claims)
        self.has_ruled_out_nodes = False
        """Whether a result depends on the pod's node. Otherwise other replicas would get the same result."""

    def best(self, *, overlaps: bool, only_in_use: bool = False) -> Arrival | None:
        """Find the best place for the replacement pod that is no worse than the old pod's place.

        With ``overlaps``, the old pod is still running. With ``only_in_use``, unused devices are left out.
        """

        def is_excluded(device: DeviceId) -> bool:
            return only_in_use and not self._state.ledger.occupancy(device).holds

        return self._no_worse(self._best, is_excluded, overlaps=overlaps)

    def at(self, destination: Destination, *, overlaps: bool) -> Arrival | None:
        """Find a place on the devices of ``destination``. Returns None if they are taken, or now worse."""
        return self._no_worse(self._best, lambda device: device not in destination.devices, overlaps=overlaps)

    def on(self, node: Node, closed: Container[DeviceId], *, overlaps: bool) -> Arrival | None:
        """Find a place on one node that is no worse, without the ``closed`` devices."""
        return self._no_worse(
            lambda attempt, _: on_node(node, attempt), closed.__contains__, overlaps=overlaps
        )

    def elsewhere(self, closed: Container[DeviceId]) -> Arrival | None:
        """Find the best place for the replacement of a drained pod, which starts while the old pod runs.

        An eviction would cost the workload more than a worse node. So that is taken if there is no other.
        """

        def is_excluded(device: DeviceId) -> bool:
            return device in closed or self._state.faults.starts_no_pod(device, self._now)

        arrival = self._no_worse(self._best, is_excluded, overlaps=True)
        return arrival or self._no_worse(self._best, is_excluded, overlaps=True, accepts_worse_nodes=True)

    def nodes(self) -> Callable[[Node], bool] | None:
        """Return a quick check of whether a node is no worse. None: the replacement cannot be placed."""
        baseline = self._baseline()
        return (lambda node: baseline.loss(node) is None) if baseline else None

    def fullest(self, closed: Container[DeviceId], drivers: Container[str]) -> Arrival | None:
        """Find the fullest devices that are no worse, for a replacement that starts while the old pod runs.

        The ``closed`` devices are left out. An unused device of ``drivers`` is the last choice.
        """
        state = self._state

        def is_excluded(device: DeviceId) -> bool:
            return device in closed or state.faults.starts_no_pod(device, self._now)

        def is_unused(device: DeviceId) -> bool:
            return device[0] in drivers and not state.ledger.occupancy(device).holds

        def choose(attempt: Attempt, only: str) -> Winner | None:
            choice = self._choice(attempt, only)
            found = fullest_places(attempt.excluding(is_unused), choice) or fullest_places(attempt, choice)
            return next(iter(found), None)

        return self._no_worse(choose, is_excluded, overlaps=True)

    def after_eviction(
        self, closed: Container[DeviceId], reserved: tuple[Pod, Node] | None = None
    ) -> Arrival | None:
        """Find the fullest devices that are no worse, for a replacement that starts after the old pod's end.

        Its workload is down until then, so the place has to be certain. The replacement

        1. only joins devices that have its old lock, and none that is ``closed``, or part of a plan;
        2. uses no more of its namespace's lock limit than spreading may;
        3. takes nothing that is reserved for others, whatever its priority.

        ``reserved`` is the pending pod that the eviction serves, with its node. The replacement leaves room
        for it. It may join a device that is only closed for that pod, because the eviction ends that plan.
        """
        state, ledger = self._state, self._state.ledger
        own_plan = state.reservations.by_preemptor.get(reserved[0].key) if reserved else None

        def is_own(reservation: Reservation) -> bool:
            return reservation is own_plan and not reservation.victims

        def is_excluded(device: DeviceId) -> bool:
            if (
                device in closed
                or not ledger.occupancy(device).holds
                or state.faults.starts_no_pod(device, self._now)
            ):
                return True
            others = (one for one in state.reservations.by_device.get(device, ()) if not is_own(one))
            return any(one.pod or one.victims for one in others)

        def affordable(attempt: Attempt, only: str) -> Winner | None:
            headroom = attempt.headroom
            for winner in fullest_places(attempt, self._choice(attempt, only)):
                if headroom is None or is_affordable(attempt, headroom, winner.solution):
                    return winner
            return None

        had = _locks(held for claim in self._mover.claims for held in ledger.holds_of(claim.meta.uid))
        with state.scenario() as world:
            if reserved:
                world.count(reserved[0], reserved[1].name)
            arrival = self._no_worse(affordable, is_excluded, overlaps=False, own=is_own)
        # The locks differ after a change of the DeviceClass.
        return arrival if arrival and (not had or _locks(arrival.holds) == had) else None

    def _no_worse(
        self,
        choose: Callable[[Attempt, str], Winner | None],
        is_excluded: IsExcluded,
        *,
        overlaps: bool,
        own: Override | None = None,
        accepts_worse_nodes: bool = False,
    ) -> Arrival | None:
        """Simulate placing the replacement pod where its workload loses nothing. Returns the place, or None.

        Nodes that are worse than the old pod's node are left out, and so are devices for which
        ``is_excluded`` is true. ``choose`` selects among the rest. Its second argument names the only allowed
        node, or is empty. With ``own``, all reservations but these count, whatever the pod's priority.
        """
        if (baseline := self._baseline()) is None:
            return None

        def is_worse(node: Node) -> bool:
            loses = baseline.loss(node) is not None and (baseline.keeps_node or not accepts_worse_nodes)
            is_out = loses or (overlaps and node.name in baseline.with_replicas)
            self.has_ruled_out_nodes |= is_out
            return is_out

        def is_unsuitable(device: DeviceId) -> object:
            is_smaller = self._memory.excludes(device)
            self.has_ruled_out_nodes |= is_smaller
            return is_smaller or is_excluded(device)

        def place(attempt: Attempt) -> Winner | None:
            self.has_ruled_out_nodes |= baseline.keeps_node
            only = self._home if baseline.keeps_node else ""
            return choose(attempt.excluding(is_unsuitable).without_nodes(is_worse), only)

        # The baseline keeps the preferences. In the ranking, they would outweigh the better device.
        pod = changed_pod(self._mover.pod, preferences=NO_PREFERENCES)
        claims = tuple(map(rules.with_its_alternatives, self._mover.claims))
        return self._arrive_once(Mover(pod, claims), place, overlaps=overlaps, own=own)

    def start_at(self, destination: Destination, world: Scenario) -> bool:
        """Simulate in ``world`` that the replacement starts at ``destination``. Returns whether it fits.

        The old pod is released from its ReplicaSet, and keeps running.
        """

        def place(attempt: Attempt) -> Winner | None:
            return on_node(self._state.nodes[destination.node], attempt.only_on(destination.devices))

        with self._state.scenario() as tried:
            self._release(tried)
            if self._arrive(tried, self._mover, place) is None:
                return False
            tried.keep(world)
        return True

    def without_baseline(
        self, closed: Collection[DeviceId] = (), *, overlaps: bool = False
    ) -> Arrival | None:
        """Find the best place for the replacement pod, even if it is worse than the old pod's place.

        The ``closed`` devices and the old pod's own are left out. With ``overlaps``, the old pod still runs.
        """
        own = {one for claim in self._mover.claims for one in self._state.ledger.devices_of(claim.meta.uid)}

        def place(attempt: Attempt) -> Winner | None:
            attempt = attempt.excluding(own.union(closed).__contains__)
            if overlaps and self.pod.replica.host_network:
                attempt = attempt.without_nodes(lambda node: node.name == self._home)
            return self._best(attempt)

        return self._arrive_once(self._mover, place, overlaps=overlaps)

    def loss(self, arrival: Arrival) -> Loss | None:
        """Return what the workload would lose if the replacement got this node and these devices, or None."""
        if not rules.keeps_alternatives(self._mover, arrival.holds):
            return Loss.ALTERNATIVE
        baseline = self._baseline()
        loss = baseline.loss(self._state.nodes[arrival.node]) if baseline else None
        return loss or (Loss.MEMORY if any(map(self._memory.excludes, arrival.devices)) else None)

    def _baseline(self) -> Baseline | None:
        """Return the `Baseline` that compares other nodes with the pod's current node.

        Returns None if the operator would not place the replacement, or the current node is not known.
        """
        state = self._state
        with state.scenario() as world:
            world.count(self._mover.pod, "")
            attempt, home = world.attempt(self._mover, self._now), state.nodes.get(self._home)
            return Baseline(state, attempt, home, self._redundancy) if attempt and home else None

    def _release(self, world: Scenario) -> None:
        world.count(self._mover.pod, "")
        world.count(released(self._mover.pod), self._home)

    def _choice(self, attempt: Attempt, only: str) -> Choice:
        choice = self._state.placer.choose(attempt.pod_claims)
        return choice._replace(only={only}) if only else choice

    def _best(self, attempt: Attempt, only: str = "") -> Winner | None:
        winner = best_fitting(attempt, self._choice(attempt, only))
        return None if winner is None or winner.victims else winner

    def _arrive_once(
        self, mover: Mover, place: Placing, *, overlaps: bool, own: Override | None = None
    ) -> Arrival | None:
        with self._state.scenario() as world:
            if overlaps:
                self._release(world)
            else:
                world.leave(*self._mover)
            return self._arrive(world, mover, place, own)

    def _arrive(
        self, world: Scenario, mover: Mover, place: Placing, own: Override | None = None
    ) -> Arrival | None:
        """Place a copy of the moving pod in the simulation ``world``, on the node that ``place`` chooses."""
        state, new = self._state, _renamed(world, mover)
        with suppress(Abort, NodeError):
            if own is None:
                attempt = world.attempt(new, self._now)
            else:
                attempt = world.attempt(new, self._now, priority=_LOWEST_PRIORITY, overrides=(own,))
            if attempt is None or (winner := place(attempt)) is None:
                return None
            holds = tuple(self._with_values(attempt, world.take(new, attempt, winner).holds))
            world.arrive(attempt.pod, winner.node.name, attempt.pod_claims.ours, holds)
            others = attempt.pod_claims.others
            ordinary = (held for claim in others for held in state.ledger.holds_of(claim.meta.uid))
            use = int(winner.solution.use[1])
            return Arrival(
                self._mover, winner.node.name, _of_old_claims(holds), _of_old_claims(ordinary), use
            )
        return None

    def _with_values(
        self, attempt: Attempt, holds: Iterable[tuple[DeviceId, Hold]]
    ) -> Iterable[tuple[DeviceId, Hold]]:
        """Yield the simulated holds of a replacement pod, with the values of their preferred keys added.

        Each hold gets the name of the old claim, so that keys from pod labels are read from the old pod.
        """
        for device, hold in holds:
            preferred = attempt.pod_claims.preferred.get((device[0], hold.uid, hold.request), ())
            name, keys = hold.claim.removesuffix(_NEW), tuple(self._state.pools[device[:2]].label_keys)
            yield device, replace(hold, claim=name, preferred=preferred, label_keys=keys)


def _locks(holds: Iterable[tuple[DeviceId, Hold]]) -> set[tuple[str, KeyMap]]:
    return {(device[0], hold.keys) for device, hold in holds if hold.keys}


def _of_old_claims(holds: Iterable[tuple[DeviceId, Hold]]) -> tuple[tuple[DeviceId, Hold], ...]:
    return tuple(
        (device, replace(hold, uid=hold.uid.removesuffix(_NEW), claim=hold.claim.removesuffix(_NEW)))
        for device, hold in holds
    )


def _renamed(world: Scenario, mover: Mover) -> Mover:
    """Give a pod and its own claims other names, so that they are not tied to the node of the old pod."""
    pod, own = mover.pod, {claim.meta.name for claim in mover.claims}
    entries = tuple(replace(e, claim=e.claim + _NEW) if e.claim in own else e for e in pod.claims)
    meta = replace(pod.meta, name=pod.meta.name + _NEW, uid=pod.meta.uid + _NEW)
    renamed = (replace(one, meta=replace(one.meta, name=one.meta.name + _NEW)) for one in mover.claims)
    claims = tuple(world.invent(claim, claim.meta.uid + _NEW) for claim in renamed)
    return Mover(changed_pod(pod, meta=meta, claims=entries), claims)
