"""The annotation by which the operator keeps an autoscaler from removing the node of a pod.

A second annotation says which one the operator has set, and what its value was before. So it can be undone,
and it does not count as a word of the pod's owner.
"""

import json
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.core.local_data import SAFE_TO_EVICT
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.reader import Reader

ANNOTATION: Final = f"{names.GROUP}/keeps-node"
DO_NOT_DISRUPT: Final = "karpenter.sh/do-not-disrupt"
KEEPING: Final = {SAFE_TO_EVICT: "false", DO_NOT_DISRUPT: "true"}
"""The annotation of each autoscaler, with the value that keeps the node."""
_VERSION: Final = 1


class Annotations(NamedTuple):
    """``present`` has the annotations of `KEEPING`. The operator has set ``ours``, which was ``before``."""

    present: Mapping[str, str]
    ours: str = ""
    before: str | None = None

    def keep_node(self, key: str) -> bool:
        return self.present.get(key) == KEEPING[key]

    def of_owner(self) -> dict[str, str | None]:
        """Return the values without the operator's change. A value that the owner has set since stays."""
        values: dict[str, str | None] = dict(self.present)
        if self.ours and self.keep_node(self.ours):
            values[self.ours] = self.before
        return values


NONE: Final = Annotations({})


def read(annotations: Mapping[str, Any]) -> Annotations:
    """Tenants can write our annotation too, so an invalid one means nothing."""
    present = {key: str(annotations[key]) for key in KEEPING if key in annotations}
    if ANNOTATION not in annotations:
        return Annotations(present) if present else NONE
    try:
        stored = Reader.document_of(json.loads(annotations[ANNOTATION]), "keeps-node")
        if stored.integer("version") == _VERSION and (key := stored.text("annotation")) in KEEPING:
            return Annotations(present, key, stored.text("before") if stored.has("before") else None)
    except BadObject, ValueError, TypeError, RecursionError:
        pass
    return Annotations(present)


def of_owner(annotations: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the annotations of a pod as they would be without the operator."""
    if ANNOTATION not in annotations:
        return annotations
    merged = {**annotations, **read(annotations).of_owner()}
    return {key: value for key, value in merged.items() if value is not None}


def patch(annotations: Annotations, key: str, resource_version: str) -> dict[str, Any]:
    """Return the merge patch that sets the annotation ``key``. Without a key, it only undoes ours."""
    changes = annotations.of_owner() | {ANNOTATION: None}
    if key:
        before = {} if changes.get(key) is None else {"before": changes[key]}
        changes[ANNOTATION] = json.dumps({"version": _VERSION, "annotation": key, **before})
        changes[key] = KEEPING[key]
    return {"metadata": {"resourceVersion": resource_version, "annotations": changes}}
