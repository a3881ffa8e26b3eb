"""The command ``status``: devices and prepared claims on this node, without the API server.

It reads the checkpoint and the devices, and names the claims that hold them.
"""

import json
import shutil
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from sharing_affinity.api import keys

from .disk import Disk
from .hardware import MockDevices
from .json_types import JsonObject
from .state.checkpoint import CheckpointError, CheckpointFile
from .state.prepared import NodeState


def describe(state: NodeState, hardware: MockDevices) -> JsonObject:
    """The prepared claims of each device, and what the devices are programmed with."""
    devices: dict[str, list[JsonObject]] = {}
    for claim in sorted(state.claims.values(), key=lambda claim: (claim.namespace, claim.name, claim.uid)):
        for share in claim.shares:
            entry = {
                "namespace": claim.namespace,
                "claim": claim.name,
                "uid": claim.uid,
                "request": share.request,
                "shareID": share.share_id,
                "keys": dict(share.keys),
                "adminAccess": share.admin,
                "phase": claim.phase.value,
            }
            devices.setdefault(share.device, []).append(entry)
    return {
        "bootID": state.boot_id,
        "devices": dict(sorted(devices.items())),
        "hardware": {
            name: {
                "lock": next((dict(share.keys) for _, share in state.holders(name)), None),
                "programmed": hardware.values(name),
                "fault": hardware.fault(name),
            }
            for name in sorted({*devices, *hardware.known()})
        },
    }


def show(directory: Path, output: str, hardware: MockDevices) -> int:
    """Print the status. Exit code 3 if the checkpoint cannot be read."""
    path = directory / "checkpoint.json"
    try:
        state = CheckpointFile(path, Disk()).load() or NodeState("")
    except (OSError, CheckpointError) as error:
        print(f"affinity-driver: {path}: {error}", file=sys.stderr)
        return 3
    found = describe(state, hardware)
    if output == "json":
        print(json.dumps(found, indent=2))
        return 0
    rows = [("DEVICE", "LOCK", "HOLDERS", "PROGRAMMED", "FAULT")]
    for device, seen in found["hardware"].items():
        holders = str(len(state.holders(device)))
        rows.append((device, _pairs(seen["lock"]), holders, _pairs(seen["programmed"]), seen["fault"] or "-"))
    _table(rows)
    print()
    shares = [("DEVICE", "KEYS", "CLAIM", "REQUEST", "SHARE", "PHASE")]
    for device, entries in found["devices"].items():
        for e in entries:
            claim = f"{e['namespace']}/{e['claim']}"
            shares.append((device, _pairs(e["keys"]), claim, e["request"], e["shareID"] or "-", e["phase"]))
    _table(shares)
    return 0


def _pairs(values: Mapping[str, str] | None) -> str:
    return keys.render(tuple((values or {}).items())) or "-"


def _table(rows: Sequence[Sequence[str]]) -> None:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    if sys.stdout.isatty() and sum(widths) + 3 * (len(widths) - 1) > shutil.get_terminal_size().columns:
        for row in rows[1:]:
            print("\n  ".join(f"{column}: {cell}" for column, cell in zip(rows[0], row, strict=True)))
        return
    for row in rows:
        print("   ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip())
