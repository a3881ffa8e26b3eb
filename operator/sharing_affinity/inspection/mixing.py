"""Describes mixed devices (`engine/reports/mixing.py`), for people who may read their pods."""

from __future__ import annotations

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


def summary(driver: str, table: Iterable[PoolLocks]) -> str:
    """Count the mixed devices of a driver, and name the emptiest ones. Empty if there is none."""
    devices = {f"{pool.pool}/{d.device}": d for pool in table if pool.driver == driver for d in pool.devices}
    mixed = sorted((name for name in devices if devices[name].mixed), key=lambda n: len(devices[n].holders))
    keys = ", ".join(sorted({one.key for name in mixed for one in devices[name].mixed}))
    found = f"driver {driver}: {len(mixed)} of {len(devices)} devices are mixed in key {keys}: {some(mixed)}"
    return found if mixed else ""
