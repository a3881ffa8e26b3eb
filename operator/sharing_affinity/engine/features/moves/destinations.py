"""Finds the best node and devices for a pod's replacement, among the places that are no worse than now.

The operator's ranking says which is best. The move stores that place, and the operator then gives it to the
replacement.

All methods raise `NotReady`, and leave the state as it was.
"""

from collections.abc import Callable, Container, Iterable
from contextlib import suppress
from dataclasses import replace
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Node
from sharing_affinity.api.core.affinity import NO_PREFERENCES
from sharing_affinity.api.core.pods import changed_pod
from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.engine.features.moves import baseline as rules
from sharing_affinity.engine.features.moves.baseline import Baseline, Loss, Redundancy
from sharing_affinity.engine.features.moves.overlap import released
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt, IsExcluded
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.placement.ranking.fullest import fullest_places
from sharing_affinity.engine.placement.ranking.node_choice import best_fitting
from sharing_affinity.engine.relocation import Mover, Placing
from sharing_affinity.engine.state.what_if import WhatIf

_NEW: Final = "/new"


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

    def finish(self, world: WhatIf) -> None:
        """Simulate in ``world`` that the move has finished, with the pod on its new node and devices.

        The old pod and its claims are moved there, and stand for the replacement.
        """
        world.arrive(self.mover.pod, self.node, self.mover.claims, (*self.holds, *self.ordinary))


