"""The part of ``capacity`` that says who uses the devices: the flags ``--group-by`` and ``--namespace``."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from sharing_affinity.api import Quantity
from sharing_affinity.api.keys import some
from sharing_affinity.api.name_order import natural_order
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.engine.reports.capacity import DeviceUse
from sharing_affinity.engine.reports.interface import Reports
from sharing_affinity.engine.reports.usage import Field, Group, Source, attributes_of
from sharing_affinity.process.command_errors import suggestion


class Usage:
    """Sums up the pods, devices and capacity in use, for each group of ``capacity --group-by``.

    The sums are taken in the constructor. ``fields`` are what to group by. A ``namespace`` limits the sums,
    and is the only group if there are no ``fields``. ``warnings`` names the fields that no pod or device has.
    """

    def __init__(
        self, reports: Reports, devices: Sequence[DeviceUse], fields: Sequence[Field], namespace: str
    ) -> None:
        self._namespace = namespace
        self._fields = list(dict.fromkeys(fields))
        if namespace and not fields:
            self._fields = [Field(Source.NAMESPACE)]
        self._devices: dict[str, list[DeviceUse]] = defaultdict(list)
        if self._fields:
            for device in devices:
                self._devices[device.id[0]].append(device)
        self._groups = {
            driver: reports.usage_by(own, self._fields, namespace) for driver, own in self._devices.items()
        }
        self.warnings = list(self._missing_fields(reports, devices))

    def add_to(self, report: JSON) -> None:
        """Add the field ``usage`` to each driver of a report, and remove the entries of other namespaces."""
        if not self._fields:
            return
        if self._namespace:
            report["namespace"] = self._namespace
        for entry in report["drivers"]:
            groups = self._groups.get(entry["driver"], {})
            entry["usage"] = [
                {"group": dict(zip(map(str, self._fields), values, strict=True)), **_figures(groups[values])}
                for values in sorted(groups, key=lambda values: [natural_order(v or "") for v in values])
            ]
            if self._namespace:
                self._narrow(entry)

    def _narrow(self, entry: JSON) -> None:
        """Keep only the namespace's locks, lock limit and pods in a driver's entry of the report."""
        locks = {
            device.occupancy.keys
            for device in self._devices[entry["driver"]]
            if any(hold.namespace == self._namespace for hold in device.occupancy.holds)
        }
        entry["locks"] = [one for one in entry["locks"] if tuple(one["lock"].items()) in locks]
        if "notAccepted" in entry:
            entry["notAccepted"] = [one for one in entry["notAccepted"] if tuple(one.items()) in locks]
        if "lockLimits" in entry:
            entry["lockLimits"] = [one for one in entry["lockLimits"] if one["namespace"] == self._namespace]
        if pods := [one for one in entry.pop("shortOfRoom", ()) if one["namespace"] == self._namespace]:
            entry["shortOfRoom"] = pods

    def _missing_fields(self, reports: Reports, devices: Sequence[DeviceUse]) -> Iterator[str]:
        groups = [pair for of_driver in self._groups.values() for pair in of_driver.items()]
        for index, field in enumerate(self._fields):
            if any(values[index] is not None for values, _ in groups):
                continue
            if field.source is Source.LABEL and any(group.pods for _, group in groups):
                yield f'no pod with a device has the label "{field.name}"'
            elif field.source is Source.ATTRIBUTE:
                known = sorted(
                    {name for one in attributes_of(reports.pools, devices).values() for name in one}
                )
                hint = suggestion(field.name, known)
                if known and not hint:
                    hint = f" (found: {some(known, 20)})"
                yield f'no device has the attribute "{field.name}"{hint}'


def _figures(group: Group) -> JSON:
    return {
        "pods": len(group.pods),
        "devices": {"used": len(group.devices), "total": group.total_devices},
        "capacity": {
            name: {"used": str(Quantity(group.amounts[name], total.form)), "total": str(total)}
            for name, total in group.totals.items()
        },
    }
