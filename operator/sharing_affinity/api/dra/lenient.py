"""The most permissive reading of objects with unknown fields, for what kube-scheduler allocates.

The operator only foresees these allocations, to choose a node. It keeps the limits that it can read, such as
a device in use. All that an unknown field may change is assumed to fit, so such a field never blocks a pod.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from sharing_affinity.api.dra import capacity_names
from sharing_affinity.api.dra.claims import Claim, DeviceRequest, RequestSpec, SubRequest
from sharing_affinity.api.dra.slices import Capacity, Device, RequestPolicy, ResourceSlice
from sharing_affinity.api.parsing import quantity

_UNLIMITED: Final = Capacity(
    quantity.from_int(quantity.INT64_MAX), RequestPolicy(quantity.ZERO, (), None, None, None, False)
)
_ANY_DEVICE: Final = Device("*", {}, {}, {}, True, (), (), "", None, True, False, None, (), b"")
"""Stands for the devices of a slice that may list them in an unknown field."""


def lenient_slices(members: Sequence[ResourceSlice]) -> list[ResourceSlice]:
    """The slices of a pool. Each device gets the unknown fields of its slice in ``unsupported`` too."""
    paths = [path for member in members for path in member.unknown_fields()]
    counted = not any(".sharedCounters[" in path or ".consumesCounters[" in path for path in paths)
    return [_slice(replace(member, count=member.count or len(members)), counted) for member in members]


def _slice(member: ResourceSlice, counted: bool) -> ResourceSlice:
    devices = member.devices
    if member.unsupported and not devices and not member.counter_sets:
        devices = (replace(_ANY_DEVICE, name=f"{member.meta.name}/*"),)
    return replace(
        member,
        devices=tuple(_device(device, member, counted) for device in devices),
        counter_sets=member.counter_sets if counted else (),
        all_nodes=member.all_nodes or (not member.per_device and _may_be_anywhere(member)),
    )


def _device(device: Device, member: ResourceSlice, counted: bool) -> Device:
    unread = [n for n in device.capacity if any(f".capacity.{n}." in path for path in device.unsupported)]
    return replace(
        _with_unlimited(device, unread),
        counters=device.counters if counted else (),
        all_nodes=device.all_nodes or _may_be_anywhere(device),
        unsupported=(*member.unsupported, *device.unsupported),
    )


def _may_be_anywhere(part: ResourceSlice | Device) -> bool:
    """Whether an unknown field may say which nodes reach the devices."""
    if part.node_selector is not None:
        return any(".nodeSelector." in path for path in part.unsupported)
    return bool(part.unsupported) and not part.node_name


def _with_unlimited(device: Device, names: Iterable[str]) -> Device:
    unlimited = dict.fromkeys(names, _UNLIMITED)
    if not unlimited:
        return device
    return replace(device, capacity={**device.capacity, **unlimited}, distinct_capacity=None)


def lenient_device(device: Device, driver: str, spec: RequestSpec) -> Device:
    """A device with unknown fields, for a request. These fields may provide a capacity that it lacks."""
    lacking = (name for name in spec.capacity if capacity_names.find(device.capacity, name, driver) is None)
    return _with_unlimited(device, lacking)


def lenient_claim(claim: Claim) -> Claim:
    """A claim without constraints, and without the requests of an unknown form."""
    if not claim.unsupported:
        return claim
    known = (
        _request(request)
        if any(path.startswith(f"spec.devices.requests[{index}].") for path in claim.unsupported)
        else request
        for index, request in enumerate(claim.requests)
    )
    return replace(claim, requests=tuple(filter(None, known)), constraints=())


def _request(request: DeviceRequest) -> DeviceRequest | None:
    """A request with unknown fields needs one matching device at least."""
    specs = [spec for _, spec in request.alternatives()]
    if not specs or not all(spec.device_class for spec in specs):
        return None
    return DeviceRequest(
        request.name,
        request.exactly and _one(request.exactly),
        tuple(SubRequest(sub.name, _one(sub.spec)) for sub in request.first_available),
    )


def _one(spec: RequestSpec) -> RequestSpec:
    return replace(spec, mode="ExactCount", count=1)
