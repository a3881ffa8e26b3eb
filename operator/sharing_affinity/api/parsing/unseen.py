"""The marker for a kind whose objects are unknown, for example because they may not be listed.

The engine has to tell "no StorageClass exists" from "no StorageClass can be seen". It observes the marker
like any object, so its state still follows from the objects alone. No API server stores a marker.
"""

from typing import Any, Final, NamedTuple

from sharing_affinity.api.parsing.meta import ObjectMeta, read_meta
from sharing_affinity.api.parsing.reader import Reader

KIND: Final = "UnseenKind"


class Marker(NamedTuple):
    meta: ObjectMeta


def marker(kind: str) -> dict[str, Any]:
    return {"kind": KIND, "metadata": {"name": kind}}


def parse_marker(raw: object) -> Marker:
    return Marker(read_meta(Reader.document_of(raw, KIND)))
