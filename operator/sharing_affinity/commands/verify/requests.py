"""Builds the selector and the capacity requests that put the claims of ``verify`` on one device."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from sharing_affinity.affinity.pools import PoolDevice
from sharing_affinity.allocator import capacity
from sharing_affinity.api import Device, Quantity
from sharing_affinity.api.dra.slices import Capacity
from sharing_affinity.api.parsing import quantity

type Amounts = Mapping[str, Quantity]


def selector(device: PoolDevice, among: Sequence[PoolDevice]) -> tuple[str, list[PoolDevice]]:
    """Build a CEL selector for a device from its attributes, because a selector cannot read the name.

    Returns the expression, and all devices that it selects.
    """
    driver = device.slice.driver
    terms = [f'device.driver == "{driver}" && device.allowMultipleAllocations']
    selected = [one for one in among if one.device.allow_multiple]
    while True:
        equal = {
            name: [one for one in selected if _value(one, name) == _value(device, name)]
            for name in sorted({name for one in selected for name in one.device.attributes})
            if name not in device.device.attributes or _value(device, name) is not None
        }
        best = min(equal, key=lambda name: len(equal[name]), default="")
        if not best or len(equal[best]) == len(selected):
            return " && ".join(terms), selected
        selected = equal[best]
        domain, _, name = best.rpartition("/")
        values, value = f'device.attributes["{domain or driver}"]', _value(device, best)
        present = f'"{name}" in {values}'
        literal = json.dumps(value, ensure_ascii=False)
        terms.append(f"!({present})" if value is None else f'{present} && {values}["{name}"] == {literal}')


def _value(device: PoolDevice, name: str) -> Any:
    """Return the value of a device attribute. None if the attribute is missing, a version or a list."""
    typed = device.device.attributes.get(name, {})
    return next((typed[kind] for kind in ("string", "int", "bool") if kind in typed), None)


def amounts(given: Sequence[Amounts], device: Device, driver: str) -> tuple[Amounts, Amounts] | str:
    """Return capacity requests with which two test claims fit on the device, or a text that says why none do.

    ``given`` has the user's requests. A capacity whose default leaves no room for two claims gets its
    smallest amount. The first claim has to fit twice, and beside the second. Otherwise a pod would wait for
    room, and not for the lock.
    """
    capacities = device.capacity
    try:
        defaults = capacity.demand({}, capacities).amounts
        large = (name for name, amount in defaults.items() if amount + amount > capacities[name].value)
        small = {name: _smallest(capacities[name]) for name in large}
        first, second = ({**small, **capacity.as_published(one, capacities, driver)} for one in given)
        demands = [capacity.demand(one, capacities) for one in (first, second)]
    except capacity.CapacityError as error:
        return f"cannot serve the claims: {error}"
    for demand in demands:
        if demand.problem:
            return demand.problem
        if short := capacity.lacking(demands[0].amounts, capacities, demand.amounts):
            need = f"{demands[0].amounts[short]} and {demand.amounts[short]} of {short}"
            return f"has no room for two claims: they need {need}, and it has {capacities[short].value}"
    return first, second


def _smallest(of: Capacity) -> Quantity:
    """Return the smallest amount above zero that the capacity's request policy allows."""
    policy = of.policy
    allowed = (policy.minimum, *policy.valid_values) if policy else ()
    step = policy.step if policy else None
    return min((one for one in allowed if one and one.nano > 0), default=step or quantity.parse("1"))
