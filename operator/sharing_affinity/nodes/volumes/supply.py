"""The PersistentVolumes that unbound claims can still get.

kube-scheduler binds a volume some time after the operator has placed the pod. Until then the volume is
promised to the claim, so that the next pod does not count on it. Promises follow from the placed pods, and
are brought up to date before a decision.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from itertools import islice

from sharing_affinity.api import Node, Volume, VolumeClaim
from sharing_affinity.nodes.callbacks import weakly
from sharing_affinity.nodes.volumes.reach import ReachIndex, Shelf, reaches
from sharing_affinity.nodes.volumes.users import Key, VolumeUsers


class Supply:
    """A volume is free, promised, reserved by its ``claimRef``, or of no use."""

    def __init__(
        self, nodes: Mapping[str, Node], claims: Mapping[Key, VolumeClaim], users: VolumeUsers
    ) -> None:
        self._nodes, self._claims, self._users = nodes, claims, users
        self.free = ReachIndex(_order)
        self.promised: dict[Key, Volume] = {}
        self._promised_to: dict[str, Key] = {}
        self._sizes: dict[str, Counter[int]] = {}
        """By StorageClass, the sizes of the free and promised volumes."""
        self._reserved: dict[Key, list[Volume]] = {}
        self._open: set[Key] = set()
        """Claims of placed pods for which no volume was searched yet."""
        self._unmet: dict[str, set[Key]] = {}
        """By StorageClass, those for which none was found."""
        users.on_coming = weakly(self.reconsider)

    def add(self, volume: Volume) -> None:
        if volume.claim is not None:
            self._reserved.setdefault(volume.claim, []).append(volume)
            self.reconsider(volume.claim)
        elif volume.available:
            self._sizes.setdefault(volume.shape.storage_class, Counter())[volume.shape.size] += 1
            self._offer(volume)

    def _offer(self, volume: Volume) -> None:
        self.free.add(volume.shape.storage_class, volume.node_affinity, volume)
        self._open.update(self._unmet.pop(volume.shape.storage_class, ()))

    def remove(self, volume: Volume) -> None:
        if volume.claim is not None:
            self._reserved[volume.claim].remove(volume)
            if not self._reserved[volume.claim]:
                del self._reserved[volume.claim]
            self.reconsider(volume.claim)
        elif volume.available:
            sizes = self._sizes[volume.shape.storage_class]
            sizes[volume.shape.size] -= 1
            if not sizes[volume.shape.size]:
                del sizes[volume.shape.size]
            if claim := self._promised_to.pop(volume.meta.name, None):
                del self.promised[claim]
                self._open.add(claim)
            else:
                self.free.remove(volume.shape.storage_class, volume.node_affinity, volume)

    def is_used_up(self, claim: VolumeClaim) -> bool:
        """Whether no volume is left that is large enough. This saves a look at every node."""
        sizes = self._sizes.get(claim.shape.storage_class, ())
        return all(size < claim.shape.size for size in sizes) and not self.reserved(claim)

    def reconsider(self, claim: Key) -> None:
        """Take the promise back, because the claim or its pods have changed."""
        if volume := self.promised.pop(claim, None):
            del self._promised_to[volume.meta.name]
            self._offer(volume)
        for storage_class in [name for name, claims in self._unmet.items() if claim in claims]:
            self._unmet[storage_class].remove(claim)
            if not self._unmet[storage_class]:
                del self._unmet[storage_class]
        if claim in self._users.coming:
            self._open.add(claim)
        else:
            self._open.discard(claim)

    def promise(self) -> None:
        """Give the unbound claims of placed pods the volumes that kube-scheduler will choose."""
        claims = [self._claims[key] for key in self._open if key in self._claims]
        self._open.clear()
        for claim in sorted(claims, key=lambda claim: (claim.shape.size, claim.key)):
            if claim.volume or claim.selected_node or self.reserved(claim):
                continue
            node = self._nodes.get(min(self._users.coming[claim.key].values()))
            if node is None:
                self._open.add(claim.key)
            elif volume := Search(self, claim).smallest(node):
                self.free.remove(volume.shape.storage_class, volume.node_affinity, volume)
                self.promised[claim.key], self._promised_to[volume.meta.name] = volume, claim.key
            else:
                self._unmet.setdefault(claim.shape.storage_class, set()).add(claim.key)

    def reserved(self, claim: VolumeClaim) -> Volume | None:
        """Find the volume whose ``claimRef`` names the claim."""
        named = (one for one in self._reserved.get(claim.key, ()) if one.claim_uid in ("", claim.meta.uid))
        return min((volume for volume in named if _can_hold(volume, claim)), key=_order, default=None)


class Search:
    """Looks for a volume for one claim on many nodes. The pod has ``claims`` unbound claims in all."""

    def __init__(self, supply: Supply, claim: VolumeClaim, claims: int = 1) -> None:
        self._supply, self._claim, self._claims = supply, claim, claims
        self._smallest: dict[Shelf[Volume], list[Volume]] = {}

    def smallest(self, node: Node, taken: Collection[str] = ()) -> Volume | None:
        return min(
            (one for one in self._candidates(node) if one.meta.name not in taken), key=_order, default=None
        )

    def _candidates(self, node: Node) -> Iterator[Volume]:
        claim, free = self._claim, self._supply.free
        if (own := self._supply.promised.get(claim.key)) and reaches(node, own.node_affinity):
            yield own
        for shelf in free.shelves(claim.shape.storage_class, node):
            # Many nodes share the shelf of a zone.
            if shelf not in self._smallest:
                suitable = (one for one in free.at_least(shelf, claim.shape.size) if _suits(one, claim))
                self._smallest[shelf] = list(islice(suitable, self._claims))
            yield from self._smallest[shelf]


def _order(volume: Volume) -> tuple[int, str]:
    return volume.shape.size, volume.meta.name


def _can_hold(volume: Volume, claim: VolumeClaim) -> bool:
    offered, wanted = volume.shape, claim.shape
    return (
        not volume.meta.deleting
        and offered.size >= wanted.size
        and offered.storage_class == wanted.storage_class
        and offered.block == wanted.block
        and offered.attributes_class == wanted.attributes_class
    )


def _suits(volume: Volume, claim: VolumeClaim) -> bool:
    return (
        _can_hold(volume, claim)
        and all(mode in volume.shape.access_modes for mode in claim.shape.access_modes)
        and (claim.selector is None or claim.selector.matches(dict(volume.labels)))
    )
