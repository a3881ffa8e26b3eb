"""CDI files: how a prepared device reaches its containers.

Each claim has one file in the runtime's CDI directory. A reboot empties that directory, so files are
written again from the checkpoint when they are missing. An annotation in each file repeats the claim's
checkpoint entry, in case the checkpoint is lost while containers run.
"""

import json
import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path

from .disk import Disk
from .json_types import JsonObject
from .profiles.base import DeviceNode, Mount
from .state.checkpoint import claim_from_json, claim_to_json
from .state.prepared import PreparedClaim, Share

CDI_VERSION = "0.6.0"
"""The lowest version with annotations and device names like ``1-eth1``: old runtimes refuse newer ones."""
ANNOTATION = "sharingaffinity.dev/prepared"
Files = Mapping[str, Sequence[DeviceNode | Mount]]
"""The device nodes and mounts for each CDI device name."""
_ESCAPE = re.compile(r"(\\ud[89ab]\w\w\\ud[c-f]\w\w)|\\.")


def device_name(claim_uid: str, share: Share) -> str:
    """The CDI device of a share. Runtimes cache devices, so a name is never used for another share."""
    return "-".join(part for part in (claim_uid, share.device, share.share_id) if part)


def named_shares(claim: PreparedClaim) -> dict[str, Share]:
    """The share of each CDI device. Shares of one dedicated device have one, made for its holder."""
    shares: dict[str, Share] = {}
    for share in claim.holders_first:
        shares.setdefault(device_name(claim.uid, share), share)
    return shares


def spec(
    kind: str, claim: PreparedClaim, environment: Mapping[str, Mapping[str, str]], files: Files | None = None
) -> JsonObject:
    """The CDI spec of a claim. ``environment`` has the container's variables for each CDI device name."""
    names = dict.fromkeys(device_name(claim.uid, share) for share in claim.shares)
    devices = [
        {"name": name, "containerEdits": _edits(environment[name], (files or {}).get(name, ()))}
        for name in names
    ]
    note = json.dumps(claim_to_json(claim), sort_keys=True, separators=(",", ":"))
    return {"cdiVersion": CDI_VERSION, "kind": kind, "annotations": {ANNOTATION: note}, "devices": devices}


def _edits(environment: Mapping[str, str], files: Sequence[DeviceNode | Mount]) -> JsonObject:
    edits: JsonObject = {"env": [f"{key}={environment[key]}" for key in sorted(environment)]}
    for file in files:
        entry: JsonObject = {"hostPath": str(file.host_path or file.path)}
        if isinstance(file, DeviceNode):
            # The runtime looks up type and numbers, which a reboot can change.
            entry |= {"path": str(file.path), "permissions": "r" if file.read_only else "rw"}
            edits.setdefault("deviceNodes", []).append(entry)
        else:
            options = ["bind", "ro" if file.read_only else "rw", "nosuid"]
            entry |= {"containerPath": str(file.path), "type": "bind", "options": options}
            edits.setdefault("mounts", []).append(entry)
    return edits


def _encode(body: JsonObject) -> bytes:
    """Write JSON that is also YAML, because runtimes read it with a YAML parser.

    That parser needs control characters escaped, but refuses the pair of escapes for a character such as an
    emoji.
    """
    text = json.dumps(body, indent=1, sort_keys=True)
    if "\\ud" in text:
        text = _ESCAPE.sub(lambda found: json.loads(f'"{found[1]}"') if found[1] else found[0], text)
    return text.encode() + b"\n"


class CdiDirectory:
    """The driver's files in the CDI directory. The CDI kind is ``driver/kind_class``."""

    def __init__(self, path: Path, driver: str, kind_class: str, disk: Disk) -> None:
        self.path = path
        self.driver = driver
        # Kubernetes lets a driver's name begin with a digit, and CDI does not. No driver has an underscore.
        vendor = f"dra_{driver}" if driver[:1].isdigit() else driver
        self.kind = f"{vendor}/{kind_class}"
        self._prefix = f"{driver}-{kind_class}_"
        self._disk = disk

    def file(self, claim_uid: str) -> Path:
        return self.path / f"{self._prefix}{claim_uid}.json"

    def device_id(self, claim_uid: str, share: Share) -> str:
        """The qualified CDI name that the kubelet passes to the runtime."""
        return f"{self.kind}={device_name(claim_uid, share)}"

    def ensure(
        self, claim: PreparedClaim, environment: Mapping[str, Mapping[str, str]], files: Files | None = None
    ) -> bool:
        """Write the claim's file unless it is up to date; returns whether it was written."""
        data = _encode(spec(self.kind, claim, environment, files))
        path = self.file(claim.uid)
        if self._disk.read(path) == data:
            return False
        self.path.mkdir(parents=True, exist_ok=True)
        self._disk.write(path, data, mode=0o644)
        return True

    def remove(self, claim_uid: str) -> bool:
        return self._disk.remove(self.file(claim_uid))

    def claims(self) -> set[str]:
        try:
            found = os.listdir(self.path)  # noqa: PTH208 - runs before each prepare, and is five times as fast
        except FileNotFoundError:
            return set()
        ours = (name for name in found if name.startswith(self._prefix) and name.endswith(".json"))
        return {name.removeprefix(self._prefix).removesuffix(".json") for name in ours}

    def recover(self) -> dict[str, PreparedClaim]:
        """The claims in the files' annotations; unusable files are ignored."""
        found = {}
        for uid in self.claims():
            try:
                note = json.loads(self._disk.read(self.file(uid)) or b"{}")["annotations"][ANNOTATION]
                claim = claim_from_json(json.loads(note))
            except ValueError, KeyError, TypeError, AttributeError:
                continue
            if claim.uid == uid:
                found[uid] = claim
        return found

    def sweep_temporaries(self) -> None:
        if self.path.is_dir():
            self._disk.sweep_temporaries(self.path, self._prefix)
