"""VolumeRestrictions: ReadWriteOncePod claims, and disks that the pods of a node cannot share."""

from __future__ import annotations

from collections.abc import Iterable

from sharing_affinity.api import Pod
from sharing_affinity.nodes.volumes.inventory import Inventory
from sharing_affinity.nodes.volumes.users import Key


def rivals(pod: Pod, inventory: Inventory) -> dict[Key, str]:
    """Find the other pods that use a ReadWriteOncePod claim of this pod, with their nodes."""
    found: dict[Key, str] = {}
    for name in pod.volumes:
        claim = inventory.claims.get((pod.meta.namespace, name))
        if claim and "ReadWriteOncePod" in claim.shape.access_modes:
            found |= inventory.users.bound.get(claim.key, {}) | inventory.users.coming.get(claim.key, {})
    found.pop(pod.key, None)
    return found


def disks_clash(pod: Pod, others: Iterable[Pod]) -> bool:
    if not pod.storage.disks:
        return False
    used = {disk for other in others for disk in other.storage.disks}
    return any(
        (identity, False) in used or (not shareable and (identity, True) in used)
        for identity, shareable in pod.storage.disks
    )
