"""Recognises a change of an object that is only the leader's heartbeat, so that it causes no work."""

import json
from collections.abc import Mapping
from typing import Any, Final

from sharing_affinity.api import names

FIELD: Final = "lastHeartbeatTime"
KINDS: Final = frozenset({names.DRIVER_KIND, names.NODE_GROUP_KIND})
"""The kinds with this field in their status. A cluster has few objects of them."""
_WITH_EVERY_WRITE: Final = ("resourceVersion", "managedFields")


class Contents:
    """The last content of some objects, without their heartbeat."""

    def __init__(self) -> None:
        self._by_uid: dict[str, str] = {}

    def changed(self, raw: Mapping[str, Any]) -> bool:
        """Note an object. Returns whether it is new, or differs in more than its heartbeat."""
        meta = {key: value for key, value in raw["metadata"].items() if key not in _WITH_EVERY_WRITE}
        status = {key: value for key, value in (raw.get("status") or {}).items() if key != FIELD}
        content = json.dumps([meta, raw.get("spec"), status], sort_keys=True)
        before, self._by_uid[meta["uid"]] = self._by_uid.get(meta["uid"]), content
        return content != before

    def forget(self, uid: str) -> None:
        """The object was deleted."""
        self._by_uid.pop(uid, None)
