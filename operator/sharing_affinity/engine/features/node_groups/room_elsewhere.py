"""Checks that the holders of a node have room on the other nodes in use, in whichever order they return.

Nothing is reserved for them, and with `Spread` one may lock the device that another needs. So one successful
simulation would prove nothing. Instead, the replicas of each controller must fit although the node's other
pods, their *rivals*, do the worst:

1. All rivals take CPU, memory and ports on each node.
2. Each claim of a rival uses up a whole device, unless the device's lock keeps all rivals out. Nobody knows
   which device, so each contested one counts for a single replica.

This holds only for pods with one device, whose place on one node does not depend on other nodes.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import Final

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.allocator import Abort
from sharing_affinity.api import Pod
from sharing_affinity.engine.evaluations import Steps, until_ready
from sharing_affinity.engine.handle import AutoscalingHandle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.filters.ordinary import tentative_holds
from sharing_affinity.engine.scenario import Scenario
from sharing_affinity.nodes.topology import looks_beyond_host

_NODES: Final = 50
"""Maximum number of nodes to try for the replicas of one controller."""


def has_room(
    state: AutoscalingHandle,
    holders: Sequence[Pod],
    pods: Sequence[Pod],
    stays: Callable[[str], bool],
    now: float,
) -> Steps[bool]:
    """Check whether the ``holders`` of a node's devices would fit on other nodes, in any order.

    ``pods`` are all pods that would be evicted. ``stays`` selects the nodes that may take them.
    """
    alike: dict[tuple[object, ...], list[Pod]] = {}
    for pod in holders:
        locks = tuple(hold.keys for hold in _holds(state, pod))
        if len(locks) != 1 or pod.pod_affinity or pod.spread:
            return False
        alike.setdefault((pod.owner_uid, locks, pod.volumes, *pod.requests.items()), []).append(pod)
    try:
        for replicas in alike.values():
            if not (yield from _Replicas(state, replicas, pods, now).fit(stays)):
                return False
    except Abort:
        return False
    return True


def _holds(state: AutoscalingHandle, pod: Pod) -> list[Hold]:
    return [hold for claim in state.claims_of(pod) for _, hold in state.ledger.holds_of(claim.meta.uid)]


class _Replicas:
    def __init__(
        self, state: AutoscalingHandle, replicas: Sequence[Pod], pods: Sequence[Pod], now: float
    ) -> None:
        self._state, self._now, self._pod, self._wanted = state, now, replicas[0], len(replicas)
        own = {pod.key for pod in replicas}
        self._rivals = [pod for pod in pods if pod.key not in own]
        self._rival_keys = [dict(hold.keys or ()) for pod in self._rivals for hold in _holds(state, pod)]

    def fit(self, stays: Callable[[str], bool]) -> Steps[bool]:
        evaluate, places = self._state.evaluations.run, list[bool]()
        for name in (yield from until_ready(partial(self._nodes, stays), evaluate)):
            yield
            places += yield from until_ready(partial(self._places, name), evaluate)
            if len(places) - min(sum(places), len(self._rival_keys)) >= self._wanted:
                return True
        return False

    def _attempt(self, world: Scenario) -> Attempt | None:
        attempt = world.attempt(self._state.mover_of(self._pod), self._now, self._is_unreliable)
        if attempt is None or attempt.headroom is not None or attempt.pod_claims.allocated:
            return None
        return None if looks_beyond_host(attempt.pod, attempt.neighbours) else attempt

    def _nodes(self, stays: Callable[[str], bool]) -> list[str]:
        with self._state.scenario() as world:
            attempt = self._attempt(world)
            tiers = self._state.placer.choose(attempt.pod_claims).tiers(pack=True) if attempt else ()
            return list(islice(filter(stays, dict.fromkeys(name for name, _ in tiers)), _NODES))

    def _places(self, name: str) -> list[bool]:
        """Simulate filling a node with replicas. Raises `NotReady`.

        Returns for each replica that fits whether another evicted pod could take its device.
        """
        state, places, contested = self._state, list[bool](), set[DeviceId]()
        lock = [hold.keys for hold in _holds(state, self._pod)]
        with state.scenario() as world:
            if (node := state.nodes.get(name)) is None or (first := self._attempt(world)) is None:
                return []
            world.count(self._pod, "")
            for pod in self._rivals:
                world.count(pod, name)
            for number in range(self._wanted + len(self._rival_keys)):
                attempt, uid = first.excluding(contested.__contains__), f"replica/{number}"
                solution = attempt.search(node) if attempt.fits(node) else None
                holds = list(tentative_holds(attempt.pod_claims.ours, solution)) if solution else []
                if not holds or [hold.keys for _, hold in holds] != lock:
                    break
                ((device, hold),) = holds
                if self._is_contested(device):
                    contested.add(device)
                places.append(device in contested)
                world.hold(uid, [(device, replace(hold, uid=uid))])
                world.count(replace(attempt.pod, meta=replace(attempt.pod.meta, name=uid, uid=uid)), name)
        return places

    def _is_contested(self, device: DeviceId) -> bool:
        lock = self._state.ledger.occupancy(device).keys or ()
        return any(all(keys.get(key, value) == value for key, value in lock) for keys in self._rival_keys)

    def _is_unreliable(self, device: DeviceId) -> bool:
        """Check whether the replacement of an evicted pod must not count on a device.

        An idle partition is lost when a pod takes an overlapping partition. A device without a node would be
        counted on each node. A device on which no pod starts is of no use.
        """
        state, pool = self._state, self._state.pools[device[:2]]
        is_idle_partition = bool(pool.counter_sets) and not state.ledger.occupancy(device).holds
        return is_idle_partition or not pool.node_name or state.faults.starts_no_pod(device, self._now)
