"""Names the holders that do not end, for ``explain``, ``locks`` and ``doctor``.

`engine/state/stuck.py` has the rule. Only callers who may read the pods get these answers.

``explain`` of the holder itself exits with 0, because the pod is placed.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.keys import some
from sharing_affinity.api.reader import format_time
from sharing_affinity.engine import Engine, Unplaced
from sharing_affinity.engine.placement.refusals.outages import device_of, held_for_ever, with_stuck_holders
from sharing_affinity.inspection.simulation import JSON, Simulation
from sharing_affinity.locks import DeviceId

StuckHolders = Mapping[DeviceId, Sequence[JSON]]
"""By device, entries as `docs/schemas/locks.schema.json` describes them under ``stuck``."""

ADVICE: Final = Cause.HOLDERS_STUCK.advice
_LISTED: Final = 3
_HELD: Final = (Cause.STUCK_HOLDER, Cause.NODE_DOWN, Cause.NO_CAPACITY, Cause.UNKNOWN_LOCK, Cause.LOCK_LIMIT)
"""The reasons of a device for which its stuck holders are named."""


def find(engine: Engine, now: float, shift: float = 0.0, *, sees_all_pods: bool = True) -> StuckHolders:
    """Find those of all affinity pools. ``shift`` is `Simulation.shift`."""
    held = (use.id for use in engine.device_uses(engine.affinity_pools()) if use.occupancy.holds)
    found = _entries(engine, held, now, shift)
    if sees_all_pods:
        return found
    # A pod that the caller may not see is not gone.
    return {d: seen for d, entries in found.items() if (seen := [one for one in entries if one["pod"]])}


def _entries(engine: Engine, devices: Iterable[DeviceId], now: float, shift: float) -> StuckHolders:
    found: dict[DeviceId, list[JSON]] = {}
    for device, (claim, pod, node, node_down, due) in engine.stuck_holders(now, devices):
        entry = {
            "namespace": claim[0],
            "claim": claim[1],
            "pod": pod and pod.meta.name,
            "state": _state(pod),
            "node": node or None,
            "nodeDown": node_down,
            "due": None if due is None else format_time(due + shift),
        }
        found.setdefault(device, []).append(entry)
    return {device: sorted(entries, key=describe) for device, entries in found.items()}


def _state(pod: Pod | None) -> str:
    if pod is None:
        return "Gone"
    if pod.finished:
        return "Finished"
    return "Terminating" if pod.meta.deleting else "Unreachable"


def describe(entry: JSON) -> str:
    """Say who is stuck, where, and since when."""
    kind, name = ("pod", entry["pod"]) if entry["pod"] else ("claim", entry["claim"])
    where = f" on node {entry['node']}" if entry["node"] else ""
    state = {
        "Gone": f"has no pod, but has been Terminating since {entry['due']}",
        "Finished": f"has finished, but has kept its claim since {entry['due']}",
        "Terminating": f"is Terminating, due to end at {entry['due']}",
        "Unreachable": "cannot be stopped",
    }[entry["state"]]
    return f"{kind} {entry['namespace']}/{name}{where}{' (down)' * entry['nodeDown']} {state}"


def listing(entries: Iterable[JSON], most: int | None = _LISTED) -> str:
    """Describe several holders, each once."""
    texts = list(dict.fromkeys(map(describe, entries)))
    shown = texts[:most]
    return "; ".join(shown) + (f"; and {len(texts) - len(shown)} more" if len(texts) > len(shown) else "")


def blamed(simulation: Simulation, refusal: Unplaced) -> Unplaced:
    """Blame all stuck holders in a refusal. The operator looks only for pods that have not finished."""
    engine, nodes = simulation.engine, refusal.diagnosis.nodes
    devices = {device_of(one) for node in nodes for one in node.devices}
    if not (stuck := engine.stuck_holders(simulation.now, devices)):
        return refusal
    uses = {use.id: use.occupancy for use in engine.device_uses({device[:2] for device, _ in stuck})}
    held = held_for_ever(uses.__getitem__, stuck)
    nodes = tuple(with_stuck_holders(node, held) for node in nodes)
    return replace(refusal, diagnosis=replace(refusal.diagnosis, nodes=nodes))


def in_the_way(simulation: Simulation, refusal: Unplaced) -> tuple[Finding, list[JSON]] | None:
    """Name those that a refused pod waits for, in a finding and as data."""
    verdicts = (one for node in refusal.diagnosis.nodes for one in node.devices)
    devices = sorted({device_of(one) for one in verdicts if one.reason.cause in _HELD})
    if not (found := _entries(simulation.engine, devices, simulation.now, simulation.shift)):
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
    """Say that the pod itself is a stuck holder."""
    claims = (simulation.claims.get((pod.meta.namespace, entry.claim), {}) for entry in pod.claims)
    allocations = ((claim.get("status") or {}).get("allocation") or {} for claim in claims)
    results = (result for one in allocations for result in (one.get("devices") or {}).get("results") or ())
    devices = {(result["driver"], result["pool"], result["device"]) for result in results}
    for entries in _entries(simulation.engine, devices, simulation.now, simulation.shift).values():
        for entry in (one for one in entries if (one["namespace"], one["pod"]) == pod.key):
            if entry["state"] == "Unreachable":
                return Cause.ON_DOWN_NODE(node=pod.node_name)
            return Cause.DOES_NOT_END(values=describe(entry))
    return None
