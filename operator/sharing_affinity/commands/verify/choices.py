"""Finds the devices on which ``sharing-affinity verify`` can run, best first, or the reason for none."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from enum import IntEnum, auto
from itertools import islice
from typing import Final, NamedTuple

from sharing_affinity.affinity.pools import Pool, PoolDevice, describe, device_serves, serves
from sharing_affinity.allocator import Selectors
from sharing_affinity.api import Extractor, Node
from sharing_affinity.commands.verify import requests, samples
from sharing_affinity.commands.verify.samples import Pair, Sample
from sharing_affinity.engine import Engine
from sharing_affinity.engine.reports.fenced_classes import FencedClasses
from sharing_affinity.process.command_errors import FINDINGS, CommandError

PER_NODE: Final = 4
"""The maximum number of choices on one node, so that a full node does not use up all attempts."""


class Obstacle(IntEnum):
    """The reasons why ``verify`` cannot use a device for its test, in the order in which they are checked.

    If no device is usable, the error is about the device that got furthest.
    """

    SETTINGS = auto()
    MATCH = auto()
    ROOM = auto()
    IN_USE = auto()
    SIMULATION = auto()


class Choice(NamedTuple):
    """A place for the test of ``verify``: a node, free devices, and two requests that must not share them.

    ``selector`` is a CEL expression for the devices, and ``devices`` is their number. ``amounts`` has the
    capacity that each request asks for.
    """

    node: str
    pair: Pair
    selector: str
    devices: int
    amounts: tuple[requests.Amounts, requests.Amounts]


class Choices:
    """Finds the nodes and devices on which a driver can be tested.

    The constructor raises `CommandError` if the driver has nothing to test.
    """

    def __init__(self, engine: Engine, driver: str) -> None:
        self._driver = driver
        self._classes = {found.meta.name: found for found in engine.reports.classes_and_pools()[0]}
        published = engine.reports.pools_of(driver)
        self._pools = _testable(driver, published)
        self._on_node: dict[str, list[Pool]] = defaultdict(list)
        for pool in published:
            self._on_node[pool.node_name].append(pool)
        tables = engine.reports.lock_table(pool.id for pool in published)
        self._used = {(t.pool, d.device) for t in tables for d in t.devices if d.holders or d.closed_for}
        # The partitions of one physical device may have settings in common.
        self._used_counters = {
            (pool.name, use.counter_set)
            for pool in published
            for device in pool.listed
            if (pool.name, device.name) in self._used
            for use in device.device.counters
        }
        busy = {table.node for table in tables if any(device.holders for device in table.devices)}
        nodes = engine.reports.nodes.values()
        self._nodes = sorted(nodes, key=lambda node: (node.name in busy, len(node.taints), node.name))
        self._selectors = Selectors()
        self._furthest = 0
        self.refusal = CommandError(f"no node reaches a device of driver {driver}", FINDINGS)

    def note(self, obstacle: Obstacle, problem: str, code: int = FINDINGS) -> None:
        """Keep ``problem`` as the error to report if no device can be tested.

        It replaces the stored error only if ``obstacle`` comes later in the order of checks.
        """
        if obstacle > self._furthest:
            self._furthest, self.refusal = obstacle, CommandError(problem, code)

    def find(self, given: Sequence[Sample], device_class: str) -> Iterator[Choice]:
        matching = FencedClasses().find(tuple(self._classes.values()), self._pools)
        usable = samples.with_classes(given, self._driver, self._classes, matching, device_class)
        for extractors, pool in {pool.extractors: pool for pool in self._pools}.items():
            try:
                pairs = samples.pairs(usable, self._classes, pool)
            except CommandError as error:
                self.note(Obstacle.SETTINGS, str(error), error.code)
                continue
            for pair in pairs:
                for node in self._nodes:
                    yield from islice(self._on(node, pair, extractors), PER_NODE)

    def _on(self, node: Node, pair: Pair, extractors: Sequence[Extractor]) -> Iterator[Choice]:
        pools = (*self._on_node[node.name], *self._on_node[""])
        reached = [(pool, device) for pool in pools for device in pool.listed if _reaches(node, device)]
        devices, seen = [device for _, device in reached], set()
        for pool, device in sorted(reached, key=lambda found: _hindrances(found[1])):
            if not pool.usable or pool.extractors != extractors:
                continue
            where = f"device {pool.name}/{device.name}"
            if not device.device.allow_multiple or not all(self._matches(one, device) for one in pair):
                named = " and ".join(sorted({sample.device_class for sample in pair}))
                problem = f"no shareable device of driver {self._driver} matches DeviceClass {named}"
                self.note(Obstacle.MATCH, f"{problem}; set --device-class")
                continue
            amounts = requests.amounts([sample.capacity for sample in pair], device.device, self._driver)
            if isinstance(amounts, str):
                self.note(
                    Obstacle.ROOM, f"{where} {amounts}; the test needs two claims that fit on one device"
                )
                continue
            selector, twins = ("", [device]) if self._is_used(device) else requests.selector(device, devices)
            if any(map(self._is_used, twins)):
                problem = f"every node with suitable devices of driver {self._driver} has pods that use them"
                self.note(Obstacle.IN_USE, f"{problem}; drain a node")
            elif selector not in seen:
                seen.add(selector)
                yield Choice(node.name, pair, selector, len(twins), amounts)

    def _matches(self, sample: Sample, device: PoolDevice) -> bool:
        expressions = (*self._classes[sample.device_class].selectors, *sample.selectors)
        return all(self._selectors.matches(one, self._driver, device.device) is True for one in expressions)

    def _is_used(self, device: PoolDevice) -> bool:
        pool = device.slice.pool
        counters = ((pool, use.counter_set) for use in device.device.counters)
        return (pool, device.name) in self._used or not self._used_counters.isdisjoint(counters)


def _testable(driver: str, published: Sequence[Pool]) -> tuple[Pool, ...]:
    usable = [pool for pool in published if pool.affinity and pool.usable and pool.devices]
    keyed = tuple(pool for pool in usable if pool.extractors or pool.by_namespace)
    if not usable:
        cause = next((f" (pool {p.name}: {describe(p)})" for p in published if p.affinity and p.message), "")
        problem = (
            f"has no devices with sharing affinity{cause}; run 'sharing-affinity doctor --driver {driver}'"
        )
    elif not any(device.device.allow_multiple for pool in usable for device in pool.devices):
        problem = "has no shareable devices (allowMultipleAllocations), so there is nothing to test"
    elif not keyed:
        problem = "has no shareWithin, and no extractors or only preferred ones, so no pods are kept apart"
    else:
        return keyed
    raise CommandError(f"driver {driver} {problem}", FINDINGS)


def _reaches(node: Node, device: PoolDevice) -> bool:
    if device.slice.per_device:
        return device_serves(device.device, node.name, node.labels)
    return serves(device.slice, node.name, node.labels)


def _hindrances(device: PoolDevice) -> tuple[bool, bool]:
    return any(taint.blocks_operator for taint in device.taints), bool(device.device.binding_conditions)
