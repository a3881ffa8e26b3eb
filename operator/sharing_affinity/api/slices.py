"""Views of ResourceSlices and their devices. The attributes and capacities that CEL uses stay raw JSON."""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import blake2b
from typing import Any, Final

from sharing_affinity.api.extractors import Extractor, read_extractors
from sharing_affinity.api.meta import ObjectMeta, read_meta
from sharing_affinity.api.quantity import ZERO, Quantity
from sharing_affinity.api.reader import Reader
from sharing_affinity.api.selectors import NodeSelector, read_node_selector, unknown_in_node_selector
from sharing_affinity.api.taints import Taint, read_taint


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


_SLICE_FIELDS: Final = (
    "driver", "pool", "nodeName", "nodeSelector", "allNodes", "perDeviceNodeSelection", "devices",
    "sharedCounters", "sharingAffinity",
)  # fmt: skip
_DEVICE_FIELDS: Final = (
    "name", "attributes", "capacity", "allowMultipleAllocations", "taints", "consumesCounters", "nodeName",
    "nodeSelector", "allNodes", "bindsToNode", "bindingConditions", "bindingFailureConditions",
)  # fmt: skip


def parse_slice(raw: object) -> ResourceSlice:
    """A ResourceSlice v1. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "ResourceSlice")
    spec = root.obj("spec")
    pool = spec.obj("pool")
    unsupported = [*spec.unknown(*_SLICE_FIELDS), *pool.unknown("name", "generation", "resourceSliceCount")]
    return ResourceSlice(
        meta=read_meta(root),
        driver=sys.intern(spec.text("driver", None)),
        pool=sys.intern(pool.text("name", None)),
        generation=pool.integer("generation"),
        count=pool.integer("resourceSliceCount", None),
        node_name=sys.intern(spec.text("nodeName")),
        node_selector=_node_selector(spec, unsupported),
        all_nodes=spec.flag("allNodes"),
        per_device=spec.flag("perDeviceNodeSelection"),
        devices=spec.many("devices", _device),
        counter_sets=spec.many("sharedCounters", lambda r: _counter_set(r, unsupported)),
        extractors=read_extractors(spec, unsupported),
        unsupported=tuple(unsupported),
    )


def _device(reader: Reader) -> Device:
    unsupported = list(reader.unknown(*_DEVICE_FIELDS))
    attributes, capacity = reader.obj("attributes"), reader.obj("capacity")
    for name in attributes.data:
        unsupported.extend(_check_attribute(attributes.obj(str(name))))
    for taint in reader.each("taints"):
        unsupported.extend(taint.unknown("key", "value", "effect", "timeAdded"))
    counters = []
    for use in reader.each("consumesCounters"):
        unsupported.extend(use.unknown("counterSet", "counters"))
        counters.append(CounterUse(use.text("counterSet", None), _counters(use, unsupported)))
    conditions = reader.texts("bindingConditions") if reader.has("bindingConditions") else None
    allow_multiple = reader.flag("allowMultipleAllocations")
    visible = (attributes.data, capacity.data, allow_multiple)
    return Device(
        name=sys.intern(reader.text("name", None)),
        attributes=attributes.data,
        capacity_json=capacity.data,
        capacity={
            sys.intern(str(name)): _capacity(capacity.obj(str(name)), unsupported) for name in capacity.data
        },
        allow_multiple=allow_multiple,
        taints=reader.many("taints", read_taint),
        counters=tuple(counters),
        node_name=sys.intern(reader.text("nodeName")),
        node_selector=_node_selector(reader, unsupported),
        all_nodes=reader.flag("allNodes"),
        binds_to_node=reader.flag("bindsToNode"),
        binding_conditions=conditions,
        binding_failure_conditions=reader.texts("bindingFailureConditions"),
        content=_digest(visible),
        unsupported=tuple(unsupported),
    )


def _digest(value: object) -> bytes:
    return blake2b(json.dumps(value, sort_keys=True, default=str).encode(), digest_size=16).digest()


def _check_attribute(attribute: Reader) -> tuple[str, ...]:
    """Check the value of an attribute. Unknown types are reported as unsupported."""
    unknown = attribute.unknown("string", "int", "bool", "version")
    present = [kind for kind in ("string", "int", "bool", "version") if attribute.has(kind)]
    if len(present) != 1 and not unknown:
        raise attribute.fail("", "has not exactly one value")
    for kind in present:
        if kind == "int":
            attribute.integer(kind)
        elif kind == "bool":
            attribute.flag(kind)
        else:
            attribute.text(kind)
    return unknown


def _node_selector(reader: Reader, unsupported: list[str]) -> NodeSelector | None:
    selector = reader.maybe("nodeSelector")
    if selector is None:
        return None
    unsupported.extend(unknown_in_node_selector(selector))
    return read_node_selector(selector)


def _counter_set(reader: Reader, unsupported: list[str]) -> tuple[str, dict[str, Quantity]]:
    unsupported.extend(reader.unknown("name", "counters"))
    return reader.text("name", None), _counters(reader, unsupported)


def _counters(reader: Reader, unsupported: list[str]) -> dict[str, Quantity]:
    counters = reader.obj("counters")
    return {sys.intern(str(name)): _value(counters.obj(str(name)), unsupported) for name in counters.data}


def _value(reader: Reader, unsupported: list[str], *known: str) -> Quantity:
    """The value of a counter or capacity. An unknown field may stand in its place."""
    unknown = reader.unknown("value", *known)
    unsupported.extend(unknown)
    return ZERO if unknown and not reader.has("value") else reader.quantity("value")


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
