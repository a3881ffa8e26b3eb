"""The bounds of a driver in the answer of ``sharing-affinity capacity``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from sharing_affinity.engine.reports.capacity import DeviceUse
from sharing_affinity.inspection.simulation import JSON, Simulation


def describe(simulation: Simulation, driver: str, devices: Sequence[DeviceUse]) -> JSON:
    """Empty for a driver without bounds. The namespaces with the least headroom come first."""
    found: JSON = {}
    declared = simulation.engine.inventory().drivers.get(driver)
    if declared is not None and (limits := declared.lock_limits):
        used = Counter(name for one in devices for name in {hold.namespace for hold in one.occupancy.holds})
        limited = {name: n for name in {*used, *limits.namespaces} if (n := limits.of(name)) is not None}
        found["lockLimits"] = [
            {"namespace": name, "devices": used[name], "limit": limited[name]}
            for name in sorted(limited, key=lambda name: (limited[name] - used[name], name))
        ]
    if declared is not None and (accepted := declared.accepted_values):
        locks = sorted({device.occupancy.keys for device in devices})
        found["notAccepted"] = [dict(keys) for keys in locks if accepted.refusal(keys, driver, "")]
    return found
