"""Views of ResourceSlices and their devices. The attributes and capacities that CEL uses stay raw JSON."""

import json
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from hashlib import blake2b
from typing import Any, Final

from sharing_affinity.api.dra.taints import Taint, read_taint
from sharing_affinity.api.extractors import Extractor, read_extractors
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.meta import ObjectMeta, read_meta
from sharing_affinity.api.parsing.quantity import ZERO, Quantity
from sharing_affinity.api.parsing.reader import Reader, once
from sharing_affinity.api.parsing.selectors import NodeSelector, read_node_selector, unknown_in_node_selector


@dataclass(frozen=True, slots=True)
class RequestPolicy:
    """How a request for a capacity gets its default and is rounded (KEP-5075)."""

    default: Quantity | None
    valid_values: tuple[Quantity, ...]
    minimum: Quantity | None
    maximum: Quantity | None
    step: Quantity | None
    has_range: bool


@dataclass(frozen=True, slots=True)
class Capacity:
    value: Quantity
    policy: RequestPolicy | None


_UNREAD: Final = Capacity(ZERO, None)
_UNREAD_SET: Final[tuple[str, Mapping[str, Quantity]]] = ("", {})


@dataclass(frozen=True, slots=True)
class CounterUse:
    """What a device consumes of a counter set."""

    counter_set: str
    counters: Mapping[str, Quantity]


@dataclass(frozen=True, slots=True)
class Device:
    """A published device. ``attributes`` and ``capacity_json`` are raw JSON for CEL. ``content`` is a digest
    of everything that CEL can see, except the driver."""

    name: str
    attributes: Mapping[str, Any]
    capacity_json: Mapping[str, Any]
    capacity: Mapping[str, Capacity]
    allow_multiple: bool
    taints: tuple[Taint, ...]
    counters: tuple[CounterUse, ...]
    node_name: str
    node_selector: NodeSelector | None
    all_nodes: bool
    binds_to_node: bool
    binding_conditions: tuple[str, ...] | None
    binding_failure_conditions: tuple[str, ...]
    content: bytes
    unsupported: tuple[str, ...] = ()
    distinct_capacity: Mapping[str, Capacity] | None = None
    """Only if a capacity is published with and without the driver's domain: ``capacity`` without the short
    names, as Kubernetes 1.38 reads it."""


@dataclass(frozen=True, slots=True)
class ResourceSlice:
    """A ResourceSlice. ``extractors`` is the native field, which no released API server has."""

    meta: ObjectMeta
    driver: str
    pool: str
    generation: int
    count: int
    node_name: str
    node_selector: NodeSelector | None
    all_nodes: bool
    per_device: bool
    devices: tuple[Device, ...]
    counter_sets: tuple[tuple[str, Mapping[str, Quantity]], ...]
    extractors: tuple[Extractor, ...] = ()
    unsupported: tuple[str, ...] = ()
    skip_node_operations: tuple[str, ...] = ()
    """The calls to the driver that the kubelet leaves out."""

    def unknown_fields(self) -> tuple[str, ...]:
        """The unsupported fields of the slice and of its devices."""
        return (*self.unsupported, *(path for device in self.devices for path in device.unsupported))


_SLICE_FIELDS: Final = (
    "driver", "pool", "nodeName", "nodeSelector", "allNodes", "perDeviceNodeSelection", "devices",
    "sharedCounters", "sharingAffinity", "skipNodeOperations",
)  # fmt: skip
_DEVICE_FIELDS: Final = (
    "name", "attributes", "capacity", "allowMultipleAllocations", "taints", "consumesCounters", "nodeName",
    "nodeSelector", "allNodes", "bindsToNode", "bindingConditions", "bindingFailureConditions",
)  # fmt: skip
ATTRIBUTE_TYPES: Final = {"string": str, "int": int, "bool": bool, "version": str}
"""The fields for the value of an attribute. Each has a plural for a list of values."""
_ATTRIBUTE_FIELDS: Final = (*ATTRIBUTE_TYPES, *(f"{kind}s" for kind in ATTRIBUTE_TYPES))


