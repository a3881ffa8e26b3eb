"""Views of ResourceClaims and their allocations."""

import sys
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.dra.classes import (
    FROM_CLAIM,
    FROM_CLASS,
    DeviceConfig,
    read_config,
    read_configs,
    read_selectors,
)
from sharing_affinity.api.dra.taints import Toleration, read_toleration
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.frozen import constructor
from sharing_affinity.api.parsing.meta import ObjectMeta, read_meta
from sharing_affinity.api.parsing.quantity import Quantity
from sharing_affinity.api.parsing.reader import Reader, once, shared
from sharing_affinity.api.parsing.selectors import NodeSelector, read_node_selector
from sharing_affinity.api.stored import marks, record
from sharing_affinity.api.stored.record import Record

_STRATEGIES: Final = (names.CAN_SET_LOCK, names.NEVER_SET_LOCK)


@dataclass(frozen=True, slots=True)
class RequestSpec:
    """A request, or an alternative of one."""

    device_class: str
    selectors: tuple[str, ...]
    mode: str
    count: int
    admin: bool
    tolerations: tuple[Toleration, ...]
    capacity: Mapping[str, Quantity]


@dataclass(frozen=True, slots=True)
class SubRequest:
    """An alternative of a firstAvailable request."""

    name: str
    spec: RequestSpec


@dataclass(frozen=True, slots=True)
class DeviceRequest:
    """A request: either ``exactly`` one spec, or the first possible one of ``first_available``."""

    name: str
    exactly: RequestSpec | None
    first_available: tuple[SubRequest, ...] = ()

    def alternatives(self) -> tuple[tuple[str, RequestSpec], ...]:
        """The name in the allocation result, and the spec, of each alternative."""
        if self.exactly is not None:
            return ((self.name, self.exactly),)
        return tuple((f"{self.name}/{sub.name}", sub.spec) for sub in self.first_available)


@dataclass(frozen=True, slots=True)
class Constraint:
    """A matchAttribute constraint, or distinctAttribute with ``distinct``. Empty ``requests`` means all."""

    requests: tuple[str, ...]
    attribute: str
    distinct: bool


@dataclass(frozen=True, slots=True)
class AllocationResult:
    """An allocated device. ``share_id`` is empty if the device is not shared.

    A negative consumed capacity is ignored, so that it cannot add capacity to a device.
    """

    request: str
    driver: str
    pool: str
    device: str
    admin: bool
    share_id: str
    consumed: Mapping[str, Quantity]

    @property
    def identity(self) -> tuple[str, str, str, str, str]:
        return (self.request, self.driver, self.pool, self.device, self.share_id)


@dataclass(frozen=True, slots=True)
class Allocation:
    """A stored ``status.allocation``."""

    results: tuple[AllocationResult, ...]
    configs: tuple[DeviceConfig, ...]
    node_selector: NodeSelector | None
    timestamp: str
    binding_conditions: bool = False
    unsupported: tuple[str, ...] = ()
    skips_node_operations: bool = False

    @property
    def node(self) -> str | None:
        """The node, if the allocation is for a single one."""
        return self.node_selector.single_node() if self.node_selector is not None else None

    def fits(self, written: Record) -> bool:
        """Whether a record belongs to this allocation."""
        return record.matches(written, self.timestamp, [result.identity for result in self.results])


@dataclass(frozen=True, slots=True)
class Claim:
    """A ResourceClaim. ``owner_pod`` is the UID of the pod it was generated for, or empty."""

    meta: ObjectMeta
    owner_pod: str
    requests: tuple[DeviceRequest, ...]
    constraints: tuple[Constraint, ...]
    configs: tuple[DeviceConfig, ...]
    allocation: Allocation | None
    reserved_for: tuple[str, ...]
    record: Record | None
    pod_claim_name: str
    unsupported: tuple[str, ...] = ()
    finalizers: tuple[str, ...] = ()
    annotated: bool = False
    """Whether the claim has a record annotation, valid or not."""
    only_joins: bool = False
    """The strategy NeverSetLock: the claim gets only devices that are locked to its keys already."""
    unknown_strategy: str | None = None
    """The value of the strategy label, if it names no strategy."""
    not_ready: tuple[tuple[str, str, str], ...] = ()
    """Driver, pool and name of the devices for which the driver reports Ready=False."""
    owner_name: str = ""
    """The name of the pod with the UID `owner_pod`."""

    @property
    def key(self) -> tuple[str, str]:
        return self.meta.key


_new_claim: Final = constructor(Claim)
_new_allocation: Final = constructor(Allocation)
_new_result: Final = constructor(AllocationResult)


