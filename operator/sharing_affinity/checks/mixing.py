"""The finding of ``doctor`` and ``preflight`` on mixed devices."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from sharing_affinity.api.keys import some
from sharing_affinity.checks.verdicts import WARNING, Finding
from sharing_affinity.engine import PoolLocks
from sharing_affinity.engine.adoption.effects import SEPARATE, way_apart
from sharing_affinity.inspection import mixing
from sharing_affinity.locks import several

CHECK: Final = "mixed"


def findings(driver: str, table: Sequence[PoolLocks]) -> Iterator[Finding]:
    """Count the mixed devices of a driver, if it has any. ``table`` has its pools."""
    if not (found := mixing.summary(driver, table)):
        return
    mixed, remedy = [device for pool in table for device in pool.devices if device.mixed], SEPARATE
    if closed := [keys for device in mixed if (keys := several(device.keys))]:
        found += f". {len(closed)} device(s) take no new pod until one value is left"
        remedy = way_apart({key for keys in closed for key in keys})
    elif any(device.keys and one.key not in dict(device.keys) for device in mixed for one in device.mixed):
        remedy += ", while the operator runs with --clean-reserve=0"
    values = {(claim, one.key, one.value) for device in mixed for one in device.mixed for claim in one.claims}
    if shared := {claim for (claim, _), count in Counter(one[:2] for one in values).items() if count > 1}:
        remedy = f"give each value its own claim in place of {some(sorted(shared))}; then {remedy}"
    yield Finding(CHECK, WARNING, found, remedy)
