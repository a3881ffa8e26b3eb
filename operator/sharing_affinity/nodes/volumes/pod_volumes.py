"""All volume checks for one decision. The claims of the pod are looked up once, and not for each node.

Follows https://github.com/kubernetes/kubernetes/tree/v1.37.2/pkg/scheduler/framework/plugins/volumezone
and https://github.com/kubernetes/kubernetes/tree/v1.37.2/pkg/scheduler/framework/plugins/volumerestrictions
and https://github.com/kubernetes/kubernetes/tree/v1.37.2/pkg/scheduler/framework/plugins/nodevolumelimits
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Set
from typing import Final

from sharing_affinity.api import Node, Pod, Volume, VolumeClaim
from sharing_affinity.api.core.storage import Handle
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.parsing.selectors import NodeSelector
from sharing_affinity.nodes.usage import Load
from sharing_affinity.nodes.volumes.binding import Binding, VolumeFit
from sharing_affinity.nodes.volumes.inventory import Inventory
from sharing_affinity.nodes.volumes.reach import reaches
from sharing_affinity.nodes.volumes.users import Key, claim_keys

#: Each label with its present name.
_ZONE_LABELS: Final = {
    f"{prefix}.kubernetes.io/{name}": f"topology.kubernetes.io/{name}"
    for prefix in ("topology", "failure-domain.beta")
    for name in ("zone", "region")
}


class PodVolumes:
    """The volumes of one pod, valid until the state changes. ``problem`` says why no node can run the pod."""

    def __init__(self, pod: Pod, inventory: Inventory) -> None:
        inventory.supply.promise()
        self._pod, self._inventory = pod, inventory
        self._bound: list[Volume] = []
        self._zoned: list[Volume] = []
        self._unbound: list[VolumeClaim] = []
        self.problem = next(filter(None, map(self._look_up, claim_keys(pod))), None)
        self._binding = Binding(pod, self._unbound, inventory)
        self._fits: dict[str, VolumeFit] = {}
        self._handles = set(handles(pod, inventory))
        self._rivals = rivals(pod, inventory)

    @property
    def is_taken(self) -> bool:
        """Whether another pod has a ReadWriteOncePod claim of this one."""
        return bool(self._rivals)

    def reason(self, node: Node) -> Finding | None:
        """Why the volumes exclude a node, whatever pods are evicted there."""
        if any(name != node.name for name in self._rivals.values()):
            return Cause.VOLUME_IN_USE()
        if not all(reaches(node, volume.node_affinity) for volume in self._bound):
            return Cause.VOLUME_AFFINITY()
        if any(in_other_zone(volume, node) for volume in self._zoned):
            return Cause.VOLUME_ZONE()
        if driver := missing_driver(self._handles, node, self._inventory):
            return Cause.NO_CSI_DRIVER(driver=driver)
        return self._fit(node).reason

    def affinities(self) -> Iterator[NodeSelector]:
        """Yield what bound volumes, and the StorageClasses of the others, require of a node's labels."""
        classes = (self._inventory.classes[claim.shape.storage_class] for claim in self._unbound)
        yield from filter(None, (volume.node_affinity for volume in self._bound))
        yield from filter(None, (known.topologies for known in classes if known.provisioner))

    def conflict(self, node: Node, load: Load) -> Finding | None:
        """Why the pod cannot run beside the pods of ``load``."""
        if any(key in load.pods for key in self._rivals):
            return Cause.VOLUME_IN_USE()
        if disks_clash(self._pod, self._others(load)):
            return Cause.DISK_IN_USE()
        if exceeds_limit(self._handles, node, self._others(load), self._inventory):
            return Cause.VOLUME_LIMIT()
        return None

    def score(self, node: Node) -> int:
        """The score of the plugin VolumeBinding, 0 to 100."""
        return self._fit(node).score

    def _others(self, load: Load) -> Iterator[Pod]:
        own = self._pod.key
        return (pod for key, pod in load.pods.items() if key != own)

    def _fit(self, node: Node) -> VolumeFit:
        if node.name not in self._fits:
            self._fits[node.name] = self._binding.on(node) if self._unbound else VolumeFit()
        return self._fits[node.name]

    def _look_up(self, key: Key) -> Finding | None:
        """Note a claim as bound or unbound, or return its problem."""
        name, claim = key[1], self._inventory.claims.get(key)
        if claim is None:
            return (
                None if "PersistentVolumeClaim" in self._inventory.unseen else Cause.MISSING_PVC(claim=name)
            )
        if claim.phase == "Lost":
            return Cause.LOST_PVC(claim=name, volume=claim.volume)
        if claim.meta.deleting:
            return Cause.DELETED_PVC(claim=name)
        if name not in self._pod.volumes and claim.controller_uid != self._pod.meta.uid:
            return Cause.FOREIGN_PVC(claim=name)
        return self._note_bound(claim) if claim.volume else self._note_unbound(claim)

    def _note_bound(self, claim: VolumeClaim) -> Finding | None:
        if claim.phase == "Pending" and not claim.bind_completed:
            return Cause.UNBOUND_PVC(claim=claim.meta.name)
        if volume := self._inventory.volumes.get(claim.volume):
            self._bound.append(volume)
            # kube-scheduler does not compare the zone labels of ephemeral volumes.
            if claim.meta.name in self._pod.volumes:
                self._zoned.append(volume)
        elif "PersistentVolume" not in self._inventory.unseen:
            return Cause.LOST_PVC(claim=claim.meta.name, volume=claim.volume)
        return None

    def _note_unbound(self, claim: VolumeClaim) -> Finding | None:
        name, unseen = claim.shape.storage_class, self._inventory.unseen
        storage_class = self._inventory.classes.get(name)
        if storage_class and storage_class.waits_for_consumer:
            if "PersistentVolume" in unseen:
                return None
            if not storage_class.provisioner and self._inventory.supply.is_used_up(claim):
                return Cause.NO_VOLUME_LEFT(claim=claim.meta.name, storage_class=name)
            self._unbound.append(claim)
            return None
        # A claim without a phase is from a manifest. Its volume will come without the scheduler's help.
        to_come = not claim.phase and (storage_class is not None or not name)
        return (
            None
            if to_come or (name and "StorageClass" in unseen)
            else Cause.UNBOUND_PVC(claim=claim.meta.name)
        )


def in_other_zone(volume: Volume, node: Node) -> bool:
    """VolumeZone. A node without any such label is in every zone, and a malformed label is ignored."""
    for label, value in volume.labels:
        if label in _ZONE_LABELS and all(zones := value.split("__")):
            here = node.labels.get(label, node.labels.get(_ZONE_LABELS[label]))
            if here not in zones:
                return any(name in node.labels for name in _ZONE_LABELS)
    return False


def rivals(pod: Pod, inventory: Inventory) -> dict[Key, str]:
    """VolumeRestrictions: find the other pods that use a ReadWriteOncePod claim of this pod, with nodes."""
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


def exceeds_limit(wanted: Set[Handle], node: Node, others: Iterable[Pod], inventory: Inventory) -> bool:
    """NodeVolumeLimits: count the volumes of the other pods, and those that are attached without a pod."""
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