class Destinations:
    """Finds nodes and devices for the replacement of one pod.

    ``redundancy`` says whether the workload spanned several nodes and zones before any move.
    """

    def __init__(self, state: Handle, mover: Mover, redundancy: Redundancy, now: float) -> None:
        self._state, self._mover, self._redundancy, self._now = state, mover, redundancy, now
        self._home = state.usage.placements().get(mover.pod.key, "")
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

    def fullest(
        self, closed: Container[DeviceId], drivers: Container[str], *, overlaps: bool
    ) -> Arrival | None:
        """Find the place with the fullest devices for the replacement pod, among those that are no worse.

        The ``closed`` devices are left out, and so are the unused devices of ``drivers``. With ``overlaps``,
        the old pod is still running. Returns None if there is no such place.
        """
        state = self._state

        def is_excluded(device: DeviceId) -> bool:
            if device in closed or state.starts_no_pod(device, self._now):
                return True
            return device[0] in drivers and not state.ledger.occupancy(device).holds

        return self._no_worse(self._fullest, is_excluded, overlaps=overlaps)

    def pending_replacement(self, world: WhatIf) -> Mover:
        """Simulate in ``world`` that the pod is released. Returns its replacement, which has no devices."""
        self._release(world)
        return _renamed(world, self._mover)

    def _no_worse(
        self, choose: Callable[[Attempt, str], Winner | None], is_excluded: IsExcluded, *, overlaps: bool
    ) -> Arrival | None:
        """Simulate placing the replacement pod where its workload loses nothing. Returns the place, or None.

        Nodes that are worse than the old pod's node are left out, and so are devices for which
        ``is_excluded`` is true. ``choose`` selects among the rest. Its second argument names the only allowed
        node, or is empty.
        """
        if (baseline := self._baseline()) is None:
            return None

        def is_worse(node: Node) -> bool:
            loss = baseline.loss(node)
            self.has_ruled_out_nodes |= loss is not None
            return loss is not None

        def place(attempt: Attempt) -> Winner | None:
            attempt = attempt.excluding(is_excluded)
            if baseline.keeps_node:
                self.has_ruled_out_nodes = True
                return choose(attempt.without_nodes(lambda node: node.name != self._home), self._home)
            return choose(attempt.without_nodes(is_worse), "")

        # The baseline keeps the preferences. In the ranking, they would outweigh the better device.
        pod = changed_pod(self._mover.pod, preferences=NO_PREFERENCES)
        claims = tuple(map(rules.with_its_alternatives, self._mover.claims))
        return self._arrive_once(Mover(pod, claims), place, overlaps=overlaps)

    def start_at(self, destination: Destination, world: WhatIf) -> bool:
        """Simulate in ``world`` that the replacement starts at ``destination``. Returns whether it fits.

        The old pod is released from its ReplicaSet, and keeps running.
        """

        def place(attempt: Attempt) -> Winner | None:
            there = attempt.only_on(destination.devices)
            node = self._state.nodes[destination.node]
            solution = there.search(node) if there.fits(node) else None
            return Winner(node, solution) if solution else None

        with self._state.what_if() as tried:
            self._release(tried)
            if self._arrive(tried, self._mover, place) is None:
                return False
            tried.keep(world)
        return True

    def without_baseline(self, *, overlaps: bool = False) -> Arrival | None:
        """Find the best place for the replacement pod, even if it is worse than the old pod's place.

        The old pod's own devices are left out. With ``overlaps``, the old pod is still running.
        """
        own = {one for claim in self._mover.claims for one in self._state.ledger.devices_of(claim.meta.uid)}

        def place(attempt: Attempt) -> Winner | None:
            return self._best(attempt.excluding(own.__contains__))

        return self._arrive_once(self._mover, place, overlaps=overlaps)

    def loss(self, arrival: Arrival) -> Loss | None:
        """Return what the workload would lose if the replacement got this node and these devices, or None."""
        if not rules.keeps_alternatives(self._mover, arrival.holds):
            return Loss.ALTERNATIVE
        baseline = self._baseline()
        return baseline.loss(self._state.nodes[arrival.node]) if baseline else None

    def _baseline(self) -> Baseline | None:
        """Return the `Baseline` that compares other nodes with the pod's current node.

        Returns None if the operator would not place the replacement, or the current node is not known.
        """
        state = self._state
        with state.what_if() as world:
            world.count(self._mover.pod, "")
            relocation = state.relocation(world, self._now, state.soon(self._now))
            attempt, home = relocation.attempt(self._mover, lambda _: False), state.nodes.get(self._home)
            return Baseline(state, attempt, home, self._redundancy) if attempt and home else None

    def _release(self, world: WhatIf) -> None:
        world.count(self._mover.pod, "")
        world.count(released(self._mover.pod), self._home)

    def _best(self, attempt: Attempt, only: str = "") -> Winner | None:
        choice = self._state.choose(attempt.pod_claims)
        if only:
            choice = choice._replace(only={only})
        winner = best_fitting(attempt, choice)
        return None if winner is None or winner.victims else winner

    def _fullest(self, attempt: Attempt, only: str) -> Winner | None:
        choice = self._state.choose(attempt.pod_claims)
        if only:
            choice = choice._replace(only={only})
        return next(iter(fullest_places(attempt, choice)), None)

    def _arrive_once(self, mover: Mover, place: Placing, *, overlaps: bool) -> Arrival | None:
        with self._state.what_if() as world:
            if overlaps:
                self._release(world)
            else:
                world.leave(*self._mover)
            return self._arrive(world, mover, place)

    def _arrive(self, world: WhatIf, mover: Mover, place: Placing) -> Arrival | None:
        """Place a copy of the moving pod in the simulation ``world``, on the node that ``place`` chooses."""
        state, new = self._state, _renamed(world, mover)
        relocation = state.relocation(world, self._now, state.soon(self._now))
        with suppress(Abort, NodeError):
            attempt = relocation.attempt(new, lambda _: False)
            if attempt is None or (winner := place(attempt)) is None:
                return None
            holds = tuple(self._with_values(attempt, relocation.arrive(new, attempt, winner).holds))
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


def _of_old_claims(holds: Iterable[tuple[DeviceId, Hold]]) -> tuple[tuple[DeviceId, Hold], ...]:
    return tuple(
        (device, replace(hold, uid=hold.uid.removesuffix(_NEW), claim=hold.claim.removesuffix(_NEW)))
        for device, hold in holds
    )


def _renamed(world: WhatIf, mover: Mover) -> Mover:
    """Give a pod and its own claims other names, so that they are not tied to the node of the old pod."""
    pod, own = mover.pod, {claim.meta.name for claim in mover.claims}
    entries = tuple(replace(e, claim=e.claim + _NEW) if e.claim in own else e for e in pod.claims)
    meta = replace(pod.meta, name=pod.meta.name + _NEW, uid=pod.meta.uid + _NEW)
    renamed = (replace(one, meta=replace(one.meta, name=one.meta.name + _NEW)) for one in mover.claims)
    claims = tuple(world.invent(claim, claim.meta.uid + _NEW) for claim in renamed)
    return Mover(changed_pod(pod, meta=meta, claims=entries), claims)
