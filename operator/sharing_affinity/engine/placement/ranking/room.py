"""Says whether a pod has to leave room for larger ones, which need more devices of one node.

Pods that run or wait now stand for those to come. Room is *short* for a size of pod

* that needs over half of a node: while no more than two nodes have room for each pod of at least that size;
* that needs less: while no more than two nodes have room at all.

A pod's own size counts too, if several types of node are large enough and some node is partly in use.

While room is not short, a cold start still avoids the last whole node if a larger pod has ended within a day,
or if that node has few of the clean devices. Otherwise a small cluster would lack devices for its settings.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from sharing_affinity.api import Node
from sharing_affinity.engine import durations
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.state.large_pods import ALL, Requests

_SPARE: Final = 2
_NOT_SHORT: Final = 0, (0, 0)
_FEW: Final = 8
"""A node has few of the clean devices if there are over this many times as many."""


class Room:
    """For a pod with ``size`` devices of these drivers, of which ``clean`` are without a holder."""

    def __init__(self, attempt: Attempt, drivers: Collection[str], size: int, clean: int) -> None:
        self._state, self._now = attempt.state, attempt.now
        self._drivers, self._size, self._clean = drivers, size, clean
        self._state.fill.refresh()
        self._kept: dict[int, bool] = {}
        self.short_for, self._largest = max(map(self._short_for, drivers))
        """The largest size of pod for which room is short, or 0, and the largest requests of such a pod."""

    def suits_largest(self, node: Node) -> bool:
        """Check whether an empty node would have the CPU and memory for the largest pod that lacks room."""
        cpu, memory = self._largest
        return node.allocatable.get("cpu", 0) >= cpu and node.allocatable.get("memory", 0) >= memory

    def of(self, node: str) -> tuple[int, bool]:
        """The number of a node's devices, and whether all are clean."""
        for devices in self._state.fill.of.get(node, ()):
            if devices.type.driver in self._drivers:
                return devices.type.devices, devices.clean == devices.type.devices
        return 0, False

    def keeps_whole(self, node: str) -> bool:
        """Check whether a cold start has to leave a node alone if it can."""
        size, is_whole = self.of(node)
        if is_whole and size not in self._kept:
            self._kept[size] = self._keeps_last(size)
        return is_whole and self._kept[size]

    def _keeps_last(self, size: int) -> bool:
        if size <= self._size or sum(self._whole(one, size) for one in self._drivers) > 1:
            return False
        return self._clean > _FEW * size or any(
            devices > self._size
            and self._now < seen + durations.LARGE_POD_MEMORY
            and any(self._matches(name, d) for d in self._drivers)
            for (name, devices), seen in self._state.large_pods.ended.items()
        )

    def _matches(self, device_class: str, driver: str) -> bool:
        known = self._state.classes.get(device_class)
        return known is not None and self._state.device_index.may_match(known, driver)

    def _whole(self, driver: str, size: int) -> int:
        types = self._state.fill.whole.items()
        return sum(len(names) for one, names in types if one.driver == driver and one.devices >= size)

    def _short_for(self, driver: str) -> tuple[int, Requests]:
        state, pods = self._state, dict[int, list[Sequence[Requests]]]()
        if not (by_size := state.large_pods.by_size()):
            return _NOT_SHORT
        nodes = state.fill.sizes(driver)
        largest = max(nodes, default=0)
        for (name, size), requests in by_size.items():
            if self._matches(name, driver):
                pods.setdefault(largest if size >= ALL else size, []).append(requests)
        at_least, smallest = 0, self._size + 1
        if sum(one >= self._size for one in nodes) > 1 and state.fill.some_in_use(driver, 1, 0, 1):
            smallest = self._size
        for size in sorted((size for size in pods if smallest <= size <= largest), reverse=True):
            at_least += sum(map(len, pods[size]))
            wanted = _SPARE * at_least if any(size <= one < 2 * size for one in nodes) else _SPARE
            if self._whole(driver, size) + len(state.fill.some_in_use(driver, size, 0, wanted + 1)) <= wanted:
                return size, max(requests[-1] for requests in pods[size])
        return _NOT_SHORT
