"""Decodes the lists and watch events of pods only as far as the operator reads them.

The operator watches every pod of the cluster, and never reads most of its bytes: managedFields, probes,
variables. msgspec skips these without building objects. The result is plain JSON with fewer fields.

msgspec is stricter than the API server, for example about invalid Unicode. If it refuses a text, the full
decoder gets that text. So msgspec never decides what is an error.

With plain JSON, files and watches have one parser. Claims are decoded whole: they are small, and their opaque
parameters decide the keys.
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple, TypedDict

import msgspec

from sharing_affinity.api.core.pod_fields import POD_FIELDS
from sharing_affinity.api.parsing.decoding import decode
from sharing_affinity.api.parsing.reader import Fields
from sharing_affinity.kube.kinds import PODS, Kind


class Decoders(NamedTuple):
    """The decoders for a page of a list, and for a line of a watch. Both raise ValueError."""

    page: Callable[[bytes], Any]
    event: Callable[[bytes], Any]


def decoders(kind: Kind) -> Decoders:
    """Choose the decoders for the watch of a kind."""
    return _NARROW if kind.kind == PODS.kind else _FULL


def _type(fields: Fields | None) -> Any:
    """Build the type by which msgspec keeps only these fields of an object, or of each object in a list."""
    if fields is None:
        return Any
    inner = {name: _type(below) for name, below in fields.items()}
    part: Any = TypedDict("part", inner, total=False)  # type: ignore[misc]
    return part | list[part] | None


def _narrow(fields: Fields) -> Callable[[bytes], Any]:
    fast = msgspec.json.Decoder(_type(fields)).decode

    def decoding(text: bytes) -> Any:
        try:
            found = fast(text)
        except msgspec.DecodeError, ValueError, RecursionError:
            return decode(text)
        # The object of an ERROR event is a Status, which has other fields.
        return found if type(found) is dict and found.get("type") != "ERROR" else decode(text)

    return decoding


_FULL: Final = Decoders(decode, decode)
_NARROW: Final = Decoders(
    _narrow({"metadata": None, "items": POD_FIELDS}), _narrow({"type": None, "object": POD_FIELDS})
)
