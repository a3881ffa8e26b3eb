"""The command ``status``: devices and prepared claims on this node, without the API server.

It reads the checkpoint and the devices, and names the claims that hold them.
"""

import json
import sys
from collections.abc import Mapping
from pathlib import Path

from sharing_affinity.api import keys
from sharing_affinity.process import tables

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
                "keys": dict(share.lock),
                "adminAccess": share.admin,
                "phase": claim.phase.value,
            }
            devices.setdefault(share.device, []).append(entry)
    return {
        "bootID": state.boot_id,
        "devices": dict(sorted(devices.items())),
        "hardware": {
            name: {
                "lock": next((dict(share.lock) for _, share in state.holders(name)), None),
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
    rows = []
    for device, seen in found["hardware"].items():
        holders = str(len(state.holders(device)))
        rows.append((device, _pairs(seen["lock"]), holders, _pairs(seen["programmed"]), seen["fault"] or "-"))
    tables.show("", ("DEVICE", "LOCK", "HOLDERS", "PROGRAMMED", "FAULT"), rows)
    shares = []
    for device, entries in found["devices"].items():
        for e in entries:
            claim = f"{e['namespace']}/{e['claim']}"
            shares.append((device, _pairs(e["keys"]), claim, e["request"], e["shareID"] or "-", e["phase"]))
    tables.show("", ("DEVICE", "KEYS", "CLAIM", "REQUEST", "SHARE", "PHASE"), shares)
    return 0


def _pairs(values: Mapping[str, str] | None) -> str:
    return keys.render(tuple((values or {}).items())) or "-"
