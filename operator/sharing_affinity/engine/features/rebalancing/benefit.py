"""Decides whether a new place is worth moving a pod, and whether another pod needs that place.

A place is better if none of its devices is mixed, and the old place was mixed or, with `Spread`, had more
other pods. An idle device counts as so many claims as the ranking says, so the reserve holds as it does for
new pods. Each move lowers the number of pods on mixed devices or else the crowding, or makes room for
such a move. So the moves end.

All methods raise `NotReady`, and leave the state as it was.
"""

from __future__ import annotations

from collections.abc import Collection

from sharing_affinity.engine.features.moves.destinations import Arrival
from sharing_affinity.engine.features.rebalancing.devices import Devices
from sharing_affinity.engine.features.rebalancing.room import Room
from sharing_affinity.engine.handle import Handle


class Benefit:
    def __init__(self, state: Handle, devices: Devices, room: Room) -> None:
        self._state, self._devices, self._room = state, devices, room

    def is_better(self, arrival: Arrival, *, separates: bool) -> bool:
        pod = arrival.mover.pod
        if arrival.devices == self._devices.held_by(pod):
            return False
        had = self._devices.neighbours(pod)
        if not separates and arrival.use >= had:
            return False
        with self._state.what_if() as world:
            arrival.finish(world)
            if any(map(self._state.mixed_values, arrival.devices)):
                return False
            return separates or self._devices.neighbours(pod) < had

    def rival(self, arrival: Arrival, earlier: Collection[Arrival] = ()) -> str:
        """Return a text that names another pod that needs the destination of a move. Empty: no pod does.

        ``earlier`` are the moves that were already simulated together with this move.
        """
        own = {claim.meta.uid for claim in arrival.mover.claims}
        occupancy = self._state.ledger.occupancy
        clean = [one for one in arrival.devices if own.issuperset(hold.uid for hold in occupancy(one).holds)]
        if waiting := self._room.waiting_for(arrival.node, clean):
            return f"the waiting pod {'/'.join(waiting)} needs the device that its replacement would get"
        if self._room.next_pods:
            with self._state.what_if() as world:
                arrival.finish(world)
                if workload := self._room.crowded_out({one.node for one in (*earlier, arrival)}):
                    return f"the next pod of {workload} would wait, because the move takes its room"
        return ""
