"""Ranks nodes by the use of their devices (`Rank.device_use`), for `allocationPolicy: Spread`.

The least used devices win (`allocator/device_use.py`). Among equal ones, a replica avoids those of its
siblings. Some devices count as more used than they are:

1. Idle devices come last if the pod would spread beyond `maxExtraDevices` (:mod:`extra_devices`). Just
   before them come the devices in use that count as clean, because the pod would keep them in use.
2. Idle devices also come last if the namespace is near its lock limit (:mod:`thrift`).
3. The devices that pending pods need come after these (:mod:`lookahead`).
4. A node that is about to be removed comes after all others.

During a rolling update, the workload's old pods hardly count, because they will soon be gone.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain
from operator import itemgetter
from typing import Final

from sharing_affinity.affinity.extraction import Extracted
from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Solution, device_use, preference
from sharing_affinity.allocator.model import Use
from sharing_affinity.api import Node
from sharing_affinity.api.core.nodes import REMOVAL_MARKS
from sharing_affinity.engine.placement.candidates.extra_devices import SpreadLimit, limits_of
from sharing_affinity.engine.placement.candidates.node_lists import Fitting, Tier
from sharing_affinity.engine.placement.candidates.node_order import Choice, Supply
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.old_pods import old_pods_by_node
from sharing_affinity.engine.state.devices.node_index import with_preferred

_REPLICA: Final = 1 / 64
"""The penalty for a device with a replica of the same workload. It only breaks ties in the claim count."""
_OLD_POD: Final = 1 / 32
"""How much of a claim an old pod of the workload counts as, during a rolling update."""
_LAST: Final = 1 << 16
"""A penalty that ranks a device last. It exceeds the number of claims on all devices of a pod."""
_LENT: Final = _LAST // 2
_KEPT: Final = 2 * _LAST
"""The penalty for a device in use that pending pods need. For an idle device, it is doubled."""
_LEAVING: Final = _LAST * _LAST


def spreads(attempt: Attempt, choice: Choice) -> bool:
    """Check whether a pod may get a device of a driver with `allocationPolicy: Spread`."""
    state = attempt.state
    if not (state.spreading and state.options.scoring) or attempt.packs:
        return False
    found = (matches for ways in choice.supplies for one in ways for matches in one.way.matches)
    return any(driver in state.spreading for matches in found for driver, _ in matches.sets)


def least_used_of(attempt: Attempt, choice: Choice) -> LeastUsed | None:
    return LeastUsed(attempt, choice) if spreads(attempt, choice) else None


class LeastUsed:
    """Finds the least used devices of nodes for one pod: first from the index, and then by a search."""

    def __init__(self, attempt: Attempt, choice: Choice) -> None:
        self._attempt, self._state, self._choice = attempt, attempt.state, choice
        self._kept = attempt.kept
        self._holding = [supply for ways in choice.supplies for supply in ways if not supply.way.spec.admin]
        self._limits: dict[tuple[int, str], list[SpreadLimit]] = {}
        self._idle: dict[tuple[int, str], float] = {}
        """By request, the number of claims that each idle device counts as."""
        taken = _devices_by_driver(choice)
        for supply in self._holding:
            request = supply.way.claim, supply.way.name
            limits = self._limits[request] = limits_of(self._state, attempt, supply.way, taken)
            is_last = self._is_near_limit(supply) or any(limit.has_all_models for limit in limits)
            self._idle[request] = _LAST if is_last else 0
        self.is_limited = any(self._limits.values())
        """Whether `maxExtraDevices` keeps the pod off some idle devices."""
        self._in_use: dict[tuple[int, str], list[tuple[Use, Tier]]] = {}
        self._old_pods = old_pods_by_node(self._state, attempt.pod)
        self._released = {name for one in self._state.features for name in one.released_nodes()}

    def in_use(self, supply: Supply) -> list[tuple[Use, Tier]]:
        """List the nodes where a request may join a device that is in use, the least used devices first.

        Nodes are grouped by the use of that device: the preferred keys that it misses, and its number of
        claims.
        """
        if (request := (supply.way.claim, supply.way.name)) not in self._in_use:
            self._in_use[request] = sorted(self._tiers(supply), key=itemgetter(0))
        return self._in_use[request]

    def least_used_nodes(self, supply: Supply) -> Tier | None:
        """Return the nodes with the least used devices for a request, or None if the index cannot tell."""
        request = supply.way.claim, supply.way.name
        if request not in self._idle or supply.preferred_keys or self._kept or self._old_pods:
            return None
        if not self._idle[request]:
            return None if self._limits[request] else supply.open
        if self._state.model_usage.lent:
            return None
        return next((tier for _, tier in self.in_use(supply)), None)

    def estimate(self, node: Node, ways: Sequence[Supply]) -> tuple[Use, list[Supply]]:
        """Estimate from the index the lowest use of the devices that the pod could get on a node.

        The use is the missed preferred keys and the number of claims, with penalties. Returns that use, and
        those of the requests ``ways`` that then take an idle device.
        """
        name, missed, on_idle = node.meta.name, 0, []
        claims: float = _LEAVING if (node.taints or self._released) and self.is_leaving(node) else 0
        for supply in ways:
            if (idle_claims := self._idle.get((supply.way.claim, supply.way.name))) is None:
                continue  # admin access
            is_open, left = name in supply.open, supply.devices
            if self.is_limited and is_open and not idle_claims:
                beyond = self._beyond_limit(node)
                if beyond and self._all_idle(supply, name, beyond.__contains__):
                    idle_claims = _LAST
            if self._kept and is_open and self._all_idle(supply, name, self._kept):
                idle_claims += 2 * _KEPT
            if is_open and left == 1 and not idle_claims:  # nothing is less used
                on_idle.append(supply)
                continue
            joined = None
            if name in supply.packed:
                joined = next((use for use, tier in self.in_use(supply) if name in tier), None)
                if joined is not None and name in self._old_pods:
                    joined = joined[0], max(_OLD_POD, joined[1] - len(self._old_pods[name]))
            spare = bool(supply.preferred_keys) and self._attempt.spare
            idle = device_use.of_idle(idle_claims, supply.preferred_keys, spare=spare)
            if joined is None or (is_open and idle < joined):
                on_idle.append(supply)
                taken = min(left, _clean(supply, name)) if joined else left
                missed, claims, left = missed + taken * idle[0], claims + taken * idle[1], left - taken
            if joined:
                missed, claims = missed + left * joined[0], claims + left * joined[1]
        return (missed, claims), on_idle

    def search(self, node: Node) -> Solution | None:
        """Find the least used devices for the pod on a node, or return None if the node has too few.

        A node that is about to be removed gets a high penalty. Raises `Abort`.
        """
        solution = self._attempt.search(node, self._idle, self._further_claims(node))
        if solution is None or not self.is_leaving(node):
            return solution
        return solution._replace(use=(solution.use[0], solution.use[1] + _LEAVING))

    def nodes_of_old_pods(self) -> Iterable[str]:
        """Name the nodes that run pods of an earlier revision of the pod's workload.

        A rolling update will soon remove these pods, so their devices are less used than the index says.
        """
        return self._old_pods

    def is_leaving(self, node: Node) -> bool:
        return node.meta.name in self._released or any(taint.key in REMOVAL_MARKS for taint in node.taints)

    def is_near_limit(self) -> bool:
        return any(map(self._is_near_limit, self._holding))

    def limit_on(self, device: DeviceId, node: Node) -> SpreadLimit | None:
        """Return the limit that keeps the pod from spreading to an idle device of a node, if there is one."""
        limits = chain.from_iterable(self._limits.values())
        return next((limit for limit in limits if device in limit.devices_on(node)), None)

    def _is_near_limit(self, supply: Supply) -> bool:
        headroom = self._attempt.headroom
        return bool(
            headroom and not all(headroom.keeps_reserve(one, supply.devices) for one in headroom.limits)
        )

    def _beyond_limit(self, node: Node) -> dict[DeviceId, float]:
        """Return the penalties for the devices of a node that `maxExtraDevices` keeps the pod off."""
        penalties: dict[DeviceId, float] = {}
        lent = self._state.model_usage.lent
        for limit in chain.from_iterable(self._limits.values()):
            if lent or not limit.has_all_models:
                for device in limit.devices_on(node):
                    if self._state.ledger.occupancy(device).holds:
                        penalties[device] = _LENT
                    elif not limit.has_all_models:
                        penalties[device] = _LAST
        return penalties

    def _further_claims(self, node: Node) -> dict[DeviceId, float]:
        state, owner, kept = self._state, self._attempt.pod.owner, self._kept
        further: dict[DeviceId, float] = {}
        if owner:
            pods = state.usage.load(node.meta.name).pods.values()
            further = {one: _REPLICA for pod in pods if pod.owner == owner for one in state.devices_of(pod)}
        for pod in self._old_pods.get(node.meta.name, ()):
            for device in state.devices_of(pod):
                if device[0] in state.spreading:
                    further[device] = further.get(device, 0) + _OLD_POD - 1
        if self.is_limited:
            for device, penalty in self._beyond_limit(node).items():
                further[device] = further.get(device, 0) + penalty
        if kept:
            for device in filter(kept, self._attempt.matching_devices(node)):
                further[device] = _KEPT if state.ledger.occupancy(device).holds else 2 * _KEPT
        return further

    def _all_idle(self, supply: Supply, node: str, passes: Callable[[DeviceId], object]) -> bool:
        """Check whether ``passes`` is true for all idle devices that a request matches on a node."""
        occupancy = self._state.ledger.occupancy
        stocks = supply.way.matches[0].where.stocks.get(node, ())
        devices = ((*stock.pool.id, name) for stock in stocks for name in stock.matching)
        return bool(stocks and all(passes(one) for one in devices if not occupancy(one).holds))

    def _tiers(self, supply: Supply) -> Iterator[tuple[Use, Tier]]:
        """Yield groups of nodes where a request may join a device in use, each after the use of that device.

        The use is the preferred keys that the device misses, and its number of claims.
        """
        attempt, choice, way = self._attempt, self._choice, supply.way
        claims = attempt.pod_claims
        for matches, pool, found in attempt.reader.keyed(claims, way):
            known = matches.where.openings.get((pool.driver, pool.extractors))
            if matches.elsewhere or not pool.spreads:  # the index does not have their claims
                yield (0, 0), supply.packed
            elif isinstance(found, Extracted) and known is not None:
                preferred = claims.preferred.get((pool.driver, claims.ours[way.claim].meta.uid, way.name), ())
                locks = {with_preferred(found.keys, pair): 0 for pair in preferred}
                for lock, missed in (locks | {found.keys: preference.FULL * len(preferred)}).items():
                    for count, nodes in known.by_claims.get(lock, {}).items():
                        tier = Tier([Fitting(nodes, way.spec.capacity)], choice.only)
                        tier.sieve = choice.sieve
                        yield (missed, count), tier


def _devices_by_driver(choice: Choice) -> dict[str, int]:
    """Count the devices that a pod may need of each driver."""
    devices = Counter[str]()
    for ways in choice.supplies:
        most = Counter[str]()
        for supply in ways:
            if not supply.way.spec.admin:
                drivers = {driver for matches in supply.way.matches for driver, _ in matches.sets}
                most |= Counter(dict.fromkeys(drivers, max(supply.devices, 1)))
        devices += most
    return devices


def _clean(supply: Supply, node: str) -> int:
    matches = supply.way.matches[0]
    return supply.devices if matches.elsewhere else matches.where.clean_on(node)
