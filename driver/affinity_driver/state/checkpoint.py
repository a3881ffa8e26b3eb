"""The checkpoint: the prepared claims on disk.

The first line is JSON with format, version, checksum and length of the rest; the rest is the state as JSON.
The checksum covers bytes, so that another driver version can read the file even if it does not know every
field. A change of meaning needs a new version.

Device nodes and mounts are not stored, because an older process would drop them during an upgrade.
"""

import hashlib
import json
from itertools import count
from pathlib import Path
from typing import Any

from affinity_driver.disk import Disk
from affinity_driver.json_types import JsonObject

from .prepared import NodeState, Phase, PreparedClaim, Share

FORMAT = "affinity-driver-checkpoint"
VERSION = 1


class CheckpointError(Exception):
    """The bytes are not a checkpoint of this version; the text says why."""


def encode(state: NodeState) -> bytes:
    """The file's content; equal states give equal bytes."""
    claims = [claim_to_json(state.claims[uid]) for uid in sorted(state.claims)]
    body = {"bootID": state.boot_id, "claims": claims}
    payload = json.dumps(body, sort_keys=True, indent=1).encode() + b"\n"
    digest = hashlib.sha256(payload).hexdigest()
    head = {"format": FORMAT, "version": VERSION, "sha256": digest, "length": len(payload)}
    return json.dumps(head).encode() + b"\n" + payload


def decode(data: bytes) -> NodeState:
    """The state in ``data``. Raises CheckpointError."""
    first, _, payload = data.partition(b"\n")
    try:
        head = json.loads(first)
        if head["format"] != FORMAT:
            raise CheckpointError(f"not a checkpoint but {head['format']!r}")
        if head["version"] != VERSION:
            raise CheckpointError(f"version {head['version']!r}; this driver reads version {VERSION}")
        if len(payload) != head["length"]:
            raise CheckpointError(f"{len(payload)} of {head['length']} bytes of payload")
        if hashlib.sha256(payload).hexdigest() != head["sha256"]:
            raise CheckpointError("the checksum does not match")
        body = json.loads(payload)
        claims = [claim_from_json(item) for item in body["claims"]]
        return NodeState(_text(body["bootID"]), {claim.uid: claim for claim in claims})
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise CheckpointError(f"not readable: {type(error).__name__}: {error}") from error


def claim_to_json(claim: PreparedClaim) -> JsonObject:
    """One claim as checkpoint and CDI file hold it."""
    return {
        "uid": claim.uid,
        "namespace": claim.namespace,
        "name": claim.name,
        "phase": claim.phase.value,
        "shares": [_share_to_json(share) for share in claim.shares],
    }


def claim_from_json(item: JsonObject) -> PreparedClaim:
    """The reverse of ``claim_to_json``. Raises KeyError, TypeError or ValueError."""
    uid, namespace, name = (_text(item[field]) for field in ("uid", "namespace", "name"))
    shares = tuple(_share_from_json(share) for share in item["shares"])
    return PreparedClaim(uid, namespace, name, Phase(item["phase"]), shares)


def _share_to_json(share: Share) -> JsonObject:
    body: JsonObject = {
        "request": share.request,
        "pool": share.pool,
        "device": share.device,
        "keys": dict(share.keys),
        "settings": share.settings,
        "consumed": dict(share.consumed),
    }
    if share.share_id is not None:
        body["shareID"] = share.share_id
    if share.admin:
        body["adminAccess"] = True
    if share.default_keys:
        body["defaultKeys"] = dict(share.default_keys)
    return body


def _share_from_json(item: JsonObject) -> Share:
    return Share(
        request=_text(item["request"]),
        pool=_text(item["pool"]),
        device=_text(item["device"]),
        share_id=_text(item["shareID"]) if item.get("shareID") is not None else None,
        keys=_texts(item["keys"]),
        settings=dict(item["settings"]),
        consumed=_texts(item.get("consumed", {})),
        admin=item.get("adminAccess") is True,
        default_keys=_texts(item.get("defaultKeys", {})),
    )


def _texts(item: Any) -> dict[str, str]:
    return {_text(key): _text(value) for key, value in item.items()}


def _text(value: Any) -> str:
    if not isinstance(value, str):
        raise TypeError(f"expected a string, got {value!r}")
    return value


class CheckpointFile:
    """The checkpoint at ``path``. The caller holds a lock during ``load`` and ``save``."""

    def __init__(self, path: Path, disk: Disk) -> None:
        self.path = path
        self._disk = disk
        self._seen: tuple[tuple[int, int, int], NodeState] | None = None

    def load(self) -> NodeState | None:
        """The stored state; None if there is no file. Raises CheckpointError.

        Every write creates a new file: an unchanged inode means that no other process has written.
        """
        mark = self._mark()
        if mark is not None and self._seen is not None and self._seen[0] == mark:
            return self._seen[1]
        data = self._disk.read(self.path)
        if data is None:
            return None
        state = decode(data)
        self._seen = None if mark is None else (mark, state)
        return state

    def save(self, state: NodeState) -> None:
        self._disk.write(self.path, encode(state))
        mark = self._mark()
        self._seen = None if mark is None else (mark, state)

    def quarantine(self) -> Path:
        """Rename an unreadable file for later inspection, and return its new path."""
        names = (self.path.with_name(f"{self.path.name}.bad.{number}") for number in count())
        target = next(path for path in names if not path.exists())
        self._disk.move(self.path, target)
        return target

    def _mark(self) -> tuple[int, int, int] | None:
        try:
            found = self.path.stat()
        except FileNotFoundError:
            return None
        return (found.st_ino, found.st_mtime_ns, found.st_size)
