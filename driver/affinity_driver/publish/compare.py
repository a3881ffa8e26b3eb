"""Comparing slices that were sent with slices that the API server has stored; pure.

The server adds defaults and writes quantities in canonical form. If a feature gate is off, it silently
drops fields.
"""

from collections.abc import Iterable, Iterator

from affinity_driver.json_types import Json
from sharing_affinity.api.parsing import quantity

SERVER_ONLY = {"timeAdded"}
"""Fields that the server sets if they are missing."""
GATES = {
    "allowMultipleAllocations": "DRAConsumableCapacity",
    "requestPolicy": "DRAConsumableCapacity",
    "taints": "DRADeviceTaints",
}
"""The feature gate of each field that this driver publishes."""


def same(wanted: Json, existing: Json) -> bool:
    """Whether the existing value is the wanted one."""
    return next(differences(wanted, existing, exact=True), None) is None


def differences(
    sent: Json, stored: Json, path: str = "", exact: bool = False, quantities: bool = False
) -> Iterator[str]:
    """The paths (``spec.devices[0].taints``) where ``stored`` lacks or changes what was sent.

    If ``exact``, fields that only ``stored`` has are differences, too. Strings below ``capacity`` are
    ``quantities``.
    """
    if _empty(sent) and _empty(stored):
        return
    if isinstance(sent, dict) and isinstance(stored, dict):
        extra = stored.keys() - sent.keys() - SERVER_ONLY if exact else ()
        for key in (*sent, *extra):
            inner = f"{path}.{key}" if path else key
            yield from differences(
                sent.get(key), stored.get(key), inner, exact, quantities or key == "capacity"
            )
    elif isinstance(sent, list) and isinstance(stored, list):
        if len(sent) != len(stored):
            yield f"{path} ({len(sent)} sent, {len(stored)} stored)"
            return
        for index, (left, right) in enumerate(zip(sent, stored, strict=True)):
            yield from differences(left, right, f"{path}[{index}]", exact, quantities)
    elif not _equal(sent, stored, quantities):
        yield path


def gates_of(paths: Iterable[str]) -> list[str]:
    """The feature gates that explain dropped fields."""
    return sorted({gate for path in paths for field, gate in GATES.items() if field in path})


def _equal(left: Json, right: Json, quantities: bool) -> bool:
    if isinstance(left, bool) or isinstance(right, bool):
        return left is right
    if quantities and isinstance(left, str) and isinstance(right, str) and left != right:
        try:
            return quantity.parse(left) == quantity.parse(right)
        except quantity.QuantityError:
            return False
    return bool(left == right)


def _empty(value: Json) -> bool:
    return value is None or value is False or value in ({}, [], "")
