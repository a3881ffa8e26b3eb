"""All volume checks for one decision. The claims of the pod are looked up once, and not for each node."""

from __future__ import annotations

from collections.abc import Iterator

from sharing_affinity.api import Node, Pod, Volume, VolumeClaim
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.parsing.selectors import NodeSelector
from sharing_affinity.nodes.usage import Load
from sharing_affinity.nodes.volumes import limits, restrictions
from sharing_affinity.nodes.volumes.binding import Binding, Outcome
from sharing_affinity.nodes.volumes.inventory import Inventory
from sharing_affinity.nodes.volumes.reach import reaches
from sharing_affinity.nodes.volumes.users import Key, claim_keys
from sharing_affinity.nodes.volumes.zones import in_other_zone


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
        self._outcomes: dict[str, Outcome] = {}
        self._handles = set(limits.handles(pod, inventory))
        self._rivals = restrictions.rivals(pod, inventory)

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
        if driver := limits.missing_driver(self._handles, node, self._inventory):
            return Cause.NO_CSI_DRIVER(driver=driver)
        return self._outcome(node).reason

    def affinities(self) -> Iterator[NodeSelector]:
        """Yield what bound volumes, and the StorageClasses of the others, require of a node's labels."""
        classes = (self._inventory.classes[claim.shape.storage_class] for claim in self._unbound)
        yield from filter(None, (volume.node_affinity for volume in self._bound))
        yield from filter(None, (known.topologies for known in classes if known.provisioner))

    def conflict(self, node: Node, load: Load) -> Finding | None:
        """Why the pod cannot run beside the pods of ``load``."""
        if any(key in load.pods for key in self._rivals):
            return Cause.VOLUME_IN_USE()
        if restrictions.disks_clash(self._pod, self._others(load)):
            return Cause.DISK_IN_USE()
        if limits.exceeded(self._handles, node, self._others(load), self._inventory):
            return Cause.VOLUME_LIMIT()
        return None

    def score(self, node: Node) -> int:
        """The score of the plugin VolumeBinding, 0 to 100."""
        return self._outcome(node).score

    def _others(self, load: Load) -> Iterator[Pod]:
        own = self._pod.key
        return (pod for key, pod in load.pods.items() if key != own)

    def _outcome(self, node: Node) -> Outcome:
        if node.name not in self._outcomes:
            self._outcomes[node.name] = self._binding.on(node) if self._unbound else Outcome()
        return self._outcomes[node.name]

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
