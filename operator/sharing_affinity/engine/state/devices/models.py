"""The nodes of a driver, grouped by what a selector can read of their devices.

A selector gives the same result for all nodes of a group, so it is evaluated on one of them. Down nodes are
left out.
"""

import re
from bisect import bisect_left, insort
from collections.abc import Hashable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from sharing_affinity.api import Device, Node
from sharing_affinity.engine.state.devices.fill import model_of
from sharing_affinity.engine.state.devices.pool_cache import PoolCache

_WORD: Final = re.compile(r"\w+")


class Reads(NamedTuple):
    """The properties of a driver's devices that some selectors read: attributes by name, and capacities."""

    driver: str
    attributes: frozenset[str] = frozenset()
    capacity: bool = False


@dataclass(slots=True, eq=False)
class Model:
    """A group of nodes whose devices look the same to selectors.

    ``name`` is the model in their `NodeType`.
    """

    key: Hashable
    name: str
    attributes: frozenset[str]
    nodes: dict[str, tuple[list[Device], int]] = field(default_factory=dict)
    """For each node, one example of each distinct kind of device, and the number of all its devices."""
    names: list[str] = field(default_factory=list)
    """The sorted names of the nodes."""
    devices: int = 0

    def examples(self) -> list[Device]:
        return self.nodes[self.names[0]][0]

    def witnesses(self, count: int) -> list[str]:
        """Return the names of up to ``count`` nodes of this group, spread over its sorted list.

        The steps are uneven, because zones repeat in the list.
        """
        size = len(self.names)
        if size <= count:
            return self.names
        return [self.names[int(size * (0.618 * turn % 1))] for turn in range(count)]


class Models:
    """Groups the nodes of a driver by the device properties in ``reads``. Call `refresh` before reading."""

    def __init__(self, reads: Reads, nodes: Mapping[str, Node], pool_cache: PoolCache) -> None:
        self._reads, self._nodes, self._pool_cache = reads, nodes, pool_cache
        self._changed = set(nodes)
        self.all: dict[Hashable, Model] = {}
        self.of: dict[str, Model] = {}

    def changed(self, node: str, *, exists: bool) -> None:
        if exists:
            self._changed.add(node)
        else:
            self._changed.discard(node)
            self._leave(node)

    def refresh(self) -> None:
        while self._changed:
            name = self._changed.pop()
            node, driver = self._nodes[name], self._reads.driver
            pools = [one.pool for one in self._pool_cache.node_pools(node)]
            pools = [p for p in pools if p.driver == driver and p.affinity and p.node_name and p.devices]
            if not pools or node.is_down:
                self._leave(name)
                continue
            devices = [entry.device for pool in pools for entry in pool.devices]
            model, examples = self._model(devices)
            if self.of.get(name) is model:
                model.devices -= model.nodes[name][1]
            else:
                self._leave(name)
                insort(model.names, name)
            self.of[name], model.nodes[name] = model, (examples, len(devices))
            model.devices += len(devices)

    def read_by(self, selectors: Iterable[str]) -> Reads:
        """Return the device attributes and capacities that these selectors may read.

        An attribute counts if its name is a word in a selector.
        """
        words = {word for text in selectors for word in _WORD.findall(text)}
        names = {name for model in self.all.values() for name in model.attributes}
        named = frozenset(name for name in names if name.rpartition("/")[2] in words)
        return Reads(self._reads.driver, named, "capacity" in words)

    def _model(self, devices: list[Device]) -> tuple[Model, list[Device]]:
        read = sorted(self._reads.attributes)
        distinct = {}
        for device in devices if read or self._reads.capacity else devices[:1]:
            capacities = device.capacity.items() if self._reads.capacity else ()
            amounts = sorted((one, capacity.value.nano) for one, capacity in capacities)
            distinct[repr((list(map(device.attributes.get, read)), amounts, device.allow_multiple))] = device
        name, values = model_of(devices[0]), tuple(sorted(distinct))
        attributes = frozenset({*device.attributes for device in devices})
        if (key := (name, attributes, values)) not in self.all:
            self.all[key] = Model(key, name, attributes)
        return self.all[key], [distinct[one] for one in values]

    def _leave(self, node: str) -> None:
        if (model := self.of.pop(node, None)) is not None:
            model.devices -= model.nodes.pop(node)[1]
            del model.names[bisect_left(model.names, node)]
            if not model.nodes:
                del self.all[model.key]
