"""An open move, as its old pod stores it.

A Deployment's pod without the label `pod-template-hash` is *released*: its ReplicaSet makes another, while
Services still select it. One patch releases the pod and stores the move, so that anyone can finish or undo
it. The Deployment becomes the pod's controller. So the pod ends with it, no other controller adopts the pod,
and `kubectl drain` accepts it.

Each patch names the resourceVersion. So of two writers, only one releases, restores or evicts a pod.
"""

import json
import re
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.apps.added_labels import TEMPLATE_HASH
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader

LABEL: Final = f"{names.GROUP}/moving"
ANNOTATION: Final = f"{names.GROUP}/move"
_VERSION: Final = 1
_REPLICA_SET: Final = re.compile(r"[a-z0-9][a-z0-9.-]{0,252}-(?P<hash>[a-z0-9]{1,63})")


class Destination(NamedTuple):
    """A node, and devices of it, each with its driver and pool. Without devices, any of the node will do."""

    node: str
    devices: tuple[tuple[str, str, str], ...]


class OpenMove(NamedTuple):
    """``siblings`` names the ReplicaSet's pods before the move. A move of 0.7.0 has no later field."""

    replica_set: str
    replica_set_uid: str
    template_hash: str
    siblings: str
    destination: Destination | None = None
    deadline: int = 0
    """The time after which the move is undone, unless its new pod is available."""

    @property
    def deployment(self) -> str:
        return self.replica_set.removesuffix(f"-{self.template_hash}")

    def is_new(self, uid: str) -> bool:
        """Check whether a pod of the ReplicaSet was created after the move began."""
        return uid[:8] not in self.siblings


def siblings_of(uids: Iterable[str]) -> str:
    """Return the value of `OpenMove.siblings` for the pods with these UIDs."""
    return " ".join(sorted(uid[:8] for uid in uids))


def read(metadata: Reader) -> OpenMove | None:
    """Return the move of a released pod that has not begun to end.

    Tenants can write the annotation too, so an invalid one means that there is no move.
    """
    controllers = [owner for owner in metadata.each("ownerReferences") if owner.flag("controller")]
    if metadata.has("deletionTimestamp") or any(one.text("kind") != "Deployment" for one in controllers):
        return None
    try:
        return _decode(Reader.document_of(json.loads(metadata.obj("annotations").text(ANNOTATION)), "move"))
    except BadObject, ValueError, TypeError, RecursionError:
        return None


def _decode(stored: Reader) -> OpenMove | None:
    name, uid = stored.text("replicaSet"), stored.text("replicaSetUID")
    parts = _REPLICA_SET.fullmatch(name)
    if stored.integer("version") != _VERSION or not uid:
        return None
    if parts is None or parts["hash"] != stored.text("templateHash"):
        return None
    destination = read_destination(stored) if stored.has("node") else None
    return OpenMove(
        name, uid, parts["hash"], stored.text("siblings"), destination, stored.integer("deadline")
    )


def read_destination(stored: Reader) -> Destination:
    """Raises `BadObject`, `ValueError` and `TypeError`."""
    devices = tuple((str(a), str(b), str(c)) for a, b, c in stored.data.get("devices") or ())
    return Destination(stored.text("node"), devices)


def releasing(pod: Mapping[str, Any], move: OpenMove, deployment_uid: str) -> JSON:
    """Return the merge patch that takes a pod from its ReplicaSet."""
    stored = {
        "version": _VERSION,
        "replicaSet": move.replica_set,
        "replicaSetUID": move.replica_set_uid,
        "templateHash": move.template_hash,
        "siblings": move.siblings,
        **(move.destination._asdict() if move.destination else {}),
        "deadline": move.deadline,
    }
    controller = {"kind": "Deployment", "name": move.deployment, "uid": deployment_uid}
    return _patch(pod["metadata"], {TEMPLATE_HASH: None, LABEL: "true"}, json.dumps(stored), controller)


def restoring(pod: Mapping[str, Any], move: OpenMove) -> JSON:
    """Return the merge patch that gives a pod back. If its ReplicaSet is gone, Kubernetes then deletes it."""
    controller = {"kind": "ReplicaSet", "name": move.replica_set, "uid": move.replica_set_uid}
    return _patch(pod["metadata"], {TEMPLATE_HASH: move.template_hash, LABEL: None}, None, controller)


def _patch(metadata: Mapping[str, Any], labels: JSON, annotation: str | None, controller: JSON) -> JSON:
    owners = metadata.get("ownerReferences") or ()
    others = [one for one in owners if not one.get("controller") and one["kind"] != "Deployment"]
    return {
        "metadata": {
            "resourceVersion": metadata["resourceVersion"],
            "labels": labels,
            "annotations": {ANNOTATION: annotation},
            "ownerReferences": [{"apiVersion": "apps/v1", **controller, "controller": True}, *others],
        }
    }
