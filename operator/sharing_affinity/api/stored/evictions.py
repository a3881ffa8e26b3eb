"""Where the replacement of a pod is to go, as the pod stores it just before its eviction.

The annotation has no effect until the pod ends, and none after its deadline.
"""

import json
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.stored.moves import Destination, read_destination

ANNOTATION: Final = f"{names.GROUP}/destination"
_VERSION: Final = 1


class PlannedEviction(NamedTuple):
    destination: Destination
    deadline: int
    keeps_node: bool
    """Whether the replacement may get no other node, also after the deadline."""


def read(text: object) -> PlannedEviction | None:
    """Read the value of the annotation. Tenants can write it too, so an invalid one means nothing."""
    try:
        stored = Reader.document_of(json.loads(str(text)), "destination")
        if stored.integer("version") != _VERSION:
            return None
        return PlannedEviction(read_destination(stored), stored.integer("deadline"), stored.flag("keepsNode"))
    except BadObject, ValueError, TypeError, RecursionError:
        return None


def storing(pod: Mapping[str, Any], planned: PlannedEviction | None) -> dict[str, Any]:
    """Return the merge patch that stores the annotation, or removes it."""
    text = None
    if planned is not None:
        fields = {"deadline": planned.deadline, "keepsNode": planned.keeps_node}
        text = json.dumps({"version": _VERSION, **planned.destination._asdict(), **fields})
    version = pod["metadata"]["resourceVersion"]
    return {"metadata": {"resourceVersion": version, "annotations": {ANNOTATION: text}}}
