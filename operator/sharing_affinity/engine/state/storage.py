"""Applies the events of storage objects. An event gives a hint only if it can help a refused pod."""

from collections.abc import Callable, Hashable, Mapping
from dataclasses import replace
from typing import Any, Final

from sharing_affinity.api import Node, Pod, Volume, VolumeClaim
from sharing_affinity.api.core import storage
from sharing_affinity.api.core.storage import Attachment, StorageCapacity
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.parsing import unseen
from sharing_affinity.engine import hints
from sharing_affinity.engine.state.routes import Route
from sharing_affinity.engine.types import Changes
from sharing_affinity.nodes import Usage
from sharing_affinity.nodes.volumes.inventory import Inventory
from sharing_affinity.nodes.volumes.users import claim_keys

_OTHER_SIGHT: Final = frozenset({hints.VOLUMES, hints.NODES, hints.storage_object(hints.ANYWHERE)})


class StorageTracker:
    def __init__(self, nodes: Mapping[str, Node], usage: Usage) -> None:
        self.inventory = inventory = Inventory(nodes, usage.volume_users)
        self.volumes, self.claims, self.unseen = inventory.volumes, inventory.claims, inventory.unseen

    def routes(self) -> dict[str, Route]:
        """Return the event handlers for each kind of storage object.

        Call this only once, because some handlers keep their own cache of objects.
        """
        inventory = self.inventory
        return {
            "PersistentVolume": _route(storage.parse_volume, self.volumes, self._volume),
            "PersistentVolumeClaim": _route(
                storage.parse_volume_claim, self.claims, self._claim, namespaced=True
            ),
            "StorageClass": _route(storage.parse_storage_class, inventory.classes),
            "CSINode": _route(storage.parse_csi_node, inventory.csi_nodes),
            "CSIDriver": _route(storage.parse_csi_driver, inventory.drivers),
            "CSIStorageCapacity": _route(storage.parse_storage_capacity, {}, self._capacity, namespaced=True),
            "VolumeAttachment": _route(storage.parse_attachment, {}, self._attachment),
            unseen.KIND: Route(unseen.parse_marker, self._hide, self._reveal),
        }

    def awaited(self, pod: Pod, problem: Finding) -> hints.Hints:
        """Return the queueing hints for the events that can solve a pod's volume ``problem``."""
        if problem.cause is Cause.NO_VOLUME_LEFT:
            return frozenset({hints.VOLUMES})
        keys = claim_keys(pod)
        claims = filter(None, map(self.claims.get, keys))
        names = (name for claim in claims for name in (claim.volume, claim.shape.storage_class))
        return frozenset(map(hints.storage_object, (hints.ANYWHERE, *keys, *names)))

    def _volume(self, before: Volume | None, after: Volume | None) -> bool:
        if before:
            self.inventory.supply.remove(before)
        if after:
            self.inventory.supply.add(after)
        return True

    def _claim(self, before: VolumeClaim | None, after: VolumeClaim | None) -> bool:
        if claim := before or after:
            self.inventory.supply.reconsider(claim.key)
        return True

    def _capacity(self, before: StorageCapacity | None, after: StorageCapacity | None) -> bool:
        if before:
            self.inventory.capacities.remove(before.storage_class, before.nodes, before)
        if after is None:
            return False
        self.inventory.capacities.add(after.storage_class, after.nodes, after)
        # Class and topology of one object cannot change.
        return not before or before.meta.uid != after.meta.uid or after.largest_volume > before.largest_volume

    def _attachment(self, before: Attachment | None, after: Attachment | None) -> bool:
        attachments = self.inventory.attachments
        if before:
            attachments[before.node].remove(before)
            if not attachments[before.node]:
                del attachments[before.node]
        if after:
            attachments.setdefault(after.node, []).append(after)
        return before is not None

    def _hide(self, marker: unseen.Marker, _now: float) -> Changes:
        self.unseen.add(marker.meta.name)
        return Changes(_OTHER_SIGHT)

    def _reveal(self, key: tuple[str, str], _now: float) -> Changes:
        self.unseen.discard(key[1])
        return Changes(_OTHER_SIGHT)


def _may_help(key: Hashable) -> Changes:
    return Changes(frozenset({hints.VOLUMES, hints.storage_object(key)}))


def _route(
    parse: Callable[[object], Any],
    views: dict[Any, Any],
    changed: Callable[[Any, Any], bool] = lambda _before, _after: True,
    *,
    namespaced: bool = False,
) -> Route:
    """Return event handlers that keep the cache ``views`` up to date.

    ``changed`` gets the old and the new object, and returns whether the change may help a refused pod.
    """

    def apply(view: Any, _now: float) -> Changes:
        key = (view.meta.namespace, view.meta.name) if namespaced else view.meta.name
        before = views.get(key)
        if before is not None:
            meta = replace(view.meta, resource_version=before.meta.resource_version)
            if replace(view, meta=meta) == before:
                return Changes()
        views[key] = view
        return _may_help(key) if changed(before, view) else Changes()

    def remove(key: tuple[str, str], _now: float) -> Changes:
        own = key if namespaced else key[1]
        before = views.pop(own, None)
        return _may_help(own) if before is not None and changed(before, None) else Changes()

    return Route(parse, apply, remove)
