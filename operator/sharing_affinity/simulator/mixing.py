"""Describes mixed devices (`engine/reports/mixing.py`), for people who may read their pods."""

from collections.abc import Iterable, Iterator
from typing import Any

from sharing_affinity.api.keys import NAMESPACE_KEY, shorten, some
from sharing_affinity.engine import DeviceLock, PoolLocks


def fields(device: DeviceLock) -> dict[str, Any]:
    """Return the field ``mixed`` of a device's JSON, if it is mixed."""
    values: dict[str, list[str]] = {}
    for one in device.mixed:
        values.setdefault(one.key, []).append(one.value)
    return {"mixed": values} if values else {}


def lines(table: Iterable[PoolLocks], *, only_required: bool = False) -> Iterator[str]:
    """Yield a line for each mixed device, with the pods of each value."""
    for pool in table:
        required = {NAMESPACE_KEY, *dict(pool.extractors)}
        for device in pool.devices:
            if not any(one.key in required or not only_required for one in device.mixed):
                continue
            values = (
                f"{f'{one.key}={shorten(one.value)}' if one.value else f'no {one.key}'}: {some(one.users, 8)}"
                for one in device.mixed
            )
            yield f"device {pool.driver}/{pool.pool}/{device.device} is mixed ({'; '.join(values)})"
