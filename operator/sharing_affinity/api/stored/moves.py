"""The open move of ``sharing-affinity rebalance``, as its old pod stores it.

A Deployment's pod without the label `pod-template-hash` is *released*: its ReplicaSet makes another, while
Services still select it. One patch releases the pod and stores the way back, so any later run finds the move.
The Deployment becomes an owner, so that the pod ends with it, and tools for GitOps do not prune it.

Each patch names the resourceVersion. So of two runs, only one releases, restores or evicts a pod.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.apps.added_labels import TEMPLATE_HASH
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.reader import Reader

JSON = dict[str, Any]

LABEL: Final = f"{names.GROUP}/moving"
ANNOTATION: Final = f"{names.GROUP}/move"
_VERSION: Final = 1


class OpenMove(NamedTuple):
    """``siblings`` has the `short` UIDs of the ReplicaSet's pods before the move. Any other pod is new."""

    replica_set: str
    replica_set_uid: str
    template_hash: str
    siblings: frozenset[str]


def short(uid: str) -> str:
    return uid[:8]


def read(pod: Mapping[str, Any]) -> OpenMove | None:
    """Return the move of a released pod that has not begun to end. Tenants can write the annotation too."""
    metadata = pod["metadata"]
    has_controller = any(owner.get("controller") for owner in metadata.get("ownerReferences") or ())
    with suppress(ValueError, RecursionError, BadObject):
        content = json.loads((metadata.get("annotations") or {}).get(ANNOTATION, ""))
        stored = Reader.document_of(content, "move")
        fields = [stored.text(name) for name in ("replicaSet", "replicaSetUID", "templateHash")]
        is_open = not (has_controller or metadata.get("deletionTimestamp"))
        if is_open and all(fields) and stored.integer("version") == _VERSION:
            return OpenMove(fields[0], fields[1], fields[2], frozenset(stored.text("siblings").split()))
    return None


def releasing(pod: Mapping[str, Any], deployment: str, uid: str, siblings: Iterable[str]) -> JSON:
    """Return the merge patch that takes a pod from its ReplicaSet. ``uid`` is that of the Deployment."""
    metadata = pod["metadata"]
    (controller,) = (owner for owner in metadata["ownerReferences"] if owner.get("controller"))
    stored = {
        "version": _VERSION,
        "replicaSet": controller["name"],
        "replicaSetUID": controller["uid"],
        "templateHash": metadata["labels"][TEMPLATE_HASH],
        "siblings": " ".join(sorted(map(short, siblings))),
    }
    owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": deployment, "uid": uid}
    return _patch(metadata, {TEMPLATE_HASH: None, LABEL: "true"}, json.dumps(stored), owner)


def restoring(pod: Mapping[str, Any], move: OpenMove) -> JSON:
    """Return the merge patch that gives a pod back. If its ReplicaSet is gone, Kubernetes then deletes it."""
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": move.replica_set}
    controller = owner | {"uid": move.replica_set_uid, "controller": True}
    return _patch(pod["metadata"], {TEMPLATE_HASH: move.template_hash, LABEL: None}, None, controller)


def _patch(metadata: Mapping[str, Any], labels: JSON, annotation: str | None, owner: JSON) -> JSON:
    owners = metadata.get("ownerReferences") or ()
    others = [one for one in owners if not one.get("controller") and one["kind"] != "Deployment"]
    return {
        "metadata": {
            "resourceVersion": metadata["resourceVersion"],
            "labels": labels,
            "annotations": {ANNOTATION: annotation},
            "ownerReferences": [owner, *others],
        }
    }
