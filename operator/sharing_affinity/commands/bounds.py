"""The bounds of a driver in the answer of ``sharing-affinity capacity``."""

from __future__ import annotations

from collections.abc import Sequence

from sharing_affinity.engine.reports.capacity import DeviceUse
from sharing_affinity.simulator.simulation import JSON, Simulation


def describe(simulation: Simulation, driver: str, devices: Sequence[DeviceUse]) -> JSON:
    """Empty for a driver without bounds. The namespaces with the least headroom come first."""
    found: JSON = {}
    declared = simulation.engine.inventory().drivers.get(driver)
    if declared is not None and declared.lock_limits:
        uses = simulation.engine.limit_uses(driver, simulation.now)
        found["lockLimits"] = [
            {"namespace": use.namespace, "devices": use.devices, "limit": use.limit}
            for use in sorted(uses, key=lambda use: use.limit - use.devices)
        ]
    if declared is not None and (accepted := declared.accepted_values):
        locks = sorted({device.occupancy.keys for device in devices})
        found["notAccepted"] = [dict(keys) for keys in locks if accepted.refusal(keys, driver, "")]
    return found
