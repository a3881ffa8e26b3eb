"""How much capacity a request consumes on a device (KEP-5075), by upstream's arithmetic.

For each capacity of the device, a request consumes the amount that it names, rounded by the request policy;
otherwise the default of the policy; otherwise the whole capacity. Amounts are exact. Only steps are computed
in int64, like upstream: in thousandths if all values are whole thousandths, otherwise in whole units. An
amount that does not fit into int64 makes the node unsuitable, not only the device.

Since 1.38 a request may spell a capacity differently than the device, and admin access consumes nothing.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/dynamic-resource-allocation/structured/internal/incubating/consumable_capacity.go
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from sharing_affinity.api import Device, Quantity, RequestSpec
from sharing_affinity.api.dra.capacity_names import other_spelling
from sharing_affinity.api.dra.slices import Capacity, RequestPolicy
from sharing_affinity.api.kubernetes_version import V1_38, KubernetesVersion
from sharing_affinity.api.parsing import quantity

type Amounts = Mapping[str, Quantity]
DEVICE: Final = 1_000_000
"""A whole device, in the unit of `share`."""


class CapacityError(Exception):
    """The consumed amount does not fit into int64, or is negative, or a request names a capacity twice."""


class Demand(NamedTuple):
    """The capacity that a request consumes on a device, or the ``problem`` that rules out this device."""

    amounts: Amounts
    problem: str = ""


def of_request(spec: RequestSpec, device: Device, driver: str, version: KubernetesVersion) -> Demand:
    """The demand of a request on a device, as this version computes it. Raises :class:`CapacityError`."""
    if version < V1_38:
        return demand(spec.capacity, device.capacity)
    capacities = device.distinct_capacity or device.capacity
    requested = as_published(spec.capacity, capacities, driver)
    if requested.keys() <= capacities.keys():
        for name, amount in requested.items():
            if amount.nano < 0:
                raise CapacityError(f"capacity {name}: the amount {amount} is negative")
        if spec.admin:
            short = lacking(requested, capacities)
            return Demand({}, f"has less than {requested[short]} of {short}" if short else "")
    return demand(requested, capacities)


def as_published(requested: Amounts, capacities: Mapping[str, Capacity], driver: str) -> Amounts:
    """Spell the names of a request as the device does. Raises :class:`CapacityError`."""
    if requested.keys() <= capacities.keys():
        return requested
    spelt = {}
    for name, amount in requested.items():
        other = other_spelling(name, driver)
        if name in capacities or other not in capacities:
            spelt[name] = amount
        elif other in requested:
            raise CapacityError(f"one request has the capacity {other} twice, also as {name}")
        else:
            spelt[other] = amount
    return spelt


def demand(requested: Amounts, capacities: Mapping[str, Capacity]) -> Demand:
    """How much a request consumes of every capacity of a device. Raises :class:`CapacityError`."""
    if not requested.keys() <= capacities.keys():
        return Demand({}, f"has no capacity {min(requested.keys() - capacities.keys())}")
    amounts = {}
    for name, capacity in capacities.items():
        amount = _consumed(requested.get(name), capacity, name)
        if amount.nano < 0:
            raise CapacityError(f"capacity {name}: the amount {amount} is negative")
        amounts[name] = amount
    for name, amount in amounts.items():
        if _violates(amount, capacities[name].policy):
            return Demand(amounts, f"does not allow {amount} of {name} (request policy)")
    return Demand(amounts)


def share(amounts: Amounts, device: Device) -> int:
    """The part of a device that these amounts take: the largest part of any capacity."""
    most = 0 if device.allow_multiple else DEVICE
    for name, capacity in device.capacity.items():
        if name in amounts and (size := capacity.value.nano):
            part = DEVICE * amounts[name].nano // size
            most = part if part > most else most
    return most if most < DEVICE else DEVICE


def lacking(amounts: Amounts, capacities: Mapping[str, Capacity], *used: Amounts) -> str:
    """Name the first capacity that is too small for ``amounts`` beside ``used``; empty if all fit."""
    for name, amount in amounts.items():
        total = amount.nano
        for consumed in used:
            if name in consumed:
                total += consumed[name].nano
        if total > capacities[name].value.nano:
            return name
    return ""


def _consumed(requested: Quantity | None, capacity: Capacity, name: str) -> Quantity:
    policy = capacity.policy
    if requested is None:
        return policy.default if policy is not None and policy.default is not None else capacity.value
    if policy is None:
        return requested
    if policy.minimum is not None:
        return _round_range(requested, policy, name)
    if policy.valid_values:
        return next((value for value in policy.valid_values if requested <= value), requested)
    return requested


def _round_range(requested: Quantity, policy: RequestPolicy, name: str) -> Quantity:
    minimum, step = policy.minimum, policy.step
    assert minimum is not None
    if requested < minimum:
        return minimum
    if step is None:
        return requested
    milli = _uses_milli(policy)
    if milli:
        amount = requested.exact_milli()
        if amount is None:
            raise CapacityError(f"capacity {name}: {requested} is not representable in thousandths")
        low, unit = minimum.milli, step.milli
    else:
        if requested.nano > quantity.INT64_MAX * quantity.NANO:
            raise CapacityError(f"capacity {name}: {requested} is beyond 64 bits")
        amount, low, unit = requested.value, minimum.value, step.value
    steps = -((low - amount) // unit)
    if low >= 0 and steps > (quantity.INT64_MAX - low) // unit:
        raise CapacityError(f"capacity {name}: {requested} rounded up to the next step is beyond 64 bits")
    total = low + unit * steps
    if not milli:
        return quantity.from_int(total, step.form)
    return quantity.from_milli(total, step.form)


def _uses_milli(policy: RequestPolicy) -> bool:
    """Whether every bound of the range is a whole number of thousandths within int64."""
    bounds = (policy.minimum, policy.maximum, policy.step)
    if any(bound is not None and bound.exact_milli() is None for bound in bounds):
        return False
    return policy.step is None or policy.step.milli >= 1


def _is_default(amount: Quantity, policy: RequestPolicy | None) -> bool:
    return policy is not None and policy.default is not None and amount == policy.default


def _violates(amount: Quantity, policy: RequestPolicy | None) -> bool:
    if policy is None or _is_default(amount, policy):
        return False
    if policy.has_range:
        if policy.maximum is not None and amount > policy.maximum:
            return True
        if policy.step is not None and policy.minimum is not None:
            if _uses_milli(policy):
                exact = amount.exact_milli()
                return exact is None or (exact - policy.minimum.milli) % policy.step.milli != 0
            return (amount.value - policy.minimum.value) % policy.step.value != 0
        return False
    return bool(policy.valid_values) and amount not in policy.valid_values
