"""NodeVolumeLimits: a CSI driver attaches only a limited number of volumes to a node."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Set

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.core.storage import Handle
from sharing_affinity.nodes.volumes.inventory import Inventory
from sharing_affinity.nodes.volumes.users import claim_keys


def handles(pod: Pod, inventory: Inventory) -> Iterator[Handle]:
    """Find the CSI volumes of a pod. An unbound claim counts as one volume of its provisioner."""
    yield from pod.storage.handles
    for claim in filter(None, map(inventory.claims.get, claim_keys(pod))):
        if volume := inventory.volumes.get(claim.volume) or inventory.supply.promised.get(claim.key):
            if volume.handle:
                yield volume.handle
        elif storage_class := inventory.classes.get(claim.shape.storage_class):
            yield Handle(storage_class.driver, f"claim {claim.meta.namespace}/{claim.meta.name}")


def missing_driver(wanted: Set[Handle], node: Node, inventory: Inventory) -> str:
    """Name a driver that keeps pods off the nodes without it, and that this node lacks."""
    if "CSINode" in inventory.unseen:
        return ""
    csi_node = inventory.csi_nodes.get(node.name)
    absent = (name for name, _ in wanted if csi_node is None or name not in csi_node.limits)
    drivers = filter(None, map(inventory.drivers.get, absent))
    return min((driver.meta.name for driver in drivers if driver.required_on_node), default="")


def exceeded(wanted: Set[Handle], node: Node, others: Iterable[Pod], inventory: Inventory) -> bool:
    """Count the volumes of the other pods, and those that are still attached without a pod."""
    csi_node = inventory.csi_nodes.get(node.name)
    if csi_node is None or all(csi_node.limits.get(driver) is None for driver, _ in wanted):
        return False
    used = {handle for pod in others if pod.volumes or any(pod.storage) for handle in handles(pod, inventory)}
    new = Counter(driver for driver, _ in wanted - used)
    for attachment in inventory.attachments.get(node.name, ()):
        volume = inventory.volumes.get(attachment.volume)
        if volume and volume.handle and not volume.in_tree:
            used.add(Handle(attachment.driver, volume.handle.volume))
    total = new + Counter(driver for driver, _ in used)
    return any((limit := csi_node.limits.get(driver)) is not None and total[driver] > limit for driver in new)