def parse_slice(raw: object) -> ResourceSlice:
    """A ResourceSlice v1. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "ResourceSlice")
    spec = root.obj("spec")
    pool = spec.obj("pool")
    unsupported = [*spec.unknown(*_SLICE_FIELDS), *pool.unknown("name", "generation", "resourceSliceCount")]
    meta, driver = read_meta(root), sys.intern(spec.text("driver", None))
    return ResourceSlice(
        meta=meta,
        driver=driver,
        pool=sys.intern(pool.text("name", None)),
        generation=pool.integer("generation"),
        count=pool.integer("resourceSliceCount", 0 if unsupported else None),
        node_name=sys.intern(spec.text("nodeName")),
        node_selector=_node_selector(spec, unsupported),
        all_nodes=spec.flag("allNodes"),
        per_device=spec.flag("perDeviceNodeSelection"),
        devices=spec.many("devices", lambda r: _device(r, driver)),
        counter_sets=spec.many("sharedCounters", lambda r: _part(_counter_set, r, unsupported, _UNREAD_SET)),
        extractors=read_extractors(spec, unsupported),
        unsupported=tuple(unsupported),
        skip_node_operations=spec.texts("skipNodeOperations"),
    )


def _part[T](read: Callable[[Reader, list[str]], T], reader: Reader, unsupported: list[str], unread: T) -> T:
    """Read a part of a slice. One with unknown fields need not have the form that this version expects."""
    before = len(unsupported)
    try:
        return read(reader, unsupported)
    except BadObject:
        if len(unsupported) == before:
            raise
        return unread


def _capacities(reader: Reader) -> tuple[Mapping[str, Any], dict[str, Capacity], list[str]]:
    unsupported: list[str] = []
    capacities = {
        sys.intern(str(name)): _part(_capacity, reader.obj(str(name)), unsupported, _UNREAD)
        for name in reader.data
    }
    return reader.data, capacities, unsupported


_equal_capacities: Final = once(_capacities)
"""Devices of one model share their capacities, so a decision rounds a request once for all of them."""


def _device(reader: Reader, driver: str) -> Device:
    unsupported = list(reader.unknown(*_DEVICE_FIELDS))
    attributes, capacity = reader.obj("attributes"), reader.obj("capacity")
    for name in attributes.data:
        unsupported.extend(_check_attribute(attributes.obj(str(name))))
    for taint in reader.each("taints"):
        unsupported.extend(taint.unknown("key", "value", "effect", "timeAdded"))
    counters = reader.many("consumesCounters", lambda r: _part(_use, r, unsupported, CounterUse("", {})))
    capacity_json, capacities, unknown = _equal_capacities(capacity)
    if unknown:  # their paths differ between devices
        unsupported += _capacities(capacity)[2]
    conditions = reader.texts("bindingConditions") if reader.has("bindingConditions") else None
    allow_multiple = reader.flag("allowMultipleAllocations")
    visible = (attributes.data, capacity.data, allow_multiple)
    return Device(
        name=sys.intern(reader.text("name", reader.path if unsupported else None)),
        attributes=attributes.data,
        capacity_json=capacity_json,
        capacity=capacities,
        allow_multiple=allow_multiple,
        taints=reader.many("taints", read_taint),
        counters=counters,
        node_name=sys.intern(reader.text("nodeName")),
        node_selector=_node_selector(reader, unsupported),
        all_nodes=reader.flag("allNodes"),
        binds_to_node=reader.flag("bindsToNode"),
        binding_conditions=conditions,
        binding_failure_conditions=reader.texts("bindingFailureConditions"),
        content=_digest(visible),
        unsupported=tuple(unsupported),
        distinct_capacity=_distinct(capacities, driver) if len(capacities) > 1 else None,
    )


def _distinct(capacities: Mapping[str, Capacity], driver: str) -> Mapping[str, Capacity] | None:
    kept = {name: capacity for name, capacity in capacities.items() if f"{driver}/{name}" not in capacities}
    return kept if len(kept) < len(capacities) else None


def _digest(value: object) -> bytes:
    return blake2b(json.dumps(value, sort_keys=True, default=str).encode(), digest_size=16).digest()


def _check_attribute(attribute: Reader) -> tuple[str, ...]:
    """Check the value of an attribute. Unknown types are reported as unsupported."""
    unknown = attribute.unknown(*_ATTRIBUTE_FIELDS)
    present = [k for k, value in attribute.data.items() if k in _ATTRIBUTE_FIELDS and value not in (None, [])]
    if len(present) != 1 and not unknown:
        raise attribute.fail("", "has not exactly one value")
    for kind in present:
        if kind in ATTRIBUTE_TYPES:
            _check_value(attribute, kind, ATTRIBUTE_TYPES[kind])
            continue
        values = {f"{kind}[{index}]": value for index, value in enumerate(attribute.items(kind))}
        items = Reader(values, attribute.path, attribute.document)
        for key in values:
            if not items.has(key):
                raise items.fail(key, "is null")
            _check_value(items, key, ATTRIBUTE_TYPES[kind[:-1]])
    return unknown


def _check_value(reader: Reader, key: str, expected: type) -> None:
    if expected is int:
        reader.integer(key)
    elif expected is bool:
        reader.flag(key)
    else:
        reader.text(key)


def _node_selector(reader: Reader, unsupported: list[str]) -> NodeSelector | None:
    selector = reader.maybe("nodeSelector")
    if selector is None:
        return None
    unsupported.extend(unknown_in_node_selector(selector))
    return read_node_selector(selector)


def _counter_set(reader: Reader, unsupported: list[str]) -> tuple[str, dict[str, Quantity]]:
    unsupported.extend(reader.unknown("name", "counters"))
    return reader.text("name", None), _counters(reader, unsupported)


def _use(reader: Reader, unsupported: list[str]) -> CounterUse:
    unsupported.extend(reader.unknown("counterSet", "counters"))
    return CounterUse(reader.text("counterSet", None), _counters(reader, unsupported))


def _counters(reader: Reader, unsupported: list[str]) -> dict[str, Quantity]:
    counters = reader.obj("counters")
    return {sys.intern(str(name)): _value(counters.obj(str(name)), unsupported) for name in counters.data}


def _value(reader: Reader, unsupported: list[str], *known: str) -> Quantity:
    """The value of a counter or capacity."""
    unsupported.extend(reader.unknown("value", *known))
    return reader.quantity("value")


def _capacity(reader: Reader, unsupported: list[str]) -> Capacity:
    value = _value(reader, unsupported, "requestPolicy")
    policy = reader.maybe("requestPolicy")
    return Capacity(value, _policy(policy, unsupported) if policy is not None else None)


def _policy(reader: Reader, unsupported: list[str]) -> RequestPolicy:
    unsupported.extend(reader.unknown("default", "validValues", "validRange"))
    limits = reader.maybe("validRange")
    if limits is not None:
        unsupported.extend(limits.unknown("min", "max", "step"))

    def bound(name: str) -> Quantity | None:
        return limits.quantity(name) if limits is not None and limits.has(name) else None

    step = bound("step")
    if step is not None and step.nano <= 0:
        raise reader.fail("validRange.step", "is not positive")
    if step is not None and bound("min") is None:
        raise reader.fail("validRange.min", "is missing")
    return RequestPolicy(
        default=reader.quantity("default") if reader.has("default") else None,
        valid_values=tuple(
            reader.as_quantity(f"validValues[{i}]", value)
            for i, value in enumerate(reader.items("validValues"))
        ),
        minimum=bound("min"),
        maximum=bound("max"),
        step=step,
        has_range=limits is not None,
    )
