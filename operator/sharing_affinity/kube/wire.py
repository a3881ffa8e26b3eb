"""Changes the metadata or the consumers of a claim without changing any other byte.

The API server stores opaque parameters and a driver's ``status.devices[].data`` byte for byte. An update has
to return the same bytes, or they count as changed, which is forbidden. JSON cannot guarantee that: spaces are
lost, ``<`` becomes ``\\u003c``, and ``1.10`` becomes ``1.1``. No kind of PATCH can either, because the server
itself converts the object to JSON. The protobuf form of Kubernetes has the original bytes.

Only the numbers of a few fields are needed. All other fields are copied as bytes.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

MEDIA_TYPE: Final = "application/vnd.kubernetes.protobuf"

_MAGIC: Final = b"k8s\x00"
# runtime.Unknown
_RAW: Final = 2
# ObjectMeta is the first field of every object
_METADATA: Final = 1
# ObjectMeta
_UID: Final = 5
_RESOURCE_VERSION: Final = 6
_DELETION_TIMESTAMP: Final = 9
_ANNOTATIONS: Final = 12
_FINALIZERS: Final = 14
# ResourceClaim
_STATUS: Final = 3
# ResourceClaimStatus
_RESERVED_FOR: Final = 2
# ResourceClaimConsumerReference
_CONSUMER: Final = {"apiGroup": 1, "resource": 3, "name": 4, "uid": 5}

_VARINT: Final = 0
_BYTES: Final = 2


@dataclass(frozen=True, slots=True)
class Metadata:
    """The metadata that is needed for a write."""

    uid: str
    resource_version: str
    annotations: Mapping[str, str]
    finalizers: tuple[str, ...]


def read_metadata(body: bytes) -> Metadata:
    """Read the metadata of an object in protobuf form. Raises ValueError if the bytes are no such object."""
    uid = version = ""
    annotations: dict[str, str] = {}
    finalizers: list[str] = []
    for number, value, _ in _fields(_metadata_of(_raw_of(body))):
        if number == _UID:
            uid = value.decode()
        elif number == _RESOURCE_VERSION:
            version = value.decode()
        elif number == _ANNOTATIONS:
            key, text = _entry(value)
            annotations[key] = text
        elif number == _FINALIZERS:
            finalizers.append(value.decode())
    return Metadata(uid, version, annotations, tuple(finalizers))


def with_metadata(body: bytes, annotations: Mapping[str, str | None], finalizers: Sequence[str]) -> bytes:
    """Return the object with these annotations (None removes one) and exactly these finalizers."""
    metadata = b""
    for number, value, whole in _fields(_metadata_of(_raw_of(body))):
        if number == _FINALIZERS or (number == _ANNOTATIONS and _entry(value)[0] in annotations):
            continue
        metadata += whole
    for key, text in annotations.items():
        if text is not None:
            metadata += _field(_ANNOTATIONS, _field(1, key.encode()) + _field(2, text.encode()))
    for name in finalizers:
        metadata += _field(_FINALIZERS, name.encode())
    return _replace_raw(body, _replace(_raw_of(body), _METADATA, metadata))


def is_deleted(body: bytes) -> bool:
    """Check whether the object has a deletionTimestamp."""
    return bool(_part(_metadata_of(_raw_of(body)), _DELETION_TIMESTAMP))


def read_consumers(body: bytes) -> list[dict[str, str]]:
    """Read ``status.reservedFor`` of a claim."""
    return [
        {key: text.decode() for key, field in _CONSUMER.items() if (text := _part(entry, field))}
        for number, entry, _ in _fields(_part(_raw_of(body), _STATUS))
        if number == _RESERVED_FOR
    ]


def with_consumers(body: bytes, consumers: Sequence[Mapping[str, str]]) -> bytes:
    """Return the claim with exactly these entries in ``status.reservedFor``."""
    raw = _raw_of(body)
    status = _without(_part(raw, _STATUS), _RESERVED_FOR)
    for consumer in consumers:
        entry = b"".join(_field(_CONSUMER[key], text.encode()) for key, text in consumer.items())
        status += _field(_RESERVED_FOR, entry)
    return _replace_raw(body, _replace(raw, _STATUS, status))


def _raw_of(body: bytes) -> bytes:
    if not body.startswith(_MAGIC):
        raise ValueError("not an object in Kubernetes' protobuf form")
    return _part(body[len(_MAGIC) :], _RAW)


def _replace_raw(body: bytes, raw: bytes) -> bytes:
    return _MAGIC + _replace(body[len(_MAGIC) :], _RAW, raw)


def _metadata_of(raw: bytes) -> bytes:
    return _part(raw, _METADATA)


def _part(message: bytes, number: int) -> bytes:
    return next((value for found, value, _ in _fields(message) if found == number), b"")


def _without(message: bytes, number: int) -> bytes:
    return b"".join(whole for found, _, whole in _fields(message) if found != number)


def _replace(message: bytes, number: int, value: bytes) -> bytes:
    return _field(number, value) + _without(message, number)


def _entry(value: bytes) -> tuple[str, str]:
    parts = {number: text.decode() for number, text, _ in _fields(value)}
    return parts.get(1, ""), parts.get(2, "")


def _fields(message: bytes) -> Iterator[tuple[int, bytes, bytes]]:
    """The fields of a message: number, payload (empty if not length-delimited), and the complete field."""
    at = 0
    while at < len(message):
        start = at
        key, at = _read_varint(message, at)
        kind = key & 7
        payload = b""
        if kind == _VARINT:
            _, at = _read_varint(message, at)
        elif kind == _BYTES:
            length, at = _read_varint(message, at)
            payload = message[at : at + length]
            at += length
        elif kind in (1, 5):
            at += 8 if kind == 1 else 4
        else:
            raise ValueError(f"field of unknown wire type {kind}")
        if at > len(message):
            raise ValueError("message ends within a field")
        yield key >> 3, payload, message[start:at]


def _read_varint(message: bytes, at: int) -> tuple[int, int]:
    value = shift = 0
    while True:
        if at >= len(message) or shift > 63:
            raise ValueError("message ends within a number")
        byte = message[at]
        at += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, at
        shift += 7


def _varint(value: int) -> bytes:
    out = bytearray()
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


def _field(number: int, value: bytes) -> bytes:
    return _varint(number << 3 | _BYTES) + _varint(len(value)) + value
