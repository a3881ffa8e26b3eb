"""Adds up the pods, devices and capacity in use, by namespace, pod label or device attribute.

A device counts for each group that uses it. Capacity counts once, so the groups add up to the driver's used
capacity. If pods with different labels share a claim, its capacity counts for the first pod by name.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, NamedTuple, override

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import Quantity
from sharing_affinity.api.dra import capacity_names
from sharing_affinity.engine.reports.capacity import DeviceUse, Use, tally
from sharing_affinity.engine.reports.mixing import pods_of
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import PodKey, PoolId

type Values = tuple[str | None, ...]
"""One value for each `Field`. None stands for a missing label or attribute."""


class Source(StrEnum):
    NAMESPACE = "namespace"
    LABEL = "label"
    ATTRIBUTE = "attribute"


class Field(NamedTuple):
    """A field to group by. ``name`` is the key of a pod label, or the name of a device attribute."""

    source: Source
    name: str = ""

    @override
    def __str__(self) -> str:
        return f"{self.source}:{self.name}" if self.name else str(self.source)


@dataclass(slots=True)
class Group:
    """The pods, devices and capacity that one group uses, such as a namespace in a usage report.

    ``amounts`` are in billionths, by capacity name. The totals are those of all devices with the group's
    attribute values, also the idle ones.
    """

    total_devices: int
    totals: Mapping[str, Quantity]
    pods: set[PodKey] = field(default_factory=set)
    devices: set[DeviceId] = field(default_factory=set)
    amounts: Counter[str] = field(default_factory=Counter)


def consumed_by(hold: Hold, device: DeviceUse) -> Iterator[tuple[str, int]]:
    """Yield the name and the amount, in billionths, of each capacity that a claim uses on a device."""
    for name, total, _ in device.capacity:
        if not hold.share_id:
            yield name, total.nano
        elif (amount := capacity_names.find(hold.consumed, name, device.id[0])) is not None:
            yield name, amount.nano


def attributes_of(
    pools: Mapping[PoolId, Pool], devices: Iterable[DeviceUse]
) -> dict[DeviceId, Mapping[str, Any]]:
    """Return the raw attributes of the published devices in the pools of ``devices``."""
    wanted = {device.id[:2] for device in devices} & pools.keys()
    return {(*pool, one.name): one.device.attributes for pool in wanted for one in pools[pool].listed}


def grouped(
    state: ClusterState, devices: Sequence[DeviceUse], fields: Sequence[Field], namespace: str = ""
) -> dict[Values, Group]:
    """Group the use of one driver's devices by ``fields``. With a ``namespace``, only its claims count.

    Attribute values that only unused devices have get an empty group, so that no device model is missing.
    """
    attributes = attributes_of(state.pools, devices)
    alike: dict[Values, list[DeviceUse]] = defaultdict(list)
    for device in devices:
        published = attributes.get(device.id, {})
        alike[tuple(_attribute(one, published, device.id[0]) for one in fields)].append(device)
    groups: dict[Values, Group] = {}
    for of_device, among in alike.items():
        sums = tally(among)
        totals = {name: sums.amount(name, *Use) for name in sorted(sums.forms)}
        holds = [(d, hold) for d in among for hold in d.occupancy.holds if namespace in ("", hold.namespace)]
        if not holds and any(one.source is Source.ATTRIBUTE for one in fields):
            groups[of_device] = Group(len(among), totals)
        for device, hold in holds:
            pods = sorted(pods_of(state, hold), key=lambda pod: pod.key)
            for index, pod in enumerate(pods or [None]):
                values = _values(fields, of_device, hold.namespace, pod.labels if pod else {})
                if values not in groups:
                    groups[values] = Group(len(among), totals)
                groups[values].devices.add(device.id)
                if pod is not None:
                    groups[values].pods.add(pod.key)
                if index == 0:
                    groups[values].amounts.update(dict(consumed_by(hold, device)))
    return groups


def _attribute(by: Field, published: Mapping[str, Any], driver: str) -> str | None:
    """Return a device's attribute as text, or None if ``by`` names none of its attributes."""
    if by.source is not Source.ATTRIBUTE:
        return None
    # Like a capacity, an attribute may leave out the domain of its driver.
    typed = capacity_names.find(published, by.name, driver) or {}
    value = next((one for one in typed.values() if one is not None), None)
    if value is None:
        return None
    items = value if isinstance(value, list | tuple) else [value]
    return ",".join(str(item).lower() if isinstance(item, bool) else str(item) for item in items)


def _values(fields: Sequence[Field], of_device: Values, namespace: str, labels: Mapping[str, str]) -> Values:
    values = list(of_device)
    for index, one in enumerate(fields):
        if one.source is Source.NAMESPACE:
            values[index] = namespace
        elif one.source is Source.LABEL:
            values[index] = labels.get(one.name)
    return tuple(values)