def parse_claim(raw: object) -> Claim:
    """A ResourceClaim v1. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "ResourceClaim")
    metadata, status = root.obj("metadata"), root.obj("status")
    spec = _read_spec(root.obj("spec"))
    annotations = metadata.text_map("annotations")
    text = annotations.get(names.RECORD_ANNOTATION)
    strategy = metadata.obj("labels").data.get(names.STRATEGY_LABEL, names.CAN_SET_LOCK)
    owner_uid, owner_name = _owner_pod(metadata)
    return _new_claim(
        meta=read_meta(root),
        owner_pod=owner_uid,
        owner_name=owner_name,
        requests=spec.requests,
        constraints=spec.constraints,
        configs=spec.configs,
        allocation=_allocation(status.obj("allocation")) if status.has("allocation") else None,
        reserved_for=_consumers(status),
        record=record.decode(text) if text is not None else None,
        pod_claim_name=shared(annotations.get(names.POD_CLAIM_ANNOTATION, "")),
        unsupported=spec.unsupported,
        finalizers=tuple(map(shared, metadata.texts("finalizers"))),
        annotated=text is not None,
        only_joins=strategy == names.NEVER_SET_LOCK,
        unknown_strategy=None if strategy in _STRATEGIES else str(strategy),
        not_ready=_not_ready(status) if "devices" in status.data else (),
    )


def _not_ready(status: Reader) -> tuple[tuple[str, str, str], ...]:
    return tuple(
        (device.text("driver"), device.text("pool"), device.text("device"))
        for device in status.each("devices")
        for condition in device.each("conditions")
        if condition.data.get("type") == "Ready" and condition.data.get("status") == "False"
    )


def _consumers(status: Reader) -> tuple[str, ...]:
    """Return the UIDs in ``reservedFor``. A pod counts as reserved while a guard stands for it."""
    uids = tuple(r.text("uid") for r in status.each("reservedFor"))
    if marks.GUARD not in uids:
        return uids
    return (*(pod["uid"] for pod in marks.stood_for(status.items("reservedFor"))), *uids)


class _ClaimSpec(NamedTuple):
    requests: tuple[DeviceRequest, ...]
    constraints: tuple[Constraint, ...]
    configs: tuple[DeviceConfig, ...]
    unsupported: tuple[str, ...]


def _claim_spec(spec: Reader) -> _ClaimSpec:
    devices = spec.obj("devices")
    unsupported: list[str] = [*spec.unknown("devices"), *devices.unknown("requests", "constraints", "config")]
    requests = devices.many("requests", lambda r: _request(r, unsupported))
    seen: set[str] = set()
    for request in requests:
        if request.name in seen:
            raise devices.fail("requests", f"name {request.name!r} is used twice")
        seen.add(request.name)
    constraints = devices.many("constraints", lambda r: _constraint(r, unsupported))
    configs = read_configs(devices, FROM_CLAIM, unsupported)
    return _ClaimSpec(requests, constraints, configs, tuple(unsupported))


_read_spec: Final = once(_claim_spec, "spec")


def parse_allocation(raw: object, claim_name: str = "") -> Allocation:
    """Parse a ``status.allocation``."""
    if not isinstance(raw, Mapping):
        raise Reader({}, "", ("ResourceClaim", "", claim_name)).fail("status.allocation", "is not an object")
    return _allocation(Reader(raw, "status.allocation", ("ResourceClaim", "", claim_name)))


def parse_held_claim(raw: object) -> Claim | None:
    """Read only the allocation of an invalid claim, so that it keeps its devices."""
    try:
        root = Reader.document_of(raw, "ResourceClaim")
        status = root.obj("status")
        if not status.has("allocation"):
            return None
        return Claim(read_meta(root), "", (), (), (), _salvaged(status), (), None, "", ("spec",))
    except BadObject:
        return None


def _salvaged(status: Reader) -> Allocation:
    """The allocation, without its configs if these are invalid. Then the keys of the claim are unknown."""
    stored = status.obj("allocation")
    try:
        return parse_allocation(stored.data)
    except BadObject:
        devices = {"results": stored.obj("devices").items("results")}
        return parse_allocation({**stored.data, "devices": devices})


def _owner_pod(metadata: Reader) -> tuple[str, str]:
    for owner in metadata.each("ownerReferences"):
        if owner.flag("controller") and owner.text("kind") == "Pod":
            return owner.text("uid"), owner.text("name")
    return "", ""


def _request(reader: Reader, unsupported: list[str]) -> DeviceRequest:
    unsupported.extend(reader.unknown("name", "exactly", "firstAvailable"))
    name = reader.text("name", None)
    exactly = reader.maybe("exactly")
    subrequests = reader.many(
        "firstAvailable", lambda r: SubRequest(r.text("name", None), _request_spec(r, unsupported, True))
    )
    if exactly is not None and subrequests:
        raise reader.fail("", "has both exactly and firstAvailable")
    if exactly is None and not subrequests:
        # An unknown type of request, which no device can serve.
        unsupported.append(reader.at("exactly"))
    return DeviceRequest(name, _request_spec(exactly, unsupported, False) if exactly else None, subrequests)


_SPEC_FIELDS: Final = (
    "name", "deviceClassName", "selectors", "allocationMode", "count", "adminAccess", "tolerations",
    "capacity",
)  # fmt: skip


def _request_spec(reader: Reader, unsupported: list[str], sub: bool) -> RequestSpec:
    unsupported.extend(reader.unknown(*_SPEC_FIELDS))
    if sub and reader.flag("adminAccess"):
        unsupported.append(reader.at("adminAccess"))
    selectors = read_selectors(reader, unsupported)
    mode = reader.text("allocationMode") or "ExactCount"
    if mode not in ("ExactCount", "All"):
        unsupported.append(reader.at("allocationMode"))
    count = reader.integer("count")
    if count < 0:
        raise reader.fail("count", "is negative")
    capacity = reader.obj("capacity")
    unsupported.extend(capacity.unknown("requests"))
    return RequestSpec(
        device_class=reader.text("deviceClassName"),
        selectors=selectors,
        mode=mode,
        count=count or (1 if mode == "ExactCount" else 0),
        admin=False if sub else reader.flag("adminAccess"),
        tolerations=reader.many("tolerations", lambda r: read_toleration(r, unsupported)),
        capacity=capacity.quantities("requests"),
    )


def _constraint(reader: Reader, unsupported: list[str]) -> Constraint:
    unsupported.extend(reader.unknown("requests", "matchAttribute", "distinctAttribute"))
    match, distinct = reader.text("matchAttribute"), reader.text("distinctAttribute")
    if not match and not distinct:
        unsupported.append(reader.path)
    return Constraint(reader.texts("requests"), match or distinct, not match)


_RESULT_FIELDS: Final = (
    "request", "driver", "pool", "device", "adminAccess", "shareID", "consumedCapacity", "tolerations",
    "bindingConditions", "bindingFailureConditions", "skipNodeOperations",
)  # fmt: skip


def _allocation(reader: Reader) -> Allocation:
    devices = reader.obj("devices")
    results = tuple(devices.each("results"))
    configs = devices.many("config", _read_config)
    selector = reader.maybe("nodeSelector")
    return _new_allocation(
        results=tuple(map(_result, results)),
        configs=tuple(config for config, _ in configs),
        node_selector=_read_selector(selector) if selector is not None else None,
        timestamp=shared(reader.text("allocationTimestamp")),
        binding_conditions=any(r.items("bindingConditions") for r in results),
        unsupported=(
            *reader.unknown("devices", "nodeSelector", "allocationTimestamp"),
            *devices.unknown("results", "config"),
            *(path for result in results for path in result.unknown(*_RESULT_FIELDS)),
            *(path for _, paths in configs for path in paths),
        ),
        skips_node_operations=any(r.items("skipNodeOperations") for r in results),
    )


def _allocated_config(reader: Reader) -> tuple[DeviceConfig, tuple[str, ...]]:
    """A config of an allocation, and its unknown fields."""
    unsupported: list[str] = []
    config = read_config(
        reader, FROM_CLASS if reader.text("source") == FROM_CLASS else FROM_CLAIM, unsupported
    )
    return config, tuple(unsupported)


_read_config: Final = once(_allocated_config, "status.allocation.devices.config")
_read_selector: Final = once(read_node_selector)


def _consumed(result: Reader) -> Mapping[str, Quantity]:
    amounts = result.quantities("consumedCapacity")
    return {sys.intern(name): amount for name, amount in amounts.items() if amount.nano >= 0}


_read_consumed: Final = once(_consumed, only={"consumedCapacity": None})


def _result(reader: Reader) -> AllocationResult:
    return _new_result(
        request=sys.intern(reader.text("request")),
        driver=sys.intern(reader.text("driver", None)),
        pool=sys.intern(reader.text("pool", None)),
        device=sys.intern(reader.text("device", None)),
        admin=reader.flag("adminAccess"),
        share_id=reader.text("shareID"),
        consumed=_read_consumed(reader),
    )
