"""The required keys that a SharingAffinityDriver has, or has had before: its ``status.keyHistory``.

Claims on one device may differ in fields that no key reads, such as the name of an interface. Only an earlier
key tells such a field from a setting whose key was lost. No lock depends on the history.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

from sharing_affinity.api import BadObject, Extractor, names, parse_affinity_driver
from sharing_affinity.api.extractors import read_driver_extractors
from sharing_affinity.api.parsing.reader import Reader

KEY_HISTORY: Final = "keyHistory"
MAX_ENTRIES: Final = 16
"""Twice the number of keys, so that one change of all keys loses none."""


def stored(raw: Mapping[str, Any]) -> tuple[Extractor, ...]:
    """Read the history of a SharingAffinityDriver. A damaged one counts as empty."""
    with suppress(BadObject):
        entries = Reader.document_of(raw, names.DRIVER_KIND).obj("status").items(KEY_HISTORY)
        return read_driver_extractors(Reader.document_of({"sharingAffinity": entries}, names.DRIVER_KIND), [])
    return ()


def with_spec(raw: Mapping[str, Any]) -> tuple[Extractor, ...]:
    """As `stored`, with the present keys of the object, if they can be read."""
    with suppress(BadObject):
        return extended(stored(raw), parse_affinity_driver(raw).extractors)
    return stored(raw)


def extended(history: Iterable[Extractor], extractors: Iterable[Extractor]) -> tuple[Extractor, ...]:
    """Add the required keys of the present spec. The oldest entries go first."""
    present = [replace(one, last_only=False) for one in extractors if not one.preferred]
    return (*(one for one in history if one not in present), *present)[-MAX_ENTRIES:]
