"""Names the holders that differ in their keys or do not end, for people who may read their claims and pods.

`engine/state/stuck.py` says when a holder is stuck.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import KeyMap, Pod
from sharing_affinity.api.keys import render, some
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.engine import DeviceLock, Engine

type StuckHolders = Mapping[DeviceId, Sequence[JSON]]
"""By device, entries as `docs/schemas/locks.schema.json` describes them under ``stuck``."""

_LISTED: Final = 3


def by_keys(device: DeviceLock) -> str:
    """Format as ``ns/b with subnet=B; ns/a-1, ns/a-2 with subnet=A``. Odd holders come first."""
    groups: dict[KeyMap | None, list[str]] = {}
    for holder in device.holders:
        groups.setdefault(holder.keys, []).append(f"{holder.namespace}/{holder.name}")
    return "; ".join(
        f"{some(claims)} with {'unknown keys' if keys is None else render(keys)}"
        for keys, claims in groups.items()
    )


def named_first(device: DeviceLock) -> int:
    """Count the claims that :func:`by_keys` names first."""
    return sum(holder.keys == device.holders[0].keys for holder in device.holders)


def stuck(engine: Engine, now: float, shift: float = 0.0, *, sees_all_pods: bool = True) -> StuckHolders:
    """Find the stuck holders of all affinity pools. ``shift`` is `Simulation.shift`."""
    held = (use.id for use in engine.reports.device_uses() if use.occupancy.holds)
    found = stuck_entries(engine, held, now, shift)
    if sees_all_pods:
        return found
    # A pod that the caller may not see is not gone.
    return {d: seen for d, entries in found.items() if (seen := [one for one in entries if one["pod"]])}


def stuck_entries(engine: Engine, devices: Iterable[DeviceId], now: float, shift: float) -> StuckHolders:
    found: dict[DeviceId, list[JSON]] = {}
    for device, (claim, pod, node, node_down, due) in engine.reports.stuck_on(devices, now):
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
    if entry["nodeDown"]:
        where += " (down)"
    state = {
        "Gone": f"has no pod, but has been Terminating since {entry['due']}",
        "Finished": f"has finished, but has kept its claim since {entry['due']}",
        "Terminating": f"is Terminating, due to end at {entry['due']}",
        "Unreachable": "cannot be stopped",
    }[entry["state"]]
    return f"{kind} {entry['namespace']}/{name}{where} {state}"


def listing(entries: Iterable[JSON], most: int | None = _LISTED) -> str:
    """Describe several holders, each once."""
    texts = list(dict.fromkeys(map(describe, entries)))
    shown = texts[:most]
    return "; ".join(shown) + (f"; and {len(texts) - len(shown)} more" if len(texts) > len(shown) else "")
