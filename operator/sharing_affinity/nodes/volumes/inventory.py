"""The storage objects of a cluster, as the volume checks look them up."""

from collections.abc import Mapping
from copy import copy

from sharing_affinity.api import Node, Volume, VolumeClaim
from sharing_affinity.api.core.storage import Attachment, CSIDriver, CSINode, StorageCapacity, StorageClass
from sharing_affinity.nodes.volumes.reach import ReachIndex
from sharing_affinity.nodes.volumes.supply import Supply
from sharing_affinity.nodes.volumes.users import Key, VolumeUsers


class Inventory:
    def __init__(self, nodes: Mapping[str, Node], users: VolumeUsers) -> None:
        self.users = users
        self.volumes: dict[str, Volume] = {}
        self.claims: dict[Key, VolumeClaim] = {}
        self.classes: dict[str, StorageClass] = {}
        self.drivers: dict[str, CSIDriver] = {}
        self.csi_nodes: dict[str, CSINode] = {}
        self.attachments: dict[str, list[Attachment]] = {}
        """By node."""
        self.capacities: ReachIndex[StorageCapacity] = ReachIndex(
            lambda capacity: (capacity.largest_volume, f"{capacity.meta.namespace}/{capacity.meta.name}")
        )
        self.supply = Supply(nodes, self.claims, users)
        self.planned: set[str] = set()
        """Nodes that do not exist yet. A driver publishes their storage capacity when they have started."""
        self.unseen: set[str] = set()
        """The kinds whose objects are unknown. They exclude no node, because kube-scheduler checks again."""

    def fork(self, nodes: Mapping[str, Node], users: VolumeUsers) -> Inventory:
        """The same objects for other nodes and pods. Its supply has no volumes yet."""
        other = copy(self)
        other.users, other.supply = users, Supply(nodes, self.claims, users)
        other.csi_nodes, other.planned = dict(self.csi_nodes), set()
        return other
