"""Decides whether a pod must leave nodes free for larger pods, which need more devices of one node.

Running and pending pods stand for those to come. A pending pod counts only if it could run on an empty node.
Room is *short* for pods with a given number of devices

* if they need over half of a node: while at most two nodes have room for each pod of at least that size;
* otherwise: while at most two nodes have room at all.

The pod's own size counts too, if several types of node are large enough and some node is partly in use.

Even while room is not short, a pod that must load its setting avoids the last node without allocated devices.
That holds for a day after a larger pod has ended, and while the node has under an eighth of the unused
devices. Without these limits, a small cluster would keep reloading settings beside an idle node.
"""

from collections.abc import Collection, Sequence
from functools import partial
from typing import Final

from sharing_affinity.api import Node
from sharing_affinity.engine import durations
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.filters.empty_node import can_run
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.large_pods import ALL, LargePod
from sharing_affinity.engine.types import PodKey

_SPARE: Final = 2
_FEW: Final = 8
"""The last unused node is left free if the cluster has over this many times as many unused devices."""


class Room:
    """Says which nodes a pod should avoid, so that they stay free for pods that need more devices.

    The pod requests ``size`` devices of ``drivers``. ``clean`` is the number of unallocated devices that
    match its request.
    """

    def __init__(self, attempt: Attempt, drivers: Collection[str], size: int, clean: int) -> None:
        self._state, self._now = attempt.state, attempt.now
        self._drivers, self._size, self._clean = drivers, size, clean
        self._kept: dict[int, bool] = {}
        self.short_for, self._largest = max(shortage(self._state, one, size)[:2] for one in drivers)
        """The device count of the largest pods that lack free nodes, or 0, and their CPU and memory."""

    def suits_largest(self, node: Node) -> bool:
        """Check that a node has enough CPU and memory for the largest pod that nodes are kept free for."""
        cpu, memory = self._largest
        return node.allocatable.get("cpu", 0) >= cpu and node.allocatable.get("memory", 0) >= memory

    def of(self, node: str) -> tuple[int, bool]:
        """Return how many devices of the pod's drivers a node has, and whether none of them is allocated."""
        for devices in self._state.fill.of.get(node, ()):
            if devices.type.driver in self._drivers:
                return devices.type.devices, devices.clean == devices.type.devices
        return 0, False

    def keeps_whole(self, node: str) -> bool:
        """Check whether the pod should avoid this node, so that it stays free for a pod with more devices.

        The node must have more devices of the pod's drivers than the pod requests, and none of them
        allocated. No other node with at least as many may be entirely free. Also, a larger pod must have
        ended within about a day, or the node must have under an eighth of the clean devices.
        """
        size, is_whole = self.of(node)
        if is_whole and size not in self._kept:
            self._kept[size] = self._keeps_last(size)
        return is_whole and self._kept[size]

    def _keeps_last(self, size: int) -> bool:
        if size <= self._size or sum(_whole(self._state, one, size) for one in self._drivers) > 1:
            return False
        return self._clean > _FEW * size or any(
            devices > self._size
            and self._now < seen + durations.LARGE_POD_MEMORY
            and any(_matches(self._state, name, d) for d in self._drivers)
            for (name, devices), seen in self._state.large_pods.ended.items()
        )


def pods_short_of_room(state: ClusterState, driver: str) -> list[PodKey]:
    """List the pods that need several devices of a driver, and for which too few nodes are free."""
    return sorted({key for pods in shortage(state, driver, 1)[2] for _, _, key in pods})


def shortage(
    state: ClusterState, driver: str, own: int
) -> tuple[int, tuple[int, ...], list[Sequence[LargePod]]]:
    """Find the pods with several devices of a driver for which too few nodes have enough clean devices.

    ``own`` is the number of devices of the pod that is being placed. Larger pods count, and equal ones if
    nodes of several types are large enough. Returns the highest number of devices that is short or 0, the CPU
    and memory of the largest pod with that number, and all pods that request at least as many.
    """
    state.fill.refresh()
    if not (by_size := state.large_pods.by_size(partial(can_run, state, {}))):
        return 0, (), []
    nodes, pods = state.fill.sizes(driver), dict[int, list[Sequence[LargePod]]]()
    largest = max(nodes, default=0)
    for (name, size), found in by_size.items():
        if _matches(state, name, driver):
            pods.setdefault(largest if size >= ALL else size, []).append(found)
    at_least, smallest = [], own + 1
    if sum(one >= own for one in nodes) > 1 and state.fill.some_in_use(driver, 1, 0, 1):
        smallest = own
    for size in sorted((size for size in pods if smallest <= size <= largest), reverse=True):
        at_least += pods[size]
        wanted = _SPARE * sum(map(len, at_least)) if any(size <= one < 2 * size for one in nodes) else _SPARE
        if _whole(state, driver, size) + len(state.fill.some_in_use(driver, size, 0, wanted + 1)) <= wanted:
            return size, max(found[-1] for found in pods[size])[:2], at_least
    return 0, (), []


def _matches(state: ClusterState, device_class: str, driver: str) -> bool:
    known = state.classes.get(device_class)
    return known is not None and state.device_index.may_match(known, driver)


def _whole(state: ClusterState, driver: str, size: int) -> int:
    types = state.fill.whole.items()
    return sum(len(names) for one, names in types if one.driver == driver and one.devices >= size)
