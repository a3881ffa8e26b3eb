"""Keeps pods off a device on which no pod starts, or on which the pods of their namespace keep failing.

`engine/state/unstartable_devices.py` and `engine/state/failures.py` find these devices.

1. A decision is made as usual, and only the devices of its winner are checked. So other decisions pay little.
2. If one of them is such a device, the decision is repeated with all such devices closed.
3. The second winner counts if it is as good in what the pod states. Otherwise the pod gets the device.
4. A setting that starts on none of several devices is probably at fault itself. It locks further devices only
   while the reserve of clean devices stays.

If such a device ranked like a clean one, it would still get every pod as the first of its node. It is not
closed for good, because the fault may be in the pods.
"""

from collections.abc import Collection
from functools import cache, partial
from typing import Final

from sharing_affinity.affinity.locks import DeviceId, LockState
from sharing_affinity.allocator import Solution
from sharing_affinity.allocator.model import Chosen
from sharing_affinity.engine.placement.candidates.node_order import Choice, Supply
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking import packing
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.state.devices.node_index import is_used_up
from sharing_affinity.engine.state.unstartable_devices import starts_no_pod

_TRIES: Final = 3
"""If pods with one setting fail on this many devices, the setting is suspected, and not the devices."""


def is_to_avoid(attempt: Attempt, solution: Solution) -> bool:
    """Check whether the result of a device search has a device that the pod should avoid.

    That is a device on which no pod starts, or on which the pods of its namespace keep failing.
    """
    for results in solution.results:
        for chosen in results:
            if not chosen.leaf.spec.admin and _is_faulty(attempt, chosen.candidate.id):
                return True
    return False


def _is_faulty(attempt: Attempt, device: DeviceId) -> bool:
    state, now = attempt.state, attempt.now
    return state.failures.keeps_failing(attempt.pod.meta.namespace, device, now) or starts_no_pod(
        state, device, now
    )


class Avoidance:
    """Helps to repeat a pod's placement without the devices on which pods fail or never start.

    ``first`` is the first placement, which has such a device.
    """

    def __init__(self, attempt: Attempt, first: Winner) -> None:
        self._state, self._first = attempt.state, first
        self._is_avoided = cache(partial(_is_faulty, attempt))
        self.attempt = attempt.excluding(self._is_avoided)

    def narrowed(self, choice: Choice) -> Choice:
        """Remove the candidate nodes whose only compatible locks are on avoided devices.

        The sample draws from the nodes with a compatible lock first.
        """
        return choice._replace(supplies=[[self._narrowed(way) for way in ways] for ways in choice.supplies])

    def _narrowed(self, way: Supply) -> Supply:
        return way.narrowed(cache(partial(self._may_join, way.lock)))

    def _may_join(self, locks: Collection[object], name: str) -> bool:
        """Check whether a node has a working device with one of these locks and free capacity."""
        state = self._state
        if name not in state.nodes:
            return False
        node_pools = state.pool_cache.node_pools(state.nodes[name])
        for pool, device in ((one.pool, d) for one in node_pools if one.pool.affinity for d in one.devices):
            occupancy = state.ledger.occupancy(device_id := (*pool.id, device.name))
            compatible = (
                (pool.driver, occupancy.keys) in locks if locks else occupancy.state is LockState.LOCKED
            )
            if compatible and not is_used_up(occupancy, device) and not self._is_avoided(device_id):
                return True
        return False

    def accept(self, winner: Winner) -> Winner | None:
        """Return ``winner``, the placement that avoids the failing devices, or None if it must not be used.

        It must not if the pod's setting fails on all of its several devices, and a further lock would cut
        into the reserve of clean devices (--clean-reserve). The setting is then probably at fault.
        """
        state = self._state
        suspected = map(self._is_suspected, packing.newly_locked(state, winner.solution))
        if not packing.keeps_reserve(self.attempt, winner.solution) and any(suspected):
            return None
        return winner._replace(avoided=self._first.node.name)

    def _is_suspected(self, chosen: Chosen) -> bool:
        ledger, driver = self._state.ledger, chosen.candidate.id[0]
        locked = [d for d in ledger.devices() if d[0] == driver and ledger.occupancy(d).keys == chosen.keys]
        return len(locked) >= _TRIES and all(map(self._is_avoided, locked))
