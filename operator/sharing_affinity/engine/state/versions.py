"""Recognises late and repeated events, by the last resourceVersion of each object and the UIDs of deleted
ones."""

from collections import OrderedDict, defaultdict
from typing import Final

from sharing_affinity.api import ObjectMeta
from sharing_affinity.engine.types import Gone

_TOMBSTONES: Final = 16_384


class Versions:
    def __init__(self) -> None:
        self._seen: dict[str, dict[tuple[str, str], ObjectMeta]] = defaultdict(dict)
        self._dead: OrderedDict[tuple[str, str], None] = OrderedDict()

    def is_late(self, kind: str, meta: ObjectMeta) -> bool:
        """Check whether an object is older than the known one, or deleted. If not, its version is stored."""
        if meta.uid and (kind, meta.uid) in self._dead:
            return True
        seen = self._seen[kind]
        known = seen.get(meta.key)
        if known is not None and older(meta.resource_version, known.resource_version):
            return True
        seen[meta.key] = meta
        return False

    def known(self, kind: str, namespace: str, name: str) -> bool:
        return (namespace, name) in self._seen[kind]

    def delete(self, event: Gone) -> bool:
        """Note a deletion. Returns whether it concerns the known object of this name."""
        known = self._seen[event.kind].get((event.namespace, event.name))
        if event.uid:
            self._dead[(event.kind, event.uid)] = None
            if len(self._dead) > _TOMBSTONES:
                self._dead.popitem(last=False)
        return known is not None and not (event.uid and known.uid and known.uid != event.uid)

    def forget(self, kind: str, namespace: str, name: str) -> None:
        self._seen[kind].pop((namespace, name), None)

    def is_dead(self, kind: str, uid: str) -> bool:
        """Check whether the object with this UID was deleted."""
        return (kind, uid) in self._dead


def older(version: str, known: str) -> bool:
    """Check whether the resourceVersion ``version`` is older than ``known``. False if either is no number."""
    return version.isdigit() and known.isdigit() and int(version) < int(known)
