"""Says why pods stay on mixed or crowded devices, after the last move of a plan."""

from collections.abc import Callable, Hashable
from functools import partial
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.engine.features.moves.reasons import NO_OVERLAP, of_loss
from sharing_affinity.engine.features.rebalancing.benefit import Benefit
from sharing_affinity.engine.features.rebalancing.candidates import Candidates
from sharing_affinity.engine.features.rebalancing.devices import Devices
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.types import PodKey

_NEEDS_DOWNTIME: Final = "so it would be down; that needs --allow-downtime"
_NOT_WORTH_DOWNTIME: Final = "and a less used device is not worth downtime"
_NO_ROOM: Final = "no device with its values has room for it, and no clean device is available"
_AT_LIMIT: Final = "its namespace has reached its lock limit, so its replacement would get no clean device"
_NOT_ALONE: Final = "its device would stay mixed, because another pod with its values has to stay"
_NOT_ALL: Final = "its device would stay mixed, because not all pods that have to leave it would get a place"

type Evaluated = Callable[[Callable[[], str]], str]


class Stays:
    def __init__(
        self, state: Handle, scope: Scope, candidates: Candidates, devices: Devices, benefit: Benefit
    ) -> None:
        self._state, self._scope = state, scope
        self._candidates, self._devices, self._benefit = candidates, devices, benefit

    def find(self, evaluated: Evaluated, may_level: Callable[[Pod], bool]) -> dict[PodKey, str]:
        """Return the pods that stay on mixed or crowded devices although a move would help, each with why.

        Each reason is computed through ``evaluated``, which repeats a call until it no longer raises
        `NotReady`. ``may_level`` says whether a search for an emptier device can help a pod.
        """
        found: dict[PodKey, str] = {}
        on_mixed: set[PodKey] = set()
        for device in self._devices.in_use():
            groups = self._candidates.by_cost(self._devices.groups_on(device))
            on_mixed.update(pod.key for group in groups for pod in group)
            if groups and not self._candidates.any_stays(groups[1]):
                del groups[0]  # these pods would keep the device
            for group in groups:
                for pod in group:
                    found[pod.key] = evaluated(partial(self._on_mixed_device, pod, group))
        obstacles: dict[Hashable, str] = {}
        for device in self._devices.spreading():
            pods = self._devices.pods_on(device)
            for pod in pods:
                if len(pods) == 1 or pod.key in on_mixed:
                    continue
                if (alike := (workload_of(pod) or pod.key, len(pods))) not in obstacles:
                    obstacles[alike] = (
                        evaluated(partial(self._on_crowded_device, pod)) if may_level(pod) else ""
                    )
                if obstacles[alike]:
                    found[pod.key] = self._candidates.objection(pod) or obstacles[alike]
        return dict(sorted(found.items()))

    def _on_mixed_device(self, pod: Pod, group: list[Pod]) -> str:
        candidates, may_be_down = self._candidates, self._scope.allow_downtime
        if objection := candidates.objection(pod):
            return objection
        if candidates.downtime(pod) and not may_be_down:
            return f"{candidates.downtime(pod)}, {_NEEDS_DOWNTIME}"
        if candidates.any_stays(group):
            return _NOT_ALONE
        destinations = candidates.destinations(pod)
        for overlaps in (True, False):
            arrival = destinations.best(overlaps=overlaps)
            if arrival is not None and self._benefit.is_better(arrival, separates=True):
                if rival := self._benefit.rival(arrival):
                    return rival
                if not overlaps and (objection := candidates.objection_to_eviction(pod)):
                    return f"{NO_OVERLAP}, and {objection}"
                return _NOT_ALL if overlaps or may_be_down else f"{NO_OVERLAP}, {_NEEDS_DOWNTIME}"
        for overlaps in (False, True):
            arrival = destinations.without_baseline(overlaps=overlaps)
            if arrival is not None and self._benefit.is_better(arrival, separates=True):
                return of_loss(pod, destinations.loss(arrival)) or _NO_ROOM
        if self._is_at_limit(pod):
            return _AT_LIMIT
        return f"{_NO_ROOM}, on the nodes that reach its volumes" if pod.volumes else _NO_ROOM

    def _on_crowded_device(self, pod: Pod) -> str:
        """Return why a pod stays on a shared device. Empty: no device is better, so the pod need not move."""
        destinations = self._candidates.destinations(pod)
        arrival = destinations.without_baseline()
        if arrival is None or not self._benefit.is_better(arrival, separates=False):
            return ""
        downtime = f"{self._candidates.downtime(pod) or NO_OVERLAP}, {_NOT_WORTH_DOWNTIME}"
        return of_loss(pod, destinations.loss(arrival)) or self._benefit.rival(arrival) or downtime

    def _is_at_limit(self, pod: Pod) -> bool:
        drivers = {device[0] for device in self._devices.held_by(pod)}
        table, now = self._state.reservations, self._candidates.now
        return any(table.headroom(driver, pod.meta.namespace, now=now) < 1 for driver in drivers)
