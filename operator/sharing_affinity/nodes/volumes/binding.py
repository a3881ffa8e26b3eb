"""VolumeBinding for claims that wait for their first consumer: an existing volume, or room for a new one.

Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/scheduler/framework/plugins/volumebinding/binder.go
"""

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from sharing_affinity.api import Node, Pod, Volume, VolumeClaim
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.nodes.volumes.inventory import Inventory
from sharing_affinity.nodes.volumes.reach import reaches
from sharing_affinity.nodes.volumes.supply import Search


class VolumeFit(NamedTuple):
    reason: Finding | None = None
    score: int = 0


class _Unbound(NamedTuple):
    """``volume``: the claim can get no other. ``node``: its volume is provisioned for that node."""

    claim: VolumeClaim
    volume: Volume | None
    node: str
    search: Search


class Binding:
    """The unbound claims of one pod. Small claims choose first, as in kube-scheduler."""

    def __init__(self, pod: Pod, claims: Sequence[VolumeClaim], inventory: Inventory) -> None:
        self._inventory = inventory
        self._unbound: list[_Unbound] = []
        supply = inventory.supply
        for claim in sorted(claims, key=lambda claim: claim.shape.size):
            volume, node = supply.reserved(claim), claim.selected_node
            placed = inventory.users.coming.get(claim.key, {})
            if not volume and not node and (other := next((key for key in placed if key != pod.key), None)):
                # The pod that was placed first decides where the volume will be.
                volume = supply.promised.get(claim.key)
                node = "" if volume else placed[other]
            self._unbound.append(_Unbound(claim, volume, node, Search(supply, claim, len(claims))))

    def on(self, node: Node) -> VolumeFit:
        taken: set[str] = set()
        wanted: Counter[str] = Counter()
        offered: Counter[str] = Counter()
        new = []
        for claim, only, selected, search in self._unbound:
            if selected not in ("", node.name):
                return VolumeFit(Cause.NO_VOLUME())
            volume = None if selected else only or search.smallest(node, taken)
            if volume and reaches(node, volume.node_affinity):
                taken.add(volume.meta.name)
                wanted[claim.shape.storage_class] += claim.shape.size
                offered[claim.shape.storage_class] += volume.shape.size
            elif volume and volume.claim is None:
                return VolumeFit(Cause.VOLUME_AFFINITY())
            else:
                new.append(claim)
        provisioned = self._provision(new, node)
        return VolumeFit(score=_score(wanted, offered)) if taken and not provisioned.reason else provisioned

    def _provision(self, claims: Sequence[VolumeClaim], node: Node) -> VolumeFit:
        inventory = self._inventory
        wanted: Counter[str] = Counter()
        offered: Counter[str] = Counter()
        knows_capacity = "CSIStorageCapacity" not in inventory.unseen and node.name not in inventory.planned
        for claim in claims:
            name, size = claim.shape.storage_class, claim.shape.size
            storage_class = inventory.classes[name]
            if not storage_class.provisioner or not reaches(node, storage_class.topologies):
                return VolumeFit(Cause.NO_VOLUME())
            driver = inventory.drivers.get(storage_class.provisioner)
            if driver and driver.publishes_capacity and knows_capacity:
                largest = (shelf.items[-1] for shelf in inventory.capacities.shelves(name, node))
                free = [capacity.free for capacity in largest if capacity.largest_volume >= size]
                if not free:
                    return VolumeFit(Cause.NO_STORAGE())
                wanted[name] += size
                offered[name] = max(free)
        return VolumeFit(score=_score(wanted, offered))


def _score(wanted: Counter[str], offered: Counter[str]) -> int:
    """Average the percentage that stays free over the StorageClasses."""
    free = [100 - 100 * size // offered[name] if size < offered[name] else 0 for name, size in wanted.items()]
    return int(sum(free) / len(free) + 0.5) if free else 0
