"""Describes for ``explain`` how full the devices of running pods are, and who else uses them."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from sharing_affinity.api.keys import some

COLUMNS: Final = ("USED", "NEIGHBOURS")
_PARTIAL: Final = (
    "USED and further neighbours are unknown without the ResourceSlices and the claims of all namespaces, "
    "and so are the taints of a broken device; an administrator's `explain` shows them"
)
_SIMULATED: Final = "USED and NEIGHBOURS count {} pending pod(s) that would get these devices"


def cells(
    device: Mapping[str, Any] | None, own: Collection[tuple[str, str]], *, wide: bool
) -> tuple[str, str]:
    """Fill `COLUMNS` for a device. ``own`` are the pods that are explained, and so are no neighbours."""
    if device is None:
        return "-", "-"
    namespace, _ = next(iter(own))  # the pods of one answer have one namespace
    others = [
        one
        for one in device["neighbours"]
        if one["kind"] != "Pod" or (one["namespace"], one["name"]) not in own
    ]
    counts = Counter(_name(one if wide else one.get("workload", one), namespace) for one in others)
    names = [name if count == 1 else f"{name} ({count})" for name, count in sorted(counts.items())]
    nobody = "none seen" if "moreNeighboursPossible" in device else "none"
    return _used(device), (", ".join(names) if wide else some(names)) or nobody


def notes(pods: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yield what a reader has to know to trust the cells."""
    devices = [device for pod in pods for device in pod["devices"]]
    if any("moreNeighboursPossible" in device for device in devices):
        yield _PARTIAL
    found = (one for device in devices for one in device.get("neighbours", ()))
    if simulated := {(one["namespace"], one["name"]) for one in found if "simulated" in one}:
        yield _SIMULATED.format(len(simulated))


def _name(one: Mapping[str, str], namespace: str) -> str:
    kind = "claim:" if one["kind"] == "ResourceClaim" else ""
    return kind + (one["name"] if one["namespace"] == namespace else f"{one['namespace']}/{one['name']}")


def _used(device: Mapping[str, Any]) -> str:
    """Give the amounts as ``locks`` does: those that claims consume, with names if there are several."""
    if "dedicated" in device:
        return "all"
    if device["capacity"] is None:
        return "unknown"
    used = {
        name: f"{one['consumed']}/{one['total']}"
        for name, one in device["capacity"].items()
        if one["consumed"] != "0"
    }
    return ", ".join(f"{name} {text}" if len(used) > 1 else text for name, text in used.items()) or "-"
