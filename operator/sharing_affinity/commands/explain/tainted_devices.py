"""Names the tainted devices that a pod holds, would get, or was refused, for ``explain``.

A refusal has one reason for each device. So a broken device that is also full or locked would look as if the
pod only had to wait for it.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.checks import unusable_devices
from sharing_affinity.simulator.simulation import Simulation


def of_answer(simulation: Simulation, answer: Mapping[str, Any]) -> JSON:
    """Return the field ``taintedDevices`` for the devices that an answer names."""
    named: Iterable[JSON] = (
        *answer["devices"],
        *(one for node in answer["nodes"] for one in node["devices"]),
    )
    reports = simulation.engine.reports
    devices = {(one["driver"], one["pool"], one["device"]) for one in named}
    uses = reports.device_uses(sorted({device[:2] for device in devices}), every=True)
    rows = unusable_devices.rows(reports, (use for use in uses if use.taints and use.id in devices))
    return {"taintedDevices": rows} if rows else {}
