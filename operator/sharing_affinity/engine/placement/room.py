"""Says whether a pod has to leave room for larger ones, which need more devices of one node.

Pods that run or wait now stand for those to come. Room is *short* for a size of pod

* that needs over half of a node: while no more than two nodes have room for each pod of at least that size;
* that needs less: while no more than two nodes have room at all.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from typing import Final

from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.large_pods import ALL

_SPARE: Final = 2


class Room:
    """For a pod with ``size`` devices of these drivers."""

    def __init__(self, state: ClusterState, drivers: Collection[str], size: int) -> None:
        self._state, self._drivers, self._size = state, drivers, size
        state.fill.refresh()
        self.short_for = max(map(self._short_for, drivers))
        """The largest size of pod for which room is short, or 0."""

    def of(self, node: str) -> tuple[int, bool]:
        """The number of a node's devices, and whether all are clean."""
        for devices in self._state.fill.of.get(node, ()):
            if devices.type.driver in self._drivers:
                return devices.type.devices, devices.clean == devices.type.devices
        return 0, False

    def is_last(self, node: str) -> bool:
        """Check whether the pod would take a part of the last whole node of this size."""
        size, is_whole = self.of(node)
        return is_whole and size > self._size and sum(self._whole(one, size) for one in self._drivers) == 1

    def _whole(self, driver: str, size: int) -> int:
        types = self._state.fill.whole.items()
        return sum(len(names) for one, names in types if one.driver == driver and one.devices >= size)

    def _short_for(self, driver: str) -> int:
        state, pods = self._state, Counter[int]()
        if not (counts := state.large_pods.counts()):
            return 0
        nodes = state.fill.sizes(driver)
        largest = max(nodes, default=0)
        for (name, size), count in counts.items():
            if name in state.classes and state.device_index.may_match(state.classes[name], driver):
                pods[largest if size >= ALL else size] += count
        at_least = 0
        for size in sorted((size for size in pods if self._size < size <= largest), reverse=True):
            at_least += pods[size]
            wanted = _SPARE * at_least if any(size <= one < 2 * size for one in nodes) else _SPARE
            if self._whole(driver, size) + len(state.fill.some_in_use(driver, size, 0, wanted + 1)) <= wanted:
                return size
        return 0
