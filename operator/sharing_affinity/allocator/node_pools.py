"""The pools that a node can use, in upstream's search order.

Pools come by driver and name, those with binding conditions on the node after all others; slices by name;
devices as published.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/dynamic-resource-allocation/structured/internal/incubating/pools_incubating.go
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from sharing_affinity.affinity.pools import Pool, PoolDevice, device_serves, serves

_NONE: Final[frozenset[str]] = frozenset()


@dataclass(slots=True)
class NodePool:
    """A pool that has slices for a node, with the devices of these slices. An unusable pool has none.

    ``elsewhere`` names those of them that are for other nodes. They are never taken, but selectors are
    evaluated on them all the same, and an error counts: so does upstream, which looks at the node last.
    """

    pool: Pool
    devices: tuple[PoolDevice, ...]
    elsewhere: frozenset[str] = _NONE


def pools_on_node(pools: Iterable[Pool], node: str, labels: Mapping[str, str]) -> tuple[NodePool, ...]:
    """The pools with slices for a node, in search order."""
    plain: list[NodePool] = []
    binding: list[NodePool] = []
    for pool in sorted(pools, key=lambda p: p.id):
        relevant = [m for m in pool.members if serves(m, node, labels)]
        if not relevant:
            continue
        devices, elsewhere = pool.devices, _NONE
        if len(relevant) < len(pool.members):
            here = {m.meta.name for m in relevant}
            devices = tuple(d for d in devices if d.slice.meta.name in here)
        if any(m.per_device for m in relevant):
            elsewhere = frozenset(
                d.name for d in devices if d.slice.per_device and not device_serves(d.device, node, labels)
            )
        late = pool.usable and any(d.binding_conditions is not None for m in relevant for d in m.devices)
        (binding if late else plain).append(NodePool(pool, devices, elsewhere))
    return (*plain, *binding)
