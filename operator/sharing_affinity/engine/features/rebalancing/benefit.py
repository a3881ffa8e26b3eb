"""Decides whether a new place is worth moving a pod, and whether another pod needs that place.

A place is better if none of its devices is mixed, and the old place was mixed. With `Spread`, it is also
better if it has fewer other pods, and the move puts a further device to use. A move between devices in use
would restart a pod, and leave the pods per device as they are.

An idle device counts as so many claims as the ranking says, so `maxExtraDevices` holds as it does for new
pods.

All methods raise `NotReady`, and leave the state as it was.
"""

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
        if not separates and (arrival.use >= had or not self._uses_more_devices(arrival)):
            return False
        with self._state.scenario() as world:
            arrival.finish(world)
            if any(map(self._state.mixed_values, arrival.devices)):
                return False
            return separates or self._devices.neighbours(pod) < had

    def _uses_more_devices(self, arrival: Arrival) -> bool:
        old, new = set(self._devices.held_by(arrival.mover.pod)), set(arrival.devices)
        taken = sum(not self._devices.pods_on(device) for device in new - old)
        return taken > sum(len(self._devices.pods_on(device)) == 1 for device in old - new)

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
            with self._state.scenario() as world:
                arrival.finish(world)
                if workload := self._room.crowded_out({one.node for one in (*earlier, arrival)}):
                    return f"the next pod of {workload} would wait, because the move takes its room"
        return ""
