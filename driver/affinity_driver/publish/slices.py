"""The slices of a pool; pure.

A pool has ResourceSlices with the devices and SharingAffinitySlices with the extractors, all of one
generation. Each SharingAffinitySlice counts the slices of both kinds; a ResourceSlice counts the
ResourceSlices. Schedulers try devices in the order of slices, so both are sorted, and equal pools give
equal slices.
"""

import hashlib
import json
import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from affinity_driver.json_types import JsonObject
from affinity_driver.profiles.base import Device
from sharing_affinity.api import Extractor, names
from sharing_affinity.api.extractors import extractor_problems
from sharing_affinity.api.parsing import quantity
from sharing_affinity.api.sharing.last_settings import KEEPS_SETTING

RESOURCE_SLICES = "/apis/resource.k8s.io/v1/resourceslices"
METADATA_SLICES = f"/apis/{names.API_VERSION}/{names.SLICE_PLURAL}"
MAX_DEVICES, MAX_DEVICES_TAINTED = 128, 64
"""Devices in one ResourceSlice; fewer if any has taints or attributes with lists (resource/v1/types.go)."""
MAX_NAME = 253
_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
MAX_ATTRIBUTES = 32
MAX_TAINTS = 16
"""Limits of resource/v1/types.go."""


@dataclass(frozen=True, slots=True)
class Pool:
    """What to publish. If ``fenced``, devices have the taint that keeps kube-scheduler away."""

    driver: str
    node: str
    node_uid: str
    devices: tuple[Device, ...]
    extractors: tuple[Extractor, ...] = ()
    fenced: bool = True
    keeps_setting: bool = False


@dataclass(frozen=True, slots=True)
class Member:
    """One slice of the pool, without its generation."""

    collection: str
    name: str
    body: JsonObject

    def with_generation(self, generation: int) -> JsonObject:
        spec = self.body["spec"]
        return {**self.body, "spec": {**spec, "pool": {**spec["pool"], "generation": generation}}}


def members(pool: Pool) -> tuple[Member, ...]:
    """The SharingAffinitySlices, then the ResourceSlices. A pool without devices has an empty one."""
    size = MAX_DEVICES_TAINTED if pool.fenced or any(map(_limited, pool.devices)) else MAX_DEVICES
    ordered = [_device(device, pool.fenced) for device in sorted(pool.devices, key=lambda d: natural(d.name))]
    devices = [{"devices": part} for part in _chunks(ordered, size) or [[]]]
    hint = {KEEPS_SETTING: True} if pool.keeps_setting else {}
    metadata = [
        {**hint, "sharingAffinity": [extractor.as_json() for extractor in part]}
        for part in per_slice(pool.extractors)
    ]
    total = len(devices) + len(metadata)
    return (
        *(_member(pool, METADATA_SLICES, i, total, content) for i, content in enumerate(metadata)),
        *(_member(pool, RESOURCE_SLICES, i, len(devices), content) for i, content in enumerate(devices)),
    )


def member_name(index: int, driver: str, pool: str) -> str:
    """The name of a pool's slice: stable, unique, and sorted by index; with a hash if it is too long."""
    readable = f"{index:05x}-{driver}-{pool}"
    if len(readable) <= MAX_NAME and re.fullmatch(r"[a-z0-9.-]+", readable):
        return readable
    digest = hashlib.sha256(f"{driver}\0{pool}".encode()).hexdigest()[:16]
    stem = re.sub(r"[^a-z0-9.-]+", "-", readable.lower())[: MAX_NAME - 17].rstrip(".-")
    return f"{stem}-{digest}"


def per_slice(extractors: Sequence[Extractor]) -> list[list[Extractor]]:
    """The extractors of each SharingAffinitySlice, sorted by name."""
    return _chunks(sorted(extractors, key=lambda extractor: extractor.name), names.MAX_EXTRACTORS_PER_SLICE)


def problems(pool: Pool) -> list[str]:
    """What the API server would refuse: a refusal between two writes would leave an incomplete pool."""
    found = []
    for name, times in Counter(device.name for device in pool.devices).items():
        if times > 1:
            found.append(f"device {name!r} is listed {times} times")
    for device in pool.devices:
        found += device_problems(device)
    return found + extractor_problems(pool.extractors)


def device_problems(device: Device) -> list[str]:
    """What the API server would refuse in one device."""
    try:
        json.dumps(_device(device, fenced=False))
        typed = all(isinstance(value, dict) for value in (*device.attributes.values(), *device.taints))
        for value in device.capacity.values():
            quantity.parse(str(value["value"]))
    except (TypeError, ValueError, AttributeError, KeyError) as error:
        return [f"device {device.name!r} is malformed: {error}"]
    found = []
    if not typed:
        found.append(f'device {device.name!r}: attributes and taints must be dicts, such as {{"int": 1}}')
    if not _LABEL.fullmatch(device.name):
        found.append(f"device name {device.name!r} is not a DNS label")
    if len(device.attributes) + len(device.capacity) > MAX_ATTRIBUTES:
        found.append(f"device {device.name!r} has more than {MAX_ATTRIBUTES} attributes and capacities")
    if len(device.taints) >= MAX_TAINTS:
        found.append(f"device {device.name!r} has more than {MAX_TAINTS - 1} taints of its own")
    for name, value in device.capacity.items():
        if device.shareable != ("requestPolicy" in value):
            rule = "shareable devices need a requestPolicy, others cannot have one"
            found.append(f"device {device.name!r}: capacity {name!r}: {rule}")
    return found


def natural(name: str) -> tuple[tuple[int, int | str], ...]:
    """A sort key that puts ``eth2`` before ``eth10``."""
    return tuple((0, int(part)) if part.isdigit() else (1, part) for part in re.findall(r"\d+|\D+", name))


def _device(device: Device, fenced: bool) -> JsonObject:
    fence = [{"key": names.FENCE_KEY, "effect": names.FENCE_EFFECT}] if fenced else []
    body = {
        "name": device.name,
        "attributes": device.attributes,
        "capacity": device.capacity,
        "allowMultipleAllocations": device.shareable,
        "taints": [*device.taints, *fence],
    }
    return {field: value for field, value in body.items() if value}


def _member(pool: Pool, collection: str, index: int, count: int, content: JsonObject) -> Member:
    devices = collection == RESOURCE_SLICES
    name = member_name(index, pool.driver, pool.node)
    owner = {"apiVersion": "v1", "kind": "Node", "name": pool.node, "uid": pool.node_uid, "controller": True}
    body = {
        "apiVersion": names.RESOURCE_API_VERSION if devices else names.API_VERSION,
        "kind": "ResourceSlice" if devices else names.SLICE_KIND,
        "metadata": {"name": name, "ownerReferences": [owner]},
        "spec": {
            "driver": pool.driver,
            "nodeName": pool.node,
            "pool": {"name": pool.node, "resourceSliceCount": count},
            **content,
        },
    }
    return Member(collection, name, body)


def _limited(device: Device) -> bool:
    values = [value for attribute in device.attributes.values() for value in attribute.values()]
    return bool(device.taints) or any(isinstance(value, list) for value in values)


def _chunks[T](items: Sequence[T], size: int) -> list[list[T]]:
    return [list(items[start : start + size]) for start in range(0, len(items), size)]
