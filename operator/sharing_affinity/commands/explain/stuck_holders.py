"""Names the pods and claims that should have left their devices but are stuck, for ``explain``.

Only callers who may read the pods get these answers.

``explain`` of the holder itself exits with 0, because the pod is placed.
"""

from dataclasses import replace
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.keys import some
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.checks.named_holders import describe, listing, stuck_entries
from sharing_affinity.engine import Unplaced
from sharing_affinity.engine.placement.refusals.outages import device_of, held_for_ever, with_stuck_holders
from sharing_affinity.simulator.simulation import Simulation

ADVICE: Final = Cause.HOLDERS_STUCK.advice
_HELD: Final = (Cause.STUCK_HOLDER, Cause.NODE_DOWN, Cause.NO_CAPACITY, Cause.UNKNOWN_LOCK, Cause.LOCK_LIMIT)
"""The causes for rejecting a device for which the answer names the device's stuck holders."""


def blamed(simulation: Simulation, refusal: Unplaced) -> Unplaced:
    """Return a copy of a pod's refusal that names stuck holders as the reason for each device they block.

    A holder is stuck if it should have left its device. All of them count here, whereas the operator looks
    only for pods that have not finished.
    """
    engine, nodes = simulation.engine, refusal.diagnosis.nodes
    devices = {device_of(one) for node in nodes for one in node.devices}
    if not (stuck := tuple(engine.reports.stuck_on(devices, simulation.now))):
        return refusal
    uses = {use.id: use.occupancy for use in engine.reports.device_uses({device[:2] for device, _ in stuck})}
    held = held_for_ever(uses.__getitem__, stuck)
    nodes = tuple(with_stuck_holders(node, held) for node in nodes)
    return replace(refusal, diagnosis=replace(refusal.diagnosis, nodes=nodes))


def in_the_way(simulation: Simulation, refusal: Unplaced) -> tuple[Finding, list[JSON]] | None:
    """Return the stuck holders that block a pending pod, as a finding and as JSON rows, or None."""
    verdicts = (one for node in refusal.diagnosis.nodes for one in node.devices)
    devices = sorted({device_of(one) for one in verdicts if one.reason.cause in _HELD})
    if not (found := stuck_entries(simulation.engine, devices, simulation.now, simulation.shift)):
        return None
    rows = [
        dict(zip(("driver", "pool", "device"), device, strict=True), **entry)
        for device, entries in found.items()
        for entry in entries
    ]
    finding = Cause.HOLDERS_STUCK(
        holders=len(set(map(describe, rows))),
        devices=some(["/".join(device[1:]) for device in found]),
        values=listing(rows),
    )
    return finding, rows


def of_pod(simulation: Simulation, pod: Pod) -> Finding | None:
    """Return a finding if the pod itself is stuck on its device: it does not end, or its node is down."""
    devices = {(result["driver"], result["pool"], result["device"]) for result in simulation.results_of(pod)}
    for entries in stuck_entries(simulation.engine, devices, simulation.now, simulation.shift).values():
        for entry in (one for one in entries if (one["namespace"], one["pod"]) == pod.key):
            if entry["state"] == "Unreachable":
                return Cause.ON_DOWN_NODE(node=pod.node_name)
            return Cause.DOES_NOT_END(values=describe(entry))
    return None
