"""The last setting of a device, and how the status of a SharingAffinityPool stores it.

That object is written after each change of a lock anyway. An attribute that the driver publishes would cost a
write of a ResourceSlice for each load, and a `firstAvailable` in each claim. It would also keep no popular
setting from being replaced.
"""

import json
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import astuple, replace
from functools import lru_cache
from hashlib import sha256
from typing import Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.extractors import Extractor, LabelExtractor, expanded
from sharing_affinity.api.keys import NAMESPACE_KEY, KeyMap, cut, key_map, without
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.sharing.config_fields import plain_field

KEEPS_SETTING: Final = "keepsSetting"
VALUE: Final = 256
"""Maximum length of a value in a SharingAffinityPool, and so in a last setting."""
_MAX_RETENTION: Final = 1e9


class LastSetting(NamedTuple):
    """Of two clean devices, the one with the lower ``retention`` changes its setting first.

    ``keys`` is empty if the setting is not known. ``shown`` has the whole last lock but its namespace. A
    SharingAffinityPool stores that form."""

    retention: float = 0.0
    keys: KeyMap = ()
    shown: KeyMap = ()


UNUSED: Final = LastSetting()


class StoredSettings(NamedTuple):
    """The last settings of a pool's devices. Those that were ``locked`` have the setting of their lock."""

    pool: tuple[str, str]
    extractors_hash: str
    devices: Mapping[str, LastSetting]
    locked: Collection[str]


def setting_of(lock: KeyMap, label_keys: Collection[str] = ()) -> KeyMap:
    """Return what a device keeps of a lock. The namespace is no part of it.

    A driver gets no pod labels, so ``label_keys`` count only in a lock that has no key from a config.
    """
    keys = tuple([(key, cut(value, VALUE)) for key, value in lock if key != NAMESPACE_KEY])
    return (without(keys, label_keys) or keys) if label_keys else keys


@lru_cache(maxsize=64)
def extractors_hash(extractors: tuple[Extractor, ...]) -> str:
    """Tell extractors apart whose values may differ. All ways to read one field count as the same."""
    return sha256(json.dumps([astuple(_in_one_form(e)) for e in extractors]).encode()).hexdigest()[:16]


def _in_one_form(extractor: Extractor) -> Extractor:
    if isinstance(extractor, LabelExtractor):
        return extractor
    field = plain_field(extractor.expression)
    text = f'parameters.?{field.replace(".", ".?")}.orValue("")' if field else extractor.expression
    return replace(expanded(extractor), expression=text)


def read_stored_settings(raw: object) -> StoredSettings | None:
    """Read a SharingAffinityPool. Damaged devices are left out. ``None``: it stores no settings."""
    with suppress(BadObject):
        root = Reader.document_of(raw, names.POOL_KIND)
        spec, status = root.obj("spec"), root.obj("status")
        pool, extractors = (spec.text("driver"), spec.text("pool")), status.text("extractorsHash", None)
        devices, locked = dict[str, LastSetting](), set[str]()
        for entry in status.items("devices"):
            with suppress(BadObject):
                device = Reader.document_of(entry, "device")
                name, retention = device.text("name"), entry.get("retention", 0)
                keys = key_map(device.text_map("lock") or device.text_map("lastSetting"))
                is_number = isinstance(retention, int | float) and 0 <= retention < _MAX_RETENTION
                if is_number and all(value for _, value in keys):
                    devices[name] = LastSetting(float(retention), setting_of(keys))
                    locked.update([name] if device.has("lock") else ())
        return StoredSettings(pool, extractors, devices, locked)
    return None
