"""The finding of ``doctor`` and ``preflight`` on mixed devices."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from sharing_affinity.checks.verdicts import WARNING, Finding
from sharing_affinity.engine import PoolLocks
from sharing_affinity.engine.adoption.effects import SEPARATE, way_apart
from sharing_affinity.inspection import mixing
from sharing_affinity.locks import several

CHECK: Final = "mixed"


def findings(driver: str, table: Sequence[PoolLocks]) -> Iterator[Finding]:
    """Count the mixed devices of a driver, if it has any. ``table`` has its pools."""
    if found := mixing.summary(driver, table):
        remedy = SEPARATE
        if closed := [keys for pool in table for device in pool.devices if (keys := several(device.keys))]:
            found += f". {len(closed)} device(s) take no new pod until one value is left"
            remedy = way_apart({key for keys in closed for key in keys})
        yield Finding(CHECK, WARNING, found, remedy)
